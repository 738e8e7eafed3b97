# Self-fencing ends on broker 4, which cannot learn that the link between 5 and 6 is repaired.
# verdict: limit no-evidence
zones: {a: [1, 4], b: [2, 5], c: [3, 6]}
voters: [1, 2, 3]
controller-only: [1, 2, 3]
topics:
  orders: {replicas: [[4, 5, 6]]}
settings: {min.insync.replicas: 2}
load: {duration: 70s, rate: 1, record-bytes: 1500, backoff: 250ms}
events:
  - {at: 1s, action: cut, nodes: [4], peers: [5, 6]}
  - {at: 1s, action: cut, nodes: [5], peers: [6], for: 40s}
