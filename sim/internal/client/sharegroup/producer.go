package sharegroup

import (
	"strconv"
	"time"

	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/checker/share"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/storage/record"
)

// StartJobProducer starts a producer of JobsTopic and ScratchTopic. Its records have headers, which their dead
// letters must keep. It does not retry.
func (w *Workload) StartJobProducer(maxPause time.Duration) *Client {
	c := w.newClient("share-producer", maxPause)
	c.TakeTurns(c.produce)
	return c
}

func (c *Client) produce() {
	topic := c.JobsTopic
	if scratch, exists := c.Image().Topic(c.ScratchTopic.Name); exists && c.Rand.IntN(3) == 0 {
		topic.Name, topic.Partitions = scratch.Name, scratch.Partitions
	}
	p := history.Partition{Topic: topic.Name, Index: c.Rand.Int32N(topic.Partitions)}
	b := record.NewBuilder()
	for range pick(c.Rand, 1, 1, 2, 3, 5, 8, 40) {
		job := strconv.AppendUint(nil, c.Rand.Uint64N(1<<20), 36)
		c.Boundary.Append(b, c.Rand, c.WallClock(), job[:1], c.Boundary.Value(b, c.Rand, job), record.Header{Key: "job", Value: job})
	}
	if c.Rand.IntN(8) == 0 { // a record whose dead letter fits only if it is compressed, or not at all
		value := make([]byte, share.MaxLetterBytes)
		for i := range pick(c.Rand, 0, len(value)) {
			value[i] = byte(c.Rand.Uint32())
		}
		b.Append(c.WallClock(), []byte("large"), value)
	}
	c.Describe("produce to " + p.String())
	_, _ = c.SendToLeader(p, kafka.ProduceRequest(p, b.Build(record.Options{}), c.Timeout))
}
