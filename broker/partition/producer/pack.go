package producer

// A partition remembers a producer for a day, and most never write again. Neighbouring idle producers are therefore
// packed into runs, which hold them as a snapshot does. A run takes little memory, has no pointers for the garbage
// collector to follow, and goes into every snapshot as the same shared part, which the store writes only once.

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

const (
	maxRunProducers = 64
	// Each time that a packed producer writes again, up to maxUnpackings times, it must be idle four times as long to be
	// packed again. A producer that writes regularly thus stays unpacked.
	maxUnpackings = 3
	// maxClockStepMillis is how far the wall clock may be stepped before the times in a run are replaced.
	maxClockStepMillis = 60_000
)

// A run is immutable, and holds at least one producer. No other producer has an id between its first and its last.
type run struct {
	part      storage.Part     // the producers' entries in a snapshot
	producers []packedProducer // in the same order, which is ascending by id
	version   byte             // of that snapshot
	allocated int              // how many producers the arrays behind part and producers hold
	// All batches and markers are in [start, end).
	start, end record.Offset
	// clockOffset is the producerSet.clockOffset with which the times in part were computed, or 0 if they were restored.
	clockOffset record.Timestamp
}

// packedProducer has the size of a producer's entry in a run, and what a snapshot omits of its producerEntry.
type packedProducer struct {
	id            record.ProducerID
	lastActive    clock.Instant
	restoredWrite record.Timestamp
	appendTimes   [MaxCachedBatches]record.Timestamp
	bytes         uint32
	trimmed       bool
	unpackings    uint8
}

func newRun(version byte, producers int) *run {
	return &run{version: version, allocated: producers, start: math.MaxInt64, producers: make([]packedProducer, 0, producers)}
}

// add describes the next entry of the run's part.
func (r *run) add(id record.ProducerID, e *producerEntry, bytes int) {
	p := packedProducer{
		id: id, lastActive: e.lastActive, restoredWrite: e.restoredWrite, bytes: uint32(bytes), trimmed: e.trimmed, unpackings: e.unpackings,
	}
	for i, b := range e.batches[:min(len(e.batches), MaxCachedBatches)] {
		p.appendTimes[i] = b.appendTime
	}
	r.producers = append(r.producers, p)
	r.start, r.end = min(r.start, e.start()), max(r.end, e.end())
}

func (r *run) slot() slot { return slot{id: r.producers[len(r.producers)-1].id, run: r} }

// search returns the index of the first producer from an id on, and whether it has that id.
func (r *run) search(id record.ProducerID) (int, bool) {
	return slices.BinarySearchFunc(r.producers, id, func(p packedProducer, id record.ProducerID) int { return cmp.Compare(p.id, id) })
}

// position returns where the entry of the producer with index i begins.
func (r *run) position(i int) (pos int) {
	for j := range i {
		pos += int(r.producers[j].bytes)
	}
	return pos
}

// unpack replaces e by the producer with index i, whose entry begins at pos.
func (r *run) unpack(i, pos int, e *producerEntry) {
	p := &r.producers[i]
	readProducer(&kbin.Reader{Src: r.part.Data[pos:]}, r.version, e)
	e.lastActive, e.restoredWrite, e.trimmed, e.unpackings = p.lastActive, p.restoredWrite, p.trimmed, p.unpackings
	for j := range min(len(e.batches), MaxCachedBatches) {
		e.batches[j].appendTime = p.appendTimes[j]
	}
}

// slice returns a run of the producers with the indexes [from, to). A small one is a copy, so that it does not keep the
// memory of the others.
func (r *run) slice(from, to int) *run {
	part := *r
	data, producers := r.part.Data[r.position(from):r.position(to)], r.producers[from:to]
	if 2*len(producers) < r.allocated {
		data, producers, part.allocated = slices.Clone(data), slices.Clone(producers), len(producers)
	}
	part.part, part.producers = storage.SharedPart(data), producers
	return &part
}

// divide visits the producers in order. It passes each stretch of those that lie wholly below end to share, and every other
// producer to visit. A few recent producers thus do not cause the old ones of their run to be saved again.
func (r *run) divide(end record.Offset, scratch *producerEntry, share func(storage.Part), visit func(record.ProducerID, *producerEntry) bool) {
	from, pos := 0, 0
	endStretch := func() {
		if pos > from {
			share(storage.SharedPart(r.part.Data[from:pos:pos]))
		}
	}
	for i, p := range r.producers {
		r.unpack(i, pos, scratch)
		next := pos + int(p.bytes)
		if scratch.end() > end {
			endStretch()
			visit(p.id, scratch)
			from = next
		}
		pos = next
	}
	endStretch()
}

