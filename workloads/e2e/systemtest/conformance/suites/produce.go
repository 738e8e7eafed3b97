package suites

import (
	"bytes"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	d "github.com/pawlbroker/pawl/workloads/e2e/systemtest/conformance/differential"
)

// These suites cover Produce, with and without idempotence. record_batches.go has the helpers that build and send
// batches.
//
// A suite's Sequence sends each random request to both Kafka and pawl, and compares the responses. d.Mostly returns its
// first value nine times in ten and otherwise one of the others, and Chance takes a percentage.

func init() {
	register(d.Suite{Name: "produce", Weight: 6, Run: produceBatches, Rules: produceRules, Fields: map[string]d.Field{
		"Produce.Topics.Partitions.LogAppendTime": {Convert: normalizeTimestamp},
	}})
	register(d.Suite{Name: "idempotence", Weight: 4, Run: produceIdempotently, Fields: map[string]d.Field{
		"DescribeProducers.Topics.Partitions.ActiveProducers.LastTimestamp": {Convert: normalizeTimestamp},
	}})
}

// produceBatches sends valid and malformed batches to topics with various limits.
func produceBatches(s *d.Sequence) {
	settings := []string{
		"cleanup.policy=compact", "message.timestamp.type=LogAppendTime", "message.timestamp.before.max.ms=1000000000000",
		"max.message.bytes=400", "max.decompressed.message.bytes=40", "min.insync.replicas=1",
		"compression.type=" + d.Pick(s, "uncompressed", "gzip", "snappy", "lz4", "zstd"),
	}
	var topics []d.Topic
	for _, name := range []string{"a", "b"} {
		// Each topic has two partitions and a random subset of the settings.
		subset := slices.DeleteFunc(slices.Clone(settings), func(string) bool { return s.Chance(65) })
		topics = append(topics, createLog(s, name, 2, subset...))
	}
	for range 100 {
		req := newProduce(s)
		req.Acks = d.Mostly(s, req.Acks, 1, -1, 2, -2)
		req.TransactionID = d.Mostly(s, nil, new(s.Name("txn")), new(""))
		if s.Chance(1) {
			// Neither broker supports versions 0 to 2.
			req.Version = int16(s.IntN(3))
		}
		targets := randomBatchTargets(s, topics)
		// Kafka fails a whole request for a format or a codec that it does not know, so such a batch is
		// sent alone, in an otherwise valid request.
		i := slices.IndexFunc(targets, func(t batchTarget) bool {
			return t.batch.header.Magic != 2 || t.batch.header.Attributes&codecMask == unknownCodec
		})
		if i >= 0 {
			req = newProduce(s)
			targets = []batchTarget{{topics[0], 0, targets[i].batch}}
		}
		sendBatches(s, req, targets...)
	}
	// Compare what was stored.
	for _, t := range topics {
		fetchAll(s, t, readUncommitted)
	}
	// With acks=0 the only visible outcome is that an error closes the connection. Partition 2 does not
	// exist.
	req := newProduce(s)
	req.Acks = 0
	sendBatches(s, req, batchTarget{topics[0], d.Pick[int32](s, 0, 2), newTestBatch(s)})
}

// randomBatchTargets returns the batches of one request, usually one. Any batch or partition may be invalid.
func randomBatchTargets(s *d.Sequence, topics []d.Topic) (targets []batchTarget) {
	for range d.Mostly(s, 1, 0, 2, 3) {
		t := batchTarget{topic: randomTopicOrMissing(s, topics), batch: newTestBatch(s)}
		if s.Chance(1) {
			t.topic = d.Topic{Name: d.Pick(s, "__consumer_offsets", "__transaction_state"), Partitions: 1}
		}
		t.partition = randomPartitionOrInvalid(s, t.topic)
		t.batch.header.Attributes = int16(d.Pick(s, 0, s.IntN(5))) // no compression, or a random codec
		if s.Chance(45) {
			mutate := d.Pick(s, batchMutations...)
			mutate(s, t.batch)
		}
		// Kafka ignores all but one entry for a partition.
		isDuplicate := slices.ContainsFunc(targets, func(other batchTarget) bool {
			return (other.topic.ID == t.topic.ID || other.topic.Name == t.topic.Name) && other.partition == t.partition
		})
		if !isDuplicate {
			targets = append(targets, t)
		}
	}
	return targets
}

