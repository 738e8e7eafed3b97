package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/IBM/sarama"
	"github.com/segmentio/kafka-go"
)

// This file implements the member command: it consumes a topic in a group and prints each record after
// committing it.

// untilStdinCloses returns a context that ends when stdin is closed, which tells the member to leave.
func untilStdinCloses() (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		io.Copy(io.Discard, os.Stdin)
		cancel()
	}()
	return ctx, cancel
}

// reportConsumed prints the line by which the test learns that a record was consumed.
func reportConsumed(partition int, offset int64) { fmt.Printf("got %d %d\n", partition, offset) }

var saramaStrategies = map[string]sarama.BalanceStrategy{
	"range": sarama.NewBalanceStrategyRange(), "roundrobin": sarama.NewBalanceStrategyRoundRobin(), "sticky": sarama.NewBalanceStrategySticky(),
}

// saramaMember runs a sarama group member with an assignment strategy. version is the Kafka version
// that sarama assumes.
func saramaMember(addr, topic, group, strategy, version string) error {
	v, err := sarama.ParseKafkaVersion(version)
	if err != nil {
		return err
	}
	cfg := saramaConfig(v, "none")
	cfg.Consumer.Offsets.Initial = sarama.OffsetOldest
	cfg.Consumer.Offsets.AutoCommit.Enable = false
	cfg.Consumer.Group.Rebalance.GroupStrategies = []sarama.BalanceStrategy{saramaStrategies[strategy]}
	cfg.Consumer.Group.Heartbeat.Interval = 500 * time.Millisecond
	consumerGroup, err := sarama.NewConsumerGroup([]string{addr}, group, cfg)
	if err != nil {
		return err
	}
	ctx, cancel := untilStdinCloses()
	defer cancel()
	errorsPrinted := make(chan struct{})
	go func() {
		for err := range consumerGroup.Errors() {
			fmt.Fprintln(os.Stderr, err) // not fatal: sarama retries
		}
		close(errorsPrinted)
	}()
	// Consume returns at each rebalance.
	for ctx.Err() == nil {
		if err := consumerGroup.Consume(ctx, []string{topic}, saramaHandler{}); err != nil {
			return err
		}
	}
	err = consumerGroup.Close()
	<-errorsPrinted
	return err
}

type saramaHandler struct{}

func (saramaHandler) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (saramaHandler) Cleanup(sarama.ConsumerGroupSession) error { return nil }
func (saramaHandler) ConsumeClaim(s sarama.ConsumerGroupSession, c sarama.ConsumerGroupClaim) error {
	for m := range c.Messages() {
		s.MarkMessage(m, "")
		s.Commit()
		reportConsumed(int(m.Partition), m.Offset)
	}
	return nil
}

var kafkaGoBalancers = map[string]kafka.GroupBalancer{"range": kafka.RangeGroupBalancer{}, "roundrobin": kafka.RoundRobinGroupBalancer{}}

func kafkaGoMember(addr, topic, group, strategy string) error {
	r := kafka.NewReader(kafka.ReaderConfig{
		Brokers: []string{addr}, Topic: topic, GroupID: group, StartOffset: kafka.FirstOffset, MaxWait: 100 * time.Millisecond,
		GroupBalancers: []kafka.GroupBalancer{kafkaGoBalancers[strategy]}, HeartbeatInterval: 500 * time.Millisecond,
	})
	ctx, cancel := untilStdinCloses()
	defer cancel()
	for {
		m, err := r.FetchMessage(ctx)
		if errors.Is(err, context.Canceled) {
			return r.Close()
		}
		if err != nil {
			return err
		}
		// A commit fails if a rebalance intervenes. The record is then delivered again.
		if err := r.CommitMessages(context.WithoutCancel(ctx), m); err != nil {
			fmt.Fprintln(os.Stderr, err)
			continue
		}
		reportConsumed(m.Partition, m.Offset)
	}
}
