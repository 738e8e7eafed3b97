# The producer's distant zone is cut off from the other two. Compare acks=1 with acks=all.
zones: {east-1: [1], east-2: [2], west: [3]}
voters: [1, 2, 3]
latency:
  - rtt: 60ms
  - {between: [east-1, east-2], rtt: 2ms}
topics:
  orders: {replicas: [[1, 2, 3], [3, 1, 2]], min.insync.replicas: 2}
load: {duration: 12s, zone: west}
events:
  - {at: 2s, action: isolate, zone: west, for: 6s}
