package examples

// These tests select one fault each, and show what an application sees of it.

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/cmd/pawl/pawltest"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

func TestLostAckDuplicatesWithoutIdempotence(t *testing.T) {
	pawltest.Simulate(t, func(t *testing.T, cluster *pawltest.Cluster) {
		cluster.CreateTopic("plain", 1)
		cluster.CreateTopic("idempotent", 1)
		stopPlain := feed(t, cluster, "plain", kgo.DisableIdempotentWrite())
		stopIdempotent := feed(t, cluster, "idempotent")
		cluster.InjectFaults(5*time.Second, "lost-ack")
		if difference := pawltest.Compare(stopPlain(), cluster.Records("plain")); len(difference.Duplicated) == 0 {
			t.Error("no duplicates without idempotence")
		}
		if err := pawltest.Compare(stopIdempotent(), cluster.Records("idempotent")).ExactlyOnce(); err != nil {
			t.Error(err)
		}
	})
}

func TestDuplicateDeliveryRepeatsRecords(t *testing.T) {
	pawltest.Simulate(t, func(t *testing.T, cluster *pawltest.Cluster) {
		cluster.CreateTopic("orders", 1)
		stopFeed := feed(t, cluster, "orders")
		var c consumer
		cluster.Run("consumer", c.run)
		cluster.InjectFaults(10*time.Second, "duplicate-delivery")
		input := stopFeed()
		cluster.AwaitCommitted("consumers", "orders")
		if difference := pawltest.Compare(input, c.db.all()); len(difference.Duplicated) == 0 || difference.AtLeastOnce() != nil {
			t.Errorf("got %v, want only duplicates", difference.ExactlyOnce())
		}
	})
}

func TestRebalanceTakesPartitionsAway(t *testing.T) {
	for protocol, opts := range map[string][]kgo.Opt{"classic": nil, "consumer": {kgo.ServerSideBalancer()}} {
		t.Run(protocol, func(t *testing.T) {
			pawltest.Simulate(t, func(t *testing.T, cluster *pawltest.Cluster) {
				cluster.CreateTopic("orders", 1)
				var lost atomic.Bool
				onLost := kgo.OnPartitionsLost(func(context.Context, *kgo.Client, map[string][]int32) { lost.Store(true) })
				client, err := kgo.NewClient(append(groupOptions(t.Context(), cluster.Dialer(), "consumers"), append(opts, onLost)...)...)
				if err != nil {
					t.Fatal(err)
				}
				defer client.Close()
				cluster.InjectFaults(10*time.Second, "rebalance")
				if !lost.Load() {
					t.Error("the member has kept its partitions")
				}
			})
		})
	}
}

func TestFencingRejectsTheZombie(t *testing.T) {
	pawltest.Simulate(t, func(t *testing.T, cluster *pawltest.Cluster) {
		cluster.CreateTopic("orders", 1)
		var fenced atomic.Bool
		cluster.Run("producer", func(ctx context.Context, dialer *pawltest.Dialer) error {
			client, err := kgo.NewClient(kgo.WithContext(ctx), kgo.SeedBrokers(dialer.Addrs()...), kgo.Dialer(dialer.DialContext), kgo.TransactionalID("id"))
			if err != nil {
				return err
			}
			defer closeWith(ctx, client.Close)()
			for err == nil {
				err = errors.Join(client.BeginTransaction(), client.ProduceSync(ctx, &kgo.Record{Topic: "orders"}).FirstErr(),
					client.EndTransaction(ctx, kgo.TryCommit), sleep(ctx, 100*time.Millisecond))
			}
			if errors.Is(err, kerr.ProducerFenced) || errors.Is(err, kerr.InvalidProducerEpoch) {
				fenced.Store(true)
			}
			return err
		})
		cluster.InjectFaults(10*time.Second, "fencing")
		if !fenced.Load() {
			t.Error("no producer was fenced")
		}
	})
}
