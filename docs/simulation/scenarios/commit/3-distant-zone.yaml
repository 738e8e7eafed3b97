# A follower is 60 ms away. Compare pawl.commit=isr with quorum.
zones: {a: [1, 4], b: [2, 5], c: [3, 6]}
voters: [4, 5, 6]
controller-only: [4, 5, 6]
latency:
  - rtt: 2ms
  - {between: [a, c], rtt: 60ms}
  - {between: [b, c], rtt: 60ms}
topics:
  orders: {replicas: [[1, 2, 3]], min.insync.replicas: 2}
# A new leader commits on the whole ISR until each follower has reported once, which would set the p99 of a short run.
load: {duration: 60s, rate: 50}
