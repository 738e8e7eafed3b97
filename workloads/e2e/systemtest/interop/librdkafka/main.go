// Command librdkafka tests confluent-kafka-go and its bundled librdkafka against a
// broker. Package interop describes its arguments and output. It needs cgo.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/confluentinc/confluent-kafka-go/v2/kafka"
)

func main() {
	if len(os.Args) >= 4 && os.Args[1] == "roundtrip" {
		if err := roundTrip(os.Args[2], os.Args[3:]); err != nil {
			fmt.Println("error", err)
		} else {
			fmt.Println("ok")
		}
		return
	}
	if len(os.Args) == 4 && os.Args[1] == "driver" {
		d := driver{brokers: os.Args[2], topic: os.Args[3]}
		d.run()
		return
	}
	if len(os.Args) >= 5 && os.Args[1] == "member" {
		if err := member(os.Args[2], os.Args[3], os.Args[4], os.Args[5:]); err != nil {
			fmt.Fprintf(os.Stderr, "librdkafka: %v\n", err)
			os.Exit(1)
		}
		return
	}
	if len(os.Args) != 3 {
		fmt.Fprintln(os.Stderr, "usage: librdkafka ADDRESS PREFIX\n       librdkafka member ADDRESS TOPIC GROUP [KEY=VALUE...]\n       librdkafka driver ADDRESSES TOPIC\n       librdkafka roundtrip NAME KEY=VALUE...")
		os.Exit(2)
	}
	if err := run(os.Args[1], os.Args[2]); err != nil {
		fmt.Fprintf(os.Stderr, "librdkafka: %v\n", err)
		os.Exit(1)
	}
}

// member consumes a topic in a group until stdin is closed, and prints each record after committing
// it. settings are extra client properties, as key=value.
func member(addr, topic, group string, settings []string) error {
	cfg := kafka.ConfigMap{"bootstrap.servers": addr, "group.id": group, "enable.auto.commit": false, "auto.offset.reset": "earliest"}
	for _, s := range settings {
		if err := cfg.Set(s); err != nil {
			return err
		}
	}
	consumer, err := kafka.NewConsumer(&cfg)
	if err != nil {
		return err
	}
	if err := consumer.Subscribe(topic, nil); err != nil {
		return err
	}
	stdinClosed := make(chan struct{})
	go func() {
		io.Copy(io.Discard, os.Stdin)
		close(stdinClosed)
	}()
	for {
		select {
		case <-stdinClosed:
			return consumer.Close()
		default:
		}
		switch e := consumer.Poll(100).(type) {
		case *kafka.Message:
			if e.TopicPartition.Error != nil {
				return e.TopicPartition.Error
			}
			if _, err := consumer.CommitMessage(e); err != nil {
				// A rebalance made the commit fail. Seek back, so that the record is delivered
				// again even if this member keeps the partition.
				fmt.Fprintln(os.Stderr, err)
				if err := consumer.Seek(e.TopicPartition, 0); err != nil {
					fmt.Fprintln(os.Stderr, err)
				}
				continue
			}
			fmt.Printf("got %d %d\n", e.TopicPartition.Partition, e.TopicPartition.Offset)
		case kafka.Error:
			fmt.Fprintln(os.Stderr, e)
			if e.IsFatal() {
				return e
			}
		}
	}
}

// records is the number of records that each case writes.
const records = 500

func key(i int) []byte   { return fmt.Appendf(nil, "k-%d", i) }
func value(i int) []byte { return fmt.Appendf(nil, "v-%d%s", i, strings.Repeat(".", 100)) }

// run tests the producer with every codec and acks setting, the consumer and the admin client.
func run(addr, prefix string) error {
	_, version := kafka.LibraryVersion()
	for _, codec := range []string{"none", "gzip", "snappy", "lz4", "zstd"} {
		for _, acks := range []string{"0", "1", "all"} {
			topic := fmt.Sprintf("%s-%s-%s", prefix, codec, acks)
			if err := produce(addr, topic, kafka.ConfigMap{"compression.type": codec, "acks": acks}); err != nil {
				return fmt.Errorf("%s, acks %s: %w", codec, acks, err)
			}
			fmt.Printf("wrote %s %d %s\n", topic, records, codec)
		}
		if err := consume(addr, prefix+"-"+codec+"-all"); err != nil { // only acks=all guarantees that the records are readable by now
			return fmt.Errorf("%s: consume: %w", codec, err)
		}
		fmt.Printf("ok librdkafka %s: produce and consume, %s\n", version, codec)
	}
	topic := prefix + "-idempotent"
	if err := produce(addr, topic, kafka.ConfigMap{"enable.idempotence": true}); err != nil {
		return fmt.Errorf("idempotent: %w", err)
	}
	fmt.Printf("wrote %s %d none\n", topic, records)
	if err := administer(addr, prefix+"-admin", topic); err != nil {
		return fmt.Errorf("admin: %w", err)
	}
	fmt.Printf("ok librdkafka %s: idempotent producer; admin: create, metadata, describe, configuration, cluster, offsets, delete\n", version)
	return nil
}