// isCurrent reports whether a snapshot of the given version can include the run as it is.
func (ps *producerSet) isCurrent(r *run, version byte) bool {
	step := ps.clockOffset() - r.clockOffset
	return r.version == version && (r.clockOffset == 0 || max(step, -step) <= maxClockStepMillis)
}

// clockOffset is the wall time at the monotonic clock's zero, according to the last stamp.
func (ps *producerSet) clockOffset() record.Timestamp {
	return ps.stampedWall - record.Timestamp(ps.stampedAt.Sub(0).Milliseconds())
}

// IsPacked reports whether PackFrom has nothing left to pack.
func (s *State) IsPacked() bool { return s.producers == nil || s.producers.unpacked == 0 }

// PackFrom packs the producers that have been idle for the given time, which changes only what they cost. It visits the
// producers from an id on, and calls more with the amount of each piece of work. It returns how many it has packed, and
// where to continue unless it is done. A producer is packed only after StampLastWrites has dated its last write.
func (s *State) PackFrom(
	first record.ProducerID, now clock.Instant, idle time.Duration, more func(items int) bool,
) (packed int, next record.ProducerID, done bool) {
	ps := s.producers
	if s.IsPacked() {
		return 0, 0, true
	}
	version := s.snapshotVersion()
	var groups [][]slot // each becomes a run
	var group []slot
	size, proceed := 0, true
	endGroup := func() {
		isPacked := len(group) == 1 && group[0].run != nil && ps.isCurrent(group[0].run, version)
		if len(group) > 0 && !isPacked {
			groups = append(groups, slices.Clone(group))
			proceed = more(size)
		}
		group, size = group[:0], 0
	}
	done = true
	for sl := range ps.slotsFrom(first) {
		isIdle := sl.run != nil || s.mayPack(sl.entry, now, idle)
		if !isIdle || size+sl.len() > maxRunProducers {
			endGroup()
		}
		if !proceed && size == 0 {
			next, done = sl.id, false
			break
		}
		proceed = more(1)
		if isIdle {
			group, size = append(group, sl), size+sl.len()
		}
	}
	endGroup()
	before := ps.packed
	for _, group := range groups {
		s.pack(group, version)
	}
	return ps.packed - before, next, done
}

func (s *State) mayPack(e *producerEntry, now clock.Instant, idle time.Duration) bool {
	return now.Sub(e.lastActive) >= idle<<(2*e.unpackings) && e.end() <= s.highWatermark && s.producers.lastWrite(e) != 0
}

// pack replaces consecutive slots by one run.
func (s *State) pack(group []slot, version byte) {
	assert.Reached("producer: idle producers packed")
	ps, count, bytes := s.producers, 0, 0
	for i, sl := range group {
		if sl.run == nil && sl.entry.hasExcess() {
			group[i].entry = ps.edit(sl.id)
			group[i].entry.trim(s.highWatermark)
		}
		count, bytes = count+sl.len(), bytes+group[i].maxBytes(math.MaxInt64)
	}
	r, data := newRun(version, count), make([]byte, 0, bytes)
	var scratch producerEntry
	for _, sl := range group {
		sl.each(math.MinInt64, &scratch, func(id record.ProducerID, e *producerEntry) bool {
			before := len(data)
			data = ps.appendProducer(data, version, id, e, math.MaxInt64)
			r.add(id, e, len(data)-before)
			if e.restoredWrite == 0 {
				r.clockOffset = ps.clockOffset()
			}
			return true
		})
		ps.delete(sl)
	}
	r.part = storage.SharedPart(data)
	ps.insert(r.slot())
}

// extract makes room for an entry with an id, by splitting the run that spans the id. It removes the producer from that
// run and returns it, or else returns an empty entry.
func (ps *producerSet) extract(id record.ProducerID) *producerEntry {
	e, r := &producerEntry{}, ps.runSpanning(id)
	if r == nil {
		return e
	}
	ps.delete(r.slot())
	i, found := r.search(id)
	if i > 0 {
		ps.insert(r.slice(0, i).slot())
	}
	if found {
		assert.Reached("producer: packed producer changed")
		r.unpack(i, r.position(i), e)
		e.unpackings = min(e.unpackings+1, maxUnpackings)
		i++
	}
	if i < len(r.producers) {
		ps.insert(r.slice(i, len(r.producers)).slot())
	}
	return e
}

// runSpanning returns the run whose range of ids includes id, or nil.
func (ps *producerSet) runSpanning(id record.ProducerID) *run {
	if ps.packed == 0 {
		return nil
	}
	for sl := range ps.slotsFrom(id) {
		if sl.run != nil && sl.run.producers[0].id <= id {
			return sl.run
		}
		break
	}
	return nil
}
