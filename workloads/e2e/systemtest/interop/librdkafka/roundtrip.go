package main

import (
	"context"
	"fmt"
	"time"

	"github.com/confluentinc/confluent-kafka-go/v2/kafka"
)

// roundTrip writes a record in a transaction, reads it in a group and commits. name is the topic, the group
// and the transactional id. settings are client properties, as key=value.
func roundTrip(name string, settings []string) error {
	producerConfig := kafka.ConfigMap{"transactional.id": name, "go.delivery.reports": false}
	consumerConfig := kafka.ConfigMap{"group.id": name, "auto.offset.reset": "earliest", "enable.auto.commit": false}
	for _, s := range settings {
		for _, config := range []kafka.ConfigMap{producerConfig, consumerConfig} {
			if err := config.Set(s); err != nil {
				return err
			}
		}
	}
	p, err := kafka.NewProducer(&producerConfig)
	if err != nil {
		return err
	}
	// librdkafka retries a failed login forever and reports it only as an event. The
	// producer is not closed, because the write may then still be blocked.
	result := make(chan error, 2)
	go func() { result <- writeOne(p, name) }()
	go func() {
		for event := range p.Events() {
			if err, ok := event.(kafka.Error); ok && (err.Code() == kafka.ErrAuthentication || err.Code() == kafka.ErrSsl || err.Code() == kafka.ErrTransport) {
				result <- err
				return
			}
		}
	}()
	if err := <-result; err != nil {
		return err
	}
	return readOne(&consumerConfig, name)
}

func writeOne(p *kafka.Producer, topic string) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if err := p.InitTransactions(ctx); err != nil {
		return err
	}
	if err := p.BeginTransaction(); err != nil {
		return err
	}
	if err := p.Produce(&kafka.Message{TopicPartition: kafka.TopicPartition{Topic: &topic}, Value: []byte(topic)}, nil); err != nil {
		return err
	}
	return p.CommitTransaction(ctx)
}

func readOne(config *kafka.ConfigMap, topic string) error {
	c, err := kafka.NewConsumer(config)
	if err != nil {
		return err
	}
	defer c.Close()
	if err := c.Subscribe(topic, nil); err != nil {
		return err
	}
	message, err := c.ReadMessage(time.Minute)
	if err != nil {
		return err
	}
	if string(message.Value) != topic {
		return fmt.Errorf("read %q, want %q", message.Value, topic)
	}
	_, err = c.CommitMessage(message)
	return err
}
