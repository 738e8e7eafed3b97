# A follower loses power. Compare pawl.commit=isr with quorum.
zones: {a: [1, 4], b: [2, 5], c: [3, 6]}
voters: [4, 5, 6]
controller-only: [4, 5, 6]
latency:
  - rtt: 2ms
topics:
  orders: {replicas: [[1, 2, 3]], min.insync.replicas: 2}
# At this rate a pause of 50 ms, which counts as no outage, would raise the p99 to 20 ms or more.
load: {duration: 3s, rate: 200}
events:
  - {at: 1s, action: power-off, nodes: [3]}
