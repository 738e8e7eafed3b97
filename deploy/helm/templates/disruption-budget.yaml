apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "pawl.name" . }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{ include "pawl.selector" . }}
