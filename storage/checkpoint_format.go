package storage

// This file encodes and decodes the checkpoint and the clean-shutdown marker. FORMAT.md has the layouts.
//
// A checkpoint holds the state of every log as of one journal group, which is a numbered set of records that were
// journaled together. Recovery replays the later groups over it. This file handles full checkpoints, versions 1 to 4.
// Version 5 (incrementalVersion) is in checkpoint_incremental.go.

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/journal"
	"github.com/pawlbroker/pawl/storage/record"
)

// A cleanMarker is the clean-shutdown marker. It records where both journals end.
type cleanMarker struct {
	journal uint64 // number of the last group in the logs' journal
	quorum  uint64 // the same for the metadata quorum's journal
}

func (c cleanMarker) encode() []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, c.journal), c.quorum)
}

func decodeCleanMarker(b []byte) (cleanMarker, bool) {
	if len(b) != 16 {
		return cleanMarker{}, false
	}
	return cleanMarker{binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:])}, true
}

const (
	baseCheckpointVersion = 3 // written until Store.Upgrade or a compaction, so that the previous release can read it
	checkpointVersion     = 4 // adds segment times and the compaction state
)

// encodeCheckpoint encodes a checkpoint that includes everything journaled so far. The caller has just rotated the
// journal, so replay starts at its current file.
func (s *Store) encodeCheckpoint() []byte {
	return s.encodeCheckpointAt(s.volume.indexInterval, s.journal.Seq(), s.journal.Last())
}

// encodeCheckpointAt encodes a checkpoint of all logs. interval is the index interval in bytes, seq is the journal
// file at which replay starts, and last is the last journal group that the checkpoint includes.
func (s *Store) encodeCheckpointAt(interval int64, seq journal.Seq, last uint64) []byte {
	return s.encodeLogs(s.sortedLogIDs(), interval, seq, last)
}

// encodeLogs is encodeCheckpointAt for the given logs.
func (s *Store) encodeLogs(ids []LogID, interval int64, seq journal.Seq, last uint64) []byte {
	b := encodeCheckpointHeader(interval, seq, last, len(ids))
	if s.upgraded {
		// Overwrite the version, which is the first field.
		binary.BigEndian.PutUint32(b, checkpointVersion)
	}
	for _, id := range ids {
		l := s.logs[id]
		b = l.appendTo(b)
		if s.upgraded {
			b = l.appendCleanupState(b)
		}
	}
	return b
}

// appendCleanupState appends the fields that version 4 adds to a log: its compaction state, and the times
// of each segment, the active one last.
func (l *Log) appendCleanupState(b []byte) []byte {
	b = l.state.compaction.appendTo(b)
	for i := range l.state.numSegments() {
		b = l.state.segmentAt(i).times.appendTo(b)
	}
	return b
}

func encodeCheckpointHeader(interval int64, seq journal.Seq, last uint64, logs int) []byte {
	b := binary.BigEndian.AppendUint32(nil, baseCheckpointVersion)
	b = binary.BigEndian.AppendUint64(b, uint64(interval))
	b = binary.BigEndian.AppendUint64(b, uint64(seq))
	b = binary.BigEndian.AppendUint64(b, last)
	return binary.BigEndian.AppendUint32(b, uint32(logs))
}

