{{/*
What `sigward explain` reads outside of the user's namespace. Aggregated roles cannot grant it: a RoleBinding to `admin` or `view` applies only in its
namespace.
*/}}
{{- if or .Values.rbac.aggregate .Values.rbac.explainers }}
{{- $name := printf "%s-explain" (include "sigward.name" .) -}}
{{- $labels := include "sigward.labels" (list . "access") -}}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}
  labels:
    {{- $labels | nindent 4 }}
rules:
  - apiGroups: [sigward.dev]
    resources: [clustertrustpolicies, trustroots, advisoryfeeds]
    verbs: [get, list]
  # To find the namespace of Sigward, which has the settings.
  - apiGroups: [admissionregistration.k8s.io]
    resources: [validatingwebhookconfigurations]
    verbs: [list]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- $labels | nindent 4 }}
rules:
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [get]
    resourceNames: [{{ include "sigward.name" . }}]
  # To tell whether a first installation enforces yet.
  - apiGroups: [rbac.authorization.k8s.io]
    resources: [rolebindings]
    verbs: [get]
    resourceNames: [{{ include "sigward.name" . }}-start-open]
{{- range $kind := empty .Values.rbac.explainers | ternary list (list "ClusterRole" "Role") }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}Binding
metadata:
  name: {{ $name }}
  {{- if eq $kind "Role" }}
  namespace: {{ $.Release.Namespace }}
  {{- end }}
  labels:
    {{- $labels | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: {{ $kind }}, name: {{ $name }}}
subjects:
  {{- toYaml $.Values.rbac.explainers | nindent 2 }}
{{- end }}
{{- end }}
