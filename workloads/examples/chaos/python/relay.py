"""Copies records from one topic to another, at least once.

With --buggy it commits while its producer may still be sending, so a crash loses records.
"""

import os
import sys

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer


def raise_on_failure(error: KafkaError | None, _: Message) -> None:
    if error is not None:
        raise KafkaException(error)


def main(buggy: bool) -> None:
    brokers = os.environ["KAFKA_BOOTSTRAP_SERVERS"]
    producer = Producer({"bootstrap.servers": brokers, "enable.idempotence": True})
    consumer = Consumer(
        {
            "bootstrap.servers": brokers,
            "group.id": "relay",
            "group.protocol": "consumer",
            "auto.offset.reset": "earliest",
            "enable.auto.commit": False,
        }
    )
    consumer.subscribe(["input"])
    while True:
        batch = [m for m in consumer.consume(100, timeout=0.2) if m.error() is None]
        if not batch:
            continue
        for message in batch:
            producer.produce("output", message.value(), message.key(), on_delivery=raise_on_failure)
        if buggy:
            producer.poll(0)
        else:
            producer.flush()
        try:
            consumer.commit(asynchronous=False)
        except KafkaException as error:
            print("commit failed, so the batch may come again:", error, file=sys.stderr)


if __name__ == "__main__":
    main(buggy="--buggy" in sys.argv)
