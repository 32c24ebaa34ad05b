{{- if (.Values.signing).enabled }}
{{- $signing := .Values.signing -}}
{{- $name := printf "%s-signing" (include "sigward.name" .) -}}
{{- $labels := include "sigward.labels" (list . "signing") -}}
{{- if and $signing.keySecrets (or (eq .Values.rbac.secrets "Cluster") (has .Release.Namespace .Values.rbac.secretNamespaces)) }}
{{- /* The advice keeps the current access to ConfigMaps: policies may read their keys there. */}}
{{- $rbac := .Values.rbac -}}
{{- $others := without ($rbac.secretNamespaces | default list) .Release.Namespace -}}
{{- $flags := $others | empty | ternary "--set rbac.secrets=None" (printf "--set 'rbac.secretNamespaces={%s}'" (join "," $others)) -}}
{{- if and $rbac.secretNamespaces (not $others) }}{{ $flags = print $flags " --set-json 'rbac.secretNamespaces=[]'" }}{{ end -}}
{{- if not $rbac.configMaps -}}
{{- $flags = printf "%s --set rbac.configMaps=%s" $flags $rbac.secrets -}}
{{- with $rbac.secretNamespaces }}{{ $flags = printf "%s --set 'rbac.configMapNamespaces={%s}'" $flags (join "," .) }}{{ end -}}
{{- end -}}
{{- fail (printf "signing.keySecrets: the webhook could read these Secrets; set rbac.secrets to None, or to Namespaces without %s. First move the keys of policies from the excluded Secrets to ConfigMaps, and pull secrets to registryCredentials.secretName. These flags keep ConfigMaps readable: %s" .Release.Namespace $flags) }}
{{- end }}
{{- if has $name (list (include "sigward.serviceAccountName" .) (include "sigward.operatorServiceAccountName" .)) }}
{{- fail (printf "the ServiceAccount %s can sign; choose another name for those of the webhook and the operator" $name) }}
{{- end }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- $labels | nindent 4 }}
  {{- with $signing.serviceAccountAnnotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
automountServiceAccountToken: false
{{- if .Values.rbac.create }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}
  labels:
    {{- $labels | nindent 4 }}
rules:
  - {apiGroups: [sigward.dev], resources: [signingrequests], verbs: [get, list, watch]}
  - {apiGroups: [sigward.dev], resources: [signingrequests/status], verbs: [update, patch]}
  - {apiGroups: [sigward.dev], resources: [signers], verbs: [get, list]}
  - {apiGroups: [sigward.dev], resources: [signers/status], verbs: [update]}
  - {apiGroups: [sigward.dev], resources: [trustroots], verbs: [get]}
  - {apiGroups: [sigward.dev], resources: [clustertrustpolicies], verbs: [list]}
  - {apiGroups: [events.k8s.io], resources: [events], verbs: [create, patch]}
  - apiGroups: [admissionregistration.k8s.io]
    resources: [mutatingwebhookconfigurations, validatingwebhookconfigurations]
    verbs: [get, list, watch, patch]
    resourceNames: [{{ $name }}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- $labels | nindent 4 }}
rules:
  - {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [create]}
  - {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [get, update], resourceNames: [{{ $name }}]}
  - {apiGroups: [""], resources: [configmaps], verbs: [get]}
  - {apiGroups: [""], resources: [secrets], verbs: [create]}
  - {apiGroups: [""], resources: [secrets], verbs: [list, watch, update], resourceNames: [{{ $name }}-tls, {{ $name }}-ca]}
  {{- with concat ($signing.keySecrets | default list) ($signing.registrySecrets | default list) }}
  - {apiGroups: [""], resources: [secrets], verbs: [get], resourceNames: {{ toJson . }}}
  {{- end }}
{{- range list "ClusterRole" "Role" }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ . }}Binding
metadata:
  name: {{ $name }}
  {{- if eq . "Role" }}
  namespace: {{ $.Release.Namespace }}
  {{- end }}
  labels:
    {{- $labels | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: {{ . }}, name: {{ $name }}}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}, namespace: {{ $.Release.Namespace }}}
{{- end }}
{{- range $role, $verbs := dict "view" "get, list, watch" "edit" "get, list, watch, create, update, patch, delete" }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}-{{ $role }}
  labels:
    {{- $aggregation := ternary (dict (print "rbac.authorization.k8s.io/aggregate-to-" $role) "true") dict (not (not $.Values.rbac.aggregate)) }}
    {{- include "sigward.labels" (list $ "signing" $aggregation) | nindent 4 }}
rules:
  - {apiGroups: [sigward.dev], resources: [signingrequests], verbs: [{{ $verbs }}]}
{{- end }}
{{- end }}
{{- end }}
