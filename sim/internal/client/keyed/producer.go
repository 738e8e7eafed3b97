package keyed

import (
	"bytes"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/client/schedule"
	"github.com/pawlbroker/pawl/storage/codec"
	"github.com/pawlbroker/pawl/storage/record"
)

// producer is the state of one producing client.
type producer struct {
	idempotent bool
	id         *record.Producer // nil until InitProducerId has succeeded
	// sequences has the base sequence of the next batch for each topic.
	sequences map[Topic]record.Sequence
	unacked   map[Topic]record.Batch // sent again until it is acknowledged
}

// StartProducer starts a producer. An idempotent one sometimes ignores an
// acknowledgement and retries later, when its batch may be compacted or expired.
func (w *Workload) StartProducer(cluster *kafka.Cluster, turns *schedule.Turns, maxPause time.Duration, idempotent bool) *Client {
	p := &producer{idempotent: idempotent}
	return w.start(cluster, turns, maxPause, func(c *Client) {
		if p.idempotent && (p.id == nil || c.rng.IntN(100) == 0) {
			p.initID(c)
		} else {
			p.produce(c, w.pick(c.rng))
		}
	})
}

func (p *producer) initID(c *Client) {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionTimeoutMillis = 60_000
	c.ask("get a producer id", req, func(resp kmsg.Response) {
		if r := resp.(*kmsg.InitProducerIDResponse); r.ErrorCode == 0 {
			p.id = &record.Producer{ID: record.ProducerID(r.ProducerID), Epoch: record.ProducerEpoch(r.ProducerEpoch)}
			p.sequences, p.unacked = map[Topic]record.Sequence{}, map[Topic]record.Batch{}
			c.Watcher.Issued(p.id.ID, p.id.Epoch)
		}
	})
}

// produce sends one batch to t. An idempotent producer repeats its unacknowledged batch, if it has one.
func (p *producer) produce(c *Client, t Topic) {
	sequenced := p.idempotent && !t.Unclean // an unclean election loses sequences
	batch := p.unacked[t]
	switch {
	case !sequenced:
		batch = c.drawBatch(nil)
	case batch == nil:
		batch = c.drawBatch(&record.Producer{ID: p.id.ID, Epoch: p.id.Epoch, BaseSequence: p.sequences[t]})
		p.unacked[t], p.sequences[t] = batch, p.sequences[t].Add(batch.Count())
	}
	c.askLeader("produce to", t.Partition(), t.Produce(batch, c.Timeout), func(resp kmsg.Response) {
		switch got := resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0]; got.ErrorCode {
		case 0:
			c.Watcher.Acked(t.Partition(), record.Offset(got.BaseOffset), batch)
			if c.rng.IntN(10) > 0 { // otherwise ignore the acknowledgement and retry later
				delete(p.unacked, t)
			}
		case kerr.OutOfOrderSequenceNumber.Code, kerr.DuplicateSequenceNumber.Code, kerr.UnknownProducerID.Code:
			// The producer's sequences are always correct, so this is a violation unless the Watcher knows
			// of a reason why the broker lost them. The producer continues with a new id.
			c.Watcher.Refused(t.Partition(), kerr.TypedErrorForCode(got.ErrorCode).Message)
			p.id = nil
		}
	})
}

// Produce returns a request that appends a batch with acks=all.
func (t Topic) Produce(batch record.Batch, timeout time.Duration) kmsg.Request {
	topic := kmsg.NewProduceRequestTopic()
	topic.Topic, topic.Partitions = t.Name, []kmsg.ProduceRequestTopicPartition{{Records: batch}}
	req := kmsg.NewPtrProduceRequest()
	req.Acks, req.TimeoutMillis, req.Topics = -1, int32(timeout.Milliseconds()), append(req.Topics, topic)
	return req
}

// codecs favours the cheap ones.
var codecs = []int8{codec.None, codec.None, codec.None, codec.None, codec.None, codec.LZ4, codec.LZ4, codec.Snappy, codec.Snappy, codec.Zstd, codec.Gzip}

// drawBatch builds a random batch of keyed records, of which about a quarter are tombstones.
// producer is nil for a batch without idempotence.
func (c *Client) drawBatch(producer *record.Producer) record.Batch {
	compression := codecs[c.rng.IntN(len(codecs))]
	count, maxValueBytes := 1+c.rng.IntN(5), 60
	if compression == codec.Snappy {
		// Snappy's output depends on the processor, except that it stores fewer than
		// 32 bytes as they are. The batch stays below that when it is rewritten.
		count, maxValueBytes = 2, 1
	}
	b := record.NewBuilder()
	for range count {
		// Low keys are hot. High ones are rarely written again, so their tombstones expire.
		key := strconv.AppendInt(nil, int64(c.rng.IntN(1+c.rng.IntN(c.Keys))), 36)
		value := bytes.Repeat([]byte{byte(c.rng.Uint32())}, c.rng.IntN(maxValueBytes+1))
		if c.rng.IntN(4) == 0 {
			value = nil
		}
		at := c.Wall()
		var headers []record.Header
		switch dice := c.rng.IntN(60); {
		case dice == 0 && producer == nil:
			key = nil // accepted only while the topic is not compacted
		case dice == 1:
			key = []byte{}
		case dice < 10:
			at += record.Timestamp(c.rng.IntN(1200) - 1000) // out of order: up to 1 s earlier or 0.2 s later
		case dice < 20 && compression != codec.Snappy:
			headers = []record.Header{{Key: "h", Value: key}}
		}
		b.Append(at, key, value, headers...)
	}
	batch, err := b.Compressed(record.Options{Producer: producer}, compression, codec.Compress)
	if err != nil {
		panic(err) // the codec exists
	}
	return batch
}
