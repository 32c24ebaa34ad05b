{{/*
The API server skips the webhooks for Pods while this Role is bound (ADR 0016). The RoleBinding must never be an object of the release, and never
be rendered without a cluster: a rollback or a sync would create it again. Its ServiceAccount does not exist.
*/}}
{{- $name := include "sigward.openName" . -}}
{{- $by := include "sigward.openedBy" . -}}
{{- if $by }}
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "sigward.labels" (list . "check") | nindent 4 }}
rules:
  - apiGroups: [sigward.dev]
    resources: [installations]
    verbs: [start-open]
{{- end }}
{{- if or (eq $by "Helm") (and (not $by) .Values.rbac.create (include "sigward.openBindingExists" .)) }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "sigward.labels" (list . "check") | nindent 4 }}
  annotations:
    {{- if $by }}
    helm.sh/hook: {{ .Release.IsInstall | ternary "pre-install" "pre-upgrade" }}
    helm.sh/hook-delete-policy: before-hook-creation
    {{- else }}
    # This revision enforces without a check. The hook deletes the RoleBinding, so that a rollback opens nothing.
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    {{- end }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
{{- if $by }}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}, namespace: {{ .Release.Namespace }}}
{{- end }}
{{- end }}
