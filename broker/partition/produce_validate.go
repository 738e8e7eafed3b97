package partition

import (
	"fmt"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/producer"
	"github.com/pawlbroker/pawl/broker/replica"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/codec"
	"github.com/pawlbroker/pawl/storage/record"
)

var (
	errInternal      = fmt.Errorf("%w: clients cannot produce to an internal topic", metadata.ErrInvalidTopic)
	errTransactional = fmt.Errorf("%w: transactions need a higher feature level; run pawl cluster upgrade", wire.ErrInvalidTxnState)
)

// checkWritable returns an error unless the partition accepts appends now.
func (p *Partition) checkWritable(level acks) error {
	switch {
	case p.offline != nil:
		return p.offline
	case !p.replica.Leads():
		return replica.ErrNotLeader
	case level == acksAll && p.replica.UnderMinISR():
		return wire.ErrNotEnoughReplicas
	}
	return nil
}

// validate makes the checks that do not depend on producer state. The broker's own
// writes are exempt from the topic's limits.
func (h *produceHandler) validate(p *Partition, r *produce, e wire.ProduceEntry, at Moment) error {
	if err := p.checkWritable(r.acks); err != nil {
		return err
	}
	if err := checkTopicLimits(&p.topic.Config, e, at.Wall); err != nil && !r.own {
		return err
	}
	switch {
	case !e.Batch.Transactional():
	case h.table.image.FeatureLevel() < metadata.LevelTransactions:
		return errTransactional
	case r.transactionalID == nil:
		return wire.ErrNoTransactionalID
	}
	return nil
}

// checkSequence validates a batch's producer epoch and sequence. For a duplicate it returns the offsets
// [base, next) of the original, and for a new batch -1. It also rejects a non-transactional batch from a
// producer with an open transaction.
func (h *produceHandler) checkSequence(p *Partition, r *produce, b producer.Batch) (base, next record.Offset, err error) {
	// fresh means that a producer which the partition does not know must start at sequence 0. That holds if
	// it cannot have written here before, and under transaction version 2, where every transaction does so.
	fresh := h.first.mustStartAtZero(p, b.ID) || b.Transactional && r.resp.Version >= implicitAddVersion
	if base, next, err = p.producers.Check(b, fresh); err == nil && !b.Transactional && p.producers.Status(b.ID).Open {
		err = fmt.Errorf("%w: non-transactional batch of producer %d during its transaction", wire.ErrInvalidTxnState, b.ID)
	}
	return base, next, err
}

// checkTopicLimits checks a batch against its topic's configuration.
func checkTopicLimits(c *metadata.TopicConfig, e wire.ProduceEntry, wall record.Timestamp) error {
	if n := int64(len(e.Batch)); n > int64(c.MaxMessageBytes) {
		return fmt.Errorf("%w: batch of %d bytes, max.message.bytes is %d", wire.ErrMessageTooLarge, n, c.MaxMessageBytes)
	}
	if limit := int(c.MaxDecompressedMessageBytes); limit > 0 && e.Sizes.MaxRecordBytes > limit && e.Batch.Codec() != codec.None {
		return fmt.Errorf("%w: record of %d bytes after decompression, max.decompressed.message.bytes is %d", wire.ErrInvalidRecord, e.Sizes.MaxRecordBytes, limit)
	}
	return checkRecords(recordRules(c, wall), e.Facts)
}
