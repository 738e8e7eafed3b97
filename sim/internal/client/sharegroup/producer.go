package sharegroup

import (
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/checker/share"
	"github.com/pawlbroker/pawl/storage/record"
)

// StartJobProducer starts a producer of JobsTopic and ScratchTopic. Its records have headers, which their dead
// letters must keep. It does not retry.
func (w *Workload) StartJobProducer(maxPause time.Duration) *Client {
	c := w.newClient("share-producer", maxPause)
	c.act = c.produce
	return c
}

func (c *Client) produce() {
	topic := c.JobsTopic
	if scratch, exists := c.Image().Topic(c.ScratchTopic.Name); exists && c.rng.IntN(3) == 0 {
		topic.Name, topic.Partitions = scratch.Name, scratch.Partitions
	}
	p := history.Partition{Topic: topic.Name, Index: c.rng.Int32N(topic.Partitions)}
	b := record.NewBuilder()
	for range pick(c.rng, 1, 1, 2, 3, 5, 8, 40) {
		job := strconv.AppendUint(nil, c.rng.Uint64N(1<<20), 36)
		c.Boundary.Append(b, c.rng, c.WallClock(), job[:1], c.Boundary.Value(b, c.rng, job), record.Header{Key: "job", Value: job})
	}
	if c.rng.IntN(8) == 0 { // a record whose dead letter fits only if it is compressed, or not at all
		value := make([]byte, share.MaxLetterBytes)
		for i := range pick(c.rng, 0, len(value)) {
			value[i] = byte(c.rng.Uint32())
		}
		b.Append(c.WallClock(), []byte("large"), value)
	}
	req := &kmsg.ProduceRequest{Acks: -1, TimeoutMillis: int32(c.Timeout.Milliseconds()), Topics: []kmsg.ProduceRequestTopic{{
		Topic: p.Topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: p.Index, Records: b.Build(record.Options{})}},
	}}}
	c.conns.SendToLeader(p, nil, req, c.await("produce to "+p.String(), func(resp kmsg.Response) {
		if !succeeded(resp) {
			c.conns.InvalidateLeader(p)
		}
	}))
}