func randomRecord(s *d.Sequence, b *testBatch) *kmsg.Record {
	return &b.records[s.IntN(len(b.records))]
}

// batchMutations each make a batch unusual or invalid. None sends null records, because Kafka never
// responds to that.
var batchMutations = []func(*d.Sequence, *testBatch){
	// Null or empty keys. A compacted topic rejects null keys.
	func(s *d.Sequence, b *testBatch) {
		randomRecord(s, b).Key, randomRecord(s, b).Key = nil, d.Pick(s, nil, []byte{})
	},
	// A value above the size limits that produceBatches sets.
	func(s *d.Sequence, b *testBatch) { randomRecord(s, b).Value = bytes.Repeat([]byte("v"), 1000) },
	// Timestamps that are far from the broker's time, or invalid.
	func(s *d.Sequence, b *testBatch) {
		for range 1 + s.IntN(2) {
			randomRecord(s, b).TimestampDelta64 = d.Pick[int64](s, futureMillis, math.MaxInt64, 0, -1) - b.header.FirstTimestamp
		}
	},
	// Two faults at once: a null key and a future timestamp.
	func(s *d.Sequence, b *testBatch) {
		randomRecord(s, b).Key, randomRecord(s, b).TimestampDelta64 = nil, futureMillis
	},
	// Header fields that are unusual or contradict the records.
	func(s *d.Sequence, b *testBatch) { b.header.MaxTimestamp = d.Pick[int64](s, -1, 0, futureMillis) },
	func(s *d.Sequence, b *testBatch) { b.header.PartitionLeaderEpoch = d.Pick[int32](s, 0, 7) },
	func(s *d.Sequence, b *testBatch) { b.header.FirstOffset = d.Pick[int64](s, 1, -1) },
	func(s *d.Sequence, b *testBatch) { b.header.LastOffsetDelta += d.Pick[int32](s, 1, -1, -10) },
	func(s *d.Sequence, b *testBatch) { b.header.NumRecords = d.Pick(s, 0, -1, b.header.NumRecords+1) },
	func(s *d.Sequence, b *testBatch) {
		b.records = nil
		b.header.NumRecords = 0
		b.header.LastOffsetDelta = d.Pick[int32](s, -1, 0)
	},
	func(s *d.Sequence, b *testBatch) {
		b.records = append(b.records, kmsg.Record{OffsetDelta: b.header.NumRecords})
	},
	func(s *d.Sequence, b *testBatch) { b.header.NumRecords++; b.header.LastOffsetDelta++ },
	// An epoch and a sequence without a producer id.
	func(s *d.Sequence, b *testBatch) { b.header.ProducerEpoch, b.header.FirstSequence = 0, 0 },
	// The control flag, an unknown codec, or a format other than 2.
	func(s *d.Sequence, b *testBatch) { b.header.Attributes |= d.Pick[int16](s, controlFlag, unknownCodec) },
	func(s *d.Sequence, b *testBatch) { b.header.Magic = d.Pick[int8](s, 0, 1, 3, -1) },
	// Corrupt bytes: a truncated last record, a truncated compressed payload, a CRC mismatch, a second copy
	// of the batch, and a batch that ends inside or just after its 61-byte header.
	func(s *d.Sequence, b *testBatch) { b.corruptRecords = func(p []byte) []byte { return p[:len(p)-1] } },
	func(s *d.Sequence, b *testBatch) { b.corruptPayload = func(p []byte) []byte { return p[:len(p)/2] } },
	func(s *d.Sequence, b *testBatch) { b.corruptBatch = func(p []byte) []byte { p[len(p)-1]++; return p } },
	func(s *d.Sequence, b *testBatch) { b.corruptBatch = func(p []byte) []byte { return append(p, p...) } },
	func(s *d.Sequence, b *testBatch) {
		keep := d.Pick(s, 0, 5, 20, 62)
		b.corruptBatch = func(p []byte) []byte { return p[:keep] }
	},
	// Irregular batches that Kafka accepts and pawl rejects. They are rare, because the difference ends the
	// sequence.
	func(s *d.Sequence, b *testBatch) {
		switch s.IntN(40) {
		case 0:
			randomRecord(s, b).OffsetDelta += 5
		case 1:
			b.corruptBatch = func(p []byte) []byte { return append(p, 1, 2, 3) }
		case 3:
			b.header.Attributes |= transactionalFlag // without a producer
		case 2:
			b.header.Attributes |= d.Pick[int16](s, logAppendTimeFlag, deleteHorizonFlag)
		}
	},
}

