# Node 3 has acknowledged 40 s of clicks that only it has, so it keeps its partition of orders too.
# verdict: limit acks-1
zones: {a: [1], b: [2], c: [3]}
voters: [1, 2, 3]
topics:
  orders: {replicas: [[1, 2, 3], [2, 3, 1], [3, 1, 2]]}
  clicks: {replicas: [[3, 1, 2]], acks: 1}
settings: {min.insync.replicas: 2}
load: {duration: 70s, rate: 1, record-bytes: 1500, backoff: 250ms}
events:
  - {at: 4s, action: drop-large, nodes: [3]}
  - {at: 4s, action: drop-large, nodes: [1], peers: [2], for: 40s}
