{{/*
Helm keeps the webhook's Service at an uninstall. Helm 3 deletes Services first and webhook configurations last. Argo CD deletes the configurations
first only if they have their own sync wave. Until they are deleted, replicas that are shutting down still respond, and the API server reaches them
only through the Service.
*/}}
apiVersion: v1
kind: Service
metadata:
  name: {{ include "sigward.name" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "sigward.labels" (list . "webhook") | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
spec:
  selector:
    {{- include "sigward.selector" (list . "webhook") | nindent 4 }}
  ports:
    - {name: webhook, port: 443, targetPort: webhook}
{{- $components := list "webhook" -}}
{{- if .Values.operator.enabled }}{{ $components = append $components "operator" }}{{ end }}
{{- range $components }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ eq . "operator" | ternary (include "sigward.operatorName" $) (include "sigward.name" $) }}-metrics
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "sigward.labels" (list $ . (dict "sigward.dev/metrics" "true")) | nindent 4 }}
spec:
  clusterIP: None
  # Alerts need the metrics of replicas that are not ready.
  publishNotReadyAddresses: true
  selector:
    {{- include "sigward.selector" (list $ .) | nindent 4 }}
  ports:
    - {name: metrics, port: 9090, targetPort: metrics}
{{- end }}
