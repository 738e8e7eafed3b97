{{/* The template of the StatefulSet's pods. */}}
{{- define "pawl.pod" -}}
metadata:
  labels:
    {{- merge (include "pawl.selector" . | fromYaml) (.Values.podLabels | default dict) | toYaml | nindent 4 }}
  {{- $client := dict }}
  {{- if .Values.tls.secret }}{{ $client = dict "pawl/client-properties" (include "pawl.clientProperties" .) }}{{ end }}
  {{- with merge $client (.Values.podAnnotations | default dict) }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- range $field, $value := pick .Values "imagePullSecrets" "nodeSelector" "tolerations" "priorityClassName" "serviceAccountName" }}
  {{- if $value }}
  {{ $field }}: {{ toJson $value }}
  {{- end }}
  {{- end }}
  automountServiceAccountToken: false
  terminationGracePeriodSeconds: 60
  securityContext:
    {{- with .Values.podSecurityContext }}
    {{- toYaml . | nindent 4 }}
    {{- else }}
    runAsNonRoot: true
    fsGroup: 65532
    fsGroupChangePolicy: OnRootMismatch
    seccompProfile: {type: RuntimeDefault}
    {{- end }}
  topologySpreadConstraints:
    - maxSkew: 1
      topologyKey: kubernetes.io/hostname
      whenUnsatisfiable: ScheduleAnyway
      labelSelector:
        matchLabels:
          {{ include "pawl.selector" . }}
    {{- if eq .Values.spread.zones "required" }}
    # Counts only voters, because an even spread of all pods could leave most voters in one zone.
    - maxSkew: 1
      minDomains: 3
      topologyKey: topology.kubernetes.io/zone
      whenUnsatisfiable: DoNotSchedule
      labelSelector:
        matchLabels:
          {{ include "pawl.selector" . }}
        matchExpressions:
          - {key: apps.kubernetes.io/pod-index, operator: In, values: {{ until (int .Values.voters) | toStrings | toJson }}}
    {{- end }}
  affinity:
    podAntiAffinity:
      {{- if eq .Values.spread.hosts "required" }}
      requiredDuringSchedulingIgnoredDuringExecution:
        - topologyKey: kubernetes.io/hostname
          labelSelector:
            matchLabels:
              {{ include "pawl.selector" . }}
      {{- end }}
      preferredDuringSchedulingIgnoredDuringExecution:
        - weight: 100
          podAffinityTerm:
            topologyKey: topology.kubernetes.io/zone
            labelSelector:
              matchLabels:
                {{ include "pawl.selector" . }}
  containers:
    - name: pawl
      image: {{ .Values.image }}
      env:
        - name: POD
          valueFrom:
            fieldRef: {fieldPath: metadata.name}
        - name: NAMESPACE
          valueFrom:
            fieldRef: {fieldPath: metadata.namespace}
        - name: DOMAIN
          value: {{ include "pawl.name" . }}-nodes.$(NAMESPACE).svc
        - name: PAWL_NODE_ID
          valueFrom:
            fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}
        # Kubernetes 1.35 and later copy this label from the host. Without it the node has no rack.
        - name: PAWL_BROKER_RACK
          valueFrom:
            fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}
        {{- with .Values.sasl.secret }}
        - name: ADMIN_PASSWORD
          valueFrom:
            secretKeyRef: {name: {{ quote . }}, key: password}
        {{- end }}
        - name: HELD_PAWL_NODES
          valueFrom:
            configMapKeyRef: {name: {{ include "pawl.name" . }}-release, key: hold, optional: true}
        {{- if gt (int .Values.voters) 1 }}
        # A stopped node's pod stays this long, so that clients are rejected instead of waiting for an address that is gone.
        - name: POD_LINGER
          value: 3s
        {{- end }}
        {{- if and .Values.tls.secret (not (contains `"name":"PAWL_COMMAND_CONFIG"` (toJson .Values.env))) }}
        - name: PAWL_COMMAND_CONFIG
          value: /etc/pawl/client/client.properties
        {{- end }}
        {{- include "pawl.env" . | trim | nindent 8 }}
      ports:
        - {name: kafka, containerPort: 9092}
        - {name: peer, containerPort: 9093}
        - {name: http, containerPort: 9644}
        {{- range $name, $port := include "pawl.httpPorts" . | fromYaml }}
        - {name: {{ $name }}, containerPort: {{ $port }}}
        {{- end }}
        {{- if .Values.external.domain }}
        - {name: external, containerPort: 9094}
        {{- end }}
      readinessProbe:
        # A pod that is out of sync holds up updates and evictions. Images of 0.4.0 and earlier ignore the query.
        httpGet: {path: "/ready?in-sync", port: 9644{{ if .Values.tls.secret }}, scheme: HTTPS{{ end }}}
      {{- if regexMatch `:v?0\.[3-8]\.0(@|$)` .Values.image }}
        # This release's image lacks the command of the startup probe.
        periodSeconds: 5
        successThreshold: {{ div .Values.readinessDelaySeconds 5 | add1 }}
      {{- else }}
        periodSeconds: 1
        successThreshold: 1
        failureThreshold: 15
      # A restarted node must be in sync for {{ .Values.readinessDelaySeconds }} s before the next one is updated or evicted, unless the Service
      # has no other pod. Evictions would ignore minReadySeconds.
      startupProbe:
        exec:
          command: [pawl, chart, settle, '{"name": "{{ include "pawl.name" . }}", "settleSeconds": {{ int .Values.readinessDelaySeconds }}}', --version]
        periodSeconds: 1
        timeoutSeconds: 3600
        failureThreshold: 1000
      {{- end }}
      livenessProbe:
        httpGet: {path: /live, port: 9644{{ if .Values.tls.secret }}, scheme: HTTPS{{ end }}}
        timeoutSeconds: 5
        failureThreshold: 6
      resources: {{- toYaml .Values.resources | nindent 8 }}
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities: {drop: [ALL]}
      volumeMounts:
        - {name: data, mountPath: /var/lib/pawl}
        {{- if dig "journal" "size" "" .Values.storage }}
        - {name: journal, mountPath: /mnt/journal}
        {{- end }}
        {{- if .Values.tls.caSecret }}
        - {name: ca, mountPath: /etc/pawl/ca, readOnly: true}
        {{- end }}
        {{- if .Values.tls.secret }}
        - {name: tls, mountPath: /etc/pawl/tls, readOnly: true}
        - {name: client, mountPath: /etc/pawl/client, readOnly: true}
        {{- end }}
        {{- if .Values.sasl.secret }}
        - {name: admin, mountPath: /etc/pawl/admin, readOnly: true}
        {{- end }}
        {{- range .Values.extraVolumeMounts }}
        - {{ toJson . }}
        {{- end }}
  {{- if or .Values.tls.secret .Values.extraVolumes }}
  volumes:
  {{- end }}
  {{- range .Values.extraVolumes }}
    - {{ toJson . }}
  {{- end }}
  {{- with .Values.sasl.secret }}
    - name: admin
      secret: {secretName: {{ quote . }}, items: [{key: password, path: password}]}
  {{- end }}
  {{- with .Values.tls.secret }}
    - name: client
      downwardAPI:
        items: [{path: client.properties, fieldRef: {fieldPath: "metadata.annotations['pawl/client-properties']"}}]
    - name: tls
      secret:
        secretName: {{ quote . }}
        items:
          {{- if eq (get $.Values.tls "format") "separate" }}
          - {key: tls.crt, path: tls.crt}
          - {key: tls.key, path: tls.key}
          {{- else }}
          - {key: tls-combined.pem, path: tls-combined.pem}
          {{- end }}
    {{- with $.Values.tls.caSecret }}
    - name: ca
      secret:
        secretName: {{ quote . }}
        items:
    {{- end }}
          - {key: ca.crt, path: ca.crt}
  {{- end }}
{{- end }}

{{/* A checksum that changes with every upgrade that replaces pods. */}}
{{- define "pawl.rollout" -}}
{{ list (include "pawl.pod" . | fromYaml) .Values.updateStrategy | toJson | sha256sum }}
{{- end }}
