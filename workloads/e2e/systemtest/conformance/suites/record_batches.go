package suites

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/storage/codec"
	"github.com/pawlbroker/pawl/storage/record"
	d "github.com/pawlbroker/pawl/workloads/e2e/systemtest/conformance/differential"
)

// This file builds, sends and decodes record batches for the produce, fetch and transaction suites. Those send each
// request to two brokers, Kafka and pawl, and compare the responses. A rule accepts a known difference.

// Records are dated shortly after pastMillis, or at futureMillis. Any time well between
// the two comes from a broker's clock.
const (
	pastMillis   = 1_500_000_000_000
	futureMillis = 9_000_000_000_000
)

// Bits of a batch's attributes.
const (
	codecMask         = 7
	unknownCodec      = 7
	logAppendTimeFlag = 1 << 3
	transactionalFlag = 1 << 4
	controlFlag       = 1 << 5
	deleteHorizonFlag = 1 << 6
)

// normalizeTimestamp formats a timestamp for comparison. One that comes from a broker's clock becomes "now".
func normalizeTimestamp(value any) any {
	if t := value.(int64); t > pastMillis+1e9 && t < futureMillis-1e9 {
		return "now"
	}
	return fmt.Sprint(value)
}

// createLog creates a topic that Kafka neither expires nor rolls, whatever its timestamps.
func createLog(s *d.Sequence, suffix string, partitions int32, configs ...string) d.Topic {
	return s.CreateTopic(suffix, partitions, append(configs, timelessLog...)...)
}

var timelessLog = []string{"retention.ms=-1", fmt.Sprint("segment.ms=", int64(math.MaxInt64))}

// randomTopicOrMissing returns one of the topics or, sometimes, one that does not exist.
func randomTopicOrMissing(s *d.Sequence, topics []d.Topic) d.Topic {
	if s.Chance(93) {
		return d.Pick(s, topics...)
	}
	return d.Topic{
		Name:       d.Pick(s, s.Name("missing"), s.Name("a b"), "", "__cluster_metadata"),
		ID:         d.Pick(s, [16]byte{0xab}, [16]byte{}),
		Partitions: 1,
	}
}

// randomPartitionOrInvalid returns one of the topic's partitions or, sometimes, an index that is out of range.
func randomPartitionOrInvalid(s *d.Sequence, t d.Topic) int32 {
	return d.Mostly(s, s.Int32N(t.Partitions), 0, t.Partitions, -1)
}

// testBatch is a batch to be encoded for each broker.
type testBatch struct {
	header  kmsg.RecordBatch
	records []kmsg.Record
	// These functions, if set, change the records before and after compression, and
	// the batch after its CRC is computed.
	corruptRecords, corruptPayload, corruptBatch func([]byte) []byte
}

// newTestBatch returns a valid, uncompressed batch without a producer.
func newTestBatch(s *d.Sequence) *testBatch {
	b := &testBatch{header: kmsg.RecordBatch{
		PartitionLeaderEpoch: -1,
		Magic:                2,
		ProducerID:           -1,
		ProducerEpoch:        -1,
		FirstSequence:        -1,
	}}
	b.header.FirstTimestamp = pastMillis + s.Int64N(20)
	for i := range 1 + s.Int32N(4) {
		// The first record has the batch's first timestamp. The others may be earlier or later.
		r := kmsg.Record{OffsetDelta: i, TimestampDelta64: int64(min(i, 1)) * (s.Int64N(10) - 3), Key: []byte{'a' + byte(s.IntN(4))}}
		r.Value = d.Mostly(s, bytes.Repeat([]byte("v"), s.IntN(40)), nil)
		if s.Chance(20) {
			r.Headers = []kmsg.Header{{Key: d.Pick(s, "h", ""), Value: d.Pick(s, []byte("x"), nil)}}
		}
		b.records = append(b.records, r)
		b.header.MaxTimestamp = max(b.header.MaxTimestamp, b.header.FirstTimestamp+r.TimestampDelta64)
	}
	b.header.NumRecords = int32(len(b.records))
	b.header.LastOffsetDelta = int32(len(b.records) - 1)
	return b
}