func produce(addr, topic string, cfg kafka.ConfigMap) error {
	cfg["bootstrap.servers"] = addr
	cfg["linger.ms"] = 50
	p, err := kafka.NewProducer(&cfg)
	if err != nil {
		return err
	}
	defer p.Close()
	delivered := make(chan kafka.Event, records)
	for i := range records {
		err := p.Produce(&kafka.Message{
			TopicPartition: kafka.TopicPartition{Topic: &topic, Partition: 0}, Key: key(i), Value: value(i),
			Headers: []kafka.Header{{Key: "h", Value: fmt.Append(nil, i)}},
		}, delivered)
		if err != nil {
			return err
		}
	}
	for i := range records {
		if m := (<-delivered).(*kafka.Message); m.TopicPartition.Error != nil {
			return fmt.Errorf("record %d: %w", i, m.TopicPartition.Error)
		}
	}
	return nil
}

func consume(addr, topic string) error {
	// librdkafka requires a group id even though the partition is assigned manually.
	consumer, err := kafka.NewConsumer(&kafka.ConfigMap{"bootstrap.servers": addr, "group.id": "none", "enable.auto.commit": false, "enable.partition.eof": true, "check.crcs": true})
	if err != nil {
		return err
	}
	defer consumer.Close()
	if low, high, err := consumer.QueryWatermarkOffsets(topic, 0, 10_000); err != nil || low != 0 || high != records {
		return fmt.Errorf("watermarks %d and %d: %w", low, high, err)
	}
	past, err := consumer.OffsetsForTimes([]kafka.TopicPartition{{Topic: &topic, Partition: 0, Offset: kafka.Offset(time.Now().Add(-time.Hour).UnixMilli())}}, 10_000)
	if err != nil || past[0].Offset != 0 {
		return fmt.Errorf("offset an hour ago %v: %w", past, err)
	}
	if err := consumer.Assign([]kafka.TopicPartition{{Topic: &topic, Partition: 0, Offset: 0}}); err != nil {
		return err
	}
	for i := range records {
		m, err := consumer.ReadMessage(time.Minute)
		if err != nil {
			return fmt.Errorf("record %d: %w", i, err)
		}
		if int(m.TopicPartition.Offset) != i || string(m.Key) != string(key(i)) || string(m.Value) != string(value(i)) || len(m.Headers) != 1 {
			return fmt.Errorf("record %d: %v, key %q, value %.20q, headers %v", i, m.TopicPartition, m.Key, m.Value, m.Headers)
		}
	}
	for {
		switch e := consumer.Poll(10_000).(type) {
		case kafka.PartitionEOF:
			if e.Offset != records {
				return fmt.Errorf("the end is at %v", e.Offset)
			}
			return nil
		case nil:
			return errors.New("no end of the partition")
		}
	}
}

// administer tests the admin client. It creates and deletes topic, and lists the offsets of
// filledTopic.
func administer(addr, topic, filledTopic string) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	admin, err := kafka.NewAdminClient(&kafka.ConfigMap{"bootstrap.servers": addr})
	if err != nil {
		return err
	}
	defer admin.Close()
	wanted := []kafka.TopicSpecification{{Topic: topic, NumPartitions: 2, ReplicationFactor: 1, Config: map[string]string{"max.message.bytes": "2000000"}}}
	for _, want := range []kafka.ErrorCode{kafka.ErrNoError, kafka.ErrTopicAlreadyExists} {
		if created, err := admin.CreateTopics(ctx, wanted); err != nil || created[0].Error.Code() != want {
			return fmt.Errorf("create: %v: %w", created, err)
		}
	}
	if m, err := admin.GetMetadata(&topic, false, 10_000); err != nil || len(m.Topics[topic].Partitions) != 2 {
		return fmt.Errorf("metadata: %+v: %w", m, err)
	}
	if d, err := admin.DescribeTopics(ctx, kafka.NewTopicCollectionOfTopicNames([]string{topic})); err != nil || len(d.TopicDescriptions[0].Partitions) != 2 {
		return fmt.Errorf("describe: %+v: %w", d, err)
	}
	configs, err := admin.DescribeConfigs(ctx, []kafka.ConfigResource{{Type: kafka.ResourceTopic, Name: topic}, {Type: kafka.ResourceBroker, Name: "1"}})
	if err != nil || len(configs) != 2 || configs[0].Config["max.message.bytes"].Value != "2000000" || configs[1].Config["default.replication.factor"].Value != "1" {
		return fmt.Errorf("configuration: %+v: %w", configs, err)
	}
	if cluster, err := admin.DescribeCluster(ctx); err != nil || len(cluster.Nodes) != 1 || cluster.Controller.ID != 1 {
		return fmt.Errorf("cluster: %+v: %w", cluster, err)
	}
	for want, spec := range map[kafka.Offset]kafka.OffsetSpec{0: kafka.EarliestOffsetSpec, records: kafka.LatestOffsetSpec} {
		partition := kafka.TopicPartition{Topic: &filledTopic, Partition: 0}
		listed, err := admin.ListOffsets(ctx, map[kafka.TopicPartition]kafka.OffsetSpec{partition: spec})
		if err != nil {
			return fmt.Errorf("offsets: %w", err)
		}
		for _, info := range listed.ResultInfos {
			if info.Offset != want || info.Error.Code() != kafka.ErrNoError {
				return fmt.Errorf("offset %v (%v), want %v", info.Offset, info.Error, want)
			}
		}
	}
	if deleted, err := admin.DeleteTopics(ctx, []string{topic}); err != nil || deleted[0].Error.Code() != kafka.ErrNoError {
		return fmt.Errorf("delete: %v: %w", deleted, err)
	}
	return nil
}
