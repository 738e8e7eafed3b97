# The chart's values that the manual's example leaves out.
replicas: 6
voters: 5
config:
  auto.create.topics.enable: false
  log.retention.bytes: 1000000000000
  min.insync.replicas: 3
  pawl.trash.retention.ms: 0
  super.users: User:$(POD)$$
env:
  - name: AWS_SECRET_ACCESS_KEY
    valueFrom:
      secretKeyRef: {name: s3, key: key}
storage: {size: 2Ti, className: fast-disks}
resources:
  limits: {memory: 8Gi}
external:
  domain: kafka.example.com
  firstNodePort: 30090
  annotations: {note: service-note}
  allowAnonymous: true
monitoring:
  podMonitor: true
  labels: {release: main-prometheus}
readinessDelaySeconds: 60
updateStrategy: OnDelete
podLabels: {team: pod-label}
podAnnotations: {note: pod-note}
imagePullSecrets: [{name: registry-login}]
nodeSelector: {pool: broker-pool}
tolerations: [{key: broker-taint, operator: Exists}]
priorityClassName: broker-priority
serviceAccountName: broker-account
