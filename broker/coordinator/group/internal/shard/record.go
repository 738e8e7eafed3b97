package shard

import (
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/format"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage/record"
)

// Record is one record of __consumer_offsets. A nil Value is a tombstone.
type Record struct{ Key, Value []byte }

// NewRecord returns a record of a group. name is empty for a kind of key without one.
func NewRecord(kind uint16, group, name string, value []byte) Record {
	return Record{Key: format.Key{Kind: kind, Group: group, Name: name}.Encode(), Value: value}
}

// TxnRecords are offset commits that form one transactional batch.
type TxnRecords struct {
	ProducerID    record.ProducerID
	ProducerEpoch record.ProducerEpoch
	Records       []Record
}

// Upper bounds on the bytes that a batch and a record need besides keys and values.
const (
	BatchOverhead  = 61
	recordOverhead = 32
)

// SizeInBatch is an upper bound of what a record adds to a batch.
func SizeInBatch(r Record) int { return recordOverhead + len(r.Key) + len(r.Value) }

// Batches splits records, in order, into batches of at most maxBytes. A larger record gets a
// batch of its own. An operation that must be atomic limits its records to one batch; others,
// such as deleting all offsets of a group, may span several.
func Batches(records []Record, maxBytes int) (batches [][]Record) {
	start, size := 0, BatchOverhead
	for i, r := range records {
		size += SizeInBatch(r)
		if size > maxBytes && i > start {
			batches = append(batches, records[start:i])
			start, size = i, BatchOverhead+SizeInBatch(r)
		}
	}
	if start < len(records) {
		batches = append(batches, records[start:])
	}
	return batches
}

// SingleRecordBatchOverhead covers the headers of a batch and of one record.
const SingleRecordBatchOverhead = 100

// BatchBytes returns an upper bound on the size of a batch that holds the records.
func BatchBytes(records []Record) (size int) {
	for _, r := range records {
		size += len(r.Key) + len(r.Value) + SingleRecordBatchOverhead
	}
	return size
}

// FitsBatch reports whether records fit in one batch.
func (s *Shard) FitsBatch(records []Record) bool { return BatchBytes(records) <= s.MaxBatchBytes() }

// MaxBatchBytes bounds the records of one request, which cannot be split into batches.
func (s *Shard) MaxBatchBytes() int { return max(s.Config.MaxRecordBytes, s.topicBatchBytes) }

// readTopicLimit sets topicBatchBytes to the max.message.bytes of __consumer_offsets, if it is not set
// yet or the topic differs from that in oldImage.
func (s *Shard) readTopicLimit(oldImage metadata.Image) {
	t, ok := s.Image.Topic(metadata.ConsumerOffsets)
	old, _ := oldImage.Topic(metadata.ConsumerOffsets)
	if ok && (t != old || s.topicBatchBytes == 0) {
		s.topicBatchBytes = int(t.Config(s.Config.Broker).MaxMessageBytes)
	}
}
