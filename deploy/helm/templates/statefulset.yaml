{{- include "pawl.validate" . }}
{{- include "pawl.validateUpgrade" . -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "pawl.name" . }}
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
    metadata:
      labels:
        {{ include "pawl.selector" . }}
      {{- with .Values.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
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
        runAsNonRoot: true
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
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
            {{- include "pawl.env" . | trim | nindent 12 }}
          ports:
            - {name: kafka, containerPort: 9092}
            - {name: peer, containerPort: 9093}
            - {name: http, containerPort: 9644}
            {{- if .Values.external.domain }}
            - {name: external, containerPort: 9094}
            {{- end }}
          readinessProbe:
            httpGet: {path: /ready, port: 9644{{ if .Values.tls.secret }}, scheme: HTTPS{{ end }}}
            periodSeconds: 5
            # Gives a restarted node {{ .Values.readinessDelaySeconds }} s to rejoin the ISRs before the next one is updated or evicted.
            # With Parallel, Kubernetes before 1.34 ignores minReadySeconds.
            successThreshold: {{ div .Values.readinessDelaySeconds 5 | add1 }}
          livenessProbe:
            httpGet: {path: /live, port: 9644{{ if .Values.tls.secret }}, scheme: HTTPS{{ end }}}
            timeoutSeconds: 5
            failureThreshold: 6
          resources: {{- toYaml .Values.resources | nindent 12 }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/pawl}
      {{- with .Values.tls.secret }}
            - {name: tls, mountPath: /etc/pawl/tls, readOnly: true}
      volumes:
        - name: tls
          secret:
            secretName: {{ quote . }}
            items:
              - {key: tls-combined.pem, path: tls-combined.pem}
              - {key: ca.crt, path: ca.crt}
      {{- end }}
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
