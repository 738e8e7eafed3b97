{{- $external := .Values.external }}
{{- if $external.domain }}
{{- range $index := until (int .Values.replicas) }}
{{- $pod := printf "%s-%d" (include "pawl.name" $) $index }}
{{- $dns := dict "external-dns.alpha.kubernetes.io/hostname" (printf "%s.%s" $pod $external.domain) }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $pod }}-external
  annotations: {{- mergeOverwrite $dns $external.annotations | toYaml | nindent 4 }}
spec:
  type: {{ if $external.firstNodePort }}NodePort{{ else }}LoadBalancer{{ end }}
  {{- with $external.sourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  # A node may lead partitions before its pod is ready.
  publishNotReadyAddresses: true
  selector:
    statefulset.kubernetes.io/pod-name: {{ $pod }}
  ports:
    - name: external
      port: 9094
      {{- with $external.firstNodePort }}
      nodePort: {{ add . $index }}
      {{- end }}
{{- end }}
{{- end }}
