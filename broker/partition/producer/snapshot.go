package producer

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// ErrSnapshot means that bytes are not a snapshot of a State.
var ErrSnapshot = errors.New("corrupt producer snapshot")

// A snapshot is an encoded State, which checkpoints save so that a restart need not read the whole log.
// storage/FORMAT.md has the layout.
//
// It is written in the lowest version that can hold the state.
const (
	baseVersion          = 1
	lastWriteVersion     = 2 // adds the time of each producer's last write
	transactionalVersion = 3 // adds transactions and markers
)

const (
	countBytes    = 4      // before a list
	abortedListAt = 1 + 16 // after the version and the bounds of the aborted transactions
	abortedBytes  = 24     // for each of those
	unstableBytes = 33     // for each unstable transaction
	minEntryBytes = 46     // of a producer in a run
)

// Snapshot encodes the state, or returns nil if it is empty. It includes batches that are not committed, so
// the restored state must be truncated to the log end.
func (s *State) Snapshot() []byte { return join(s.SnapshotParts(nil)) }

// SnapshotParts is Snapshot after a prefix, in parts, of which those with idle producers or aborted transactions are shared.
func (s *State) SnapshotParts(prefix []byte) []storage.Part {
	return s.encode(prefix, math.MaxInt64, s.Aborted())
}

// SnapshotBelow encodes the state of the log up to end, which is committed and about to be deleted. It omits
// the index of aborted transactions, which deleted records do not need.
func (s *State) SnapshotBelow(end record.Offset) []byte { return join(s.SnapshotPartsBelow(nil, end)) }

// SnapshotPartsBelow is to SnapshotBelow what SnapshotParts is to Snapshot. The result stays valid without any of its
// shared parts.
func (s *State) SnapshotPartsBelow(prefix []byte, end record.Offset) []storage.Part {
	return s.encode(prefix, end, storage.AbortIndex{})
}

func join(parts []storage.Part) []byte {
	return storage.Snapshot{EncodeParts: func() []storage.Part { return parts }}.Bytes()
}

func (s *State) snapshotVersion() byte {
	if s.txns != nil {
		return transactionalVersion
	}
	for sl := range s.producers.slotsFrom(math.MinInt64) {
		if sl.run != nil || s.producers.lastWrite(sl.entry) != 0 { // a run has only dated producers
			return lastWriteVersion
		}
	}
	return baseVersion
}

// encode appends the version, the transactions, and then one entry for each producer up to the end of the
// bytes. It leaves out the batches and markers from end on.
func (s *State) encode(prefix []byte, end record.Offset, aborted storage.AbortIndex) (parts []storage.Part) {
	ps, version := s.producers, s.snapshotVersion()
	isShared := func(sl slot) bool { return sl.run != nil && sl.run.end <= end && ps.isCurrent(sl.run, version) }
	size := len(prefix) + 1
	var unstable []*transaction
	if version >= transactionalVersion {
		unstable = s.txns.below(end)
		size += abortedListAt + 2*countBytes + len(aborted.Entries)*abortedBytes + len(unstable)*unstableBytes
	}
	for sl := range ps.slotsFrom(math.MinInt64) {
		if !isShared(sl) {
			size += sl.maxBytes(end)
		}
	}
	out := append(make([]byte, 0, size), prefix...) // unlike slices.Grow, make can be preempted while it clears memory
	out = append(out, version)
	if version >= transactionalVersion {
		out = appendTransactions(out, aborted, unstable)
	}
	parts, out = shareAborted(out, len(prefix)+abortedListAt, aborted.Entries)
	endPart := func() {
		if len(out) > 0 {
			parts, out = append(parts, storage.Part{Data: out}), out[len(out):]
		}
	}
	appendProducer := func(id record.ProducerID, e *producerEntry) bool {
		out = ps.appendProducer(out, version, id, e, end)
		return true
	}
	share := func(part storage.Part) {
		endPart()
		parts = append(parts, part)
	}
	var scratch producerEntry
	for sl := range ps.slotsFrom(math.MinInt64) {
		switch {
		case isShared(sl):
			share(sl.run.part)
		case sl.maxBytes(end) == 0:
		case sl.run != nil && ps.isCurrent(sl.run, version):
			sl.run.divide(end, &scratch, share, appendProducer)
		default:
			sl.each(math.MinInt64, &scratch, appendProducer)
		}
	}
	if len(parts) == 0 && len(out) == len(prefix)+1 { // nothing but the version
		return []storage.Part{{Data: prefix}}
	}
	endPart()
	return parts
}