// produceIdempotently sends batches in and out of sequence, and repeats them.
func produceIdempotently(s *d.Sequence) {
	topic := createLog(s, "t", 2,
		"message.timestamp.type="+d.Pick(s, "CreateTime", "LogAppendTime"), "compression.type="+d.Pick(s, "producer", "lz4"))
	initID := func() (int64, bool) {
		req := d.New[kmsg.InitProducerIDRequest](s)
		if s.Chance(30) {
			s.Mutate(req, "TransactionalID")
		}
		resp := s.Send(req).(*kmsg.InitProducerIDResponse)
		return resp.ProducerID, resp.ErrorCode == 0
	}

	var producers []*idempotentProducer
	acked := ackedBatches{} // sends batches and remembers those that were acknowledged
	for len(producers) < 3 {
		if id, ok := initID(); ok {
			producers = append(producers, &idempotentProducer{id: id})
		}
	}

	for range 80 {
		p := d.Pick(s, producers...)
		roll := s.IntN(20)
		switch {
		case roll == 0:
			initID()
		case roll < 3:
			describeProducers(s, topic)
		case roll < 7 && len(p.sent) > 0:
			// Resend one of the last 12 batches, which reaches beyond the five that Kafka remembers for a
			// partition.
			req := newProduce(s)
			i := max(0, len(p.sent)-1-s.IntN(12))
			acked.send(s, req, p.sent[i])
		default:
			t := p.nextBatch(s, topic)
			if ok := acked.send(s, newProduce(s), t); ok {
				p.continueAfter(t)
			}
		}
	}
	fetchAll(s, topic, readUncommitted)
}

// idempotentProducer is the state of one producer of a topic with two partitions.
type idempotentProducer struct {
	id    int64
	epoch int16
	next  [2]int32      // by partition, the next sequence number
	sent  []batchTarget // the acknowledged batches, oldest first
}

// nextBatch returns a batch for a random partition. It usually has the current epoch and the next sequence number.
func (p *idempotentProducer) nextBatch(s *d.Sequence, topic d.Topic) batchTarget {
	t := batchTarget{topic, s.Int32N(2), newTestBatch(s)}
	header := &t.batch.header
	next := p.next[t.partition]
	nextEpoch := min(p.epoch, math.MaxInt16-1) + 1
	previousEpoch := max(p.epoch-1, 0)
	header.ProducerID = p.id
	header.ProducerEpoch = d.Mostly(s, p.epoch, nextEpoch, previousEpoch, math.MaxInt16-1)
	header.FirstSequence = d.Mostly(s, next, 0, next+1, next-1, -1, math.MaxInt32-1)
	// A new epoch must start at sequence 0.
	if header.ProducerEpoch != p.epoch && s.Chance(60) {
		header.FirstSequence = 0
	}
	return t
}

// continueAfter adopts the epoch and sequence of an acknowledged batch.
func (p *idempotentProducer) continueAfter(t batchTarget) {
	header := &t.batch.header
	if header.ProducerEpoch > p.epoch {
		p.epoch = header.ProducerEpoch
		p.next = [2]int32{}
	}
	p.next[t.partition] = (header.FirstSequence + header.NumRecords) & math.MaxInt32 // wraps to 0
	p.sent = append(p.sent, t)
}

func describeProducers(s *d.Sequence, topic d.Topic) {
	req := d.New[kmsg.DescribeProducersRequest](s)
	req.Topics = d.RandomSlice(s, 0, 2, func() kmsg.DescribeProducersRequestTopic {
		t := randomTopicOrMissing(s, []d.Topic{topic})
		return kmsg.DescribeProducersRequestTopic{
			Topic:      t.Name,
			Partitions: d.RandomSlice(s, 0, 2, func() int32 { return randomPartitionOrInvalid(s, t) }),
		}
	})
	s.Send(req)
}
