# One of three zones loses power for ten seconds.
zones: {a: [1, 4], b: [2, 5], c: [3]}
voters: [1, 2, 3]
latency:
  - rtt: 2ms
topics:
  orders: {partitions: 3, replication.factor: 3, min.insync.replicas: 2}
  clicks: {replicas: [[1, 4], [2, 4], [5, 3]], min.insync.replicas: 2}
load: {duration: 16s}
events:
  - {at: 2s, action: power-off, zone: a, for: 10s}