// shareAborted cuts parts off the front of a snapshot, so that most of the aborted transactions, whose list is at listAt,
// are in shared ones. A marker's offset decides whether a part ends with it, so parts outlast changes elsewhere in the list.
func shareAborted(snapshot []byte, listAt int, aborted []storage.AbortedTxn) (parts []storage.Part, rest []byte) {
	const goldenRatio = 0x9e3779b97f4a7c15 // a multiplicative hash, which selects one offset in 32 below
	from := 0
	for i, a := range aborted {
		if uint64(a.Marker)*goldenRatio>>59 != 0 {
			continue
		}
		to := listAt + countBytes + (i+1)*abortedBytes
		part := storage.Part{Data: snapshot[from:to]}
		if from > 0 {
			part = storage.SharedPart(part.Data)
		}
		parts, from = append(parts, part), to
	}
	return parts, snapshot[from:]
}

// joinAborted reverses shareAborted: it extends the first part of a snapshot beyond the list of aborted transactions.
func joinAborted(first []byte, more []storage.Part) ([]byte, []storage.Part) {
	if len(first) < abortedListAt+countBytes || first[0] < transactionalVersion {
		return first, more
	}
	missing := abortedListAt + countBytes + int64(binary.BigEndian.Uint32(first[abortedListAt:]))*abortedBytes - int64(len(first))
	for first = slices.Clip(first); missing >= 0 && len(more) > 0; more = more[1:] {
		first, missing = append(first, more[0].Data...), missing-int64(len(more[0].Data))
	}
	return first, more
}

// maxBytes returns an upper bound of what appendProducer writes for the slot, which is 0 if it writes nothing.
func (sl slot) maxBytes(end record.Offset) int {
	const entryBytes, batchBytes, markerBytes = 24, 26, 22
	if r := sl.run; r != nil {
		if r.start >= end {
			return 0
		}
		return len(r.part.Data) + sl.len()*countBytes // a later version adds a list
	}
	if batches, markers := sl.entry.below(end); len(batches)+len(markers) > 0 {
		return entryBytes + len(batches)*batchBytes + len(markers)*markerBytes
	}
	return 0
}

// appendProducer appends a producer's entry without the batches and markers from end on, unless that leaves none.
func (ps *producerSet) appendProducer(out []byte, version byte, id record.ProducerID, e *producerEntry, end record.Offset) []byte {
	batches, markers := e.below(end)
	if len(batches)+len(markers) == 0 {
		return out
	}
	if version >= lastWriteVersion {
		out = kbin.AppendInt64(out, int64(ps.lastWrite(e)))
	}
	out = kbin.AppendInt64(out, int64(id))
	out = appendList(out, batches, appendBatch)
	if version >= transactionalVersion {
		out = appendList(out, markers, appendMarker)
	}
	return out
}

func appendBatch(b []byte, batch batchMetadata) []byte {
	b = kbin.AppendInt16(b, int16(batch.epoch))
	b = kbin.AppendInt32(b, int32(batch.firstSequence))
	b = kbin.AppendInt32(b, int32(batch.lastSequence))
	return appendOffsets(b, batch.baseOffset, batch.nextOffset)
}

func appendMarker(b []byte, m marker) []byte {
	b = appendOffsets(b, m.offset, m.decision)
	b = kbin.AppendInt32(b, m.coordinatorEpoch)
	return kbin.AppendInt16(b, int16(m.epoch))
}

// appendTransactions encodes the index of aborted transactions, and then the unstable ones: those whose marker is
// missing or not committed.
func appendTransactions(out []byte, aborted storage.AbortIndex, unstable []*transaction) []byte {
	out = appendOffsets(out, aborted.ScanBelow, aborted.ScanSpan)
	out = appendList(out, aborted.Entries, func(b []byte, a storage.AbortedTxn) []byte {
		b = kbin.AppendInt64(b, int64(a.Producer))
		return appendOffsets(b, a.First, a.Marker)
	})
	return appendList(out, unstable, func(b []byte, t *transaction) []byte {
		b = kbin.AppendInt64(b, int64(t.producer))
		b = appendOffsets(b, t.firstOffset, t.nextOffset, t.markerOffset)
		return kbin.AppendBool(b, t.commit)
	})
}

func appendOffsets(b []byte, offsets ...record.Offset) []byte {
	for _, o := range offsets {
		b = kbin.AppendInt64(b, int64(o))
	}
	return b
}

func appendList[T any](b []byte, list []T, appendOne func([]byte, T) []byte) []byte {
	b = kbin.AppendArrayLen(b, len(list))
	for _, v := range list {
		b = appendOne(b, v)
	}
	return b
}

// readList appends the elements of an encoded list to list.
func readList[T any](r *kbin.Reader, list []T, readOne func() T) []T {
	n := r.Uint32()
	list = slices.Grow(list, int(min(n, MaxCachedBatches)))
	for ; n > 0 && r.Ok(); n-- {
		list = append(list, readOne())
	}
	return list
}

