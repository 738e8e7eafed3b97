package producer

import (
	"iter"
	"math"
	"slices"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/storage/record"
)

// Active describes one producer for DescribeProducers.
type Active struct {
	ID           record.ProducerID
	Epoch        record.ProducerEpoch
	LastSequence record.Sequence // -1 if it has written no data batch in Epoch
	Seen         clock.Instant   // when it last wrote, or the time of the restart if it has not written since
}

// Active lists the producers that are known, by id.
func (s *State) Active() []Active {
	return slices.AppendSeq(make([]Active, 0, s.Len()), s.ActiveFrom(math.MinInt64))
}

// ActiveFrom iterates over the producers from an id on, in order. Meanwhile s must not change.
func (s *State) ActiveFrom(first record.ProducerID) iter.Seq[Active] {
	return func(yield func(Active) bool) {
		for id, e := range s.producers.from(first) {
			a := Active{ID: id, Epoch: e.epoch(), LastSequence: -1, Seen: e.lastActive}
			if last := e.lastBatch(); last.epoch == a.Epoch {
				a.LastSequence = last.lastSequence
			}
			if !yield(a) {
				return
			}
		}
	}
}

// LastWrite returns when a producer last wrote, if that was before the restart and
// the snapshot recorded it.
func (s *State) LastWrite(id record.ProducerID) (record.Timestamp, bool) {
	if e := s.producers.get(id); e != nil && e.restoredWrite != 0 {
		return e.restoredWrite, true
	}
	return 0, false
}

// BaseOffsets lists, in ascending order, the base offsets of the batches and markers that the state keeps.
// Compaction keeps their headers, so that a new replica arrives at the same state.
func (s *State) BaseOffsets() []record.Offset {
	offsets := slices.Grow([]record.Offset(nil), s.Len())
	for _, e := range s.producers.all() {
		for _, b := range e.batches {
			offsets = append(offsets, b.baseOffset)
		}
		for _, m := range e.markers {
			offsets = append(offsets, m.offset)
		}
	}
	slices.Sort(offsets)
	return offsets
}
