package examples

import (
	"context"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/cmd/pawl/pawltest"
	"github.com/twmb/franz-go/pkg/kgo"
)

func invoices(orders kgo.Fetches) (records []*kgo.Record) {
	orders.EachRecord(func(r *kgo.Record) {
		records = append(records, &kgo.Record{Topic: "invoices", Key: r.Key, Value: r.Value})
	})
	return records
}

// plainProcessor has a bug: it produces and commits separately, so a fault between the two repeats invoices.
func plainProcessor(ctx context.Context, dialer *pawltest.Dialer, _ string) error {
	client, err := kgo.NewClient(groupOptions(ctx, dialer, "processors")...)
	if err != nil {
		return err
	}
	defer closeWith(ctx, client.Close)()
	for sleep(ctx, 100*time.Millisecond) == nil {
		orders := client.PollFetches(ctx)
		if err := client.ProduceSync(ctx, invoices(orders)...).FirstErr(); err != nil {
			return err
		}
		if err := client.CommitRecords(ctx, orders.Records()...); err != nil {
			return err
		}
	}
	return nil
}

// transactionalProcessor commits the invoices and the offsets of their orders in one transaction.
func transactionalProcessor(ctx context.Context, dialer *pawltest.Dialer, name string) error {
	session, err := kgo.NewGroupTransactSession(append(groupOptions(ctx, dialer, "processors"),
		kgo.TransactionalID(name), kgo.TransactionTimeout(10*time.Second), kgo.FetchIsolationLevel(kgo.ReadCommitted()))...)
	if err != nil {
		return err
	}
	defer closeWith(ctx, session.Close)()
	for sleep(ctx, 100*time.Millisecond) == nil {
		orders := session.PollFetches(ctx)
		if err := session.Begin(); err != nil {
			return err
		}
		if err := session.ProduceSync(ctx, invoices(orders)...).FirstErr(); err != nil {
			return err
		}
		if _, err := session.End(ctx, kgo.TryCommit); err != nil {
			return err
		}
	}
	return nil
}

func testProcessor(t *testing.T, cluster *pawltest.Cluster, process func(context.Context, *pawltest.Dialer, string) error) pawltest.Difference {
	cluster.CreateTopic("orders", 3)
	cluster.CreateTopic("invoices", 3)
	stopFeed := feed(t, cluster, "orders")
	for _, name := range []string{"processor-1", "processor-2"} {
		cluster.Run(name, func(ctx context.Context, dialer *pawltest.Dialer) error { return process(ctx, dialer, name) })
	}
	cluster.InjectFaults(time.Minute)
	input := stopFeed()
	cluster.AwaitCommitted("processors", "orders")
	return pawltest.Compare(input, cluster.Records("invoices"))
}

func TestProcessorWithoutTransactionsIsCaught(t *testing.T) {
	wantCaught(t, func(t *testing.T, cluster *pawltest.Cluster) bool {
		difference := testProcessor(t, cluster, plainProcessor)
		t.Log(difference.ExactlyOnce())
		return len(difference.Duplicated) > 0
	})
}

func TestTransactionalProcessor(t *testing.T) {
	pawltest.Simulate(t, func(t *testing.T, cluster *pawltest.Cluster) {
		if err := testProcessor(t, cluster, transactionalProcessor).ExactlyOnce(); err != nil {
			t.Error(err)
		}
	})
}
