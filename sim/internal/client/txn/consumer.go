package txn

import (
	"cmp"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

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
		p := pick(c.rng, w.Partitions())
		node := currentLeader
		c.turns.Describe("read committed records of " + p.String())
		if c.rng.IntN(2) == 0 {
			node = c.rng.IntN(c.conns.Nodes())
		}
		if slices.Contains(w.Inputs, p) && c.rng.IntN(3) == 0 {
			c.fetchStableOffset(p, maxAttempts, func(record.Offset) {})
		}
		if w.Eager && c.rng.IntN(5) == 0 {
			c.lookUpCommitted(p)
		}
		if c.rng.IntN(5) == 0 {
			c.listOffset(p, kafka.LatestTimestamp, func(record.Offset) {})
			return
		}
		// Start up to 255 offsets before the last stable offset, usually close to it.
		lastStable := w.Ledger.LastStable(p)
		window := 1 << c.rng.IntN(9)
		from := max(0, lastStable-record.Offset(c.rng.IntN(window)))
		maxBytes := c.Boundary.ByteLimit(c.rng, int32(64)<<c.rng.IntN(8), 0)
		c.fetch(p, node, from, maxBytes, func([]record.Offset, record.Offset) {})
	}
	return c
}

// StartScanner starts a consumer that reads every partition to its last stable offset, and then retires.
func (w *Workload) StartScanner() *Client {
	c := w.newClient("txn-scanner", 10*time.Millisecond)
	remaining := w.Partitions()
	var read func(from, end record.Offset)
	read = func(from, end record.Offset) {
		if from >= end {
			remaining = remaining[1:]
			c.retired = len(remaining) == 0
			return
		}
		c.fetch(remaining[0], currentLeader, from, 1<<20, func(_ []record.Offset, next record.Offset) {
			if next > from {
				read(next, end)
			}
		})
	}
	// Each turn reads the first remaining partition. After a failure, the next turn starts it again.
	c.act = func() {
		c.listOffset(remaining[0], kafka.LatestTimestamp, func(end record.Offset) {
			c.listOffset(remaining[0], kafka.EarliestTimestamp, func(start record.Offset) { read(start, end) })
		})
	}
	return c
}

// listOffset sends a read_committed ListOffsets and calls next if it succeeds. The ledger checks that
// the last stable offset is not below the one known when the request was sent.
func (c *Client) listOffset(p history.Partition, target record.Timestamp, next func(record.Offset)) {
	atLeast := c.Ledger.LastStable(p)
	req := kafka.ListOffsetsRequest(p, target, -1)
	req.IsolationLevel = kafka.ReadCommitted
	c.sendWithRetries(toLeader(p, *req), 1, func(resp kmsg.Response, code int16) {
		if code != 0 {
			return
		}
		offset := record.Offset(resp.(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0].Offset)
		if target == kafka.LatestTimestamp {
			c.Ledger.CheckLastStableOffset(p, offset, atLeast)
		}
		next(offset)
	})
}

// fetch reads once with read_committed from the node with the given index, or from the leader. If that
// succeeds, done gets the offsets of the records that an application would see, and the next position.
func (c *Client) fetch(p history.Partition, node int, from record.Offset, maxBytes int32,
	done func(delivered []record.Offset, next record.Offset)) {
	req := *kafka.FetchRequest(p, from, maxBytes)
	req.IsolationLevel = kafka.ReadCommitted
	req.MinBytes, req.MaxWaitMillis = 1, int32(min(c.Timeout.Milliseconds(), 50))
	send := toLeader(p, req)
	if node != currentLeader {
		req.Rack = kafka.Rack(node)
		send = func(conns *kafka.Cluster, callback kafka.Callback) { conns.SendToNode(node, &req, callback) }
	}
	c.sendWithRetries(send, 1, func(resp kmsg.Response, code int16) {
		if code != 0 {
			return
		}
		got := &resp.(*kmsg.FetchResponse).Topics[0].Partitions[0]
		cachedLeader := c.conns.Leader(p)
		fromFollower := node != currentLeader && cachedLeader >= 0 && cachedLeader != node
		if fromFollower && len(got.RecordBatches) > 0 {
			c.Count("read from a follower")
		}
		delivered, next := c.deliver(p, from, got)
		// Only the upper bound is checked (-1 is no lower bound), since a follower may lag.
		c.Ledger.CheckLastStableOffset(p, record.Offset(got.LastStableOffset), -1)
		done(delivered, next)
	})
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
		c.conns.Violate("Fetch lists aborted transactions out of order")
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
