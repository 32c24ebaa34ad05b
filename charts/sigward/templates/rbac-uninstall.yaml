{{/*
The permissions of the operator after an uninstall: it deletes its reports and marks every status. Helm deletes all other roles before the operator
can react, so it keeps this one. The operator deletes it last. A test compares the rules with tests/support/tables/permissions.py.
*/}}
{{- if and .Values.rbac.create .Values.operator.enabled }}
{{- $name := include "sigward.uninstallRoleName" . -}}
{{- $labels := include "sigward.labels" (list . "operator") -}}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}
  labels:
    {{- $labels | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
rules:
  - apiGroups: [apps]
    resources: [deployments]
    verbs: [list, watch]
    resourceNames: [{{ include "sigward.operatorName" . }}]
  - apiGroups: [sigward.dev]
    resources: [clustertrustpolicies, trustpolicies, trustroots, trustexceptions, advisoryfeeds]
    verbs: [list]
  - apiGroups: [sigward.dev]
    resources: [clustertrustpolicies/status, trustpolicies/status, trustroots/status, trustexceptions/status, advisoryfeeds/status]
    verbs: [patch]
  - apiGroups: [wgpolicyk8s.io]
    resources: [policyreports]
    verbs: [delete, list]
  - apiGroups: [openreports.io]
    resources: [reports]
    verbs: [delete, list]
  - apiGroups: [rbac.authorization.k8s.io]
    resources: [clusterroles]
    verbs: [delete, list]
    resourceNames: [{{ $name }}]
  - apiGroups: [rbac.authorization.k8s.io]
    resources: [clusterrolebindings]
    verbs: [delete, patch]
    resourceNames: [{{ $name }}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $name }}
  labels:
    {{- $labels | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $name }}}
subjects:
  - {kind: ServiceAccount, name: {{ include "sigward.operatorServiceAccountName" . }}, namespace: {{ .Release.Namespace }}}
{{- end }}
