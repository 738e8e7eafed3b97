// Command serializers writes and reads records with the schema serializers of confluent-kafka-go. Package
// interop describes its arguments.
package main

import (
	"encoding/json"
	"fmt"
	"log"
	"os"
	"strconv"
	"time"

	"github.com/confluentinc/confluent-kafka-go/v2/kafka"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry/serde"
)

// order is the value of every record.
type order struct {
	ID       int32    `json:"id" avro:"id"`
	Customer customer `json:"customer" avro:"customer"`
}

type customer struct {
	Name string `json:"name" avro:"name"`
}

// codec is the serializer and the deserializer of one format.
type codec interface {
	serialize(topic string, o order, writeID serde.SchemaIDSerializerFunc) ([]kafka.Header, []byte, error)
	deserialize(topic string, headers []kafka.Header, value []byte) (order, error)
}

func main() {
	if len(os.Args) != 6 {
		log.Fatal("usage: serializers write|read BROKERS REGISTRIES PREFIX NUMBER")
	}
	mode, brokers, prefix := os.Args[1], os.Args[2], os.Args[4]
	number := must(strconv.Atoi(os.Args[5]))
	config := schemaregistry.NewConfig(os.Args[3])
	// The client spends its retries on a dead registry before it tries the next one, in every request.
	config.MaxRetries, config.RetriesWaitMs, config.RetriesMaxWaitMs = 1, 1, 1
	registry := must(schemaregistry.NewClient(config))
	codecs := map[string]codec{"avro": avroCodec{registry}, "protobuf": newProtobufCodec(registry), "json": jsonCodec{registry}}
	for format, c := range codecs {
		if mode == "write" {
			write(brokers, prefix+"-"+format, c, int32(number))
		} else {
			read(brokers, prefix+"-"+format, c, number)
		}
	}
}

// write produces the orders firstID and firstID+1. The first has its schema id before the value, and the second in a
// header.
func write(brokers, topic string, c codec, firstID int32) {
	producer := must(kafka.NewProducer(&kafka.ConfigMap{"bootstrap.servers": brokers, "enable.idempotence": true}))
	defer producer.Close()
	for i, writeID := range []serde.SchemaIDSerializerFunc{serde.PrefixSchemaIDSerializer, serde.HeaderSchemaIDSerializer} {
		var headers []kafka.Header
		value := retried(func() (value []byte, err error) {
			headers, value, err = c.serialize(topic, order{firstID + int32(i), customer{"Zoë"}}, writeID)
			return value, err
		})
		delivered := make(chan kafka.Event, 1)
		check(producer.Produce(&kafka.Message{TopicPartition: kafka.TopicPartition{Topic: &topic}, Headers: headers, Value: value}, delivered))
		check((<-delivered).(*kafka.Message).TopicPartition.Error)
	}
}

// read prints the first count records of partition 0 as JSON.
func read(brokers, topic string, c codec, count int) {
	consumer := must(kafka.NewConsumer(&kafka.ConfigMap{"bootstrap.servers": brokers, "group.id": "unused", "enable.auto.commit": false}))
	defer consumer.Close()
	check(consumer.Assign([]kafka.TopicPartition{{Topic: &topic, Offset: kafka.OffsetBeginning}}))
	for count > 0 {
		m, err := consumer.ReadMessage(time.Minute)
		if kafkaErr, ok := err.(kafka.Error); ok && (kafkaErr.Code() == kafka.ErrTransport || kafkaErr.Code() == kafka.ErrAllBrokersDown) {
			continue // a broker is down, and may be the only one that the client has tried
		}
		check(err)
		o := retried(func() (order, error) { return c.deserialize(topic, m.Headers, m.Value) })
		fmt.Printf("%s %s\n", topic, must(json.Marshal(o)))
		count--
	}
}

// retried repeats f while the registry elects a leader.
func retried[T any](f func() (T, error)) T {
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(200 * time.Millisecond) {
		if value, err := f(); err == nil || time.Now().After(deadline) {
			return must(value, err)
		}
	}
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}
