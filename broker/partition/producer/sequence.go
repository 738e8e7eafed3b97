package producer

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/record"
)

var (
	// ErrOutOfOrder means that batches before this one are missing.
	ErrOutOfOrder = errors.New("out of order sequence number")
	// ErrFenced means that a newer instance of the producer has written.
	ErrFenced = errors.New("invalid producer epoch")
)

// rejectedBatch is the first rejected batch of a producer that has none in the log.
type rejectedBatch struct {
	epoch         record.ProducerEpoch
	firstSequence record.Sequence
	rejectedAt    clock.Instant
	connection    uint64 // as in Batch, or AnyConnection
}

// maxRejected bounds the rejected batches of a partition.
const maxRejected = 1000

// sequenceAfter reports whether sequence a comes after b. Sequences wrap at 2^31, so the shift drops bit 31 of the
// difference: the result is positive if a is ahead by less than half of the range.
func sequenceAfter(a, b record.Sequence) bool { return (a-b)<<1 > 0 }

// Check validates a data batch's epoch and sequence. It returns the offsets [base, next) of the original if
// the batch is a duplicate, and -1 for both if the batch is to be appended.
//
// An unknown producer may start at any sequence, because its state may have expired. There are two exceptions:
//   - The caller sets mustStartAtZero, because it knows that the producer has not written before.
//   - An earlier batch of the producer was rejected (see RecordRejection). The producer must not skip that batch,
//     which could never be written afterwards.
//
// The second exception does not apply on a connection that is newer than the rejected batch's. A producer begins each
// connection with its oldest unacknowledged batch, so a higher sequence shows that another leader has acknowledged the
// rejected batch. This replica never sees that batch if it was deleted before the replica could fetch it.
func (s *State) Check(b Batch, mustStartAtZero bool) (base, next record.Offset, err error) {
	if b.ID == record.NoProducer {
		return -1, -1, nil
	}
	e := s.producers.get(b.ID)
	if e == nil {
		if mustStartAtZero && b.First != 0 {
			return 0, 0, fmt.Errorf("%w: producer %d starts an empty partition at sequence %d", ErrOutOfOrder, b.ID, b.First)
		}
		if rejected, ok := s.rejected[b.ID]; ok && rejected.epoch == b.Epoch && sequenceAfter(b.First, rejected.firstSequence) {
			if b.Connection > rejected.connection {
				assert.Reached("producer: rejected batch skipped on a later connection")
				return -1, -1, nil
			}
			assert.Reached("producer: batch pipelined behind a rejected one")
			return 0, 0, fmt.Errorf("%w: producer %d must first retry rejected sequence %d, batch starts at %d",
				ErrOutOfOrder, b.ID, rejected.firstSequence, b.First)
		}
		return -1, -1, nil
	}
	last := e.lastBatch()
	switch {
	case b.Epoch < e.epoch():
		return 0, 0, fmt.Errorf("%w: producer %d has epoch %d, batch has %d", ErrFenced, b.ID, e.epoch(), b.Epoch)
	// This is the first data batch of its epoch, and sequences restart.
	case b.Epoch > last.epoch:
		if b.First != 0 {
			return 0, 0, fmt.Errorf("%w: producer %d starts epoch %d at sequence %d", ErrOutOfOrder, b.ID, b.Epoch, b.First)
		}
		return -1, -1, nil
	}
	// Within an epoch, a batch must either repeat a remembered one or continue the sequence.
	for i := len(e.batches) - 1; i >= 0; i-- {
		cached := &e.batches[i]
		if cached.epoch == b.Epoch && cached.firstSequence == b.First && cached.lastSequence == b.Last {
			assert.Reached("producer: duplicate batch")
			return cached.baseOffset, cached.nextOffset, nil
		}
	}
	if b.First != last.lastSequence.Add(1) {
		return 0, 0, fmt.Errorf("%w: producer %d epoch %d is at sequence %d, batch starts at %d",
			ErrOutOfOrder, b.ID, b.Epoch, last.lastSequence, b.First)
	}
	return -1, -1, nil
}

// AppendTime returns the log append time of the batch that Check has found a duplicate
// of. It is NoTimestamp if the batch has none or was restored from a snapshot.
func (s *State) AppendTime(id record.ProducerID, base record.Offset) record.Timestamp {
	for _, cached := range s.producers.get(id).batches {
		if cached.baseOffset == base && cached.appendTime != 0 {
			return cached.appendTime
		}
	}
	return record.NoTimestamp
}

// RecordRejection records that an unknown producer's batch was rejected, so that Check also rejects the batches
// pipelined behind it. A known producer needs no record, because those batches would be out of sequence.
func (s *State) RecordRejection(b Batch, now clock.Instant) {
	if b.ID == record.NoProducer || s.producers.get(b.ID) != nil {
		return
	}
	if old, ok := s.rejected[b.ID]; ok {
		// Keep the earliest rejected batch of the latest connection in the newest epoch.
		newer := cmp.Or(cmp.Compare(b.Epoch, old.epoch), cmp.Compare(b.Connection, old.connection))
		if newer < 0 || newer == 0 && !sequenceAfter(old.firstSequence, b.First) {
			return
		}
	} else if len(s.rejected) >= maxRejected {
		return
	}
	s.setRejected(b.ID, rejectedBatch{epoch: b.Epoch, firstSequence: b.First, rejectedAt: now, connection: b.Connection})
}

func (s *State) setRejected(id record.ProducerID, r rejectedBatch) {
	if s.rejected == nil {
		s.rejected = make(map[record.ProducerID]rejectedBatch)
	}
	s.rejected[id] = r
}

// Rollback undoes the batches past end after the disk has rejected them. A producer that is left without
// batches is recorded as rejected, so that it must retry its first one.
func (s *State) Rollback(end record.Offset) {
	for id, e := range s.producers.above(end) {
		if batches, markers := e.below(end); len(batches)+len(markers) == 0 && len(e.batches) > 0 {
			s.setRejected(id, rejectedBatch{e.batches[0].epoch, e.batches[0].firstSequence, e.lastActive, AnyConnection})
		}
	}
	s.Truncate(end)
}
