# Node 1 restarts without its journal volume, and leads the partition of which it has the only replica. The metrics for leaderless partitions do not show the stop.
# verdict: fails stopped partitions are reported
zones: {a: [1, 2, 3]}
voters: [1, 2, 3]
topics:
  orders: {replicas: [[1]], min.insync.replicas: 1}
load: {duration: 60s, rate: 1, backoff: 1s}
events:
  - {at: 2s, action: kill, nodes: [1], for: 3s}
  - {at: 3s, action: unmount-journal, nodes: [1]}
