# The links of all brokers drop large packets, and both in-sync replicas fence themselves at once. An unclean election then
# chooses node 6, which loses records that were acknowledged with acks=all, and stays cut off.
# verdict: limit unclean-leader
# seen-in: sequence/77100072
zones: {a: [1, 4], b: [2, 5], c: [3, 6]}
voters: [1, 2, 3]
controller-only: [1, 2, 3]
latency: [{rtt: 2ms}]
topics:
  clicks: {replicas: [[4, 5, 6], [5, 6, 4], [6, 4, 5]], unclean.leader.election.enable: true}
settings: {pawl.commit: quorum, min.insync.replicas: 2}
load: {duration: 60s, rate: 1, burst: 6, record-bytes: 1500, backoff: 250ms}
events:
  - {at: 2.2s, action: drop-large, nodes: [6], peers: [4, 5]}
  - {at: 4.2s, action: drop-large, nodes: [4], peers: [5], for: 6.6s}
  - {at: 11.9s, action: drop-large, nodes: [4], peers: [5], for: 7.9s}
