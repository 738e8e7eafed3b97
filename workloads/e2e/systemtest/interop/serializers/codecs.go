package main

import (
	"encoding/json"
	"os"

	"github.com/confluentinc/confluent-kafka-go/v2/kafka"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry/serde"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry/serde/avrov2"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry/serde/jsonschema"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry/serde/protobuf"
	"github.com/jhump/protoreflect/desc/protoparse"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"
)

// This file implements the codec interface for Avro, JSON Schema and Protobuf. Each codec converts an order, the
// test's record, whose schema refers to that of a customer. The argument writeID puts the schema id either before the
// value or in a record header.

const schemaDir = "testdata/schemas/"

// register registers the customer schema, and then the order schema, which refers to the former as name. It returns
// the id of the order schema. The Avro and JSON serializers cannot register references themselves.
func register(registry schemaregistry.Client, topic, format, extension, name string) int {
	info := schemaregistry.SchemaInfo{SchemaType: format, Schema: string(must(os.ReadFile(schemaDir + "customer" + extension)))}
	subject := topic + "-customer"
	retried(func() (int, error) { return registry.Register(subject, info, false) })
	version := retried(func() (int, error) { return registry.GetVersion(subject, info, false) })
	info.References = []schemaregistry.Reference{{Name: name, Subject: subject, Version: version}}
	info.Schema = string(must(os.ReadFile(schemaDir + "order" + extension)))
	return retried(func() (int, error) { return registry.Register(topic+"-value", info, false) })
}

type avroCodec struct{ registry schemaregistry.Client }

func (c avroCodec) serialize(topic string, o order, writeID serde.SchemaIDSerializerFunc) ([]kafka.Header, []byte, error) {
	config := avrov2.NewSerializerConfig()
	config.AutoRegisterSchemas, config.UseSchemaID = false, register(c.registry, topic, "AVRO", ".avsc", "shop.Customer")
	s := must(avrov2.NewSerializer(c.registry, serde.ValueSerde, config))
	s.SchemaIDSerializer = writeID
	return s.SerializeWithHeaders(topic, &o)
}

func (c avroCodec) deserialize(topic string, headers []kafka.Header, value []byte) (o order, err error) {
	d := must(avrov2.NewDeserializer(c.registry, serde.ValueSerde, avrov2.NewDeserializerConfig()))
	err = d.DeserializeWithHeadersInto(topic, headers, value, &o)
	return o, err
}

type jsonCodec struct{ registry schemaregistry.Client }

func (c jsonCodec) serialize(topic string, o order, writeID serde.SchemaIDSerializerFunc) ([]kafka.Header, []byte, error) {
	register(c.registry, topic, "JSON", ".json", "customer.json")
	config := jsonschema.NewSerializerConfig()
	config.AutoRegisterSchemas, config.UseLatestVersion, config.EnableValidation = false, true, true
	s := must(jsonschema.NewSerializer(c.registry, serde.ValueSerde, config))
	s.SchemaIDSerializer = writeID
	return s.SerializeWithHeaders(topic, &o)
}

func (c jsonCodec) deserialize(topic string, headers []kafka.Header, value []byte) (o order, err error) {
	config := jsonschema.NewDeserializerConfig()
	config.EnableValidation = true
	d := must(jsonschema.NewDeserializer(c.registry, serde.ValueSerde, config))
	err = d.DeserializeWithHeadersInto(topic, headers, value, &o)
	return o, err
}

// protobufCodec uses dynamic messages, so that the test needs no protoc.
type protobufCodec struct {
	registry schemaregistry.Client
	order    protoreflect.MessageDescriptor
}

func newProtobufCodec(registry schemaregistry.Client) protobufCodec {
	files := must(protoparse.Parser{ImportPaths: []string{schemaDir}}.ParseFiles("order.proto"))
	return protobufCodec{registry, files[0].FindMessage("shop.Order").UnwrapMessage()}
}

func (c protobufCodec) serialize(topic string, o order, writeID serde.SchemaIDSerializerFunc) ([]kafka.Header, []byte, error) {
	message := dynamicpb.NewMessage(c.order)
	check(protojson.Unmarshal(must(json.Marshal(o)), message))
	s := must(protobuf.NewSerializer(c.registry, serde.ValueSerde, protobuf.NewSerializerConfig()))
	s.SchemaIDSerializer = writeID
	return s.SerializeWithHeaders(topic, message)
}

func (c protobufCodec) deserialize(topic string, headers []kafka.Header, value []byte) (o order, err error) {
	d := must(protobuf.NewDeserializer(c.registry, serde.ValueSerde, protobuf.NewDeserializerConfig()))
	check(d.ProtoRegistry.RegisterMessage(dynamicpb.NewMessageType(c.order)))
	message, err := d.DeserializeWithHeaders(topic, headers, value)
	if err != nil {
		return o, err
	}
	err = json.Unmarshal(must(protojson.Marshal(message.(proto.Message))), &o)
	return o, err
}
