{{/*
Where the Pods run, and how soon they leave a dead node (ADR 0041). Each argument is a list of the context and the component.

Only the Pods of one ReplicaSet are counted: the old ones of a rollout would push all new ones to one node. Before Kubernetes 1.27 a constraint cannot
say this, but the scheduler's default constraints do, and they apply to Pods without any.
*/}}
{{- define "sigward.spread" -}}
{{- $top := first . -}}
{{- if $top.Values.topologySpreadConstraints -}}
{{- toYaml $top.Values.topologySpreadConstraints -}}
{{- else if and (ne (last .) "check") (semverCompare ">=1.27-0" $top.Capabilities.KubeVersion.Version) -}}
{{- $constraints := list -}}
{{- range $key := list "kubernetes.io/hostname" (include "sigward.zoneOfEveryNode" $top) | compact -}}
{{- $constraint := dict "maxSkew" 1 "topologyKey" $key "whenUnsatisfiable" "ScheduleAnyway" -}}
{{- $constraints = include "sigward.sameRollout" $ | fromYaml | merge $constraint | append $constraints -}}
{{- end -}}
{{- toYaml $constraints -}}
{{- end -}}
{{- end }}

{{- define "sigward.sameRollout" -}}
labelSelector:
  matchLabels:
    {{- include "sigward.selector" . | nindent 4 }}
matchLabelKeys: [pod-template-hash]
{{- end }}

{{/* The label for zones, if the platform sets it on every node. On a node that does not have the label of one constraint, the scheduler ignores all. */}}
{{- define "sigward.zoneOfEveryNode" -}}
{{ if has (include "sigward.platform" .) (list "eks" "gke" "gke-autopilot" "aks") }}topology.kubernetes.io/zone{{ end }}
{{- end }}

{{/*
On other platforms, an anti-affinity spreads the Pods over zones: it tolerates nodes without the label. Replicas on the host network need none,
because the scheduler knows the ports of a node. A required one would also keep away the replicas of the next revision.
*/}}
{{- define "sigward.affinity" -}}
{{- $top := first . -}}
{{- $affinity := deepCopy ($top.Values.affinity | default dict) -}}
{{- $arranged := or $affinity.podAntiAffinity $top.Values.topologySpreadConstraints (include "sigward.zoneOfEveryNode" $top) -}}
{{- if eq (last .) "check" -}}
{{- /* Rules that keep replicas apart may leave no node for the Job. */ -}}
{{- $affinity = pick $affinity "nodeAffinity" -}}
{{- else if and (not $arranged) (semverCompare ">=1.31-0" $top.Capabilities.KubeVersion.Version) -}}
{{- $term := include "sigward.sameRollout" . | fromYaml | merge (dict "topologyKey" "topology.kubernetes.io/zone") -}}
{{- $preferred := list (dict "weight" 100 "podAffinityTerm" $term) -}}
{{- $_ := set $affinity "podAntiAffinity" (dict "preferredDuringSchedulingIgnoredDuringExecution" $preferred) -}}
{{- end -}}
{{- with $affinity }}{{ toYaml . }}{{ end -}}
{{- end }}

{{/*
Kubernetes would leave a Pod on a dead node for 300 seconds. A node is unreachable after 40 to 50 seconds of silence. It reports by itself that it
is not ready, so that period leaves time for a restart of the container runtime. A toleration in the values replaces the chart's.
*/}}
{{- define "sigward.tolerations" -}}
{{- $given := (first .).Values.tolerations | default list -}}
{{- $all := $given -}}
{{- range $key, $seconds := dict "node.kubernetes.io/unreachable" 5 "node.kubernetes.io/not-ready" 30 -}}
{{- $covered := false -}}
{{- range $given -}}
{{- if and (has (.key | default "") (list "" $key)) (has (.effect | default "") (list "" "NoExecute")) }}{{ $covered = true }}{{ end -}}
{{- end -}}
{{- if not $covered -}}
{{- $all = append $all (dict "key" $key "operator" "Exists" "effect" "NoExecute" "tolerationSeconds" $seconds) -}}
{{- end -}}
{{- end -}}
{{- toYaml $all -}}
{{- end }}
