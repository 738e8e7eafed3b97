{{/* The security protocol of the client listeners. */}}
{{- define "pawl.protocol" -}}
{{ if .Values.sasl.secret }}SASL_SSL{{ else if .Values.tls.secret }}SSL{{ else }}PLAINTEXT{{ end }}
{{- end }}

{{/* The cluster id is derived from this list, so its text must stay the same in every version of the chart. */}}
{{- define "pawl.voters" -}}
{{ range until (int .Values.voters) }}{{ if . }},{{ end }}{{ . }}@{{ include "pawl.name" $ }}-{{ . }}.$(DOMAIN):9093{{ end }}
{{- end }}

{{/* The ports of the HTTP services that are enabled. An upgrade with --reuse-values may lack their values. */}}
{{- define "pawl.httpPorts" -}}
{{ if (.Values.registry).enabled }}registry: 8081{{ end }}
{{ if (.Values.proxy).enabled }}proxy: 8082{{ end }}
{{- end }}

{{/* Settings that must agree with the Services, probes and volumes. Those without a value are only reserved. */}}
{{- define "pawl.fixedSettings" -}}
{{- $protocol := include "pawl.protocol" . }}
{{- $listener := ternary "PLAINTEXT" "CLIENT" (empty .Values.tls.secret) }}
{{- $external := .Values.external.domain }}
{{- $externalPort := "9094" }}
{{- with .Values.external.firstNodePort }}
  {{- /* The kubelet can append a digit, but cannot add. */}}
  {{- $externalPort = printf "%d$(PAWL_NODE_ID)" (div . 10) }}
{{- end }}
controller.quorum.voters: {{ include "pawl.voters" . }}
advertised.listeners: {{ $listener }}://$(POD).$(DOMAIN):9092{{ if $external }},EXTERNAL://$(POD).{{ $external }}:{{ $externalPort }}{{ end }}
{{- if or $external .Values.tls.secret }}
listeners: {{ $listener }}://0.0.0.0:9092{{ if $external }},EXTERNAL://0.0.0.0:9094{{ end }}
listener.security.protocol.map: {{ $listener }}:{{ $protocol }}{{ if $external }},EXTERNAL:{{ $protocol }}{{ end }}{{ if .Values.tls.secret }},CONTROLLER:SSL{{ end }}
{{- else }}
listeners:
listener.security.protocol.map:
{{- end }}
pawl.peer.listen: 0.0.0.0:9093
pawl.peer.advertise: $(POD).$(DOMAIN):9093
pawl.http.tls: {{ if .Values.tls.secret }}"true"{{ end }}
{{- if .Values.tls.secret }}
{{- if eq (get .Values.tls "format") "separate" }}
ssl.certificate.location: /etc/pawl/tls/tls.crt
ssl.key.location: /etc/pawl/tls/tls.key
{{- else }}
ssl.keystore.location: /etc/pawl/tls/tls-combined.pem
{{- end }}
ssl.truststore.location: /etc/pawl/{{ if .Values.tls.caSecret }}ca{{ else }}tls{{ end }}/ca.crt
{{- end }}
{{- range $name, $port := include "pawl.httpPorts" . | fromYaml }}
pawl.{{ $name }}.listen: 0.0.0.0:{{ $port }}
{{- end }}
# The probes have no client certificate.
listener.name.http.ssl.client.auth: {{ if has (get .Values.config "ssl.client.auth") (list "required" "requested") }}requested{{ end }}
{{- if .Values.sasl.secret }}
authorizer.class.name: org.apache.kafka.metadata.authorizer.StandardAuthorizer
pawl.bootstrap.scram.users: SCRAM-SHA-512=[name=admin,password="$(ADMIN_PASSWORD)"]
{{- end }}
broker.id:
broker.rack:
controller.listener.names:
controller.quorum.bootstrap.servers:
log.dir:
log.dirs:
metadata.log.dir:
node.id:
pawl.http.listen:
process.roles:
{{- end }}

