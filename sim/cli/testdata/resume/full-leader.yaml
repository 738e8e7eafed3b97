# Another program takes the last byte of broker 4, including its reserve.
zones: {a: [1, 4], b: [2, 5], c: [3, 6]}
voters: [1, 2, 3]
controller-only: [1, 2, 3]
topics:
  orders: {replicas: [[4, 5, 6]], pawl.commit: quorum}
settings: {min.insync.replicas: 2}
load: {duration: 40s, rate: 1, backoff: 250ms}
events:
  - {at: 1s, action: fill-disk, nodes: [4]}
