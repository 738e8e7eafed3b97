"""Turns each Avro order into an Avro invoice, at least once.

With --buggy it skips an order that it cannot decode, so an outage of the schema registry loses records.
"""

import json
import os
import sys

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.error import SchemaRegistryError
from confluent_kafka.serialization import MessageField, SerializationContext

INVOICE = {
    "type": "record",
    "name": "Invoice",
    "fields": [{"name": "id", "type": "long"}, {"name": "total_cents", "type": "long"}],
}


def raise_on_failure(error: KafkaError | None, _: Message) -> None:
    if error is not None:
        raise KafkaException(error)


def main(buggy: bool) -> None:
    registry = SchemaRegistryClient({"url": os.environ["SCHEMA_REGISTRY_URL"]})
    decode = AvroDeserializer(registry)
    encode = AvroSerializer(registry, json.dumps(INVOICE))
    brokers = os.environ["KAFKA_BOOTSTRAP_SERVERS"]
    producer = Producer({"bootstrap.servers": brokers, "enable.idempotence": True})
    consumer = Consumer(
        {
            "bootstrap.servers": brokers,
            "group.id": "billing",
            "group.protocol": "consumer",
            "auto.offset.reset": "earliest",
            "enable.auto.commit": False,
        }
    )
    consumer.subscribe(["orders"])
    while True:
        message = consumer.poll(0.2)
        if message is None or message.error() is not None:
            continue
        try:
            order = decode(message.value(), SerializationContext("orders", MessageField.VALUE))
            invoice = {"id": order["id"], "total_cents": order["cents"] + 499}
            value = encode(invoice, SerializationContext("invoices", MessageField.VALUE))
        except SchemaRegistryError as error:
            if not buggy:
                raise  # The next process gets the order again.
            print("skipping an order:", error, file=sys.stderr)
        else:
            producer.produce("invoices", value, message.key(), on_delivery=raise_on_failure)
            producer.flush()
        try:
            consumer.commit(message=message, asynchronous=False)
        except KafkaException as error:
            print("commit failed, so the order may come again:", error, file=sys.stderr)


if __name__ == "__main__":
    main(buggy="--buggy" in sys.argv)
