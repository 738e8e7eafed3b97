package examples

import (
	"context"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/pawlbroker/pawl/cmd/pawl/pawltest"
	"github.com/rcrowley/go-metrics"
)

// Otherwise sarama's metrics start a goroutine that waits for a global ticker, which stops fake time.
func init() { metrics.UseNilMetrics = true }

func saramaConfig(dialer *pawltest.Dialer) *sarama.Config {
	config := sarama.NewConfig()
	config.Net.Proxy.Enable, config.Net.Proxy.Dialer = true, dialer
	config.Metadata.RefreshFrequency = 0 // a refresh in the background would share the connections
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Producer.Return.Successes = true
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	config.Consumer.Group.Session.Timeout = 6 * time.Second
	config.Consumer.Group.Heartbeat.Interval = 500 * time.Millisecond
	return config
}

// feedWithSarama produces orders one at a time, and retries each until it has an acknowledgement.
func feedWithSarama(t *testing.T, cluster *pawltest.Cluster) (stop func() []pawltest.Record) {
	producer, err := sarama.NewSyncProducer(cluster.Addrs(), saramaConfig(cluster.Dialer()))
	if err != nil {
		t.Fatal(err)
	}
	return repeat(t, func(r pawltest.Record) {
		for t.Context().Err() == nil {
			_, _, err := producer.SendMessage(&sarama.ProducerMessage{Topic: "orders", Key: sarama.StringEncoder(r.Key), Value: sarama.StringEncoder(r.Value)})
			if err == nil {
				return
			}
			sleep(t.Context(), 100*time.Millisecond)
		}
	}, producer.Close)
}

// TestSarama runs in fake time. sarama holds a connection's mutex while it awaits a response, so no two
// goroutines may share a client: this test has one for the producer, and one for the partition consumer.
func TestSarama(t *testing.T) {
	pawltest.Simulate(t, func(t *testing.T, cluster *pawltest.Cluster) {
		cluster.CreateTopic("orders", 1)
		consumer, err := sarama.NewConsumer(cluster.Addrs(), saramaConfig(cluster.Dialer()))
		if err != nil {
			t.Fatal(err)
		}
		defer consumer.Close()
		partition, err := consumer.ConsumePartition("orders", 0, sarama.OffsetOldest)
		if err != nil {
			t.Fatal(err)
		}
		var db database
		go func() {
			for m := range partition.Messages() {
				db.insert(m.Key, m.Value)
			}
		}()
		stopFeed := feedWithSarama(t, cluster)

		cluster.InjectFaults(time.Minute)
		input := stopFeed()
		time.Sleep(time.Minute) // of fake time, in which the consumer catches up
		if err := pawltest.Compare(input, db.all()).AtLeastOnce(); err != nil {
			t.Error(err)
		}
		partition.AsyncClose()
		time.Sleep(time.Second) // lets the last fetch end, so that consumer.Close does not wait for its mutex
	})
}

// TestSaramaGroup runs in real time, because a sarama consumer group fetches and sends heartbeats on one
// connection.
func TestSaramaGroup(t *testing.T) {
	cluster := pawltest.Start(t, pawltest.InMemory(), pawltest.Nodes(3))
	cluster.CreateTopic("orders", 3)
	stopFeed := feedWithSarama(t, cluster)
	var db database
	cluster.Run("consumer", func(ctx context.Context, dialer *pawltest.Dialer) error {
		group, err := sarama.NewConsumerGroup(dialer.Addrs(), "consumers", saramaConfig(dialer))
		if err != nil {
			return err
		}
		defer group.Close()
		for err == nil && ctx.Err() == nil {
			err = group.Consume(ctx, []string{"orders"}, handler{&db})
		}
		return err
	})

	cluster.InjectFaults(20 * time.Second)
	input := stopFeed()
	cluster.AwaitCommitted("consumers", "orders")
	if err := pawltest.Compare(input, db.all()).AtLeastOnce(); err != nil {
		t.Error(err)
	}
}

type handler struct{ db *database }

func (handler) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (handler) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (h handler) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for m := range claim.Messages() {
		h.db.insert(m.Key, m.Value)
		session.MarkMessage(m, "")
	}
	return nil
}
