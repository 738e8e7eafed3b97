package controller

import (
	"fmt"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/internal/assert"
)

// batch collects the records of a request that changes many partitions independently. A plain draft
// applies each record to its scratch image as it is added. Because there may be thousands, a batch
// applies them together in finish.
type batch struct {
	*draft
	records           []metadata.Record
	bytes             int
	unknownPartitions int // how many requested partitions do not exist
}

func (c *Controller) newBatch(image metadata.Image) *batch { return &batch{draft: c.newDraft(image)} }

// partitionName identifies a partition as requests do, by topic name.
type partitionName struct {
	topic string
	index int32
}

// findPartition looks up a partition. A request may list any number of unknown partitions, so only
// the first MaxRecords errors include the name.
func (b *batch) findPartition(name partitionName) (*metadata.Topic, *metadata.Partition, error) {
	if t, ok := b.image.AnyTopic(name.topic); ok {
		if p, ok := b.image.Partition(t.ID, name.index); ok {
			return t, p, nil
		}
	}
	b.unknownPartitions++
	if b.unknownPartitions > b.cfg.MaxRecords {
		return nil, nil, metadata.ErrUnknownTopic
	}
	return nil, nil, fmt.Errorf("%w: %s-%d", metadata.ErrUnknownTopic, name.topic, name.index)
}

// add appends records, or returns an error if the batch would exceed the limits. The
// caller adds at most one Partition record per partition.
func (b *batch) add(records ...metadata.Record) error {
	if n := len(b.records) + len(records); n > b.cfg.MaxRecords {
		return fmt.Errorf("%w: the request generates more than %d metadata records", metadata.ErrPolicyViolation, b.cfg.MaxRecords)
	}
	size := len(metadata.Encode(records))
	if n := b.bytes + size; n > b.cfg.MaxBytes {
		return fmt.Errorf("%w: the request generates more than %d bytes of metadata records", metadata.ErrPolicyViolation, b.cfg.MaxBytes)
	}
	b.records = append(b.records, records...)
	b.bytes += size
	return nil
}

// finish applies the batch to the draft and returns all records.
func (b *batch) finish() []metadata.Record {
	if len(b.records) > 0 {
		// This cannot fail, since batch.add has checked the same limits.
		err := b.draft.add(b.records...)
		assert.That(err == nil, "controller: decision exceeds the batch limit")
	}
	return b.draft.records
}
