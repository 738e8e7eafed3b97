"""Serializes and checks generated samples with confluent-kafka-python; see ../doc.go."""

import base64
import json
import sys

from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pool, json_format, message_factory

registry = SchemaRegistryClient({"url": sys.argv[1]})


def from_avro_json(schema, value):
    if isinstance(schema, list):  # null and one other branch
        return from_avro_json(schema[1], *value.values())
    kind = schema if isinstance(schema, str) else schema["type"]
    if kind in ("bytes", "fixed"):
        return value.encode("latin-1")
    if kind == "array":
        return [from_avro_json(schema["items"], item) for item in value]
    if kind == "map":
        return {key: from_avro_json(schema["values"], item) for key, item in value.items()}
    if kind == "record":
        return {field["name"]: from_avro_json(field["type"], value[field["name"]]) for field in schema["fields"]}
    return value


def avro(sample):
    value = from_avro_json(json.loads(sample["Schema"]), sample["Value"])
    return value, AvroSerializer(registry, sample["Schema"]), AvroDeserializer(registry)


def protobuf(sample):
    pool = descriptor_pool.DescriptorPool()
    pool.AddSerializedFile(base64.b64decode(sample["Schema"]))
    message = message_factory.GetMessageClass(pool.FindMessageTypeByName(sample["Message"]))
    value = json_format.ParseDict(sample["Value"], message())
    return value, ProtobufSerializer(message, registry), ProtobufDeserializer(message, schema_registry_client=registry)


for sample in map(json.loads, sys.stdin):
    value, serialize, deserialize = protobuf(sample) if sample["Message"] else avro(sample)
    context = SerializationContext(sample["Topic"], MessageField.VALUE)
    if sample["Record"] is None:
        print(base64.b64encode(serialize(value, context)).decode())
    else:
        got = deserialize(base64.b64decode(sample["Record"]), context)
        assert got == value, (got, sample)
