# Nodes 4 and 5 pause, so an unclean election chooses node 6, which they cannot reach.
# verdict: limit unclean-leader
zones: {a: [1, 4], b: [2, 5], c: [3, 6]}
voters: [1, 2, 3]
controller-only: [1, 2, 3]
topics: {t: {replicas: [[4, 5, 6]], min.insync.replicas: 2, unclean.leader.election.enable: true}}
load: {duration: 60s, rate: 1, backoff: 250ms}
events:
  - {at: 1s, action: cut, nodes: [6], peers: [4, 5]}
  - {at: 12s, action: pause, nodes: [4, 5], for: 4s}
