# Node 4 is cut from the new controller, and is the only in-sync replica of one partition of clicks.
zones:
  a: [1, 4]
  b: [2, 5]
  c: [3]
voters: [1, 2, 3]
latency:
  - rtt: 2ms
topics:
  orders: {replicas: [[1, 2, 3], [2, 3, 4], [3, 4, 5], [4, 5, 3], [5, 1, 3]], min.insync.replicas: 2}
  clicks: {replicas: [[1, 2], [2, 3], [3, 4], [4, 5], [5, 1]], acks: all, unclean.leader.election.enable: false}
settings: {pawl.commit: isr, min.insync.replicas: 1}
load: {duration: 60s, settle: 10s, rate: 1, applications: true, burst: 6, record-bytes: 100, backoff: 250ms}
events:
  - {at: 1.5s, action: cut, nodes: [4], peers: [5, 3], for: 13.7s}
  - {at: 1.5s, action: cut, nodes: [3], peers: [4, 5], for: 15s}
  - {at: 7.7s, action: cut, nodes: [2], for: 6.5s}
  - {at: 8.1s, action: cut, nodes: [4], peers: [5, 3]}
