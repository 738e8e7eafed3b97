//go:build upgrade

package upgrade

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

// transactionPartitions is the number of partitions that each transaction writes to.
const transactionPartitions = 2

// begin opens a transaction that writes value to each partition of topic.
func begin(ctx context.Context, client *kgo.Client, topic, value string) error {
	if err := client.BeginTransaction(); err != nil {
		return err
	}
	var records []*kgo.Record
	for p := range int32(transactionPartitions) {
		records = append(records, &kgo.Record{Topic: topic, Partition: p, Value: []byte(value)})
	}
	return client.ProduceSync(ctx, records...).FirstErr()
}

// transactionLoad commits and aborts transactions in the background, and keeps
// one more open on another topic.
type transactionLoad struct {
	c       *cluster
	open    *kgo.Client
	stop    context.CancelFunc
	running sync.WaitGroup
	commits atomic.Int64

	// These belong to the goroutine until it has stopped.
	committed []string
	unknown   []string // the commit returned an error
}

func startTransactions(c *cluster) *transactionLoad {
	c.CreateTopic("transactions", transactionPartitions, "retention.ms=-1")
	c.CreateTopic("long-transaction", transactionPartitions, "retention.ms=-1")
	ctx, stop := context.WithCancel(c.t.Context())
	l := &transactionLoad{c: c, stop: stop, open: c.Client(kgo.TransactionalID("long"), kgo.TransactionTimeout(time.Hour))}
	must(c.t, begin(ctx, l.open, "long-transaction", "long"))
	l.running.Go(func() { l.run(ctx) })
	c.t.Cleanup(l.running.Wait)
	return l
}

// run replaces the producer after an error, which ends the transaction that it left.
func (l *transactionLoad) run(ctx context.Context) {
	client := l.c.Client(kgo.TransactionalID("load"))
	for i, pace := 0, time.Tick(50*time.Millisecond); ctx.Err() == nil; i++ {
		<-pace
		if err := l.transact(client, fmt.Sprint(i), i%3 != 0); err != nil && l.c.t.Context().Err() == nil {
			l.c.t.Logf("transaction %d: %v", i, err)
			client.Close()
			client = l.c.Client(kgo.TransactionalID("load"))
		}
	}
}

func (l *transactionLoad) transact(client *kgo.Client, value string, commit bool) error {
	ctx := l.c.t.Context()
	if err := begin(ctx, client, "transactions", value); err != nil {
		return err
	}
	err := client.EndTransaction(ctx, kgo.TransactionEndTry(commit))
	if commit && err != nil {
		l.unknown = append(l.unknown, value)
	} else if commit {
		l.committed = append(l.committed, value)
		l.commits.Add(1)
	}
	return err
}

// awaitProgress waits for three commits, between which lies an abort.
func (l *transactionLoad) awaitProgress() {
	want := l.commits.Load() + 3
	testcluster.Await(l.c.t, func() error {
		if n := l.commits.Load(); n < want {
			return fmt.Errorf("transactions are stalled after %d commits", n)
		}
		return nil
	})
}

// finish stops the load and checks that exactly the committed transactions are
// visible, in order and on every partition. It then commits the long transaction.
func (l *transactionLoad) finish() {
	t := l.c.t
	l.stop()
	l.running.Wait()
	logs := l.c.AwaitStable("transactions")
	visible := testcluster.Values(logs[0])
	for p, log := range logs {
		if got := testcluster.Values(log); !slices.Equal(got, visible) {
			t.Errorf("partition %d has the transactions %v, partition 0 has %v", p, got, visible)
		}
	}
	for _, value := range l.unknown {
		if i := slices.Index(visible, value); i >= 0 {
			visible = slices.Delete(visible, i, i+1)
		}
	}
	if !slices.Equal(visible, l.committed) {
		t.Errorf("the visible transactions are %v, want %v", visible, l.committed)
	}
	t.Logf("%d transactions committed, %d with an unknown outcome", len(l.committed), len(l.unknown))

	if got := testcluster.Values(l.c.ReadCommitted("long-transaction")...); len(got) > 0 {
		t.Errorf("the open transaction is visible: %v", got)
	}
	must(t, l.open.EndTransaction(t.Context(), kgo.TryCommit))
	if got := testcluster.Values(l.c.AwaitStable("long-transaction")...); len(got) != transactionPartitions {
		t.Errorf("the transaction that was open during the upgrade has the records %v", got)
	}
}
