# Beside broken links, a WriteTxnMarkers request waits some milliseconds longer than the design allows.
# verdict: fails requests are not delayed
# seen-in: sequence/3129077487
zones: {a: [1], b: [2], c: [3]}
voters: [1, 2, 3]
latency: [{rtt: 2ms}]
topics:
  clicks: {replicas: [[1, 2, 3], [2, 3, 1], [3, 1, 2]], acks: 1, unclean.leader.election.enable: true}
settings: {pawl.commit: isr, min.insync.replicas: 1}
load: {duration: 40s, rate: 1, applications: true, burst: 6, record-bytes: 1500, backoff: 250ms}
events:
  - {at: 1.5s, action: drop-large, nodes: [2], peers: [3, 1], for: 15.7s}
  - {at: 4.1s, action: drop-large, nodes: [3], peers: [2, 1]}
  - {at: 4.8s, action: cut, nodes: [3], peers: [2]}
