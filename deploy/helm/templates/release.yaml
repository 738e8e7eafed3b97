{{- if or (include "pawl.hooks" . | fromJson).enabled .Values.hold }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "pawl.name" . }}-release
data:
  # Tells the hooks of the next change what it replaces, so that they need no access to Kubernetes' API.
  release: {{ include "pawl.release" . | fromYaml | toJson | quote }}
  # Not in the pod template, so that holding one node restarts no other.
  hold: {{ join " " .Values.hold | quote }}
{{- end }}