{{/* Settings that config may override. */}}
{{- define "pawl.defaultSettings" -}}
{{- if regexMatch `:v?0\.([1-9]|10)\.0(@|$)` .Values.image }}
{{- /* These releases would otherwise keep one copy of each record. */}}
default.replication.factor: "{{ min 3 .Values.voters }}"
min.insync.replicas: "{{ min 2 .Values.voters }}"
{{- end }}
{{- if include "pawl.httpPorts" . | fromYaml }}
{{- $name := include "pawl.name" . }}
pawl.http.allowed.hosts: {{ $name }}{{ range list "" ".svc" ".svc.cluster.local" }},{{ $name }}.$(NAMESPACE){{ . }}{{ end }}
{{- end }}
{{- if dig "journal" "size" "" .Values.storage }}
pawl.journal.dir: /mnt/journal
{{- end }}
{{- if .Values.sasl.secret }}
sasl.enabled.mechanisms: SCRAM-SHA-512
super.users: User:admin
{{- end }}
{{- end }}

{{/* All settings as environment variables, so that changing one restarts the pods. */}}
{{- define "pawl.env" -}}
{{- $settings := include "pawl.defaultSettings" . | fromYaml | default dict }}
{{- $taken := list "POD" "NAMESPACE" "DOMAIN" "ADMIN_PASSWORD" }}
{{- range $key, $value := include "pawl.fixedSettings" . | fromYaml }}
  {{- $taken = append $taken (include "pawl.variable" $key) }}
  {{- if $value }}{{ $_ := set $settings $key $value }}{{ end }}
{{- end }}
{{- range $key, $value := .Values.config }}
  {{- if has (include "pawl.variable" $key) $taken }}
    {{- fail (printf "config: the chart controls %s; remove it" $key) }}
  {{- end }}
  {{- if and (kindIs "float64" $value) (ge (float64 $value) 9007199254740992.0) }}
    {{- fail (printf "config: Helm would round %s; put its value in quotes" $key) }}
  {{- end }}
  {{- /* toJson prints large numbers without an exponent. The kubelet reads $$ as $. */}}
  {{- $_ := set $settings $key (ternary $value (toJson $value) (kindIs "string" $value) | replace "$" "$$") }}
{{- end }}
{{- range $key, $value := $settings }}
  {{- $taken = append $taken (include "pawl.variable" $key) }}
- name: {{ include "pawl.variable" $key }}
  value: {{ quote $value }}
{{- end }}
{{- $inEnv := regexMatch "_(AUTHORIZER_CLASS_NAME|SUPER_USERS)" (toJson .Values.env) }}
{{- if not (or $inEnv (hasKey $settings "authorizer.class.name") (hasKey $settings "super.users")) }}
# Lets a pod start while others still enforce ACLs, as in a rollback. An empty value overrides no other.
- name: PAWL_AUTHORIZER_CLASS_NAME
  value: ""
{{- end }}
{{- range .Values.env }}
  {{- if has (regexReplaceAll "^(KAFKA_CFG|KAFKA|PAWL)_(PAWL_)?" .name "PAWL_") $taken }}
    {{- fail (printf "env: the chart or config already controls %s; remove it" .name) }}
  {{- end }}
{{ toYaml (list .) }}
{{- end }}
{{- end }}

{{/* Bootstrap brokers that also respond while no pod is ready. */}}
{{- define "pawl.brokers" -}}
{{ range until (int .Values.voters) }}{{ if . }},{{ end }}{{ include "pawl.name" $ }}-{{ . }}.$(DOMAIN):9092{{ end }}
{{- end }}

{{/* The client properties of pawl's commands in a pod with TLS. */}}
{{- define "pawl.clientProperties" -}}
{{- $name := include "pawl.name" . }}
{{- $settings := include "pawl.fixedSettings" . | fromYaml -}}
bootstrap.servers={{ include "pawl.brokers" . | replace "$(DOMAIN)" (printf "%s-nodes.%s.svc" $name .Release.Namespace) }}
security.protocol={{ include "pawl.protocol" . }}
ssl.truststore.location={{ get $settings "ssl.truststore.location" }}
{{- if (.Values.registry).enabled }}
schema.registry.url=https://{{ $name }}.{{ .Release.Namespace }}.svc:8081
{{- if .Values.sasl.secret }}
basic.auth.credentials.source=SASL_INHERIT
{{- end }}
{{- end }}
{{- if .Values.sasl.secret }}
sasl.mechanism=SCRAM-SHA-512
sasl.username=admin
sasl.password.location=/etc/pawl/admin/password
{{- else }}
{{- range $key, $path := pick $settings "ssl.certificate.location" "ssl.key.location" "ssl.keystore.location" }}
{{ $key }}={{ $path }}
{{- end }}
{{- end }}
{{- end }}
