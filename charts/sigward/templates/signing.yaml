{{- if (.Values.signing).enabled }}
{{- $signing := .Values.signing -}}
{{- $name := printf "%s-signing" (include "sigward.name" .) -}}
{{- /* The shared parts of the Pod read a copy of the values, with the additions that the other Pods must not get. */ -}}
{{- $values := deepCopy .Values -}}
{{- $tokens := list -}}
{{- range list "sigstore" "vault" }}
{{- $tokens = append $tokens (dict "serviceAccountToken" (dict "audience" . "path" . "expirationSeconds" 600)) -}}
{{- end }}
{{- $own := dict
  "extraEnv" (dict "name" "HOME" "value" "/var/cache/sigward")
  "extraVolumes" (dict "name" "signing-tokens" "projected" (dict "sources" $tokens))
  "extraVolumeMounts" (dict "name" "signing-tokens" "mountPath" "/var/run/sigward/tokens" "readOnly" true) -}}
{{- range $key, $item := $own }}
{{- $_ := set $values $key (concat (list $item) (get $values $key | default list) (get $signing $key | default list)) -}}
{{- end }}
{{- $top := dict "Values" $values "Release" .Release "Chart" .Chart "Capabilities" .Capabilities "Files" .Files "Template" .Template -}}
{{- $labels := list $top "signing" -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "sigward.labels" $labels | nindent 4 }}
spec:
  replicas: {{ $signing.replicaCount | default 1 }}
  revisionHistoryLimit: 3
  selector:
    matchLabels:
      {{- include "sigward.selector" $labels | nindent 6 }}
  template:
    metadata:
      {{- include "sigward.podMetadata" $labels | nindent 6 }}
    spec:
      serviceAccountName: {{ $name }}
      automountServiceAccountToken: true
      terminationGracePeriodSeconds: 30
      {{- include "sigward.placement" $labels | nindent 6 }}
      containers:
        - name: signing
          {{- include "sigward.container" $labels | nindent 10 }}
          args:
            - serve-signing
            - --config=/etc/sigward/config.yaml
            - --host=
            - --metrics-host=
            - --name={{ $name }}
            - --port={{ include "sigward.port" . }}
            - --interval={{ $signing.interval | default "30s" }}
            {{- with $signing.pkcs11Module }}
            - {{ printf "--pkcs11-module=%s" . | quote }}
            {{- end }}
          ports:
            - {name: webhook, containerPort: {{ include "sigward.port" . }}}
            - {name: metrics, containerPort: 9090}
          resources:
            {{- include "sigward.resources" (list . $signing.resources) | nindent 12 }}
          {{- include "sigward.probes" . | nindent 10 }}
      {{- include "sigward.volumes" $top | nindent 6 }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "sigward.labels" $labels | nindent 4 }}
spec:
  selector:
    {{- include "sigward.selector" $labels | nindent 4 }}
  ports:
    - {name: https, port: 443, targetPort: webhook}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-metrics
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "sigward.labels" (append $labels (dict "sigward.dev/metrics" "true")) | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "sigward.selector" $labels | nindent 4 }}
  ports:
    - {name: metrics, port: 9090, targetPort: metrics}
{{- /* These webhooks have no selector and no value that weakens them. The service writes their caBundle. */}}
{{- $hooks := dict
  "Mutating" (list (list "record" "signingrequests" "CREATE"))
  "Validating" (list (list "status" "signingrequests/status" "UPDATE") (list "signers" "signers" "CREATE, UPDATE")) }}
{{- range $kind, $list := $hooks }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: {{ $kind }}WebhookConfiguration
metadata:
  name: {{ $name }}
  labels:
    {{- include "sigward.labels" $labels | nindent 4 }}
webhooks:
  {{- range $list }}
  - name: {{ first . }}.signing.sigward.dev
    admissionReviewVersions: [v1]
    sideEffects: None
    failurePolicy: Fail
    timeoutSeconds: 25
    {{- if eq $kind "Mutating" }}
    reinvocationPolicy: IfNeeded
    {{- end }}
    clientConfig:
      service: {namespace: {{ $.Release.Namespace }}, name: {{ $name }}, path: /{{ first . }}, port: 443}
    rules:
      - apiGroups: [sigward.dev]
        apiVersions: ["*"]
        resources: [{{ index . 1 }}]
        operations: [{{ last . }}]
        scope: "*"
  {{- end }}
{{- end }}
{{- if .Values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "sigward.labels" $labels | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "sigward.selector" $labels | nindent 6 }}
  policyTypes: [Ingress{{ if .Values.networkPolicy.egress }}, Egress{{ end }}]
  ingress:
    {{- range $port := list "webhook" "metrics" }}
    - ports: [{port: {{ $port }}, protocol: TCP}]
      {{- with get $.Values.networkPolicy (printf "%sFrom" $port) }}
      {{- $preset := include "sigward.preset" (list $ "controlPlane") | fromJsonArray }}
      from:
        {{- eq $port "webhook" | ternary $preset list | concat . | toYaml | nindent 8 }}
      {{- end }}
    {{- end }}
  {{- with .Values.networkPolicy.egress }}
  egress:
    {{- concat . (include "sigward.preset" (list $ "egress") | fromJsonArray) ($signing.extraEgress | default list) | toYaml | nindent 4 }}
  {{- end }}
{{- end }}
{{- end }}
