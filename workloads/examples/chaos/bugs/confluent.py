"""A confluent-kafka relay with the bug that its argument names. Any other argument selects the correct relay."""

import os
import signal
import sys
import time

from confluent_kafka import Consumer, KafkaException, Producer

bug = sys.argv[1]
servers = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
producer = Producer(servers)
consumer = Consumer({**servers, "group.id": "relay", "auto.offset.reset": "earliest", "enable.auto.commit": bug == "auto-commit"})
consumer.subscribe(["input"])
stopping = False


def stop(*_):
    global stopping
    stopping = True


def on_delivery(error, _):
    if error and bug != "ignored-error":
        sys.exit(f"delivery failed: {error}")


signal.signal(signal.SIGTERM, stop)
while not stopping:
    batch = [m for m in consumer.consume(100, timeout=0.2) if not m.error()]
    for message in batch:
        if stopping and bug == "shutdown-commit":
            break
        time.sleep(0.005)  # the work
        producer.produce("output", message.value(), message.key(), on_delivery=on_delivery)
    if bug in ("auto-commit", "no-flush"):
        producer.poll(0)
    elif bug == "ignored-flush":
        producer.flush(10)
    elif producer.flush(10) > 0:
        sys.exit("records are unsent")
    if batch and bug != "auto-commit":
        try:
            consumer.commit(asynchronous=False)
        except KafkaException as error:
            print("commit failed:", error)
producer.flush()
consumer.close()
