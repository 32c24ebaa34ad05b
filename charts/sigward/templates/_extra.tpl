{{/* The documents of extraObjects, as a JSON list of strings. */}}
{{- define "sigward.extraDocuments" -}}
{{- $documents := list -}}
{{- range .Values.extraObjects -}}
{{- if kindIs "string" . -}}
{{- $documents = concat $documents (regexSplit "(?m)^---" (tpl . $) -1) -}}
{{- else -}}
{{- $documents = append $documents (toYaml .) -}}
{{- end -}}
{{- end -}}
{{- toJson $documents -}}
{{- end }}

{{/*
No replica responds while `helm install` creates Sigward's resources in extraObjects. This condition lets a cluster administrator create exactly
these objects without the webhook, until the first upgrade. Replicas still check them when they read them: an invalid policy denies its images.
*/}}
{{- define "sigward.firstPoliciesCondition" -}}
{{- $names := list -}}
{{- range include "sigward.extraDocuments" . | fromJsonArray -}}
{{- $object := fromYaml . -}}
{{- if hasPrefix "sigward.dev/" (toString $object.apiVersion) }}{{ $names = append $names (printf "%s/%s" $object.kind $object.metadata.name) }}{{ end -}}
{{- end -}}
{{- if and $names (semverCompare ">=1.28-0" .Capabilities.KubeVersion.Version) (include "sigward.installing" .) -}}
matchConditions:
  - name: not-installed-with-the-release
    expression: >-
      !(request.kind.kind + '/' + object.metadata.name in {{ toJson $names }} &&
      (request.operation == 'CREATE' || object.spec == oldObject.spec) &&
      authorizer.group('sigward.dev').resource('clustertrustpolicies').check('create').allowed())
{{- end -}}
{{- end }}
