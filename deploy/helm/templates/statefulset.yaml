{{- include "pawl.validate" . }}
{{- include "pawl.validateHistory" . }}
{{- include "pawl.validateUpgrade" . -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "pawl.name" . }}
  annotations:
    pawl/rollout: {{ include "pawl.rollout" . | quote }}
spec:
  serviceName: {{ include "pawl.name" . }}-nodes
  replicas: {{ .Values.replicas }}
  # No node is ready before the quorum has formed.
  podManagementPolicy: Parallel
  {{- if eq .Values.updateStrategy "OnDelete" }}
  updateStrategy: {type: OnDelete, rollingUpdate: null}
  {{- else if .Values.updateStrategy }}
  # These defaults are explicit so that server-side apply can remove them for OnDelete.
  updateStrategy: {type: RollingUpdate, rollingUpdate: {partition: 0}}
  {{- end }}
  selector:
    matchLabels:
      {{ include "pawl.selector" . }}
  template:
    {{- include "pawl.pod" . | nindent 4 }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.storage.size }}}
    {{- with dig "journal" "size" "" .Values.storage }}
    - metadata:
        name: journal
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $.Values.storage.journal.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ . }}}
    {{- end }}
