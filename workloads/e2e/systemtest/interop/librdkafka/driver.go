package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/confluentinc/confluent-kafka-go/v2/kafka"
)

// driver controls a librdkafka producer through line commands on stdin. Package interop lists the
// commands.
type driver struct {
	brokers, topic string
	producer       *kafka.Producer
}

// run executes the commands on stdin.
func (d *driver) run() {
	in := bufio.NewScanner(os.Stdin)
	for in.Scan() {
		verb, arg, _ := strings.Cut(in.Text(), " ")
		if result, err := d.execute(verb, arg); err != nil {
			fmt.Printf("error %q\n", err)
		} else {
			fmt.Println("ok", result)
		}
	}
}

func (d *driver) execute(verb, arg string) (result string, err error) {
	ctx := context.Background()
	switch verb {
	case "init":
		err = d.init(ctx, arg)
	case "begin":
		err = d.producer.BeginTransaction()
	case "commit":
		err = d.producer.CommitTransaction(ctx)
	case "abort":
		err = d.producer.AbortTransaction(ctx)
	case "send":
		err = d.send(arg)
	case "offset":
		err = d.sendOffset(ctx, arg)
	case "read":
		return d.read(arg)
	default:
		err = fmt.Errorf("unknown command %s", verb)
	}
	return "", err
}

func (d *driver) init(ctx context.Context, transactionalID string) (err error) {
	cfg := kafka.ConfigMap{"bootstrap.servers": d.brokers, "enable.idempotence": true}
	if transactionalID != "" {
		cfg["transactional.id"] = transactionalID
		cfg["transaction.timeout.ms"] = 600_000
	}
	d.producer, err = kafka.NewProducer(&cfg)
	if err != nil || transactionalID == "" {
		return err
	}
	return d.producer.InitTransactions(ctx)
}

// send writes value to partitions 0 and 1, and waits for both acknowledgements.
func (d *driver) send(value string) error {
	delivered := make(chan kafka.Event, 1)
	for p := range int32(2) {
		m := &kafka.Message{TopicPartition: kafka.TopicPartition{Topic: &d.topic, Partition: p}, Value: []byte(value)}
		if err := d.producer.Produce(m, delivered); err != nil {
			return err
		}
		report := (<-delivered).(*kafka.Message)
		if err := report.TopicPartition.Error; err != nil {
			return err
		}
	}
	return nil
}

// sendOffset adds an offset commit for partition 0 to the transaction. The group is named after the topic.
func (d *driver) sendOffset(ctx context.Context, text string) error {
	offset, err := kafka.NewOffset(text)
	if err != nil {
		return err
	}
	group, err := kafka.NewTestConsumerGroupMetadata(d.topic)
	if err != nil {
		return err
	}
	return d.producer.SendOffsetsToTransaction(ctx, []kafka.TopicPartition{{Topic: &d.topic, Offset: offset}}, group)
}

// read returns the committed values of partition 0, up to and including the value last.
func (d *driver) read(last string) (string, error) {
	c, err := kafka.NewConsumer(&kafka.ConfigMap{
		"bootstrap.servers": d.brokers, "group.id": d.topic, "enable.auto.commit": false, "isolation.level": "read_committed",
	})
	if err != nil {
		return "", err
	}
	defer c.Close()
	if err := c.Assign([]kafka.TopicPartition{{Topic: &d.topic}}); err != nil {
		return "", err
	}
	var values []string
	for !slices.Contains(values, last) {
		m, err := c.ReadMessage(time.Minute)
		if err != nil {
			return "", err
		}
		values = append(values, string(m.Value))
	}
	return strings.Join(values, " "), nil
}
