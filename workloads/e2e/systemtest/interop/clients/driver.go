package main

import (
	"bufio"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/IBM/sarama"
)

// driver controls a sarama producer through line commands on stdin. Package interop lists the
// commands.
type driver struct {
	brokers  []string
	topic    string
	producer sarama.SyncProducer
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
	switch verb {
	case "init":
		cfg := saramaConfig(sarama.V4_1_0_0, "none")
		// sarama requires one request in flight for idempotence. An empty arg means no transactions.
		cfg.Producer.Idempotent, cfg.Net.MaxOpenRequests = true, 1
		cfg.Producer.Transaction.ID = arg
		cfg.Producer.Transaction.Timeout = 10 * time.Minute
		// The tests restart the brokers, so the producer must keep retrying meanwhile.
		cfg.Producer.Retry.Max = 300
		cfg.Producer.Transaction.Retry.Max = 300
		cfg.Metadata.Retry.Max = 300
		d.producer, err = sarama.NewSyncProducer(d.brokers, cfg)
	case "begin":
		err = d.producer.BeginTxn()
	case "commit":
		err = d.producer.CommitTxn()
	case "abort":
		err = d.producer.AbortTxn()
	case "send":
		for p := int32(0); p < 2 && err == nil; p++ {
			_, _, err = d.producer.SendMessage(&sarama.ProducerMessage{Topic: d.topic, Partition: p, Value: sarama.StringEncoder(arg)})
		}
	case "offset":
		err = d.sendOffset(arg)
	case "read":
		return d.read(arg)
	default:
		err = fmt.Errorf("unknown command %s", verb)
	}
	return "", err
}

// sendOffset adds an offset commit for partition 0 to the transaction. The group is named after the topic.
func (d *driver) sendOffset(text string) error {
	offset, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		return err
	}
	return d.producer.AddOffsetsToTxn(map[string][]*sarama.PartitionOffsetMetadata{d.topic: {{Offset: offset}}}, d.topic)
}

// read returns the committed values of partition 0, up to and including the value last.
func (d *driver) read(last string) (string, error) {
	cfg := saramaConfig(sarama.V4_1_0_0, "none")
	cfg.Consumer.IsolationLevel = sarama.ReadCommitted
	consumer, err := sarama.NewConsumer(d.brokers, cfg)
	if err != nil {
		return "", err
	}
	defer consumer.Close()
	partition, err := consumer.ConsumePartition(d.topic, 0, 0)
	if err != nil {
		return "", err
	}
	defer partition.Close()
	var values []string
	for !slices.Contains(values, last) {
		select {
		case m := <-partition.Messages():
			values = append(values, string(m.Value))
		case err := <-partition.Errors():
			return "", err
		}
	}
	return strings.Join(values, " "), nil
}
