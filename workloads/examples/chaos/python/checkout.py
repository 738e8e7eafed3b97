"""Publishes orders.

With BUGGY=1 in the environment it takes an empty queue for success, although a failed record leaves the queue too.
"""

import os

from confluent_kafka import KafkaError, Producer


def place_order(producer: Producer, order: str) -> bool:
    """Returns whether the order may be confirmed to the customer."""
    results: list[KafkaError | None] = []
    producer.produce("orders", order, on_delivery=lambda error, _: results.append(error))
    unsent = producer.flush(60)
    if os.environ.get("BUGGY") == "1":
        return unsent == 0
    return unsent == 0 and results[0] is None
