# Node 2 becomes the controller while it is cut from two brokers.
# verdict: limit unheard-brokers
zones: {a: [1, 4], b: [2, 5], c: [3, 6]}
voters: [1, 2, 3]
controller-only: [1, 2, 3]
topics:
  orders: {replicas: [[4, 5, 6]]}
settings: {min.insync.replicas: 2}
load: {duration: 40s, rate: 1, backoff: 250ms}
events:
  - {at: 1s, action: cut, nodes: [2], peers: [4, 5]}
  - {at: 3s, action: kill, nodes: [1], for: 5s}
