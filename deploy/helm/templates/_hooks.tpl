{{/* The values under hooks, or none if they are off. An upgrade with --reuse-values may lack them. */}}
{{- define "pawl.hooks" -}}
{{- $hooks := mergeOverwrite (dict "enabled" true "timeoutSeconds" 180) (.Values.hooks | default dict) }}
{{- ternary $hooks dict $hooks.enabled | toJson }}
{{- end }}

{{/* The sizes of the volume claims, by name. */}}
{{- define "pawl.claims" -}}
data: {{ .Values.storage.size }}
{{ with dig "journal" "size" "" .Values.storage }}journal: {{ . }}{{ end }}
{{- end }}

{{/* This revision, for the command pawl chart. */}}
{{- define "pawl.release" -}}
name: {{ include "pawl.name" . }}
replicas: {{ .Values.replicas }}
rollout: "{{ if ne .Values.updateStrategy "OnDelete" }}{{ include "pawl.rollout" . }}{{ end }}"
externalPort: {{ if .Values.external.domain }}{{ .Values.external.firstNodePort | default 9094 }}{{ else }}0{{ end }}
{{- end }}

{{/*
The test's pod stays after it has succeeded, because Helm before 4.1 would delete it before reading its log.
No hook has helm.sh/hook-output-log-policy, which crashes programs that give Helm's library no writer for logs, such as Flux.
*/}}
{{- define "pawl.hookMetadata" -}}
# A Job is immutable, so kubectl apply needs another name for other values.
name: {{ include "pawl.name" .root }}-{{ .step }}-{{ list .root.Chart.Version .root.Values | toJson | sha256sum | trunc 6 }}
labels: {pawl/job-of: {{ include "pawl.name" .root }}}
annotations:
  helm.sh/hook: {{ .events }}
  helm.sh/hook-weight: "{{ .weight }}"
  helm.sh/hook-delete-policy: before-hook-creation{{ if ne .step "test" }},hook-succeeded{{ end }}
{{- end }}

{{/* The deadline of a step's Job in seconds, or 0. A drain takes as long as its data needs. */}}
{{- define "pawl.jobSeconds" -}}
{{- if eq .step "scale" }}3600{{ else if eq .step "drain" }}0{{ else }}{{ int (include "pawl.hooks" .root | fromJson).timeoutSeconds }}{{ end }}
{{- end }}

{{/* A hook. Takes root, step, events and weight. */}}
{{- define "pawl.job" }}
---
apiVersion: batch/v1
kind: Job
metadata: {{- include "pawl.hookMetadata" . | nindent 2 }}
spec:
  backoffLimit: 0
  podFailurePolicy:
    rules: [{action: Ignore, onPodConditions: [{type: DisruptionTarget, status: "True"}]}]
  {{- with include "pawl.jobSeconds" . | int }}
  activeDeadlineSeconds: {{ . }}
  {{- end }}
  ttlSecondsAfterFinished: 3600
  template: {{- include "pawl.hookPod" . | trim | nindent 4 }}
{{- end }}

{{/* A pod like pod 0, without its volume claims, that runs one step. */}}
{{- define "pawl.hookPod" -}}
{{- $root := .root }}
{{- $name := include "pawl.name" $root }}
{{- $hooks := include "pawl.hooks" $root | fromJson }}
{{- $pod := include "pawl.pod" $root | fromYaml }}
{{- $node := first $pod.spec.containers }}
{{- $volumes := $pod.spec.volumes | default list }}
{{- $mounts := $node.volumeMounts }}
{{- $claims := include "pawl.claims" $root | fromYaml }}

{{- /* References become optional, so that the step can name a missing one, or excuse it in a new release. */}}
{{- $files := dict }}
{{- range $volume := $volumes }}
  {{- range $kind, $source := pick $volume "secret" "configMap" }}
    {{- if not $source.optional }}
      {{- $_ := set $source "optional" true }}
      {{- $dir := print "/mnt/references/" $volume.name }}
      {{- $object := print (title $kind) " " ($source.secretName | default $source.name) }}
      {{- $mounts = append $mounts (dict "name" $volume.name "mountPath" $dir) }}
      {{- range $source.items }}
        {{- $_ := set $files (print $dir "/" .path) (print $object " or its key " .key) }}
      {{- else }}
        {{- $_ := set $files (print $dir "/..data/*") $object }}
      {{- end }}
    {{- end }}
  {{- end }}
{{- end }}
{{- range $claim, $_ := $claims }}{{ $volumes = append $volumes (dict "name" $claim "emptyDir" dict) }}{{ end }}

