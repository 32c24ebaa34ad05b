# An alert for rescan-cronjob.yaml. It needs kube-state-metrics. Load it only for the cluster that runs the CronJob:
# as a rule file of Prometheus, or as the `spec` of a PrometheusRule.
groups:
  - name: sigward.rescan
    rules:
      - alert: SigwardRescanFails
        expr: |
          group by (namespace, cronjob) (
            # The last scheduled run has ended, and no run has succeeded since it started.
            (
              kube_cronjob_status_last_schedule_time{namespace="sigward-rescan", cronjob="rescan"}
              unless kube_cronjob_status_last_successful_time >= kube_cronjob_status_last_schedule_time
              unless kube_cronjob_status_active > 0
            )
            # No run has succeeded for longer than a day and the longest run together.
            or (
              time() - kube_cronjob_created{namespace="sigward-rescan", cronjob="rescan"} > 45 * 3600
              unless time() - kube_cronjob_status_last_successful_time <= 45 * 3600
            )
            or kube_cronjob_spec_suspend{namespace="sigward-rescan", cronjob="rescan"} == 1
            or absent(kube_cronjob_created{namespace="sigward-rescan", cronjob="rescan"})
          )
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: The nightly job that scans the images fails or has stopped.
          description: >-
            Sigward refuses each image once its scans are older than the policy's maxAge. Run
            `kubectl -n {{ $labels.namespace }} get cronjobs,jobs`, and read the log of the last Job.
            A Job that has reached its time limit has no log, and `kubectl describe` shows DeadlineExceeded.
