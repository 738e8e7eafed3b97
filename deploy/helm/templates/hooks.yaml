{{- $hooks := include "pawl.hooks" . | fromJson }}
{{- if $hooks.enabled }}
  {{- $before := "pre-upgrade,pre-rollback" }}
  {{- include "pawl.job" (dict "root" . "step" "check" "events" $before "weight" 0) }}
  {{- if $hooks.scale }}
    {{- include "pawl.job" (dict "root" . "step" "drain" "events" $before "weight" 1) }}
  {{- end }}
  {{- if $hooks.growVolumes }}
    {{- include "pawl.job" (dict "root" . "step" "grow" "events" $before "weight" 3) }}
  {{- end }}
  {{- if and $hooks.scale (not .Values.hold) }}
    {{- include "pawl.job" (dict "root" . "step" "scale" "events" "post-upgrade,post-rollback" "weight" 0) }}
  {{- end }}
  {{- /* helm test --logs needs a bare pod. */}}
  {{- $test := dict "root" . "step" "test" "events" "test" "weight" 0 }}
---
apiVersion: v1
kind: Pod
{{ merge (include "pawl.hookPod" $test | fromYaml) (dict "metadata" (include "pawl.hookMetadata" $test | fromYaml)) | toYaml }}
{{- end }}
