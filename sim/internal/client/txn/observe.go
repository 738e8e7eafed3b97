package txn

import (
	"errors"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/checker/cleanup"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/storage/record"
)

// withObservation returns the steps of a transaction, and sometimes appends one that calls read while the
// transaction is still open. read checks that the transaction's writes are hidden. Other clients seldom check
// that, because a transaction is open only briefly. Only an eager producer adds the step: always until its first
// commit, and one time in eight after that.
func (t *transaction) withObservation(read func(), steps ...func()) []func() {
	if !t.Eager || t.commits > 0 && t.Rand.IntN(8) > 0 {
		return steps
	}
	return append(steps, func() {
		t.reads.Go(read)
		t.sleepUpTo(t.Timeout / 4) // keeps the transaction open for about as long as the read takes
	})
}

// lookUpCommitted looks up a recent timestamp, or the greatest, with read_committed. The result must be the
// right one among the records below the last stable offset.
func (c *Client) lookUpCommitted(p history.Partition) {
	target := c.WallClock() - record.Timestamp(c.Rand.IntN(1<<c.Rand.IntN(12)))
	if c.Rand.IntN(2) == 0 {
		target = kafka.MaxTimestamp
	}
	stableEnd := c.Ledger.LastStable(p)
	offset, timestamp, err := c.ListOffset(p, target, kclient.ReadCommitted)
	if err != nil {
		c.mayArriveLate = c.mayArriveLate || errors.Is(err, kafka.ErrNoResponse)
		return
	}
	// The record found must be below the last stable offset, so the offset after it must not pass an open
	// transaction. -1 means that there is no lower bound.
	c.Ledger.CheckLastStableOffset(p, offset+1, -1)
	c.OnTimestampLookup(p, target, stableEnd, cleanup.LookupResult{Offset: offset, Timestamp: timestamp})
}
