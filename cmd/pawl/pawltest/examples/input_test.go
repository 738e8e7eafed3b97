package examples

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/cmd/pawl/pawltest"
	"github.com/twmb/franz-go/pkg/kgo"
)

// order returns the nth record of the input. Values are unique, and there are ten keys.
func order(n int) pawltest.Record {
	return pawltest.Record{Key: fmt.Sprint("customer-", n%10), Value: fmt.Sprint("order-", n)}
}

// feed produces 20 orders a second to a topic, until stop is called. stop returns them.
func feed(t *testing.T, cluster *pawltest.Cluster, topic string, opts ...kgo.Opt) (stop func() []pawltest.Record) {
	client, err := kgo.NewClient(append(opts, kgo.SeedBrokers(cluster.Addrs()...), kgo.Dialer(cluster.Dialer().DialContext))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return repeat(t, func(r pawltest.Record) {
		client.Produce(context.Background(), &kgo.Record{Topic: topic, Key: []byte(r.Key), Value: []byte(r.Value)}, nil)
	}, func() error { return client.Flush(t.Context()) })
}

// repeat calls send with an order every 50 ms, until stop is called. stop calls flush and returns the orders.
func repeat(t *testing.T, send func(pawltest.Record), flush func() error) (stop func() []pawltest.Record) {
	ctx, cancel := context.WithCancel(t.Context())
	result := make(chan []pawltest.Record, 1)
	go func() {
		var sent []pawltest.Record
		for sleep(ctx, 50*time.Millisecond) == nil {
			r := order(len(sent))
			send(r)
			sent = append(sent, r)
		}
		result <- sent
	}()
	return func() []pawltest.Record {
		cancel()
		sent := <-result
		if err := flush(); err != nil {
			t.Fatal(err)
		}
		return sent
	}
}

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return ctx.Err()
}
