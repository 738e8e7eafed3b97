# Broker 6 restarts with an uncommitted record, and leads after the recovery wait. The others return, but cannot reach it.
# verdict: fails clients resume
# seen-in: sequence/1150693057 sequence/120000123
zones:
  "a": [1, 4]
  "b": [2, 5]
  "c": [3, 6]
voters: [1, 2, 3]
controller-only: [1, 2, 3]
latency:
  - rtt: 2ms
topics:
  "orders": {replicas: [[4, 5, 6], [5, 6, 4], [6, 4, 5]], min.insync.replicas: 2}
  "clicks": {replicas: [[4, 5, 6], [5, 6, 4], [6, 4, 5]], acks: all, unclean.leader.election.enable: false}
settings: {pawl.commit: isr, min.insync.replicas: 2}
load: {duration: 3m14.4s, settle: 10s, rate: 1, applications: true, burst: 6, record-bytes: 100, backoff: 250ms}
events:
  - {at: 1.5s, action: cut, nodes: [5], peers: [4, 6], for: 5.7s}
  - {at: 1.5s, action: cut, nodes: [4], peers: [5, 6], for: 6.6s}
  - {at: 1.5s, action: cut, nodes: [6], peers: [5, 4]}
  - {at: 4.2s, action: power-off, nodes: [6], for: 8.3s}
  - {at: 4.2s, action: pause, nodes: [5], for: 1m4.6s}
  - {at: 4.2s, action: pause, nodes: [6], for: 1m2.4s}
  - {at: 4.2s, action: pause, nodes: [4], for: 1m5.2s}
