package examples

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/cmd/pawl/pawltest"
	"github.com/twmb/franz-go/pkg/kgo"
)

// relay copies orders with an asynchronous producer.
type relay struct {
	skipWait bool // the bug: the commit may pass before the records have been produced
}

func (r relay) run(ctx context.Context, dialer *pawltest.Dialer) error {
	client, err := kgo.NewClient(groupOptions(ctx, dialer, "relays")...)
	if err != nil {
		return err
	}
	defer closeWith(ctx, client.Close)()
	for ctx.Err() == nil {
		orders := client.PollFetches(ctx)
		if r.skipWait {
			for _, invoice := range invoices(orders) {
				client.Produce(ctx, invoice, nil)
			}
		} else if err := client.ProduceSync(ctx, invoices(orders)...).FirstErr(); err != nil {
			return err
		}
		if err := client.CommitRecords(ctx, orders.Records()...); err != nil {
			return err
		}
	}
	return nil
}

func (r relay) test(t *testing.T, cluster *pawltest.Cluster) pawltest.Difference {
	cluster.CreateTopic("orders", 3)
	cluster.CreateTopic("invoices", 3)
	stopFeed := feed(t, cluster, "orders")
	cluster.Run("relay", r.run)
	cluster.InjectFaults(30 * time.Second)
	input := stopFeed()
	cluster.AwaitCommitted("relays", "orders")
	time.Sleep(5 * time.Second) // of fake time: an early commit precedes the last invoices
	return pawltest.Compare(input, cluster.Records("invoices"))
}

func TestCommitBeforeAcknowledgementIsCaught(t *testing.T) {
	wantCaught(t, func(t *testing.T, cluster *pawltest.Cluster) bool {
		lost := pawltest.Difference{Lost: relay{skipWait: true}.test(t, cluster).Lost}
		explanation := cluster.Explain(lost, "orders", "invoices")
		t.Log(explanation)
		return strings.Contains(explanation, "OffsetCommit orders/")
	})
}

func TestRelayLosesNothing(t *testing.T) {
	pawltest.Simulate(t, func(t *testing.T, cluster *pawltest.Cluster) {
		if difference := new(relay).test(t, cluster); difference.AtLeastOnce() != nil {
			t.Error(cluster.Explain(difference, "orders", "invoices"))
		}
	})
}
