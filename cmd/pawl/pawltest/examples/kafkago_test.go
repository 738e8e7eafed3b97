package examples

import (
	"context"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/cmd/pawl/pawltest"
	"github.com/segmentio/kafka-go"
)

func TestKafkaGo(t *testing.T) {
	pawltest.Simulate(t, func(t *testing.T, cluster *pawltest.Cluster) {
		cluster.CreateTopic("orders", 3)
		transport := &kafka.Transport{Dial: cluster.Dialer().DialContext, MetadataTTL: time.Second}
		defer transport.CloseIdleConnections()
		writer := &kafka.Writer{Addr: kafka.TCP(cluster.Addrs()...), Transport: transport, Topic: "orders",
			Balancer: &kafka.Hash{}, RequiredAcks: kafka.RequireAll, BatchSize: 1}
		defer writer.Close()
		stopFeed := repeat(t, func(r pawltest.Record) {
			// The writer gives up on some errors, so this retries until it has an acknowledgement.
			for t.Context().Err() == nil {
				if err := writer.WriteMessages(t.Context(), kafka.Message{Key: []byte(r.Key), Value: []byte(r.Value)}); err == nil {
					return
				}
				sleep(t.Context(), 100*time.Millisecond)
			}
		}, writer.Close)

		var db database
		cluster.Run("reader", func(ctx context.Context, dialer *pawltest.Dialer) error {
			reader := kafka.NewReader(kafka.ReaderConfig{Brokers: dialer.Addrs(), Dialer: &kafka.Dialer{DialFunc: dialer.DialContext},
				Topic: "orders", GroupID: "readers", SessionTimeout: 6 * time.Second, HeartbeatInterval: time.Second, JoinGroupBackoff: time.Second})
			defer reader.Close()
			for {
				m, err := reader.FetchMessage(ctx)
				if err != nil {
					return err
				}
				db.insert(m.Key, m.Value)
				if err := reader.CommitMessages(ctx, m); err != nil {
					return err
				}
			}
		})

		cluster.InjectFaults(time.Minute)
		input := stopFeed()
		cluster.AwaitCommitted("readers", "orders")
		if err := pawltest.Compare(input, db.all()).AtLeastOnce(); err != nil { // kafka-go has no idempotent producer
			t.Error(err)
		}
	})
}
