{{- define "pawl.growMetadata" }}
  name: {{ include "pawl.name" . }}-grow
  annotations:
    helm.sh/hook: pre-upgrade,pre-rollback
    helm.sh/hook-weight: "2"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
{{- end }}
{{- if (include "pawl.hooks" . | fromJson).growVolumes }}
{{- $name := include "pawl.name" . }}
apiVersion: v1
kind: ServiceAccount
metadata: {{- include "pawl.growMetadata" . }}
{{- /* Kubernetes gives a pod without pull Secrets those of its service account, so the Job needs those of the nodes' account. */}}
{{- if not .Values.imagePullSecrets }}
{{- with (lookup "v1" "ServiceAccount" .Release.Namespace (.Values.serviceAccountName | default "default")).imagePullSecrets }}
imagePullSecrets: {{ toJson . }}
{{- end }}
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{- include "pawl.growMetadata" . }}
rules:
  - {apiGroups: [apps], resources: [statefulsets], verbs: [get, delete], resourceNames: [{{ $name }}]}
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    verbs: [get, patch]
    resourceNames:
      {{- range $claim, $_ := include "pawl.claims" . | fromYaml }}
      {{- range until (int $.Values.replicas) }}
      - {{ $claim }}-{{ $name }}-{{ . }}
      {{- end }}
      {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{- include "pawl.growMetadata" . }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-grow}
subjects: [{kind: ServiceAccount, name: {{ $name }}-grow}]
{{- end }}
