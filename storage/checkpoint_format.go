package storage

// This file encodes and decodes the checkpoint and the clean-shutdown marker. FORMAT.md has the layouts.

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/journal"
	"github.com/pawlbroker/pawl/storage/record"
)

// A cleanMark is the clean-shutdown marker. It records where both journals end.
type cleanMark struct {
	journal uint64 // number of the last group in the logs' journal
	quorum  uint64 // the same for the metadata quorum's journal
}

func (c cleanMark) encode() []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, c.journal), c.quorum)
}

func decodeClean(b []byte) (cleanMark, bool) {
	if len(b) != 16 {
		return cleanMark{}, false
	}
	return cleanMark{binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:])}, true
}

const (
	baseCheckpointVersion = 3 // written until the store is upgraded
	checkpointVersion     = 4 // adds segment times and the compaction state
)

// encode encodes a checkpoint that includes everything journaled so far. The caller has just rotated the
// journal, so replay starts at its current file.
func (s *Store) encode() []byte {
	return s.encodeAt(s.volume.interval, s.journal.Seq(), s.journal.Last())
}

// encodeAt encodes a checkpoint of all logs. interval is the index interval in bytes, seq is the journal
// file at which replay starts, and last is the last journal group that the checkpoint includes.
func (s *Store) encodeAt(interval int64, seq journal.Seq, last uint64) []byte {
	b := encodeCheckpointHead(interval, seq, last, len(s.logs))
	if s.upgraded {
		// Overwrite the version, which is the first field.
		binary.BigEndian.PutUint32(b, checkpointVersion)
	}
	for _, id := range s.sorted() {
		l := s.logs[id]
		if b = l.appendTo(b); s.upgraded {
			b = l.appendCleanupState(b)
		}
	}
	return b
}

// appendCleanupState appends the fields that version 4 adds to a log: its compaction state, and the times
// of each segment, the active one last.
func (l *Log) appendCleanupState(b []byte) []byte {
	b = l.view.compaction.appendTo(b)
	for i := range l.view.parts() {
		b = l.view.part(i).times.appendTo(b)
	}
	return b
}

func encodeCheckpointHead(interval int64, seq journal.Seq, last uint64, logs int) []byte {
	b := binary.BigEndian.AppendUint32(nil, baseCheckpointVersion)
	b = binary.BigEndian.AppendUint64(b, uint64(interval))
	b = binary.BigEndian.AppendUint64(b, uint64(seq))
	b = binary.BigEndian.AppendUint64(b, last)
	return binary.BigEndian.AppendUint32(b, uint32(logs))
}

// appendTo appends the log's checkpoint entry in the version 3 layout. decodeLog reads it.
func (l *Log) appendTo(b []byte) []byte {
	v := l.view
	assert.That(!v.unread, "storage: checkpoint of an unloaded log")
	u64 := func(n int64) { b = binary.BigEndian.AppendUint64(b, uint64(n)) }
	u32 := func(n uint32) { b = binary.BigEndian.AppendUint32(b, n) }
	bytes := func(p []byte) { u32(uint32(len(p))); b = append(b, p...) }
	b = append(b, v.log.Topic[:]...)
	u32(uint32(v.log.Partition))
	u64(int64(v.start))
	u64(int64(v.end))
	u32(v.generation)
	// One field holds either the log's corruption, or the mark by which a salvage says that the log may
	// have lost records. A log whose files only lack bytes (incomplete) is stored as intact, because every
	// Open detects that again.
	damage := l.marked()
	if damage == nil && !v.incomplete {
		damage = v.damage
	}
	if damage == nil {
		b = append(b, 0)
	} else {
		b = append(b, 1)
		bytes([]byte(damage.File))
		u64(damage.Pos)
		bytes([]byte(damage.What))
	}
	u32(uint32(len(v.segments)))
	for _, g := range v.segments {
		u64(int64(g.base))
		u32(g.generation)
		u64(g.size)
		u64(int64(g.next))
		u64(g.entries)
		u64(int64(g.maxTime))
	}
	// The active segment, followed by its index entries that are not in the index file: the finished ones
	// (pending) and the unfinished one (run).
	u64(int64(v.active.base))
	u32(v.active.generation)
	u64(v.size)
	u64(v.indexed)
	u64(int64(v.maxTime))
	u32(uint32(len(v.pending)))
	for _, e := range v.pending {
		b = e.appendTo(b)
	}
	u32(v.run.batches)
	u64(int64(v.run.first))
	u64(v.run.pos)
	u32(v.run.frames)
	u32(uint32(len(v.epochs)))
	for _, e := range v.epochs {
		u32(uint32(e.Epoch))
		u64(int64(e.Start))
	}
	// The latest partition snapshot, and then the one at the log start offset.
	u64(int64(l.snapshotEnd))
	if l.snapshot == nil {
		b = append(b, 0)
	} else {
		b = append(b, 1)
		bytes(l.snapshot)
	}
	bytes(l.deletedSnapshot())
	return b
}

// A decodedCheckpoint is the contents of the checkpoint file.
type decodedCheckpoint struct {
	interval int64       // minimum bytes per index entry
	seq      journal.Seq // the journal file at which replay starts
	last     uint64      // number of the last journal group that it includes
	logs     []*Log
}

