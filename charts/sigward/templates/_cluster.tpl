{{/*
Everything that the chart reads from the cluster (ADR 0024). `helm template`, Argo CD and Kustomize read nothing: there, each of these returns an
empty string.
*/}}

{{/*
The current number of replicas. If an upgrade removes the field, Kubernetes resets it to 1, unless Helm uses server-side apply and the autoscaler
has taken over the field.
*/}}
{{- define "sigward.runningReplicas" -}}
{{- with lookup "apps/v1" "Deployment" .Release.Namespace (include "sigward.name" .) -}}
{{- $applied := false }}{{ $scaled := false -}}
{{- range .metadata.managedFields -}}
{{- if eq .operation "Apply" }}{{ $applied = true }}{{ end -}}
{{- if eq (.subresource | default "") "scale" }}{{ $scaled = true }}{{ end -}}
{{- end -}}
{{- if not (and $applied $scaled) }}{{ .spec.replicas }}{{ end -}}
{{- end -}}
{{- end }}

{{/*
Returns "yes" if another release left this definition behind, in the same version. Helm refuses to adopt it, and nothing has to change in it. The
argument is a list of the context and the path of the file.
*/}}
{{- define "sigward.retainedDefinition" -}}
{{- $top := first . -}}
{{- $name := printf "%s.sigward.dev" (last . | base | trimSuffix ".yaml") -}}
{{- with lookup "apiextensions.k8s.io/v1" "CustomResourceDefinition" "" $name -}}
{{- $notes := .metadata.annotations | default dict -}}
{{- $ours := and (eq (get $notes "meta.helm.sh/release-name") $top.Release.Name) (eq (get $notes "meta.helm.sh/release-namespace") $top.Release.Namespace) -}}
{{- $same := eq (get $notes "checksum/definition") ($top.Files.Get (last $) | sha256sum) -}}
{{- if and $same (not $ours) (eq (get $notes "helm.sh/resource-policy") "keep") }}yes{{ end -}}
{{- end -}}
{{- end }}

{{/* Returns "yes" during `helm install` into a cluster. `helm template` always reports an installation. */}}
{{- define "sigward.installing" -}}
{{ if .Release.IsInstall }}{{ include "sigward.seesCluster" . }}{{ end }}
{{- end }}

{{/* The metadata of a stored object, as YAML. The argument is a list of the context and the object. */}}
{{- define "sigward.storedMetadata" -}}
{{- $top := first . }}{{ $object := last . -}}
{{- if $top.Capabilities.APIVersions.Has $object.apiVersion -}}
{{- $stored := lookup $object.apiVersion $object.kind ($object.metadata.namespace | default $top.Release.Namespace) $object.metadata.name -}}
{{- with $stored.metadata }}{{ toYaml . }}{{ end -}}
{{- end -}}
{{- end }}

{{/* The revision that adopted an object of extraObjects, unless it failed. The argument is a list of the context and the object's uid. */}}
{{- define "sigward.adoptingRevision" -}}
{{- $top := first . -}}
{{- with lookup "v1" "ConfigMap" $top.Release.Namespace (printf "%s-adopted" (include "sigward.name" $top)) | dig "data" (last .) "" -}}
{{- $release := lookup "v1" "Secret" $top.Release.Namespace (printf "sh.helm.release.v1.%s.v%s" $top.Release.Name .) -}}
{{- if has (dig "metadata" "labels" "status" "superseded" $release) (list "deployed" "superseded") }}{{ . }}{{ end -}}
{{- end -}}
{{- end }}

{{- define "sigward.seesCluster" -}}
{{ if lookup "v1" "Namespace" "" "kube-system" }}yes{{ end }}
{{- end }}

{{/* Returns "yes" if Helm installs into a cluster that enforces nothing. `helm install` can also adopt a running installation. */}}
{{- define "sigward.firstInstallation" -}}
{{- if include "sigward.installing" . -}}
{{- if not (lookup "admissionregistration.k8s.io/v1" "ValidatingWebhookConfiguration" "" (include "sigward.name" .)) }}yes{{ end -}}
{{- end -}}
{{- end }}

{{/*
Returns "yes" if an upgrade finds the validating configuration deleted. Helm creates it without caBundle, so it would refuse every Pod until that
is written. After a change of nameOverride, the configuration with the old name still enforces.
*/}}
{{- define "sigward.turnedOff" -}}
{{- $version := "admissionregistration.k8s.io/v1" -}}
{{- if and .Release.IsUpgrade (not (lookup $version "ValidatingWebhookConfiguration" "" (include "sigward.name" .))) -}}
{{- $enforces := false -}}
{{- range (lookup $version "ValidatingWebhookConfiguration" "" "").items }}{{ range .webhooks -}}
{{- if and (eq .name "validate.sigward.dev") (eq (dig "service" "namespace" "" .clientConfig) $.Release.Namespace) }}{{ $enforces = true }}{{ end -}}
{{- end }}{{ end -}}
{{- if not $enforces }}yes{{ end -}}
{{- end -}}
{{- end }}

{{- define "sigward.openBindingExists" -}}
{{ if lookup "rbac.authorization.k8s.io/v1" "RoleBinding" .Release.Namespace (include "sigward.openName" .) }}yes{{ end }}
{{- end }}

{{/* Returns "yes" if the first installation has not passed its check yet. */}}
{{- define "sigward.stillOpen" -}}
{{- $live := lookup "admissionregistration.k8s.io/v1" "ValidatingWebhookConfiguration" "" (include "sigward.name" .) -}}
{{- if contains "\"installation-is-checked\"" (toJson $live.webhooks) }}{{ include "sigward.openBindingExists" . }}{{ end -}}
{{- end }}

{{- define "sigward.existingNamespaces" -}}
{{ range (lookup "v1" "Namespace" "" "").items }}{{ .metadata.name }},{{ end }}
{{- end }}

{{- define "sigward.storedPlatformNamespaces" -}}
{{ lookup "v1" "ConfigMap" .Release.Namespace (include "sigward.name" .) | dig "metadata" "annotations" "sigward.dev/platform-namespaces" "" }}
{{- end }}

{{- define "sigward.runningPort" -}}
{{- range lookup "apps/v1" "Deployment" .Release.Namespace (include "sigward.name" .) | dig "spec" "template" "spec" "containers" list -}}
{{- range .ports }}{{ if eq (toString .name) "webhook" }}{{ .containerPort }}{{ end }}{{ end -}}
{{- end -}}
{{- end }}