// encode returns the batch in wire format, with a producer id that may differ between the brokers. It
// computes the lengths and the CRC, and takes all other header fields as they are.
func (b *testBatch) encode(producerID int64) []byte {
	apply := func(corrupt func([]byte) []byte, p []byte) []byte {
		if corrupt != nil {
			return corrupt(p)
		}
		return p
	}
	header := b.header
	for _, r := range b.records {
		body := r.AppendTo(nil)[1:] // without its length, which is 0
		header.Records = append(binary.AppendVarint(header.Records, int64(len(body))), body...)
	}
	header.Records = apply(b.corruptRecords, header.Records)
	// With an unknown codec, the records stay uncompressed.
	if packed, err := codec.Compress(int8(header.Attributes&codecMask), nil, header.Records); err == nil {
		header.Records = packed
	}
	header.ProducerID = producerID
	header.Records = apply(b.corruptPayload, header.Records)
	// Length excludes the base offset and itself, which take 12 bytes.
	header.Length = int32(record.HeaderSize - 12 + len(header.Records))
	p := header.AppendTo(nil)
	// The CRC field ends at FrameSize and covers everything after it.
	binary.BigEndian.PutUint32(p[record.FrameSize-4:], crc32.Checksum(p[record.FrameSize:], crc32.MakeTable(crc32.Castagnoli)))
	return apply(b.corruptBatch, p)
}

// A batchTarget is a batch with its partition.
type batchTarget struct {
	topic     d.Topic
	partition int32
	batch     *testBatch
}

// sendBatches sends a copy of req with the batches added, and returns Kafka's results for its partitions.
// The batches have the producer ids that Kafka assigned, so pawl gets them encoded with its own.
func sendBatches(s *d.Sequence, req *kmsg.ProduceRequest, targets ...batchTarget) (results []kmsg.ProduceResponseTopicPartition) {
	build := func(producerID func(int64) int64) *kmsg.ProduceRequest {
		req := *req
		for _, t := range targets {
			i := slices.IndexFunc(req.Topics, func(other kmsg.ProduceRequestTopic) bool { return other.Topic == t.topic.Name })
			if i < 0 {
				i = len(req.Topics)
				req.Topics = append(req.Topics, kmsg.ProduceRequestTopic{Topic: t.topic.Name, TopicID: t.topic.ID})
			}
			req.Topics[i].Partitions = append(req.Topics[i].Partitions,
				kmsg.ProduceRequestTopicPartition{Partition: t.partition, Records: t.batch.encode(producerID(t.batch.header.ProducerID))})
		}
		return &req
	}
	kafkaReq := build(func(id int64) int64 { return id })
	pawlReq := build(func(id int64) int64 { return d.ForPawl(s, "ProducerID", id) })
	resp := s.SendEach(kafkaReq, pawlReq)
	for _, t := range resp.(*kmsg.ProduceResponse).Topics {
		results = append(results, t.Partitions...)
	}
	return results
}

// A rule sees only one request. The suites pass it facts about earlier requests by giving a Produce one of
// these timeouts, instead of the usual 60,000 ms.
const (
	resendTimeoutMillis      = 59_999 // the batch is a duplicate of an acknowledged one
	afterRewindTimeoutMillis = 59_998 // it has the expected sequence, but an earlier one was too low
)

// ackedBatches is the set of idempotent batches that Kafka has acknowledged. A key is the partition,
// producer id, epoch, base sequence and record count.
type ackedBatches map[[5]int64]bool

// send sends one batch, and reports whether Kafka acknowledged it. If the batch was acknowledged before, it
// marks req with resendTimeoutMillis.
func (a ackedBatches) send(s *d.Sequence, req *kmsg.ProduceRequest, t batchTarget) bool {
	h := &t.batch.header
	key := [...]int64{int64(t.partition), h.ProducerID, int64(h.ProducerEpoch), int64(h.FirstSequence), int64(h.NumRecords)}
	if a[key] {
		req.TimeoutMillis = resendTimeoutMillis
	}
	results := sendBatches(s, req, t)
	ok := len(results) == 1 && results[0].ErrorCode == 0
	a[key] = a[key] || ok
	return ok
}

