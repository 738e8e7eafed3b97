package keyed

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/checker/cleanup"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/client/schedule"
	"github.com/pawlbroker/pawl/storage/record"
)

// consumerPositions holds the next offset to fetch from each topic. A topic without an entry
// is read from its log start.
type consumerPositions map[Topic]record.Offset

// StartConsumer starts a client that reads the topics over and over, and looks up
// timestamps and log end offsets.
func (w *Workload) StartConsumer(cluster *kafka.Cluster, turns *schedule.Turns, maxPause time.Duration) *Client {
	positions := consumerPositions{}
	return w.startClient(cluster, turns, maxPause, func(c *Client) {
		t := w.drawTopic(c.Rand)
		_, hasPosition := positions[t]
		roll := c.Rand.IntN(12)
		switch {
		case !hasPosition || roll == 0:
			positions.seek(c, t, kafka.EarliestTimestamp)
		case roll == 1:
			positions.seek(c, t, kafka.LatestTimestamp)
		case roll == 2:
			positions.seek(c, t, kafka.MaxTimestamp)
		case roll < 5:
			positions.seek(c, t, c.WallClock()-record.Timestamp(c.Rand.IntN(4000)))
		default:
			positions.fetch(c, t)
		}
	})
}

// seek looks up a timestamp with ListOffsets and reports the result to the checkers. It moves
// the position to that offset or up to three records beyond, so that fetches also begin inside
// batches.
func (positions consumerPositions) seek(c *Client, t Topic, target record.Timestamp) {
	p := t.Partition()
	knownEnd := c.Watcher.Known(p) // the end of the records that any client has seen so far
	c.Describe("list offsets of " + p.String())
	offset, timestamp, err := c.ListOffset(p, target, kclient.ReadUncommitted)
	c.EndTurn()
	if err != nil {
		return
	}
	switch {
	case t.MayLoseRecords() || target == kafka.EarliestTimestamp: // not checked; a loss shortens the log
	case target == kafka.LatestTimestamp:
		c.Watcher.Ends(p, knownEnd, offset) // checks that the log end is not below knownEnd
	default:
		c.OnTimestampLookup(p, target, knownEnd, cleanup.LookupResult{Offset: offset, Timestamp: timestamp})
	}
	if offset >= 0 {
		maxSkip := min(3, max(0, knownEnd-offset))
		positions[t] = offset + record.Offset(c.Rand.Int64N(1+int64(maxSkip)))
	}
}

// fetch reads from the topic's position with random limits, and advances the position. A position that is out of range
// is dropped. Like Erlang's brod, it takes an empty response below the last stable offset for a gap, and skips an offset.
func (positions consumerPositions) fetch(c *Client, t Topic) {
	p := t.Partition()
	from := positions[t]
	maxBytes := c.Boundary.ByteLimit(c.Rand, int32(1)<<c.Rand.IntN(16), 0)
	req := kafka.FetchRequest(p, from, maxBytes)
	req.MaxWaitMillis = int32(c.Rand.IntN(3)) * 10
	resp := c.sendToLeader("fetch", p, req)
	if resp == nil {
		return
	}
	got := resp.(*kmsg.FetchResponse).Topics[0].Partitions[0]
	if got.ErrorCode == kerr.OffsetOutOfRange.Code {
		if !t.MayLoseRecords() {
			c.Watcher.OutOfRange(p, from)
		}
		delete(positions, t)
	}
	if got.ErrorCode == 0 && len(got.RecordBatches) == 0 && int64(from) < got.LastStableOffset {
		c.OnSkippedOffsets(p, from, from+1)
		positions[t] = from + 1
	}
	for _, b := range c.Consume(p, from, got.RecordBatches) {
		positions[t] = b.NextOffset()
	}
}

// Consume passes the batches of a fetch response to the checker (Watcher.Served). It stops at the first corrupt or
// unexpected batch, reports that one with Watcher.Spoiled, and returns those before it. from is the fetch offset.
func (w *Workload) Consume(p history.Partition, from record.Offset, data []byte) (batches []record.Batch) {
	for len(data) > 0 {
		b, rest, err := record.Cut(data)
		if err == nil {
			// A gap is allowed only before the first batch, and OnSkippedOffsets checks that one.
			leavesGap := len(batches) > 0 && b.BaseOffset() > from
			accepted := false
			if !leavesGap && b.NextOffset() > from {
				accepted = w.Watcher.Served(p, b)
			}
			if !accepted {
				err = fmt.Errorf("unexpected batch [%d, %d)", b.BaseOffset(), b.NextOffset())
			}
		}
		if err != nil {
			w.Watcher.Spoiled(p, from, err.Error())
			break
		}
		if b.BaseOffset() > from {
			w.OnSkippedOffsets(p, from, b.BaseOffset())
		}
		batches = append(batches, b)
		data = rest
		from = b.NextOffset()
	}
	return batches
}
