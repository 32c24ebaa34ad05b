# The alerts about the signing service. The template adds them to those of alerts.yaml only if signing.enabled is set.
# tests/interop/test_signing_alerts.py tests when they fire.
groups:
  - name: sigward.signing
    rules:
      - alert: SigwardSigningDown
        # With an expired certificate, the API server cannot call the service's webhooks.
        expr: >-
          absent(sigward_signing_leader == 1) or absent(sigward_signing_ready == 1)
          or count(sigward_certificate_not_after_timestamp_seconds{certificate="serving"} < time() and ignoring (certificate) sigward_signing_ready)
        for: 5m
        labels: {severity: warning}
        annotations:
          runbook: docs/guides/operations/alerts.md#sigwardsigningdown
          summary: The signing service is down.
          description: No image is signed, and new SigningRequests may be rejected. Admission continues. kubectl sigward status shows the Pods.
      - alert: SigwardSigningBlocked
        # The range bridges a restart. The second part is for a service that crashes before it can note an error. A busy Signer always has
        # approved requests, too, but it signs them.
        expr: >-
          max by (signer) (max_over_time(sigward_signing_waiting_requests{state=~"blocked|unknown"}[2m])) > 0
          or (max by (signer) (max_over_time(sigward_signing_waiting_requests{state="approved"}[2m])) > 0
          unless sum by (signer) (increase(sigward_signing_steps_total{step="Signed"}[5m])) > 0)
        for: 15m
        labels: {severity: warning}
        annotations:
          runbook: docs/guides/operations/alerts.md#sigwardsigningblocked
          summary: Signer {{ $labels.signer }} cannot sign approved requests, or cannot read their approvals.
          description: Its key or the registry fails. The field status.message of its waiting SigningRequests has the error.
      - alert: SigwardSigningUnusualVolume
        # The week ends a day ago, so that a burst does not become its own measure. The last line leaves out a Signer without a whole week.
        expr: >-
          round(sum by (signer) (increase(sigward_signing_steps_total{step="Signed"}[1h]))) > 30
          > 3 * max_over_time(sum by (signer) (increase(sigward_signing_steps_total{step="Signed"}[1h]))[7d:15m] offset 1d)
          and count by (signer) (last_over_time(sigward_signing_steps_total{step="Signed"}[1d] offset 7d))
        for: 5m
        labels: {severity: warning}
        annotations:
          runbook: docs/guides/operations/alerts.md#sigwardsigningunusualvolume
          summary: Signer {{ $labels.signer }} has signed {{ $value }} images in an hour, over three times as many as in any hour of its last week.
          description: Check that this is intended. kubectl get signingrequests -A lists the images, and the audit log names the requesters and approvers.
