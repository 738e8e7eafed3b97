package kill9

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

// txnOutcome is what a producer knows about its transaction.
type txnOutcome string

const (
	txnCommitted txnOutcome = "committed"
	txnUnknown   txnOutcome = "unknown" // the commit returned an error
	txnAborted   txnOutcome = "aborted" // or failed before its commit
	txnFenced    txnOutcome = "fenced"
	txnAbandoned txnOutcome = "abandoned" // left to its timeout
)

type txnAttempt struct {
	outcome txnOutcome
	values  []string
}

// txnWriter writes transactions of unique values to several partitions.
type txnWriter struct {
	t       *testing.T
	cluster *testcluster.Cluster
	id      string
	opts    []kgo.Opt
	rng     *rand.Rand

	commits  atomic.Int64
	attempts []*txnAttempt // read after run has returned
}

// run ends between transactions once ctx is done.
func (w *txnWriter) run(ctx context.Context) {
	pace := time.Tick(10 * time.Millisecond) // bounds the history on a fast machine
	client := w.newProducer()
	for step := 0; client != nil; step++ {
		switch <-pace; {
		case ctx.Err() != nil:
			client.Close()
			return
		case step%100 == 0:
			w.abandon()
		case step%20 == 1:
			client = w.becomeZombie(client)
		case w.transact(client, step%5 != 2) != nil:
			client.Close()
			client = w.newProducer()
		}
	}
}

func (w *txnWriter) newProducer() *kgo.Client {
	return initProducer(w.t, txnOptions(w.cluster, w.id, w.opts))
}

func (w *txnWriter) begin(client *kgo.Client, outcome txnOutcome) (*txnAttempt, error) {
	txn := &txnAttempt{outcome: outcome}
	w.attempts = append(w.attempts, txn)
	if err := client.BeginTransaction(); err != nil {
		return txn, err
	}
	return txn, w.write(client, txn)
}

func (w *txnWriter) write(client *kgo.Client, txn *txnAttempt) error {
	var records []*kgo.Record
	for _, p := range w.rng.Perm(partitions)[:2] {
		value := fmt.Sprintf("%s/%d/%d", w.id, len(w.attempts), len(txn.values))
		txn.values = append(txn.values, value)
		records = append(records, &kgo.Record{Topic: topic, Partition: int32(p), Value: []byte(value)})
	}
	return client.ProduceSync(w.t.Context(), records...).FirstErr()
}

func (w *txnWriter) transact(client *kgo.Client, commit bool) error {
	txn, err := w.begin(client, txnAborted)
	if err == nil {
		err = w.write(client, txn)
	}
	if err != nil {
		return err
	}
	err = client.EndTransaction(w.t.Context(), kgo.TransactionEndTry(commit))
	if commit && err != nil {
		txn.outcome = txnUnknown
	} else if commit {
		txn.outcome = txnCommitted
		w.commits.Add(1)
	}
	return err
}

// becomeZombie starts a successor in the middle of a transaction, has the old
// producer carry on, and returns the successor.
func (w *txnWriter) becomeZombie(zombie *kgo.Client) *kgo.Client {
	defer zombie.Close()
	txn, err := w.begin(zombie, txnFenced)
	successor := w.newProducer()
	if err != nil || successor == nil {
		return successor
	}
	if w.rng.IntN(2) == 0 {
		err = w.write(zombie, txn)
	} else {
		err = zombie.EndTransaction(w.t.Context(), kgo.TryCommit)
	}
	if err == nil {
		w.t.Errorf("a fenced producer wrote or committed %q", txn.values)
	}
	return successor
}

// abandon opens a transaction that only its timeout can end.
func (w *txnWriter) abandon() {
	id := fmt.Sprint(w.id, "-abandoned-", len(w.attempts))
	if client := initProducer(w.t, txnOptions(w.cluster, id, w.opts, kgo.TransactionTimeout(200*time.Millisecond))); client != nil {
		w.begin(client, txnAbandoned) // must stay invisible whether or not this fails
		client.Close()
	}
}

// checkAtomicity requires that each transaction is visible entirely and once, or
// not at all, in agreement with what its producer was told.
func checkAtomicity(t *testing.T, writers []*txnWriter, logs []testcluster.Log) {
	t.Helper()
	visible := map[string]bool{}
	for _, value := range testcluster.Values(logs...) {
		if visible[value] {
			t.Errorf("%s is duplicated", value)
		}
		visible[value] = true
	}
	outcomes := map[txnOutcome]int{}
	for _, w := range writers {
		for _, txn := range w.attempts {
			outcomes[txn.outcome]++
			want := txn.outcome == txnCommitted || txn.outcome == txnUnknown && visible[txn.values[0]]
			for _, value := range txn.values {
				if visible[value] != want {
					t.Errorf("%s (outcome %s): visible is %v, want %v", value, txn.outcome, visible[value], want)
				}
				delete(visible, value)
			}
		}
	}
	if len(visible) > 0 {
		t.Errorf("records that no producer wrote: %v", visible)
	}
	t.Logf("transactions: %v", outcomes)
}
