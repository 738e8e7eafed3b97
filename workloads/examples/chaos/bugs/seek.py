"""A confluent-kafka relay that consumes in batches, and seeks back to a batch whose delivery has failed."""

import os

from confluent_kafka import Consumer, Producer, TopicPartition

servers = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
producer = Producer(servers)
consumer = Consumer({**servers, "group.id": "relay", "auto.offset.reset": "earliest", "enable.auto.commit": False})
consumer.subscribe(["input"])
while True:
    batch = [m for m in consumer.consume(100, timeout=0.2) if not m.error()]
    errors = []
    for m in batch:
        producer.produce("output", m.value(), m.key(), on_delivery=lambda error, _: errors.append(error))
    producer.flush()
    if any(errors):
        for partition, offset in {m.partition(): m.offset() for m in reversed(batch)}.items():
            consumer.seek(TopicPartition("input", partition, offset))
    elif batch:
        ends = {m.partition(): m.offset() + 1 for m in batch}
        consumer.commit(offsets=[TopicPartition("input", *end) for end in ends.items()], asynchronous=False)