// newProduce returns a valid Produce request without batches.
func newProduce(s *d.Sequence) *kmsg.ProduceRequest {
	return &kmsg.ProduceRequest{Version: s.Version(kmsg.Produce, 3), Acks: d.Pick[int16](s, -1, 1), TimeoutMillis: 60_000}
}

// fetchedBatch is what two brokers must agree on in a stored batch.
type fetchedBatch struct {
	Header     string
	ProducerID int64
	Records    []string
	// These are set for a transaction marker.
	MarkerHeaders, CoordinatorEpoch int32
}

// decodeFetched converts fetched bytes to a list of fetchedBatch. It omits a partial last batch, which
// Kafka sends and clients ignore.
func decodeFetched(value any) any {
	batches := []fetchedBatch{}
	rest := value.([]byte)
	for {
		b, after, err := record.Cut(rest)
		if err != nil {
			// Peek checks only the length. If it succeeds, the batch is complete but corrupt, and the error
			// takes part in the comparison.
			if _, _, peekErr := record.Peek(rest); peekErr == nil {
				batches = append(batches, fetchedBatch{Header: err.Error()})
			}
			return batches
		}
		batches = append(batches, describeFetched(b))
		rest = after
	}
}

func describeFetched(b record.Batch) fetchedBatch {
	maxTimestamp := normalizeTimestamp(int64(b.MaxTimestamp()))
	fetched := fetchedBatch{
		ProducerID: int64(b.ProducerID()),
		Header: fmt.Sprintf("offsets=%d-%d epoch=%d attributes=%#x max=%s producer=%d/%d",
			b.BaseOffset(), b.LastOffset(), b.LeaderEpoch(), b.Attributes(), maxTimestamp, b.ProducerEpoch(), b.BaseSequence()),
	}
	for entry, err := range codec.Records(b, 1<<20) {
		// The brokers are known to differ in a marker's headers and coordinator epoch. Move them to
		// fields of their own, which rules can name. Of the value, keep the two bytes of its version.
		if m, ok := b.Marker(); ok {
			fetched.MarkerHeaders = entry.HeaderCount
			fetched.CoordinatorEpoch = m.CoordinatorEpoch
			entry.RawHeaders = nil
			entry.Value = entry.Value[:2]
		}
		timestamp := normalizeTimestamp(int64(entry.Timestamp))
		contents := fmt.Sprintf("%#v %q %v %x", entry.Key, entry.Value, entry.Value == nil, entry.RawHeaders)
		fetched.Records = append(fetched.Records, fmt.Sprint(entry.Offset, " ", timestamp, " ", contents, err))
	}
	return fetched
}

// mergeTopics joins the entries that a Fetch response has for the same topic. Kafka repeats a topic to keep
// the order of a session's partitions.
func mergeTopics(value any) any {
	merged := []kmsg.FetchResponseTopic{}
	for _, t := range value.([]kmsg.FetchResponseTopic) {
		if i := slices.IndexFunc(merged, func(m kmsg.FetchResponseTopic) bool { return m.Topic == t.Topic && m.TopicID == t.TopicID }); i >= 0 {
			merged[i].Partitions = slices.Concat(merged[i].Partitions, t.Partitions)
		} else {
			merged = append(merged, t)
		}
	}
	return merged
}

// Isolation levels.
const (
	readUncommitted = 0
	readCommitted   = 1
)

// fetchAll compares the whole contents of a topic.
func fetchAll(s *d.Sequence, t d.Topic, isolation int8) {
	req := kmsg.NewPtrFetchRequest()
	req.Version = s.Version(kmsg.Fetch, 4)
	req.IsolationLevel = isolation
	topic := kmsg.FetchRequestTopic{Topic: t.Name, TopicID: t.ID}
	for i := range t.Partitions {
		p := kmsg.NewFetchRequestTopicPartition()
		p.Partition = i
		p.PartitionMaxBytes = 1 << 20
		topic.Partitions = append(topic.Partitions, p)
	}
	req.Topics = append(req.Topics, topic)
	s.Send(req)
}
