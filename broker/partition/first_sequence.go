package partition

import (
	"maps"
	"strings"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/producer"
	"github.com/pawlbroker/pawl/storage/record"
)

const (
	maxDeletedTopics = 1000
	maxEarlyBatches  = 10_000
	// earlyBatchLifetime exceeds the time that a pipelined request can lag behind.
	earlyBatchLifetime = time.Minute
)

// firstSequences decides where an unknown producer may start.
//
// In a new partition it must start at 0, or a later batch could overtake a first one
// that was rejected (KAFKA-15591). But producers know topics by name, and continue
// their sequences when a topic is deleted and created again. So the rule applies only
// to producers that cannot have seen such a deletion. For the others, the batches
// that were rejected before the partition existed are remembered instead.
type firstSequences struct {
	// deleted holds every topic deleted since producer ids from minProducer on were issued.
	deleted     map[string]bool
	minProducer record.ProducerID
	early       map[earlyKey]earlyBatch
}

// earlyKey identifies a producer in a partition. topic is the topic's name, or the bytes of its id if the
// request had only an id that this broker did not know.
type earlyKey struct {
	topic     string
	partition int32
	producer  record.ProducerID
}

// An earlyBatch is a producer's first batch that was rejected because its partition did not exist yet.
type earlyBatch struct {
	epoch   record.ProducerEpoch
	first   record.Sequence
	expires clock.Instant
}

// Deleted records that a topic was deleted. If the set of deleted topics is full, it starts again.
func (t *Table) Deleted(name string) {
	f := &t.produces.first
	if f.deleted == nil || len(f.deleted) == maxDeletedTopics {
		f.restart(t.image)
	}
	f.deleted[name] = true
}

// restart forgets the deleted topics. From now on, only producers with a newer id must start at 0.
func (f *firstSequences) restart(image metadata.Image) {
	f.deleted, f.minProducer = map[string]bool{}, image.NextProducerID()
}

// mustStartAtZero reports whether a producer cannot have written to the partition before.
func (f *firstSequences) mustStartAtZero(p *Partition, id record.ProducerID) bool {
	return p.replica.LogEnd() == 0 && id >= f.minProducer && !f.deleted[p.topic.Name]
}

// rejectedEarly records a batch for a partition that the broker does not have yet.
func (f *firstSequences) rejectedEarly(topic string, partition int32, b producer.Batch, now clock.Instant) {
	key := earlyKey{topic, partition, b.ID}
	// Keep only the first rejected batch of a producer's newest epoch. A producer without an id has no
	// sequences.
	if old, ok := f.early[key]; b.ID == record.NoProducer || ok && old.epoch >= b.Epoch || len(f.early) == maxEarlyBatches {
		return
	}
	key.topic = strings.Clone(topic) // it may share the request's memory
	f.early[key] = earlyBatch{b.Epoch, b.First, now.Add(earlyBatchLifetime)}
}

// adopt passes a producer's early batch to its partition, which then rejects the producer's later
// batches until that one is retried. The producer has named the topic by its name or by its id.
//
// Once records were deleted, the batch may have been retried on another broker and
// deleted before this replica was added, so waiting for it could block the producer.
func (f *firstSequences) adopt(p *Partition, id record.ProducerID, now clock.Instant) {
	if len(f.early) == 0 || p.replica.LogStart() > 0 {
		return
	}
	for _, topic := range [...]string{p.topic.Name, string(p.topic.ID[:])} {
		if b, ok := f.early[earlyKey{topic, p.index, id}]; ok {
			delete(f.early, earlyKey{topic, p.index, id})
			p.producers.Refused(producer.Batch{ID: id, Epoch: b.epoch, First: b.first}, now)
		}
	}
}

func (f *firstSequences) expire(now clock.Instant) {
	maps.DeleteFunc(f.early, func(_ earlyKey, b earlyBatch) bool { return b.expires <= now })
}
