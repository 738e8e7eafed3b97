package keyed

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/checker/cleanup"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/client/schedule"
	"github.com/pawlbroker/pawl/storage/record"
)

// consumer holds the next offset to fetch from each topic. A topic without an entry
// is read from its log start.
type consumer map[Topic]record.Offset

// StartConsumer starts a client that reads the topics over and over, and looks up
// timestamps and log end offsets.
func (w *Workload) StartConsumer(cluster *kafka.Cluster, turns *schedule.Turns, maxPause time.Duration) *Client {
	positions := consumer{}
	return w.start(cluster, turns, maxPause, func(c *Client) {
		t := w.pick(c.rng)
		_, positioned := positions[t]
		switch dice := c.rng.IntN(12); {
		case !positioned || dice == 0:
			positions.seek(c, t, kafka.Earliest)
		case dice == 1:
			positions.seek(c, t, kafka.Latest)
		case dice == 2:
			positions.seek(c, t, kafka.Greatest)
		case dice < 5:
			positions.seek(c, t, c.Wall()-record.Timestamp(c.rng.IntN(4000)))
		default:
			positions.fetch(c, t)
		}
	})
}

// seek looks up a timestamp with ListOffsets and reports the result to the checkers. It moves
// the position to that offset or up to three records beyond, so that fetches also begin inside
// batches.
func (positions consumer) seek(c *Client, t Topic, target record.Timestamp) {
	p := t.Partition()
	// known is the end of the records that any client has seen before the request is sent.
	known := c.Watcher.Known(p)
	c.askLeader("list offsets of", p, kafka.ListOffset(p, target, -1), func(resp kmsg.Response) {
		got := resp.(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0]
		if got.ErrorCode != 0 {
			return
		}
		offset := record.Offset(got.Offset)
		switch {
		case t.Unclean || target == kafka.Earliest: // not checked; an unclean election may shorten the log
		case target == kafka.Latest:
			c.Watcher.Ends(p, known, offset) // checks that the log end is not below known
		default:
			c.Found(p, target, known, cleanup.Found{Offset: offset, Timestamp: record.Timestamp(got.Timestamp)})
		}
		if offset >= 0 {
			positions[t] = offset + record.Offset(c.rng.Int64N(1+int64(min(3, max(0, known-offset)))))
		}
	})
}

// fetch reads from the topic's position with a random size limit, and advances the position. A position that
// is out of range is dropped.
func (positions consumer) fetch(c *Client, t Topic) {
	p, from := t.Partition(), positions[t]
	c.askLeader("fetch", p, t.Fetch(from, 1<<c.rng.IntN(16)), func(resp kmsg.Response) {
		got := resp.(*kmsg.FetchResponse).Topics[0].Partitions[0]
		if got.ErrorCode == kerr.OffsetOutOfRange.Code {
			if !t.Unclean {
				c.Watcher.OutOfRange(p, from)
			}
			delete(positions, t)
		}
		for _, b := range c.Consume(p, from, got.RecordBatches) {
			positions[t] = b.NextOffset()
		}
	})
}

// Fetch returns a request that does not wait for records.
func (t Topic) Fetch(from record.Offset, maxBytes int32) kmsg.Request {
	part := kmsg.NewFetchRequestTopicPartition()
	part.FetchOffset, part.PartitionMaxBytes = int64(from), maxBytes
	topic := kmsg.NewFetchRequestTopic()
	topic.Topic, topic.Partitions = t.Name, append(topic.Partitions, part)
	req := kmsg.NewPtrFetchRequest()
	req.ReplicaID, req.MaxBytes, req.SessionEpoch, req.Topics = -1, 1<<20, -1, append(req.Topics, topic)
	return req
}

// Consume reports the batches of a fetch response to the Watcher, and returns those before the first corrupt
// one. from is the fetch offset.
func (w *Workload) Consume(p history.Partition, from record.Offset, data []byte) (batches []record.Batch) {
	for len(data) > 0 {
		b, rest, err := record.Cut(data)
		// A batch is unexpected if it leaves a gap after the previous one, if it ends at or before the
		// position, or if the Watcher rejects it. A gap is allowed only before the first batch, and Skipped
		// checks that one.
		if err == nil && (len(batches) > 0 && b.BaseOffset() > from || b.NextOffset() <= from || !w.Watcher.Served(p, b)) {
			err = fmt.Errorf("unexpected batch [%d, %d)", b.BaseOffset(), b.NextOffset())
		}
		if err != nil {
			w.Watcher.Spoiled(p, from, err.Error())
			break
		}
		if b.BaseOffset() > from {
			w.Skipped(p, from, b.BaseOffset())
		}
		batches, data, from = append(batches, b), rest, b.NextOffset()
	}
	return batches
}