// RestoreParts decodes a snapshot, and keeps its shared parts as they are. Monotonic times do not survive a restart, so
// producers count as last seen, and transactions as begun, at now.
func RestoreParts(first []byte, more []storage.Part, now clock.Instant) (State, error) {
	if len(first) == 0 && len(more) == 0 {
		return State{}, nil
	}
	first, more = joinAborted(first, more)
	r := &kbin.Reader{Src: first}
	version := byte(r.Int8())
	if version < baseVersion || version > transactionalVersion {
		return State{}, fmt.Errorf("%w: version %d", ErrSnapshot, version)
	}
	s := State{producers: newProducerSet()}
	if version >= transactionalVersion {
		s.txns = readTransactions(r, now)
	}
	if !r.Ok() {
		return State{}, fmt.Errorf("%w: truncated at %d bytes", ErrSnapshot, len(first))
	}
	restorer := restorer{set: s.producers, version: version, now: now}
	for _, part := range slices.Concat([]storage.Part{{Data: r.Src}}, more) {
		if err := restorer.restorePart(part); err != nil {
			return State{}, err
		}
	}
	return s, nil
}

// A restorer adds the entries of a snapshot to a set.
type restorer struct {
	set     *producerSet
	version byte
	now     clock.Instant
	hasLast bool
	lastID  record.ProducerID // the highest so far, if hasLast is set
}

// restorePart adds whole entries. A shared part becomes a run.
func (rs *restorer) restorePart(part storage.Part) error {
	var packed *run
	if part.IsShared() && len(part.Data) > 0 && rs.version >= lastWriteVersion {
		assert.Reached("producer: packed producers restored")
		packed = newRun(rs.version, min(len(part.Data)/minEntryBytes, maxRunProducers))
	}
	var e *producerEntry
	for r := (&kbin.Reader{Src: part.Data}); len(r.Src) > 0; {
		if e == nil || packed == nil {
			e = &producerEntry{lastActive: rs.now}
		}
		before := len(r.Src)
		id := readProducer(r, rs.version, e)
		// Only a snapshot without runs may be out of order.
		isMisplaced := rs.hasLast && id <= rs.lastID && (packed != nil || rs.set.packed > 0 || rs.set.get(id) != nil)
		switch {
		case !r.Ok():
			return fmt.Errorf("%w: truncated at %d bytes", ErrSnapshot, len(part.Data))
		case len(e.batches)+len(e.markers) == 0 || isMisplaced:
			return fmt.Errorf("%w: producer %d is empty or repeated", ErrSnapshot, id)
		case !rs.hasLast || id > rs.lastID:
			rs.hasLast, rs.lastID = true, id
		}
		// trimmed means that the log may have older batches of this producer. A snapshot does not record that, so
		// assume it if the producer has at least MaxCachedBatches.
		e.trimmed = len(e.batches) >= MaxCachedBatches
		rs.set.unstamped = rs.set.unstamped || e.restoredWrite == 0
		if packed != nil {
			packed.add(id, e, before-len(r.Src))
		} else {
			rs.set.insert(slot{id: id, entry: e})
		}
	}
	if packed != nil {
		packed.part = part
		rs.set.insert(packed.slot())
	}
	return nil
}

// The composite literals below read their fields from r in the order in which encode wrote them.

func readTransactions(r *kbin.Reader, now clock.Instant) *transactions {
	txns := &transactions{aborted: storage.AbortIndex{ScanBelow: readOffset(r), ScanSpan: readOffset(r)}}
	txns.aborted.Entries = readList(r, nil, func() storage.AbortedTxn {
		return storage.AbortedTxn{Producer: record.ProducerID(r.Int64()), First: readOffset(r), Marker: readOffset(r)}
	})
	unstable := readList(r, nil, func() *transaction {
		return &transaction{
			producer:     record.ProducerID(r.Int64()),
			firstOffset:  readOffset(r),
			nextOffset:   readOffset(r),
			markerOffset: readOffset(r),
			commit:       r.Bool(),
			beganAt:      now,
		}
	})
	txns.reset(unstable)
	return txns
}

// readProducer replaces those fields of e that a snapshot has, and reuses its arrays.
func readProducer(r *kbin.Reader, version byte, e *producerEntry) record.ProducerID {
	e.markers = e.markers[:0]
	if version >= lastWriteVersion {
		e.restoredWrite = record.Timestamp(r.Int64())
	}
	id := record.ProducerID(r.Int64())
	e.batches = readList(r, e.batches[:0], func() batchMetadata {
		return batchMetadata{
			epoch:         record.ProducerEpoch(r.Int16()),
			firstSequence: record.Sequence(r.Int32()),
			lastSequence:  record.Sequence(r.Int32()),
			baseOffset:    readOffset(r),
			nextOffset:    readOffset(r),
		}
	})
	if version >= transactionalVersion {
		e.markers = readList(r, e.markers, func() marker {
			return marker{
				offset:           readOffset(r),
				decision:         readOffset(r),
				coordinatorEpoch: r.Int32(),
				epoch:            record.ProducerEpoch(r.Int16()),
			}
		})
	}
	return id
}

func readOffset(r *kbin.Reader) record.Offset { return record.Offset(r.Int64()) }
