# Voters 2 and 3 commit metadata that voter 1 misses. Voter 3 returns with an old copy, and forms a quorum with voter 1 after the
# recovery wait. When voter 2 returns, its metadata contradicts theirs, so it does not serve, and a partition that needs it stays stopped.
# verdict: fails intact partitions resume in time
# seen-in: sequence/3129077498
zones: {a: [1], b: [2], c: [3]}
voters: [1, 2, 3]
latency: [{rtt: 2ms}]
topics:
  orders: {replicas: [[1, 2, 3], [2, 3, 1], [3, 1, 2]]}
  clicks: {replicas: [[1, 2], [2, 3], [3, 1]], unclean.leader.election.enable: true}
settings: {min.insync.replicas: 2}
load: {duration: 80s, rate: 1, applications: true, burst: 6, record-bytes: 100, backoff: 250ms}
events:
  - {at: 2.5s, action: pause, nodes: [1], for: 15.4s}
  - {at: 4.1s, action: pause, nodes: [2], for: 14.7s}
  - {at: 4.1s, action: restore-disk, nodes: [3], from: 1s, for: 4.9s}
  - {at: 6.7s, action: pause, nodes: [3], for: 10.6s}
  - {at: 6.7s, action: kill, nodes: [2]}
