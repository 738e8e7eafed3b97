package producer

import (
	"errors"
	"fmt"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/record"
)

var (
	// ErrOutOfOrder means that batches before this one are missing.
	ErrOutOfOrder = errors.New("out of order sequence number")
	// ErrFenced means that a newer instance of the producer has written.
	ErrFenced = errors.New("invalid producer epoch")
)

// refusal is the first rejected batch of a producer that has none in the log.
type refusal struct {
	epoch record.ProducerEpoch
	first record.Sequence
	seen  clock.Instant
}

// maxRefused bounds the refusals of a partition.
const maxRefused = 1000

// follows reports whether sequence a comes after b. Sequences wrap at 2^31, so the shift drops bit 31 of the
// difference: the result is positive if a is ahead by less than half of the range.
func follows(a, b record.Sequence) bool { return (a-b)<<1 > 0 }

// Check validates a data batch's epoch and sequence. It returns the offsets [base, next) of the original if
// the batch is a duplicate, and -1 for both if the batch is to be appended.
//
// An unknown producer may start at any sequence, because its state may have expired. There are two
// exceptions. If fresh is set, the caller knows that it has not written before, and it must start at 0. And
// it may not skip a batch that was rejected (see Refused), since that batch could never be written
// afterwards.
func (s *State) Check(b Batch, fresh bool) (base, next record.Offset, err error) {
	if b.ID == record.NoProducer {
		return -1, -1, nil
	}
	e := s.producers[b.ID]
	if e == nil {
		if fresh && b.First != 0 {
			return 0, 0, fmt.Errorf("%w: producer %d starts an empty partition at sequence %d", ErrOutOfOrder, b.ID, b.First)
		}
		if r, ok := s.refused[b.ID]; ok && r.epoch == b.Epoch && follows(b.First, r.first) {
			assert.Reached("producer: batch pipelined behind a rejected one")
			return 0, 0, fmt.Errorf("%w: producer %d must first retry rejected sequence %d, batch starts at %d", ErrOutOfOrder, b.ID, r.first, b.First)
		}
		return -1, -1, nil
	}
	last := e.last()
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
		w := &e.batches[i]
		if w.epoch == b.Epoch && w.first == b.First && w.last == b.Last {
			assert.Reached("producer: duplicate batch")
			return w.base, w.next, nil
		}
	}
	if b.First != last.last.Add(1) {
		return 0, 0, fmt.Errorf("%w: producer %d epoch %d is at sequence %d, batch starts at %d",
			ErrOutOfOrder, b.ID, b.Epoch, last.last, b.First)
	}
	return -1, -1, nil
}

// AppendTime returns the log append time of the batch that Check has found a duplicate
// of. It is NoTimestamp if the batch has none or was restored from a snapshot.
func (s *State) AppendTime(id record.ProducerID, base record.Offset) record.Timestamp {
	for _, w := range s.producers[id].batches {
		if w.base == base && w.appendTime != 0 {
			return w.appendTime
		}
	}
	return record.NoTimestamp
}

// Refused records that an unknown producer's batch was rejected, so that Check also rejects the batches
// pipelined behind it. A known producer needs no record, because those batches would be out of sequence.
func (s *State) Refused(b Batch, now clock.Instant) {
	if b.ID == record.NoProducer || s.producers[b.ID] != nil {
		return
	}
	r, ok := s.refused[b.ID]
	// Keep an existing record if it is of a newer epoch, or of the same epoch and no later in the sequence.
	// Add no new record once the map is full.
	if ok && (r.epoch > b.Epoch || r.epoch == b.Epoch && !follows(r.first, b.First)) || !ok && len(s.refused) >= maxRefused {
		return
	}
	s.refuse(b.ID, refusal{b.Epoch, b.First, now})
}

func (s *State) refuse(id record.ProducerID, r refusal) {
	if s.refused == nil {
		s.refused = make(map[record.ProducerID]refusal)
	}
	s.refused[id] = r
}

// Rollback undoes the batches past end after the disk has rejected them. A producer that is left without
// batches is recorded as refused, so that it must retry its first one.
func (s *State) Rollback(end record.Offset) {
	for id, e := range s.producers { //pawl:unordered each by itself
		if batches, markers := e.below(end); len(batches)+len(markers) == 0 && len(e.batches) > 0 {
			s.refuse(id, refusal{e.batches[0].epoch, e.batches[0].first, e.seen})
		}
	}
	s.Cut(end)
}