// appendTo appends the log's checkpoint entry in the version 3 layout. decodeLog reads it.
func (l *Log) appendTo(b []byte) []byte {
	v := l.state
	assert.That(!v.unreadable, "storage: checkpoint of an unloaded log")
	u64 := func(n int64) { b = binary.BigEndian.AppendUint64(b, uint64(n)) }
	u32 := func(n uint32) { b = binary.BigEndian.AppendUint32(b, n) }
	bytes := func(p []byte) {
		u32(uint32(len(p)))
		b = append(b, p...)
	}

	b = append(b, v.log.Topic[:]...)
	u32(uint32(v.log.Partition))
	u64(int64(v.start))
	u64(int64(v.end))
	u32(v.generation)

	// One field holds either the log's corruption, or the mark by which a salvage says that the log may
	// have lost records. A log whose files only lack bytes (incomplete) is stored as intact, because every
	// Open detects that again.
	damage := l.salvageMark()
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

	u32(uint32(len(v.sealed)))
	for _, seg := range v.sealed {
		u64(int64(seg.base))
		u32(seg.generation)
		u64(seg.size)
		u64(int64(seg.next))
		u64(seg.numEntries)
		u64(int64(seg.maxTime))
	}

	// The active segment, followed by its index entries that are not in the index file. An entry covers a run of
	// batches. pendingEntries are the finished entries, and openRun is the one whose run is still growing.
	u64(int64(v.active.base))
	u32(v.active.generation)
	u64(v.size)
	u64(v.entriesOnFile)
	u64(int64(v.maxTime))
	u32(uint32(len(v.pendingEntries)))
	for _, e := range v.pendingEntries {
		b = e.appendTo(b)
	}
	u32(v.openRun.numBatches)
	u64(int64(v.openRun.firstOffset))
	u64(v.openRun.pos)
	u32(v.openRun.framesCRC)

	u32(uint32(len(v.epochs)))
	for _, e := range v.epochs {
		u32(uint32(e.Epoch))
		u64(int64(e.Start))
	}

	// The latest partition snapshot (producer state and high watermark), and then the one at the log start offset.
	u64(int64(l.snapshotEnd))
	if l.snapshot == nil {
		b = append(b, 0)
	} else {
		b = append(b, 1)
		bytes(l.snapshot)
	}
	bytes(l.startSnapshot())
	return b
}

// A decodedCheckpoint is the contents of the checkpoint file.
type decodedCheckpoint struct {
	indexInterval    int64       // minimum bytes per index entry
	firstJournalFile journal.Seq // the journal file at which replay starts
	lastGroup        uint64      // number of the last journal group that it includes
	logs             []*Log
}

// A payloadReader decodes a payload. After reading past the end, it sets failed and returns zeros.
type payloadReader struct {
	rest   []byte
	failed bool
}

// take consumes n bytes. If there are too few, it returns 8 to 16 zeros: enough for any integer, but never
// an allocation of a corrupt length.
func (r *payloadReader) take(n int) []byte {
	if n < 0 || n > len(r.rest) {
		r.rest, r.failed = nil, true
		return make([]byte, min(max(n, 8), 16))
	}
	p := r.rest[:n]
	r.rest = r.rest[n:]
	return p
}
func (r *payloadReader) u8() byte      { return r.take(1)[0] }
func (r *payloadReader) u32() uint32   { return binary.BigEndian.Uint32(r.take(4)) }
func (r *payloadReader) i64() int64    { return int64(binary.BigEndian.Uint64(r.take(8))) }
func (r *payloadReader) bytes() []byte { return slices.Clone(r.take(int(r.u32()))) }

func (r *payloadReader) logID() (id LogID) {
	copy(id.Topic[:], r.take(len(id.Topic)))
	id.Partition = int32(r.u32())
	return id
}

var errMalformedCheckpoint = errors.New("malformed checkpoint")

// decodeCheckpoint parses a full checkpoint of any supported version. It also sets s.volume and s.upgraded.
func (s *Store) decodeCheckpoint(b []byte) (decodedCheckpoint, error) {
	r := &payloadReader{rest: b}
	version := r.u32()
	if version < 1 || version > checkpointVersion {
		return decodedCheckpoint{}, fmt.Errorf("%w: version %d, but this release reads 1 to %d; use the release that wrote it",
			errMalformedCheckpoint, version, incrementalVersion)
	}
	c := decodedCheckpoint{indexInterval: r.i64(), firstJournalFile: journal.Seq(r.i64()), lastGroup: uint64(r.i64())}
	s.volume = &volume{fs: s.fs, indexInterval: c.indexInterval}
	s.upgraded = version > baseCheckpointVersion
	for n := r.u32(); n > 0 && !r.failed; n-- {
		c.logs = append(c.logs, s.decodeLog(r, version))
	}
	if r.failed || len(r.rest) > 0 {
		return decodedCheckpoint{}, errMalformedCheckpoint
	}
	return c, nil
}

