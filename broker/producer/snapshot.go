package producer

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// ErrSnapshot means that bytes are not a snapshot of a State.
var ErrSnapshot = errors.New("corrupt producer snapshot")

// A snapshot is an encoded State, which checkpoints save so that a restart need not read the whole log.
// storage/FORMAT.md has the layout.
//
// It is written in the lowest version that can hold the state. The newer kinds of state arise only once the
// cluster's feature level allows them, so until then older releases can read every snapshot.
const (
	snapshotVersion      = 1
	datedVersion         = 2 // adds the time of each producer's last write
	transactionalVersion = 3 // adds transactions and markers
)

// Snapshot encodes the state, or returns nil if it is empty. It includes batches that are not committed, so
// the restored state must be truncated to the log end.
func (s *State) Snapshot() []byte { return s.encode(math.MaxInt64, s.Aborted()) }

// SnapshotBelow encodes the state of the log up to end, which is committed and about to be deleted. It omits
// the index of aborted transactions, which deleted records do not need.
func (s *State) SnapshotBelow(end record.Offset) []byte { return s.encode(end, storage.AbortIndex{}) }

func (s *State) version() byte {
	if s.txns != nil {
		return transactionalVersion
	}
	for _, e := range s.producers { //pawl:unordered whether there is one
		if e.lastWrite != 0 {
			return datedVersion
		}
	}
	return snapshotVersion
}

// encode writes the version, the transactions, and then one entry for each producer up to the end of the
// bytes. It leaves out the batches and markers from end on.
func (s *State) encode(end record.Offset, aborted storage.AbortIndex) []byte {
	version := s.version()
	out := []byte{version}
	if version >= transactionalVersion {
		out = appendOffsets(out, aborted.ScanBelow, aborted.ScanSpan)
		out = appendList(out, aborted.Entries, func(b []byte, a storage.AbortedTxn) []byte {
			return appendOffsets(kbin.AppendInt64(b, int64(a.Producer)), a.First, a.Marker)
		})
		out = appendList(out, s.txns.below(end), func(b []byte, t *transaction) []byte {
			return kbin.AppendBool(appendOffsets(kbin.AppendInt64(b, int64(t.producer)), t.first, t.next, t.marker), t.commit)
		})
	}
	for _, id := range slices.Sorted(maps.Keys(s.producers)) {
		batches, markers := s.producers[id].below(end)
		if len(batches)+len(markers) == 0 {
			continue
		}
		if version >= datedVersion {
			out = kbin.AppendInt64(out, int64(s.producers[id].lastWrite))
		}
		out = appendList(kbin.AppendInt64(out, int64(id)), batches, func(b []byte, w written) []byte {
			b = kbin.AppendInt32(kbin.AppendInt32(kbin.AppendInt16(b, int16(w.epoch)), int32(w.first)), int32(w.last))
			return appendOffsets(b, w.base, w.next)
		})
		if version >= transactionalVersion {
			out = appendList(out, markers, func(b []byte, m marker) []byte {
				return kbin.AppendInt16(kbin.AppendInt32(appendOffsets(b, m.offset, m.decision), m.coordinatorEpoch), int16(m.epoch))
			})
		}
	}
	if len(out) == 1 { // nothing but the version
		return nil
	}
	return out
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

func readList[T any](r *kbin.Reader, readOne func() T) (list []T) {
	for n := r.Uint32(); n > 0 && r.Ok(); n-- {
		list = append(list, readOne())
	}
	return list
}

// Restore decodes a snapshot. Monotonic times do not survive a restart, so producers count as last seen, and
// transactions as begun, at now.
func Restore(snapshot []byte, now clock.Instant) (State, error) {
	if len(snapshot) == 0 {
		return State{}, nil
	}
	version, r := snapshot[0], &kbin.Reader{Src: snapshot[1:]}
	if version < snapshotVersion || version > transactionalVersion {
		return State{}, fmt.Errorf("%w: version %d", ErrSnapshot, version)
	}
	s := State{producers: make(map[record.ProducerID]*entry)}
	// The composite literals below read their fields from r in the order in which encode wrote them.
	offset := func() record.Offset { return record.Offset(r.Int64()) }
	if version >= transactionalVersion {
		s.txns = &transactions{aborted: storage.AbortIndex{ScanBelow: offset(), ScanSpan: offset()}}
		s.txns.aborted.Entries = readList(r, func() storage.AbortedTxn {
			return storage.AbortedTxn{Producer: record.ProducerID(r.Int64()), First: offset(), Marker: offset()}
		})
		s.txns.reset(readList(r, func() *transaction {
			return &transaction{record.ProducerID(r.Int64()), offset(), offset(), offset(), r.Bool(), now}
		}))
	}
	for len(r.Src) > 0 {
		e := &entry{seen: now}
		if version >= datedVersion {
			e.lastWrite = record.Timestamp(r.Int64())
		}
		id := record.ProducerID(r.Int64())
		e.batches = readList(r, func() written {
			return written{record.ProducerEpoch(r.Int16()), record.Sequence(r.Int32()), record.Sequence(r.Int32()), offset(), offset(), 0}
		})
		if version >= transactionalVersion {
			e.markers = readList(r, func() marker { return marker{offset(), offset(), r.Int32(), record.ProducerEpoch(r.Int16())} })
		}
		if len(e.batches)+len(e.markers) == 0 || s.producers[id] != nil {
			return State{}, fmt.Errorf("%w: producer %d is empty or repeated", ErrSnapshot, id)
		}
		// A snapshot does not say whether older batches were trimmed, so assume that they were if the window
		// is full.
		e.trimmed, e.restored, s.producers[id] = len(e.batches) >= Window, e.lastWrite != 0, e
	}
	if !r.Ok() {
		return State{}, fmt.Errorf("%w: truncated at %d bytes", ErrSnapshot, len(snapshot))
	}
	return s, nil
}
