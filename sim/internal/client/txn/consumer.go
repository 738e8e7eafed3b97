package txn

import (
	"cmp"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/storage/record"
)

// currentLeader is passed to fetch in place of a node index, to read from the partition's current leader.
const currentLeader = -1

// StartConsumer starts a read_committed consumer of leaders and followers. It seeks to any
// offset, also into a transaction, and favours the end of the log. It also watches the
// offsets that the consume-transform-produce processors have committed for their input partitions.
func (w *Workload) StartConsumer(maxPause time.Duration) *Client {
	c := w.newClient("txn-consumer", maxPause)
	c.act = func() {
		p := pick(c.Rand, w.Partitions())
		node := currentLeader
		c.Describe("read committed records of " + p.String())
		if c.Rand.IntN(2) == 0 {
			node = c.Rand.IntN(c.Conns.Nodes())
		}
		if slices.Contains(w.Inputs, p) && c.Rand.IntN(3) == 0 {
			c.reads.Go(func() { c.fetchStableOffset(p, maxAttempts) })
		}
		if w.Eager && c.Rand.IntN(5) == 0 {
			c.reads.Go(func() { c.lookUpCommitted(p) })
		}
		if c.Rand.IntN(5) == 0 {
			c.listOffset(p, kafka.LatestTimestamp)
			return
		}
		// Start up to 255 offsets before the last stable offset, usually close to it.
		lastStable := w.Ledger.LastStable(p)
		window := 1 << c.Rand.IntN(9)
		from := max(0, lastStable-record.Offset(c.Rand.IntN(window)))
		maxBytes := c.Boundary.ByteLimit(c.Rand, int32(64)<<c.Rand.IntN(8), 0)
		c.fetch(p, node, from, maxBytes)
	}
	return c
}

// StartScanner starts a consumer that reads every partition to its last stable offset, and then retires.
func (w *Workload) StartScanner() *Client {
	c := w.newClient("txn-scanner", 10*time.Millisecond)
	remaining := w.Partitions()
	var position record.Offset
	c.act = func() {
		var done bool
		if position, done = c.scan(remaining[0], position); done {
			remaining, position = remaining[1:], 0
		}
		if len(remaining) == 0 {
			c.Retire()
		}
	}
	return c
}

// scan reads a partition until a fetch returns nothing, as a throttled one may. It returns the next position, and
// whether that is the last stable offset.
func (c *Client) scan(p history.Partition, from record.Offset) (record.Offset, bool) {
	end, ok := c.listOffset(p, kafka.LatestTimestamp)
	if !ok {
		return from, false
	}
	start, ok := c.listOffset(p, kafka.EarliestTimestamp)
	from = max(from, start)
	for ok && from < end {
		_, next := c.fetch(p, currentLeader, from, 1<<20)
		from, ok = next, next > from
	}
	return from, ok
}

// Unread returns the number of stable offsets beyond those that the client has read.
func (c *Client) Unread() (offsets int64) {
	for _, p := range c.Partitions() {
		offsets += int64(max(0, c.Ledger.LastStable(p)-c.readTo[p]))
	}
	return offsets
}

// listOffset sends a read_committed ListOffsets, and reports whether it succeeded. The ledger checks that
// the last stable offset is not below the one known when the request was sent.
func (c *Client) listOffset(p history.Partition, target record.Timestamp) (record.Offset, bool) {
	atLeast := c.Ledger.LastStable(p)
	offset, _, err := c.ListOffset(p, target, kclient.ReadCommitted)
	if err == nil && target == kafka.LatestTimestamp {
		c.Ledger.CheckLastStableOffset(p, offset, atLeast)
	}
	return offset, err == nil
}

// fetch reads once with read_committed from the node with the given index, or from the leader. It returns the
// offsets of the records that an application would see, and the next position, which is from after a failure.
func (c *Client) fetch(p history.Partition, node int, from record.Offset, maxBytes int32) (delivered []record.Offset, next record.Offset) {
	req := kafka.FetchRequest(p, from, maxBytes)
	req.IsolationLevel = kafka.ReadCommitted
	req.MinBytes, req.MaxWaitMillis = 1, int32(min(c.Timeout.Milliseconds(), 50))
	var to kclient.Destination = kafka.LeaderOf(p)
	if node != currentLeader {
		req.Rack = kafka.Rack(node)
		to = kclient.Node(node + 1)
	}
	resp, code := c.sendWithRetries(to, req, 1)
	if code != 0 {
		return nil, from
	}
	got := &resp.(*kmsg.FetchResponse).Topics[0].Partitions[0]
	cachedLeader := c.Conns.Leader(p)
	fromFollower := node != currentLeader && cachedLeader >= 0 && cachedLeader != node
	if fromFollower && len(got.RecordBatches) > 0 {
		c.Count("read from a follower")
	}
	delivered, next = c.deliver(p, from, got)
	c.readTo[p] = max(c.readTo[p], next)
	// Only the upper bound is checked (-1 is no lower bound), since a follower may lag.
	c.Ledger.CheckLastStableOffset(p, record.Offset(got.LastStableOffset), -1)
	return delivered, next
}

// deliver returns the offsets of the records in a response that an application would see, and the next
// position. It reports each data batch to the ledger.
func (c *Client) deliver(p history.Partition, from record.Offset,
	got *kmsg.FetchResponseTopicPartition) (delivered []record.Offset, next record.Offset) {
	filter := kafka.NewAbortFilter(got.AbortedTransactions)
	byFirstOffset := func(a, b kmsg.FetchResponseTopicPartitionAbortedTransaction) int {
		return cmp.Compare(a.FirstOffset, b.FirstOffset)
	}
	if !slices.IsSortedFunc(got.AbortedTransactions, byFirstOffset) {
		c.Conns.Violate("Fetch lists aborted transactions out of order")
	}
	next = from
	for _, b := range c.Consume(p, from, got.RecordBatches) {
		next = b.NextOffset()
		dropped := filter.Drops(b)
		if b.Control() || b.Count() == 0 {
			continue
		}
		c.Ledger.CheckFetchedBatch(p, b.BaseOffset(), dropped)
		if dropped {
			continue
		}
		for offset := max(from, b.BaseOffset()); offset < next; offset++ {
			delivered = append(delivered, offset)
		}
	}
	return delivered, next
}