// A reader decodes a payload. After reading past the end, it sets bad and returns zeros.
type reader struct {
	b   []byte
	bad bool
}

// take consumes n bytes. If there are too few, it returns 8 to 16 zeros: enough for any integer, but never
// an allocation of a corrupt length.
func (r *reader) take(n int) []byte {
	if n < 0 || n > len(r.b) {
		r.b, r.bad = nil, true
		return make([]byte, min(max(n, 8), 16))
	}
	p := r.b[:n]
	r.b = r.b[n:]
	return p
}
func (r *reader) u8() byte      { return r.take(1)[0] }
func (r *reader) u32() uint32   { return binary.BigEndian.Uint32(r.take(4)) }
func (r *reader) u64() int64    { return int64(binary.BigEndian.Uint64(r.take(8))) }
func (r *reader) bytes() []byte { return slices.Clone(r.take(int(r.u32()))) }

var errCheckpoint = errors.New("malformed checkpoint")

// decode parses a checkpoint of any supported version. It also sets s.volume and s.upgraded.
func (s *Store) decode(b []byte) (decodedCheckpoint, error) {
	r := &reader{b: b}
	version := r.u32()
	if version < 1 || version > checkpointVersion {
		return decodedCheckpoint{}, fmt.Errorf("%w: version %d, but this release reads 1 to %d; use the release that wrote it", errCheckpoint, version, checkpointVersion)
	}
	c := decodedCheckpoint{interval: r.u64(), seq: journal.Seq(r.u64()), last: uint64(r.u64())}
	s.volume, s.upgraded = &volume{s.fs, c.interval}, version > baseCheckpointVersion
	for n := r.u32(); n > 0 && !r.bad; n-- {
		c.logs = append(c.logs, s.decodeLog(r, version))
	}
	if r.bad || len(r.b) > 0 {
		return decodedCheckpoint{}, errCheckpoint
	}
	return c, nil
}

// decodeLog is the inverse of Log.appendTo and appendCleanupState. It sets each segment's verifyBelow to
// its size, so that the stored bytes are verified before they are first served.
func (s *Store) decodeLog(r *reader, version uint32) *Log {
	var id LogID
	copy(id.Topic[:], r.take(16))
	id.Partition = int32(r.u32())
	v := &logState{log: id, start: record.Offset(r.u64()), end: record.Offset(r.u64()), generation: r.u32()}
	if r.u8() != 0 {
		v.damage = &DamageError{File: string(r.bytes()), Pos: r.u64(), What: string(r.bytes())}
	}
	for n := r.u32(); n > 0 && !r.bad; n-- {
		g := s.newSegment(id, record.Offset(r.u64()), r.u32())
		g.size, g.next, g.entries, g.maxTime = r.u64(), record.Offset(r.u64()), r.u64(), record.Timestamp(r.u64())
		g.verifyBelow = g.size
		v.segments = append(v.segments, g)
	}
	v.active = s.newSegment(id, record.Offset(r.u64()), r.u32())
	v.size, v.indexed, v.maxTime = r.u64(), r.u64(), record.Timestamp(r.u64())
	v.active.verifyBelow, v.active.size = v.size, v.size
	if version > 1 {
		for n := r.u32(); n > 0 && !r.bad; n-- {
			e, err := decodeEntry(r.take(entrySize))
			r.bad = r.bad || err != nil
			v.pending = append(v.pending, e)
		}
	}
	v.run.batches = r.u32()
	v.run.first, v.run.pos, v.run.frames = record.Offset(r.u64()), r.u64(), r.u32()
	for n := r.u32(); n > 0 && !r.bad; n-- {
		v.epochs = append(v.epochs, EpochStart{record.LeaderEpoch(r.u32()), record.Offset(r.u64())})
	}
	l := &Log{view: v, snapshotEnd: record.Offset(r.u64())}
	// This reserved file name means that the field holds the mark of a salvage, not corruption.
	if v.damage != nil && v.damage.File == markFile {
		l.setMark(v.damage)
		v.damage = nil
	}
	if r.u8() != 0 {
		l.snapshot = r.bytes()
	}
	if version > 2 {
		if deleted := r.bytes(); len(deleted) > 0 {
			l.setDeletedSnapshot(deleted)
		}
	}
	if version > 3 {
		v.compaction = r.compaction()
		for _, g := range v.segments {
			g.times = r.times()
		}
		v.times = r.times()
	}
	return l
}

func (t segmentTimes) appendTo(b []byte) []byte { return appendInts(b, t.first, t.modified, t.horizon) }

func (c Compaction) appendTo(b []byte) []byte { return appendInts(b, c.Clean, c.Purged, c.Reach) }

func appendInts[T ~int64](b []byte, values ...T) []byte {
	for _, v := range values {
		b = binary.BigEndian.AppendUint64(b, uint64(v))
	}
	return b
}

func (r *reader) times() segmentTimes {
	return segmentTimes{record.Timestamp(r.u64()), record.Timestamp(r.u64()), record.Timestamp(r.u64())}
}

func (r *reader) compaction() Compaction {
	return Compaction{record.Offset(r.u64()), record.Offset(r.u64()), record.Offset(r.u64())}
}
