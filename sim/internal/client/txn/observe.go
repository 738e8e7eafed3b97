package txn

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/checker/cleanup"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/storage/record"
)

// withObservation returns steps and, in a producer's first transactions and some later ones, a last step that
// reads what the transaction has written, which must still be hidden. A transaction is open only briefly, so other
// clients seldom read at that time.
func (t *transaction) withObservation(read func(), steps ...func()) []func() {
	if !t.Eager || t.commits > 0 && t.rng.IntN(8) > 0 {
		return steps
	}
	return append(steps, func() {
		read()
		// Keep the transaction open for about as long as the read takes.
		t.pendingRequests++
		t.sleep(t.Timeout/4, func() {
			t.pendingRequests--
			t.run()
		})
	})
}

// lookUpCommitted looks up a recent timestamp, or the greatest, with read_committed. The result must be the
// right one among the records below the last stable offset.
func (c *Client) lookUpCommitted(p history.Partition) {
	target := c.WallClock() - record.Timestamp(c.rng.IntN(1<<c.rng.IntN(12)))
	if c.rng.IntN(2) == 0 {
		target = kafka.MaxTimestamp
	}
	stableEnd := c.Ledger.LastStable(p)
	req := kafka.ListOffsetsRequest(p, target, -1)
	req.IsolationLevel = kafka.ReadCommitted
	c.sendWithRetries(toLeader(p, *req), 1, func(resp kmsg.Response, code int16) {
		if code != 0 {
			return
		}
		got := resp.(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0]
		result := cleanup.LookupResult{Offset: record.Offset(got.Offset), Timestamp: record.Timestamp(got.Timestamp)}
		c.Ledger.CheckLastStableOffset(p, result.Offset+1, -1)
		c.OnTimestampLookup(p, target, stableEnd, result)
	})
}
