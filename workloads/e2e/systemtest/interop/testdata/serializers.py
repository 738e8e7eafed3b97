"""Writes and reads records with the schema serializers of confluent-kafka-python; see ../doc.go."""

import json
import pathlib
import sys

from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicPartition
from confluent_kafka.schema_registry import (
    Schema,
    SchemaReference,
    SchemaRegistryClient,
    header_schema_id_serializer,
    prefix_schema_id_serializer,
)
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message_factory, text_format
from google.protobuf import timestamp_pb2  # noqa: F401 (order.proto imports it from the default pool)

SCHEMAS = pathlib.Path(__file__).parent / "schemas"

# What protoc makes of the .proto files in SCHEMAS.
DESCRIPTORS = [
    """name: "shop/customer.proto" package: "shop" syntax: "proto3"
    message_type { name: "Customer" field { name: "name" number: 1 label: LABEL_OPTIONAL type: TYPE_STRING } }""",
    """name: "order.proto" package: "shop" syntax: "proto3"
    dependency: ["google/protobuf/timestamp.proto", "shop/customer.proto"]
    message_type { name: "Refund"
      field { name: "time" number: 1 label: LABEL_OPTIONAL type: TYPE_MESSAGE type_name: ".google.protobuf.Timestamp" } }
    message_type { name: "Order"
      field { name: "id" number: 1 label: LABEL_OPTIONAL type: TYPE_INT32 }
      field { name: "customer" number: 2 label: LABEL_OPTIONAL type: TYPE_MESSAGE type_name: ".shop.Customer" } }""",
]

mode, brokers, registries, prefix, number = sys.argv[1:]
# Each request spends all its retries on a dead URL before it tries the next, so the waits must be short.
registry = SchemaRegistryClient({"url": registries, "max.retries": 10, "retries.wait.ms": 500, "retries.max.wait.ms": 500})
pool = descriptor_pool.Default()
for text in DESCRIPTORS:
    pool.AddSerializedFile(text_format.Parse(text, descriptor_pb2.FileDescriptorProto()).SerializeToString())
Order = message_factory.GetMessageClass(pool.FindMessageTypeByName("shop.Order"))


def order_schema(topic, schema_type, extension, name):
    """Registers the customer's schema, and returns the order's, which calls it name."""
    subject = topic + "-customer"
    customer = Schema((SCHEMAS / ("customer" + extension)).read_text(), schema_type)
    registry.register_schema(subject, customer)
    reference = SchemaReference(name, subject, registry.lookup_schema(subject, customer).version)
    return Schema((SCHEMAS / ("order" + extension)).read_text(), schema_type, [reference])


def serialize(fmt, order, context, conf):
    if fmt == "avro":
        return AvroSerializer(registry, order_schema(context.topic, "AVRO", ".avsc", "shop.Customer"), conf=conf)(order, context)
    if fmt == "json":
        return JSONSerializer(order_schema(context.topic, "JSON", ".json", "customer.json"), registry, conf=conf)(order, context)
    return ProtobufSerializer(Order, registry, conf)(json_format.ParseDict(order, Order()), context)


def deserialize(fmt, value, context):
    if fmt == "avro":
        return AvroDeserializer(registry)(value, context)
    if fmt == "json":
        return JSONDeserializer(None, schema_registry_client=registry)(value, context)
    return json_format.MessageToDict(ProtobufDeserializer(Order, schema_registry_client=registry)(value, context))


def write(fmt, topic, first_id):
    producer = Producer({"bootstrap.servers": brokers, "enable.idempotence": True})
    errors = []
    for i, write_id in enumerate([prefix_schema_id_serializer, header_schema_id_serializer]):
        context = SerializationContext(topic, MessageField.VALUE, [])
        value = serialize(fmt, {"id": first_id + i, "customer": {"name": "Zoë"}}, context, {"schema.id.serializer": write_id})
        producer.produce(topic, value, headers=context.headers, on_delivery=lambda error, _: errors.append(error))
    producer.flush(60)
    assert errors == [None, None], errors


def read(fmt, topic, count):
    consumer = Consumer({"bootstrap.servers": brokers, "group.id": "unused", "enable.auto.commit": False})
    consumer.assign([TopicPartition(topic, 0, OFFSET_BEGINNING)])
    for _ in range(count):
        message = consumer.poll(60)
        assert message is not None and message.error() is None, message and message.error()
        context = SerializationContext(topic, MessageField.VALUE, message.headers())
        print(topic, json.dumps(deserialize(fmt, message.value(), context)))
    consumer.close()


for fmt in ["avro", "protobuf", "json"]:
    {"write": write, "read": read}[mode](fmt, f"{prefix}-{fmt}", int(number))
