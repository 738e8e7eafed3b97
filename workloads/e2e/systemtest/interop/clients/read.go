package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/IBM/sarama"
	"github.com/segmentio/kafka-go"
)

// reader prints the records of partition 0 with offsets in [from, last].
type reader struct {
	addr, topic string
	from, last  int64
	fetchBytes  int
}

// read implements the read command with the named client. args are ADDRESS TOPIC FROM LAST FETCH_BYTES.
func read(client string, args []string) error {
	var r reader
	if _, err := fmt.Sscan(strings.Join(args, " "), &r.addr, &r.topic, &r.from, &r.last, &r.fetchBytes); err != nil {
		return err
	}
	switch client {
	case "sarama":
		return r.readWithSarama()
	case "kafka-go":
		return r.readWithKafkaGo()
	}
	return fmt.Errorf("no client %q", client)
}

// print prints a record and reports whether it is the last.
func (r reader) print(offset int64, timestamp time.Time, key, value []byte) bool {
	if value == nil {
		value = []byte("NULL")
	}
	fmt.Printf("%d %d %s %s\n", offset, timestamp.UnixMilli(), key, value)
	return offset >= r.last
}

func (r reader) readWithSarama() error {
	cfg := saramaConfig(sarama.V4_1_0_0, "none")
	cfg.Consumer.Fetch.Default = int32(r.fetchBytes)
	consumer, err := sarama.NewConsumer([]string{r.addr}, cfg)
	if err != nil {
		return err
	}
	defer consumer.Close()
	partition, err := consumer.ConsumePartition(r.topic, 0, r.from)
	if err != nil {
		return err
	}
	for {
		select {
		case m := <-partition.Messages():
			if isLast := r.print(m.Offset, m.Timestamp, m.Key, m.Value); isLast {
				return partition.Close()
			}
		case err := <-partition.Errors():
			return err
		}
	}
}

func (r reader) readWithKafkaGo() error {
	consumer := kafka.NewReader(kafka.ReaderConfig{
		Brokers:  []string{r.addr},
		Topic:    r.topic,
		MinBytes: 1,
		MaxBytes: r.fetchBytes,
		MaxWait:  time.Second,
	})
	defer consumer.Close()
	if err := consumer.SetOffset(r.from); err != nil {
		return err
	}
	for {
		m, err := consumer.ReadMessage(context.Background())
		if err != nil {
			return err
		}
		if isLast := r.print(m.Offset, m.Time, m.Key, m.Value); isLast {
			return nil
		}
	}
}
