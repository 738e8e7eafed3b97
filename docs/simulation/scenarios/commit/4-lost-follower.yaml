# A follower loses power. Compare pawl.commit=isr with quorum.
zones: {a: [1, 4], b: [2, 5], c: [3, 6]}
voters: [4, 5, 6]
controller-only: [4, 5, 6]
latency:
  - rtt: 2ms
topics:
  orders: {replicas: [[1, 2, 3]], min.insync.replicas: 2}
load: {duration: 3s, rate: 200}
events:
  - {at: 1s, action: power-off, nodes: [3]}
