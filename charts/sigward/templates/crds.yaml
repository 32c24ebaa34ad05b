{{- if .Values.crds.install }}
{{- /* Before Kubernetes 1.28, a validation rule has neither `reason` nor `fieldPath`, and the API server rejects them. */}}
{{- $hasRuleDetails := semverCompare ">=1.28-0" .Capabilities.KubeVersion.Version }}
{{- range $path, $_ := .Files.Glob (empty (.Values.signing).enabled | ternary "files/crds/*.yaml" "files/*crds/*.yaml") }}
{{- if not (include "sigward.retainedDefinition" (list $ $path)) }}
---
{{- range ($.Files.Lines $path) }}
{{- if or $hasRuleDetails (not (regexMatch "^ +(reason: FieldValue|fieldPath: [.[])" .)) }}
{{ . }}
{{- end }}
{{- if eq . "metadata:" }}
  labels:
    {{- include "sigward.labels" (list $ "crds") | nindent 4 }}
  {{- if $.Values.crds.keep }}
  annotations:
    helm.sh/resource-policy: keep
    checksum/definition: {{ $.Files.Get $path | sha256sum }}
  {{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
