{{- /* With TLS, the peer port asks for a certificate instead. An upgrade with --reuse-values may lack networkPolicy. */}}
{{- if and (not .Values.tls.secret) (dig "enabled" true (.Values.networkPolicy | default dict)) }}
{{- $name := include "pawl.name" . }}
{{- $labels := merge (include "pawl.selector" . | fromYaml) (.Values.podLabels | default dict) }}
{{- /* Policies add up, so this one would open the client ports of pods that another one isolates. */}}
{{- $isolated := false }}
{{- range (lookup "networking.k8s.io/v1" "NetworkPolicy" .Release.Namespace "").items }}
  {{- $selects := and (ne .metadata.name (printf "%s-peers" $name)) (has "Ingress" .spec.policyTypes) }}
  {{- range $key, $value := (.spec.podSelector).matchLabels }}
    {{- if ne $value (get $labels $key) }}{{ $selects = false }}{{ end }}
  {{- end }}
  {{- if $selects }}{{ $isolated = true }}{{ end }}
{{- end }}
{{- if not $isolated }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}-peers
spec:
  podSelector:
    matchLabels:
      {{ include "pawl.selector" . }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 9093}]
      from:
        - podSelector: {matchLabels: { {{- include "pawl.selector" . -}} }}
        - podSelector: {matchLabels: {pawl/job-of: {{ $name }}}}
    # Every other port stays open. The nodes' own are also listed singly, for network plugins that ignore endPort.
    - ports:
        - {port: 1, endPort: 9092}
        - {port: 9094, endPort: 65535}
        - {port: 9092}
        - {port: 9094}
        - {port: 9644}
        {{- range include "pawl.httpPorts" . | fromYaml }}
        - {port: {{ . }}}
        {{- end }}
{{- end }}
{{- end }}
