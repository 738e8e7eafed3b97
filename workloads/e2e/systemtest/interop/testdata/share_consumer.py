"""Checks librdkafka's share consumer. Usage: share_consumer.py ADDRESSES

The topic "jobs" has the values 0 to 299. The share group "workers" starts at
the first, and has a delivery count limit of 3.
"""

import collections
import sys
import time

from confluent_kafka import AcknowledgeType, ShareConsumer

JOBS = 300
DELIVERY_LIMIT = 3


def outcome(job, delivery_count):
    if job % 10 == 0:
        return AcknowledgeType.REJECT
    if job % 10 == 1 or (job % 10 == 2 and delivery_count == 1):
        return AcknowledgeType.RELEASE
    return AcknowledgeType.ACCEPT


def expected_delivery_counts(job):
    deliveries = {1: DELIVERY_LIMIT, 2: 2}.get(job % 10, 1)
    return list(range(1, deliveries + 1))


def main():
    config = {"bootstrap.servers": sys.argv[1], "group.id": "workers", "share.acknowledgement.mode": "explicit"}
    consumer = ShareConsumer(config)
    consumer.subscribe(["jobs"])
    want = {job: expected_delivery_counts(job) for job in range(JOBS)}
    got = collections.defaultdict(list)
    deadline = time.monotonic() + 120
    while got != want:
        if time.monotonic() > deadline:
            sys.exit(f"delivery counts: { {job: got[job] for job in want if got[job] != want[job]} }")
        for message in consumer.poll(0.5):
            if message.error():
                sys.exit(str(message.error()))
            job = int(message.value())
            got[job].append(message.delivery_count())
            consumer.acknowledge(message, outcome(job, message.delivery_count()))
        for partition, error in consumer.commit_sync(30).items():
            if error:
                sys.exit(f"acknowledgement of {partition}: {error}")
    consumer.close()
    print("ok accept, release, reject and delivery counts")


main()
