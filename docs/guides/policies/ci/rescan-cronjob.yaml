# The nightly job as a CronJob. Set the values in `env` and the image, apply this file, and create the two Secrets:
#   kubectl -n sigward-rescan create secret generic scanner-key --from-file=scanner.key --from-file=password
#   kubectl -n sigward-rescan create secret docker-registry registry --from-file=.dockerconfigjson=config.json
apiVersion: v1
kind: Namespace
metadata: {name: sigward-rescan}
---
apiVersion: batch/v1
kind: CronJob
metadata: {name: rescan, namespace: sigward-rescan}
spec:
  schedule: "17 2 * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 0
      activeDeadlineSeconds: 72000 # 20 hours, so that a run never blocks the next one
      template:
        spec:
          containers:
            - name: rescan
              env:
                - {name: OLDER_THAN, value: 15d} # longer than the longest maxAge of any cluster that uses these images
                - {name: PREFIX, value: registry.example.com/shop/}
                - {name: EXTRA_IMAGES, value: ""}
                - {name: HOME, value: /tmp}
                - {name: DOCKER_CONFIG, value: /registry}
                - name: COSIGN_PASSWORD
                  valueFrom: {secretKeyRef: {name: scanner-key, key: password}}
              image: registry.example.com/tools/rescan:1 # no requirement for scans may match it
              command: [rescan, --key, /key/scanner.key]
              resources:
                requests: {cpu: 500m, memory: 1Gi, ephemeral-storage: 5Gi}
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities: {drop: [ALL]}
              volumeMounts:
                - {name: tmp, mountPath: /tmp}
                - {name: key, mountPath: /key, readOnly: true}
                - {name: registry, mountPath: /registry, readOnly: true}
          restartPolicy: Never
          serviceAccountName: rescan
          imagePullSecrets: [{name: registry}]
          securityContext: {runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}}
          volumes:
            - {name: tmp, emptyDir: {}}
            - {name: key, secret: {secretName: scanner-key}}
            - name: registry
              secret: {secretName: registry, items: [{key: .dockerconfigjson, path: config.json}]}
# The job only reads the cluster. A job in another cluster or in CI needs the same objects, from here to the end.
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: rescan, namespace: sigward-rescan}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: sigward-rescan}
rules:
  - apiGroups: [sigward.dev]
    resources: [clustertrustpolicies, trustpolicies, trustroots, trustexceptions, advisoryfeeds]
    verbs: [get, list]
  - {apiGroups: [""], resources: [namespaces], verbs: [get, list]}
  - {apiGroups: [""], resources: [pods], verbs: [list]}
  - {apiGroups: [apps], resources: [deployments, replicasets, statefulsets, daemonsets, controllerrevisions], verbs: [list]}
  - {apiGroups: [batch], resources: [jobs, cronjobs], verbs: [list]}
  - {apiGroups: [admissionregistration.k8s.io], resources: [validatingwebhookconfigurations], verbs: [list]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: sigward-rescan}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: sigward-rescan}
subjects: [{kind: ServiceAccount, name: rescan, namespace: sigward-rescan}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: sigward-rescan, namespace: sigward-system}
rules:
  # Sigward's settings, and the public keys that your policies name. Add your ConfigMaps, and a rule for Secrets with keys
  - {apiGroups: [""], resources: [configmaps], resourceNames: [sigward, trusted-keys], verbs: [get]}
  - {apiGroups: [""], resources: [pods/log], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: sigward-rescan, namespace: sigward-system}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: sigward-rescan}
subjects: [{kind: ServiceAccount, name: rescan, namespace: sigward-rescan}]
