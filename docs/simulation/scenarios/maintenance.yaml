# A rolling restart, and then a broker with a slow disk is drained.
zones: {a: [101, 1, 4], b: [102, 2, 5], c: [103, 3, 6]}
voters: [101, 102, 103]
controller-only: [101, 102, 103]
latency:
  - rtt: 2ms
topics:
  orders: {partitions: 6, min.insync.replicas: 2}
load: {duration: 25s, rate: 5}
events:
  - {at: 1s, action: rolling-restart, for: 500ms}
  - {at: 15s, action: slow-disk, nodes: [4], delay: 200ms}
  - {at: 17s, action: drain, nodes: [4]}
