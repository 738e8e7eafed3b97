package partition

import (
	"maps"
	"strings"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/internal/local"
	"github.com/pawlbroker/pawl/broker/partition/producer"
	"github.com/pawlbroker/pawl/storage/record"
)

const (
	maxDeletedTopics = 1000
	maxEarlyBatches  = 10_000
	// earlyBatchLifetime exceeds the time that a pipelined request can lag behind.
	earlyBatchLifetime = time.Minute
)

// firstSequences decides at which sequence number a producer may start in a partition that does not know it.
//
// The danger is reordering (KAFKA-15591). A producer's first batch is rejected because the partition does not
// exist yet, and its second, already in flight, arrives after the creation and is accepted. The first can
// then never be written. There are two defences:
//
//   - In an empty partition, a producer must start at sequence 0. This cannot apply to all producers: they
//     know topics by name, and continue their sequences when a topic is deleted and created again. So it
//     applies only if no topic of this name has been deleted since the producer got its id.
//   - The broker remembers the batches that it has rejected because their partition did not exist (early
//     batches). Once the partition exists, the producer must retry that batch first.
type firstSequences struct {
	// deletedTopics has the names of the topics that were deleted since minProducer was the next producer id.
	// Producers with a lower id may have seen other deletions.
	deletedTopics map[string]bool
	minProducer   record.ProducerID
	early         map[earlyKey]earlyBatch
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

// TopicDeleted records that a topic was deleted. If the set of deleted topics is full, it is emptied first.
func (t *Table) TopicDeleted(name string) {
	f := &t.produces.firstSequences
	if f.deletedTopics == nil || len(f.deletedTopics) == maxDeletedTopics {
		f.reset(t.catalog.Image)
	}
	f.deletedTopics[name] = true
}

// reset forgets the deleted topics. From now on, only producers with a newer id must start at 0.
func (f *firstSequences) reset(image metadata.Image) {
	f.deletedTopics = map[string]bool{}
	f.minProducer = image.NextProducerID()
}

// mustStartAtZero reports whether a producer cannot have written to the partition before.
func (f *firstSequences) mustStartAtZero(p *local.Partition, id record.ProducerID) bool {
	return p.Replica.LogEnd() == 0 && id >= f.minProducer && !f.deletedTopics[p.Topic.Name]
}

// recordEarlyBatch records a batch for a partition that the broker does not have yet.
func (f *firstSequences) recordEarlyBatch(topic string, partition int32, b producer.Batch, now clock.Instant) {
	key := earlyKey{topic, partition, b.ID}
	// Keep only the first rejected batch of a producer's newest epoch.
	old, ok := f.early[key]
	alreadyRecorded := ok && old.epoch >= b.Epoch
	if b.ID == record.NoProducer || alreadyRecorded || len(f.early) == maxEarlyBatches {
		return
	}
	key.topic = strings.Clone(topic) // it may share the request's memory
	f.early[key] = earlyBatch{b.Epoch, b.First, now.Add(earlyBatchLifetime)}
}

// transferEarlyBatch passes a producer's early batch, if it has one, to the partition's producer state. That
// state rejects the producer's later batches until the early one is retried.
//
// It does nothing if the log start offset is above 0. The retry may then have succeeded on another broker and
// been deleted before this replica was added, and the producer would be blocked by a batch that it never
// sends again.
func (f *firstSequences) transferEarlyBatch(p *local.Partition, id record.ProducerID, now clock.Instant) {
	if len(f.early) == 0 || p.Replica.LogStart() > 0 {
		return
	}
	// The rejected request may have identified the topic by its name or by its id.
	for _, topic := range [...]string{p.Topic.Name, string(p.Topic.ID[:])} {
		if b, ok := f.early[earlyKey{topic, p.Index, id}]; ok {
			delete(f.early, earlyKey{topic, p.Index, id})
			p.Producers.RecordRejection(producer.Batch{ID: id, Epoch: b.epoch, First: b.first, Connection: producer.AnyConnection}, now)
		}
	}
}

func (f *firstSequences) expire(now clock.Instant) {
	maps.DeleteFunc(f.early, func(_ earlyKey, b earlyBatch) bool { return b.expires <= now })
}
