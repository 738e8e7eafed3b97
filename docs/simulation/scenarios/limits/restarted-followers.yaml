# Broker 4 has the longest log after the crash, and stays the only replica that is trusted.
# verdict: limit restarted-followers
zones: {a: [1, 4], b: [2, 5], c: [3, 6]}
voters: [1, 2, 3]
controller-only: [1, 2, 3]
topics:
  orders: {replicas: [[4, 5, 6]], pawl.commit: quorum}
settings: {min.insync.replicas: 2}
load: {duration: 40s, rate: 1, record-bytes: 1500, backoff: 250ms}
events:
  - {at: 1s, action: cut, nodes: [4], peers: [5, 6]}
  - {at: 3s, action: kill, nodes: [4, 5, 6], for: 2s}