// decodeLog is the inverse of Log.appendTo and appendCleanupState. It sets each segment's verifyBelow to
// its size, so that the stored bytes are verified before they are first served.
func (s *Store) decodeLog(r *payloadReader, version uint32) *Log {
	id := r.logID()
	v := &logState{log: id, start: record.Offset(r.i64()), end: record.Offset(r.i64()), generation: r.u32()}
	if r.u8() != 0 {
		v.damage = &DamageError{File: string(r.bytes()), Pos: r.i64(), What: string(r.bytes())}
	}
	for n := r.u32(); n > 0 && !r.failed; n-- {
		seg := s.newSegment(id, record.Offset(r.i64()), r.u32())
		seg.size = r.i64()
		seg.next = record.Offset(r.i64())
		seg.numEntries = r.i64()
		seg.maxTime = record.Timestamp(r.i64())
		seg.verifyBelow = seg.size
		v.sealed = append(v.sealed, seg)
	}

	v.active = s.newSegment(id, record.Offset(r.i64()), r.u32())
	v.size = r.i64()
	v.entriesOnFile = r.i64()
	v.maxTime = record.Timestamp(r.i64())
	v.active.verifyBelow, v.active.size = v.size, v.size
	if version > 1 {
		for n := r.u32(); n > 0 && !r.failed; n-- {
			e, err := decodeEntry(r.take(indexEntrySize))
			r.failed = r.failed || err != nil
			v.pendingEntries = append(v.pendingEntries, e)
		}
	}
	v.openRun.numBatches = r.u32()
	v.openRun.firstOffset = record.Offset(r.i64())
	v.openRun.pos = r.i64()
	v.openRun.framesCRC = r.u32()

	for n := r.u32(); n > 0 && !r.failed; n-- {
		v.epochs = append(v.epochs, EpochStart{record.LeaderEpoch(r.u32()), record.Offset(r.i64())})
	}

	l := &Log{state: v, snapshotEnd: record.Offset(r.i64())}
	// This reserved file name means that the field holds the mark of a salvage, not corruption.
	if v.damage != nil && v.damage.File == salvageMarkFile {
		l.setSalvageMark(v.damage)
		v.damage = nil
	}
	if r.u8() != 0 {
		l.snapshot = r.bytes()
	}
	if version > 2 {
		if startSnapshot := r.bytes(); len(startSnapshot) > 0 {
			l.setStartSnapshot(startSnapshot)
		}
	}
	if version > 3 {
		v.compaction = r.compaction()
		for _, seg := range v.sealed {
			seg.times = r.times()
		}
		v.times = r.times()
	}
	return l
}

func (t segmentTimes) appendTo(b []byte) []byte {
	return appendInts(b, t.first, t.modified, t.deleteHorizon)
}

func (c Compaction) appendTo(b []byte) []byte { return appendInts(b, c.Clean, c.Purged, c.Reach) }

func appendInts[T ~int64](b []byte, values ...T) []byte {
	for _, v := range values {
		b = binary.BigEndian.AppendUint64(b, uint64(v))
	}
	return b
}

func (r *payloadReader) times() segmentTimes {
	return segmentTimes{record.Timestamp(r.i64()), record.Timestamp(r.i64()), record.Timestamp(r.i64())}
}

func (r *payloadReader) compaction() Compaction {
	return Compaction{record.Offset(r.i64()), record.Offset(r.i64()), record.Offset(r.i64())}
}
