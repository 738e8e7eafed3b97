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
	tree             tree
	packed, unpacked int // how many producers are in runs, and how many have an entry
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

// A slot holds either one producer's entry or a run of idle producers.
type slot struct {
	id    record.ProducerID // in a run, the last
	entry *producerEntry
	run   *run
}

func (sl slot) len() int {
	if sl.run != nil {
		return len(sl.run.producers)
	}
	return 1
}

// each calls yield for the slot's producers from an id on, until that returns false. It unpacks them into scratch.
func (sl slot) each(from record.ProducerID, scratch *producerEntry, yield func(record.ProducerID, *producerEntry) bool) bool {
	if sl.run == nil {
		return yield(sl.id, sl.entry)
	}
	i, _ := sl.run.search(from)
	for pos := sl.run.position(i); i < sl.len(); i++ {
		sl.run.unpack(i, pos, scratch)
		if !yield(sl.run.producers[i].id, scratch) {
			return false
		}
		pos += int(sl.run.producers[i].bytes)
	}
	return true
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
	return ps.packed + ps.unpacked
}

// get returns an entry that the caller must not change, or nil.
func (ps *producerSet) get(id record.ProducerID) *producerEntry {
	if ps == nil {
		return nil
	}
	if found, _ := ps.tree.Get(slot{id: id}); found.entry != nil {
		return found.entry
	}
	if r := ps.runSpanning(id); r != nil {
		if i, found := r.search(id); found {
			e := &producerEntry{}
			r.unpack(i, r.position(i), e)
			return e
		}
	}
	return nil
}

// edit returns an entry that the caller may change, and adds it if it is new.
func (ps *producerSet) edit(id record.ProducerID) *producerEntry {
	found, _ := ps.tree.Get(slot{id: id})
	e := found.entry
	switch {
	case e == nil:
		e = ps.extract(id)
		ps.unpacked++
	case e.generation == ps.generation:
		return e
	default:
		e = new(*e)
		e.batches = append(make([]batchMetadata, 0, len(e.batches)+1), e.batches...) // with room for the next
		e.markers = slices.Clone(e.markers)
	}
	e.generation = ps.generation
	ps.tree.ReplaceOrInsert(slot{id: id, entry: e})
	return e
}

// remove removes a producer.
func (ps *producerSet) remove(id record.ProducerID) {
	if found, _ := ps.tree.Get(slot{id: id}); found.entry != nil {
		ps.delete(found)
	} else {
		ps.extract(id)
	}
}

// insert adds a slot that overlaps no other.
func (ps *producerSet) insert(sl slot) {
	ps.tree.ReplaceOrInsert(sl)
	ps.count(sl, 1)
}

func (ps *producerSet) delete(sl slot) {
	ps.tree.Delete(sl)
	ps.count(sl, -1)
}

func (ps *producerSet) count(sl slot, sign int) {
	if sl.run != nil {
		ps.packed += sign * sl.len()
	} else {
		ps.unpacked += sign
	}
}

// slotsFrom iterates over the slots that have producers from an id on, in order. Meanwhile the set must not change.
func (ps *producerSet) slotsFrom(id record.ProducerID) iter.Seq[slot] {
	return func(yield func(slot) bool) {
		if ps != nil {
			ps.tree.AscendGreaterOrEqual(slot{id: id}, yield)
		}
	}
}

// entries iterates over the entries from an id on, in order, but may skip those that end at or below an offset. Each is
// valid until the next. Meanwhile the set must not change.
func (ps *producerSet) entries(from record.ProducerID, above record.Offset) iter.Seq2[record.ProducerID, *producerEntry] {
	return func(yield func(record.ProducerID, *producerEntry) bool) {
		var scratch producerEntry
		for sl := range ps.slotsFrom(from) {
			skip := sl.run != nil && sl.run.end <= above
			if !skip && !sl.each(from, &scratch, yield) {
				return
			}
		}
	}
}

func (ps *producerSet) from(id record.ProducerID) iter.Seq2[record.ProducerID, *producerEntry] {
	return ps.entries(id, math.MinInt64)
}

func (ps *producerSet) above(offset record.Offset) iter.Seq2[record.ProducerID, *producerEntry] {
	return ps.entries(math.MinInt64, offset)
}

func (ps *producerSet) all() iter.Seq2[record.ProducerID, *producerEntry] {
	return ps.from(math.MinInt64)
}

// matching returns the ids of the entries for which a condition holds.
func matching(entries iter.Seq2[record.ProducerID, *producerEntry], condition func(*producerEntry) bool) (ids []record.ProducerID) {
	for id, e := range entries {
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
