{{- if .Values.tests.enabled }}
{{- $given := eq (include "sigward.certificateFrom" .) "Given" -}}
apiVersion: v1
kind: Pod
metadata:
  name: {{ include "sigward.name" . }}-test
  namespace: {{ .Release.Namespace }}
  {{- $hook := dict "helm.sh/hook" "test" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
  {{- include "sigward.briefPodMetadata" (list . "test" $hook) | nindent 2 }}
spec:
  restartPolicy: Never
  automountServiceAccountToken: false
  {{- include "sigward.placement" (list . "check") | nindent 2 }}
  containers:
    - name: test
      image: {{ include "sigward.image" . | quote }}
      imagePullPolicy: {{ .Values.image.pullPolicy }}
      securityContext:
        {{- toYaml .Values.securityContext | nindent 8 }}
      command: [python, -c]
      args:
        - |
          {{- .Files.Get "files/check.py" | nindent 10 }}
      env:
        - {name: SIGWARD_URL, value: "https://{{ include "sigward.host" . }}:443/validate"}
        {{- if $given }}
        - name: SIGWARD_CA_PEM
          value: {{ .Values.tls.caBundle | quote }}
        {{- else }}
        - {name: SIGWARD_CA, value: /ca/ca.crt}
      volumeMounts:
        - {name: ca, mountPath: /ca, readOnly: true}
        {{- end }}
      resources:
        {{- include "sigward.resources" (list . .Values.operator.resources) | nindent 8 }}
  {{- if not $given }}
  volumes:
    - name: ca
      secret:
        secretName: {{ include "sigward.tlsSecretName" . }}
        items: [{key: ca.crt, path: ca.crt}]
  {{- end }}
{{- end }}
