package workload

import (
	"fmt"
	"time"

	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/checker/liveness"
	"github.com/pawlbroker/pawl/sim/internal/checker/transactions"
	"github.com/pawlbroker/pawl/sim/internal/client/txn"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/internal/driver"
)

// verify runs the final checks of the transaction workload, after the faults have ended. Abandoned transactions must
// end without a client's help, and every transactional id must be able to commit again. Consumers and processors (the
// consume-transform-produce clients) must have exactly the committed records. The checks are skipped if the run has
// already failed, or if faults have destroyed more than the cluster can repair (LivenessWaived).
func (w *txnWorkload) verify() {
	s := w.set
	cfg := s.Config.Transactions
	w.load.Recorded = nil // the final logs have been read
	if s.LivenessWaived() {
		return
	}
	// The clients below get new connections, which give up on a response after liveness.ClientTimeout. The timeout
	// that they put in their requests must be shorter.
	w.load.Timeout = liveness.ClientTimeout / 2
	w.await(transactions.CheckEnds, w.describeOpenTransaction)
	w.runWithoutFaults()

	var writers []*txn.Client
	for i, id := range w.transactionalIDs {
		writers = append(writers, w.load.CommitOnce(w.producerConfig("final-"+id, id, i)))
	}
	for i, c := range writers {
		w.awaitClient(transactions.CheckIDsAvailable, "no transaction commits: "+w.transactionalIDs[i], c)
	}
	w.await(transactions.CheckEnds, w.describeOpenTransaction)

	// The auditor compares the processors' output with their committed offsets.
	if cfg.Processors > 0 {
		w.awaitClient(transactions.CheckOffsets, "the offsets do not become stable", w.load.StartOutputAuditor())
	}
	// The scanner reads every partition to its last stable offset.
	w.awaitClient(transactions.CheckLastStable, "a consumer does not reach the end", w.load.StartScanner())
	// All ids are idle now, so all must expire, unless a clock fault may delay that.
	if cfg.ExpiryMillis > 0 && s.Clocks.Reliable() {
		anyState := func(string) bool { return true }
		w.await(transactions.CheckIDsExpire, func() string { return w.describeIDInState(anyState) })
	}
	s.AwaitConvergence()
}

// runWithoutFaults continues the work for up to a second with new clients. Many runs are unavailable for most
// of the load, and the checks of late requests and of zombie producers need a cluster that responds.
func (w *txnWorkload) runWithoutFaults() {
	clients := w.startClients()
	w.set.RunFor(min(time.Second, cluster.Millis(w.set.Config.DurationMillis)/3))
	w.set.stop(clients)
}

// await runs the simulation until pending, which describes what is still outstanding, returns "". If that takes too
// long, it reports the description as a violation of check.
func (w *txnWorkload) await(check string, pending func() string) {
	if err := w.set.poll(cluster.HealLimit, driver.Pending(pending)); err != nil {
		w.violate(check, "%v", err)
	}
}

// awaitClient waits for a client that retires by itself when its task is done, and stops it in any case. A reader
// gets more time while it advances, since each offset of a tiered partition may need several requests to the store.
func (w *txnWorkload) awaitClient(check, failure string, c *txn.Client) {
	const perOffset = 100 * time.Millisecond
	err := w.set.pollBacklog(cluster.HealLimit, perOffset, c.Unread, func() string {
		if c.Retired() {
			return ""
		}
		return failure
	})
	if err != nil {
		w.violate(check, "%v", err)
	}
	c.Retire()
}

// describeOpenTransaction describes a transaction that a log or a coordinator has not ended, or returns "".
func (w *txnWorkload) describeOpenTransaction() string {
	for t := range w.set.Check.Newest().Topics() {
		for i := range t.Partitions {
			p := history.Partition{Topic: t.Name, Index: i}
			// Model is the checker's copy of the log. LastStable(0) is its first undecided offset.
			if log := w.set.Check.Model(p); log != nil && log.LastStable(0) < log.HighWatermark() {
				return fmt.Sprintf("a transaction hangs: %s offset %d has no marker", p, log.LastStable(0))
			}
		}
	}
	return w.describeIDInState(func(state string) bool {
		return state == "Ongoing" || state == "PrepareCommit" || state == "PrepareAbort"
	})
}

// describeIDInState describes a transactional id in a matching state, or returns "".
func (w *txnWorkload) describeIDInState(match func(state string) bool) string {
	for _, m := range w.set.Machines {
		if m.Node == nil {
			continue
		}
		for _, t := range m.Node.Transactions() {
			if match(t.State) {
				return fmt.Sprintf("an id remains in state %s: %s on %s", t.State, t.TransactionalID, m.Name)
			}
		}
	}
	return ""
}
