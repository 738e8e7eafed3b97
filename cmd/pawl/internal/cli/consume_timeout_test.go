package cli

import (
	"bufio"
	"context"
	"io"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/cmd/pawl/internal/dialer"
)

func TestConsumeKeepsWaitingAfterARetriableError(t *testing.T) {
	c := cluster(t)
	c.ok("", "topic", "create", "t")
	c.ok("record\n", "produce", "t")

	// The first poll returns only the error that ends the first group session.
	type offsets = map[string]map[int32]kgo.Offset
	var once sync.Once
	failOnce := func(_ context.Context, fetched offsets) (_ offsets, err error) {
		once.Do(func() { err = dialer.ErrHung })
		return fetched, err
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(c.brokers), kgo.ConsumeTopics("t"), kgo.ConsumerGroup("g"), kgo.AdjustFetchOffsetsFn(failOnce))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()

	p := &printer{console: new(Console), conn: new(Connection), logins: new(loginHook), client: client, topic: "t", flags: consumeFlags{count: 1}, out: bufio.NewWriter(io.Discard)}
	p.conn.timeout.Duration, p.conn.timeout.explicit = time.Minute, true
	if err := p.run(t.Context()); err != nil || p.printed != 1 {
		t.Errorf("printed %d records: %v", p.printed, err)
	}
}
