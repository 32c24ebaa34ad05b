{{/*
Helm refuses a release with an object whose kind does not exist yet. So the first installation creates Sigward's resources as hooks, marked so that
the next upgrade adopts them. Policies and trust roots among them are kept: a rollback to the first revision would otherwise delete them.

Without server-side apply, Helm does not change a custom resource while it adopts it, and a policy would silently keep its old spec. So that upgrade
fails if the spec differs. A ConfigMap records which revision adopted each object.

Argo CD renders without a cluster, and gets Sigward's resources in the wave after the webhook configurations. A policy is not ready until those
exist, so with a health check an earlier wave would never end (ADR 0097).
*/}}
{{- $adopted := dict }}
{{- $wave := "argocd.argoproj.io/sync-wave" }}
{{- $afterWebhooks := get (.Values.webhook.annotations | default dict) $wave | int | max 1 | add1 | toString }}
{{- range include "sigward.extraDocuments" . | fromJsonArray }}
{{- $object := fromYaml . }}
{{- $added := dict }}
{{- if hasPrefix "sigward.dev/" (toString $object.apiVersion) }}
{{- $checksum := toJson $object.spec | sha256sum }}
{{- $annotations := dict "sigward.dev/spec-checksum" $checksum }}
{{- if ne $object.kind "TrustException" }}{{ $_ := set $annotations "helm.sh/resource-policy" "keep" }}{{ end }}
{{- $stored := include "sigward.storedMetadata" (list $ $object) | fromYaml }}
{{- $before := dig "annotations" "sigward.dev/spec-checksum" "" $stored }}
{{- if and $.Values.crds.install (not ($.Capabilities.APIVersions.Has $object.apiVersion)) (include "sigward.installing" $) }}
{{- $hook := dict "helm.sh/hook" "post-install" "meta.helm.sh/release-name" $.Release.Name "meta.helm.sh/release-namespace" $.Release.Namespace }}
{{- $added = dict "annotations" (merge $hook $annotations) "labels" (dict "app.kubernetes.io/managed-by" $.Release.Service) }}
{{- else if not (include "sigward.seesCluster" $) }}
{{- $added = dict "annotations" (dict $wave $afterWebhooks) }}
{{- else if $before }}
{{- $added = dict "annotations" $annotations }}
{{- $revision := include "sigward.adoptingRevision" (list $ $stored.uid) }}
{{- range $stored.managedFields }}
{{- if and (not $revision) (ne $before $checksum) (eq .operation "Update") (not .subresource) }}
{{- fail (printf "extraObjects: Helm would ignore the change of %s %s, because it has not adopted this object yet. Run this command once with the object's previous spec, then upgrade with the new one" $object.kind $object.metadata.name) }}
{{- end }}
{{- end }}
{{- $_ := set $adopted $stored.uid ($revision | default (toString $.Release.Revision)) }}
{{- end }}
{{- end }}
---
{{ if $added }}{{ merge $object (dict "metadata" $added) | toYaml }}{{ else }}{{ . }}{{ end }}
{{- end }}
{{- with $adopted }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "sigward.name" $ }}-adopted
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "sigward.labels" (list $ "crds") | nindent 4 }}
data:
  {{- toYaml . | nindent 2 }}
{{- end }}
