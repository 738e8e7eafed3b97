package producer

import (
	"iter"
	"math"
	"slices"

	"github.com/google/btree"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/storage/record"
)

// producerSet holds the producers of a partition by id. It is copied on write, so that State.Clone costs the same for any
// number of them. A nil set is empty.
type producerSet struct {
	tree tree
	// generation marks the entries that no clone shares.
	generation uint64
	// expiredBelow is State.ExpiredBelow. It is here so that a partition without producers does not pay for it.
	expiredBelow record.Offset

	// stampedAt and stampedWall are one moment on the monotonic and the wall clock, which dates the writes up to it.
	stampedAt   clock.Instant
	stampedWall record.Timestamp // 0 if there is none
	unstamped   bool             // some write has no wall time
}

// tree is a *btree.BTreeG. With that type in a field, every importing package would compile all its methods.
type tree interface {
	Get(slot) (slot, bool)
	Len() int
	AscendGreaterOrEqual(slot, btree.ItemIteratorG[slot])
	ReplaceOrInsert(slot) (slot, bool)
	Delete(slot) (slot, bool)
}

type slot struct {
	id    record.ProducerID
	entry *producerEntry
}

func newProducerSet() *producerSet {
	const degree = 32
	byID := func(a, b slot) bool { return a.id < b.id }
	return &producerSet{tree: btree.NewWithFreeListG(degree, byID, btree.NewFreeListG[slot](0))}
}

func (ps *producerSet) len() int {
	if ps == nil {
		return 0
	}
	return ps.tree.Len()
}

// get returns an entry that the caller must not change, or nil.
func (ps *producerSet) get(id record.ProducerID) *producerEntry {
	if ps == nil {
		return nil
	}
	found, _ := ps.tree.Get(slot{id: id})
	return found.entry
}

// edit returns an entry that the caller may change, and adds it if it is new.
func (ps *producerSet) edit(id record.ProducerID) *producerEntry {
	old := ps.get(id)
	if old != nil && old.generation == ps.generation {
		return old
	}
	e := &producerEntry{}
	if old != nil {
		*e = *old
		e.batches, e.markers = slices.Clone(old.batches), slices.Clone(old.markers)
	}
	e.generation = ps.generation
	ps.tree.ReplaceOrInsert(slot{id, e})
	return e
}

func (ps *producerSet) remove(id record.ProducerID) { ps.tree.Delete(slot{id: id}) }

// from iterates over the entries from an id on, in order. Meanwhile the set must not change.
func (ps *producerSet) from(id record.ProducerID) iter.Seq2[record.ProducerID, *producerEntry] {
	return func(yield func(record.ProducerID, *producerEntry) bool) {
		if ps != nil {
			ps.tree.AscendGreaterOrEqual(slot{id: id}, func(s slot) bool { return yield(s.id, s.entry) })
		}
	}
}

func (ps *producerSet) all() iter.Seq2[record.ProducerID, *producerEntry] {
	return ps.from(math.MinInt64)
}

// matching returns the ids of the entries for which a condition holds.
func (ps *producerSet) matching(condition func(*producerEntry) bool) (ids []record.ProducerID) {
	for id, e := range ps.all() {
		if condition(e) {
			ids = append(ids, id)
		}
	}
	return ids
}

// lastWrite returns the wall time of a producer's last write, or 0 if it is unknown.
func (ps *producerSet) lastWrite(e *producerEntry) record.Timestamp {
	if e.restoredWrite != 0 || ps.stampedWall == 0 || e.lastActive > ps.stampedAt {
		return e.restoredWrite
	}
	return ps.stampedWall - record.Timestamp(ps.stampedAt.Sub(e.lastActive).Milliseconds())
}

// Clone returns a copy that another goroutine may read while s changes. Its cost depends only on the unstable
// transactions. The copy lacks the rejected batches.
func (s *State) Clone() *State {
	clone := &State{highWatermark: s.highWatermark}
	if s.producers != nil {
		s.producers.generation++
		clone.producers = new(*s.producers)
		clone.producers.tree = s.producers.tree.(*btree.BTreeG[slot]).Clone()
	}
	if s.txns != nil {
		clone.txns = &transactions{aborted: s.txns.aborted}
		clone.txns.aborted.Entries = slices.Clip(clone.txns.aborted.Entries)
		clone.txns.reset(s.txns.below(math.MaxInt64))
	}
	return clone
}
