# Node 3 regains a partition of the transaction log that ends in uncommitted records.
# verdict: limit unloaded-coordinator
zones:
  a: [1, 4]
  b: [2, 5]
  c: [3]
voters: [1, 2, 3]
latency:
  - rtt: 2ms
topics:
  orders: {replicas: [[1, 2, 3], [2, 3, 4], [3, 4, 5], [4, 5, 3], [5, 1, 3]], min.insync.replicas: 2}
settings: {pawl.commit: quorum}
load: {duration: 2m32.7s, settle: 10s, rate: 1, applications: true, burst: 6, record-bytes: 100, backoff: 250ms}
events:
  - {at: 6.5s, action: cut, nodes: [2], peers: [4, 3], for: 21.2s}
  - {at: 10.8s, action: cut, nodes: [3], peers: [2, 4]}