{{- $variables := dict }}
{{- $env := list (dict "name" "POD" "value" (print $name "-0")) (dict "name" "PAWL_NODE_ID" "value" "0") }}
{{- range $variable := $node.env }}
  {{- range $kind, $source := pick (.valueFrom | default dict) "secretKeyRef" "configMapKeyRef" }}
    {{- if not $source.optional }}
      {{- $_ := set $source "optional" true }}
      {{- $_ := set $variables $variable.name (print (trimSuffix "KeyRef" $kind | title) " " $source.name " or its key " $source.key) }}
    {{- end }}
  {{- end }}
  {{- if not (has .name (list "POD" "PAWL_NODE_ID" "PAWL_BROKERS")) }}{{ $env = append $env . }}{{ end }}
{{- end }}
{{- $applied := dict "configMapKeyRef" (dict "name" (print $name "-release") "key" "release" "optional" true) }}
{{- $env = concat $env (list (dict "name" "APPLIED_RELEASE" "valueFrom" $applied) (dict "name" "PAWL_BROKERS" "value" (include "pawl.brokers" $root))) }}

{{- $spec := omit $pod.spec "containers" "volumes" "affinity" "topologySpreadConstraints" }}
{{- if eq .step "grow" }}
  {{- $_ := mergeOverwrite $spec (dict "serviceAccountName" (print $name "-grow") "automountServiceAccountToken" true) }}
  {{- $env = list (dict "name" "NAMESPACE" "valueFrom" (dict "fieldRef" (dict "fieldPath" "metadata.namespace")))
        (dict "name" "SSL_CERT_FILE" "value" "/var/run/secrets/kubernetes.io/serviceaccount/ca.crt") }}
{{- end }}

{{- $release := merge (include "pawl.release" $root | fromYaml) (dict "claims" $claims "files" $files "env" $variables "scale" $hooks.scale
      "jobSeconds" (include "pawl.jobSeconds" . | int) "adminSecret" $root.Values.sasl.secret "force" (eq (int $root.Values.forceRevision) $root.Release.Revision)) }}
{{- $unlock := printf "kubectl delete secret -n %s -l owner=helm,name=%s,status=pending-rollback" $root.Release.Namespace $root.Release.Name }}
{{- $_ := set $release "afterFailure" (print "; if this was a rollback, unlock Helm with: " $unlock) }}
{{- $args := list "chart" .step (toJson $release) }}
{{- if eq .step "test" }}
  {{- $args = list "verify" "--workloads=log" "--duration=3s" "--rate=50" }}
{{- else if not (or $hooks.scale $hooks.growVolumes $root.Values.hold) }}
  {{- /* An image of 0.8.0 or earlier then prints its version and succeeds. */}}
  {{- $args = append $args "--version" }}
{{- end }}

{{- /* An ordinary sidecar would keep the Job from ending. */}}
{{- $labels := dict "pawl/job-of" $name "sidecar.istio.io/inject" "false" }}
{{- $annotations := dict "linkerd.io/inject" "disabled" "vault.hashicorp.com/agent-pre-populate-only" "true" }}
metadata:
  labels: {{ mergeOverwrite (omit $pod.metadata.labels "app.kubernetes.io/name") $labels ($hooks.podLabels | default dict) | toJson }}
  annotations: {{ mergeOverwrite ($pod.metadata.annotations | default dict) $annotations ($hooks.podAnnotations | default dict) | toJson }}
spec:
  {{- toYaml $spec | nindent 2 }}
  restartPolicy: Never
  # Keeps the pod out of any Service that selects by podLabels.
  readinessGates: [{conditionType: pawl/never}]
  volumes: {{ toJson $volumes }}
  containers:
    - {{ pick $node "name" "image" "securityContext" | toYaml | indent 6 | trim }}
      args: {{ toJson $args }}
      terminationMessagePolicy: FallbackToLogsOnError
      env: {{ toJson $env }}
      volumeMounts: {{ toJson $mounts }}
      resources: {{ $hooks.resources | default (include "pawl.jobResources" . | fromYaml) | toJson }}
{{- end }}

{{/*
A Job has the nodes' limits, from which settings derive, but must fit beside them. The check requests what an upgrade adds
to their requests, since some host must have that much to spare.
*/}}
{{- define "pawl.jobResources" -}}
{{- $resources := .root.Values.resources | default dict }}
{{- $requests := dict "cpu" "10m" "memory" "64Mi" }}
{{- $set := lookup "apps/v1" "StatefulSet" .root.Release.Namespace (include "pawl.name" .root) }}
{{- if and $set (eq .step "check") }}
  {{- $running := (first $set.spec.template.spec.containers).resources }}
  {{- range $kind, $least := $requests }}
    {{- $from := dig "requests" $kind (dig "limits" $kind 0 $running) $running }}
    {{- $to := get ($resources.requests | default dict) $kind | default 0 }}
    {{- $added := subf (include "pawl.number" $to) (include "pawl.number" $from) }}
    {{- if gt $added (include "pawl.number" $least | float64) }}{{ $_ := set $requests $kind (printf "%.3f" $added) }}{{ end }}
  {{- end }}
{{- end }}
requests: {{ toJson $requests }}
limits: {{ pick ($resources.limits | default dict) "cpu" "memory" | toJson }}
{{- end }}
