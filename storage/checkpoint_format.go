package storage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/internal/journal"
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
	baseCheckpointVersion = 3 // only read
	checkpointVersion     = 4 // adds segment times and the compaction state
	watermarkVersion      = 6 // adds the watermark; written only if a log has one
	partsVersion          = 7 // a payload of another version in parts; written only if one of them is shared
)

// encodeLogs encodes a full checkpoint of the given logs, after a prefix. seq is the journal file at which replay starts,
// and last is the last journal group that the checkpoint includes.
func (s *logSet) encodeLogs(prefix []byte, ids []LogID, seq journal.Seq, last uint64) *checkpointPayload {
	header := encodeCheckpointHeader(s.indexInterval, seq, last, len(ids))
	version := uint32(checkpointVersion)
	if slices.ContainsFunc(ids, func(id LogID) bool { return s.logs[id].watermark.isSet }) {
		version = watermarkVersion
	}
	binary.BigEndian.PutUint32(header, version)
	size := len(prefix) + len(header)
	for _, id := range ids {
		size += s.logs[id].state.estimateCheckpointBytes()
	}
	fields := append(append(make([]byte, 0, size), prefix...), header...)
	p := &checkpointPayload{fields: fields, snapshots: make([]placedSnapshots, 0, len(ids))}
	for _, id := range ids {
		p.addLog(s.logs[id])
		p.addCleanupState(s.logs[id])
		if version >= watermarkVersion {
			p.fields = appendInts(p.fields, s.logs[id].watermark.encode())
		}
	}
	return p
}

// estimateCheckpointBytes returns about how much the log takes in a checkpoint, without its snapshots.
func (s *logState) estimateCheckpointBytes() int {
	const logBytes, segmentBytes, epochBytes = 200, 68, 12
	return logBytes + len(s.sealed)*segmentBytes + len(s.epochs)*epochBytes + len(s.pendingEntries)*indexEntrySize
}

// addCleanupState appends the fields that version 4 adds to a log: its compaction state, and the times
// of each segment, the active one last.
func (p *checkpointPayload) addCleanupState(l *Log) {
	b, part := l.state.compaction.appendTo(p.fields), 0
	for _, seg := range l.state.sealed {
		b = seg.times.appendTo(b)
		part = p.endItem(part, len(b), int64(seg.base))
	}
	p.fields = l.state.times.appendTo(b)
}

func encodeCheckpointHeader(interval int64, seq journal.Seq, last uint64, logs int) []byte {
	b := binary.BigEndian.AppendUint32(nil, checkpointVersion)
	b = binary.BigEndian.AppendUint64(b, uint64(interval))
	b = binary.BigEndian.AppendUint64(b, uint64(seq))
	b = binary.BigEndian.AppendUint64(b, last)
	return binary.BigEndian.AppendUint32(b, uint32(logs))
}

// addLog appends a log's checkpoint entry in the version 3 layout. decodeLog reads it.
func (p *checkpointPayload) addLog(l *Log) {
	b, v := p.fields, l.state
	assert.That(!v.unreadable, "storage: checkpoint of an unloaded log")
	u64 := func(n int64) { b = binary.BigEndian.AppendUint64(b, uint64(n)) }
	u32 := func(n uint32) { b = binary.BigEndian.AppendUint32(b, n) }
	text := func(s string) {
		u32(uint32(len(s)))
		b = append(b, s...)
	}

	b = v.logID().appendTo(b)
	u64(int64(v.start))
	u64(int64(v.end))
	u32(v.generation)

	// One field holds the mark or the corruption. An incomplete log is stored as intact: every Open detects it again.
	damage := l.salvageMark().encode()
	if damage == nil && !v.incomplete {
		damage = v.damage
	}
	b = appendBool(b, damage != nil)
	if damage != nil {
		text(damage.File)
		u64(damage.Pos)
		text(damage.What)
	}

	u32(uint32(len(v.sealed)))
	part := 0
	for _, seg := range v.sealed {
		u64(int64(seg.base))
		u32(seg.generation)
		u64(seg.size)
		u64(int64(seg.next))
		u64(seg.numEntries)
		u64(int64(seg.maxTime))
		part = p.endItem(part, len(b), int64(seg.base))
	}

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
	part = 0
	for _, e := range v.epochs {
		u32(uint32(e.Epoch))
		u64(int64(e.Start))
		part = p.endItem(part, len(b), int64(e.Start))
	}

	u64(int64(l.snapshotEnd))
	p.fields = b
	p.snapshots = append(p.snapshots, placedSnapshots{pos: int64(len(b)), latest: l.snapshot, start: l.startSnapshot()})
}

// A decodedCheckpoint is the contents of the checkpoint file.
type decodedCheckpoint struct {
	indexInterval    int64       // minimum bytes per index entry
	firstJournalFile journal.Seq // the journal file at which replay starts
	lastGroup        uint64      // number of the last journal group that it includes
	logs             []*Log
	shared           partSet // the parts to which the journal may refer; set by loadCheckpoint
}

// A payloadReader decodes a payload. After reading past the end, it sets failed and returns zeros.
type payloadReader struct {
	rest   []byte
	next   []Part // the parts of a checkpoint that follow rest. Only a snapshot spans parts.
	failed bool
}

// take consumes n bytes. If there are too few, it returns 8 to 16 zeros: enough for any integer, but never
// an allocation of a corrupt length.
func (r *payloadReader) take(n int) []byte {
	if len(r.rest) == 0 && n > 0 && len(r.next) > 0 {
		r.rest, r.next = r.next[0].Data, r.next[1:]
	}
	if n < 0 || n > len(r.rest) {
		r.rest, r.next, r.failed = nil, nil, true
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

func (r *payloadReader) offset() record.Offset { return record.Offset(r.i64()) }

// snapshot consumes a length and that many bytes. It keeps the shared parts among them, and copies the rest.
func (r *payloadReader) snapshot() (parts []Part) {
	for n := int(r.u32()); n != 0 && !r.failed; n -= len(parts[len(parts)-1].Data) {
		switch {
		case len(r.rest) > 0 || len(r.next) == 0:
			parts = append(parts, Part{Data: slices.Clone(r.take(min(n, max(len(r.rest), 1))))})
		case r.next[0].IsShared() && len(r.next[0].Data) <= n:
			parts, r.next = append(parts, r.next[0]), r.next[1:]
		default:
			parts = append(parts, Part{Data: slices.Clone(r.take(min(n, max(len(r.next[0].Data), 1))))})
		}
	}
	return parts
}

// takeRest consumes all remaining bytes. It returns nil if there are none.
func (r *payloadReader) takeRest() []byte {
	if len(r.rest) == 0 {
		return nil
	}
	return r.take(len(r.rest))
}

func (id LogID) appendTo(b []byte) []byte {
	return binary.BigEndian.AppendUint32(append(b, id.Topic[:]...), uint32(id.Partition))
}

func (r *payloadReader) logID() (id LogID) {
	copy(id.Topic[:], r.take(len(id.Topic)))
	id.Partition = int32(r.u32())
	return id
}

var errMalformedCheckpoint = errors.New("malformed checkpoint")

// decodeCheckpoint parses a full checkpoint of any supported version, whose first part is b. It also sets s.indexInterval and
// s.upgraded.
func (s *logSet) decodeCheckpoint(b []byte, more ...Part) (decodedCheckpoint, error) {
	r := &payloadReader{rest: b, next: more}
	version := r.u32()
	if version < 1 || version > watermarkVersion || version == incrementalVersion {
		return decodedCheckpoint{}, fmt.Errorf("%w: version %d, but this release reads 1 to %d; use the release that wrote it",
			errMalformedCheckpoint, version, partsVersion)
	}
	c := decodedCheckpoint{indexInterval: r.i64(), firstJournalFile: journal.Seq(r.i64()), lastGroup: uint64(r.i64())}
	s.indexInterval = c.indexInterval
	for n := r.u32(); n > 0 && !r.failed; n-- {
		c.logs = append(c.logs, s.decodeLog(r, version))
	}
	if r.failed || len(r.rest)+len(r.next) > 0 {
		return decodedCheckpoint{}, errMalformedCheckpoint
	}
	return c, nil
}

// decodeLog is the inverse of addLog and addCleanupState. It sets each segment's verifyBelow to
// its size, so that the stored bytes are verified before they are first served.
func (s *logSet) decodeLog(r *payloadReader, version uint32) *Log {
	id := r.logID()
	v := &logState{start: r.offset(), end: r.offset(), generation: r.u32()}
	if r.u8() != 0 {
		v.damage = &CorruptionError{File: string(r.bytes()), Pos: r.i64(), What: string(r.bytes())}
	}
	for n := r.u32(); n > 0 && !r.failed; n-- {
		seg := s.newSegment(id, r.offset(), r.u32())
		seg.size = r.i64()
		seg.next = r.offset()
		seg.numEntries = r.i64()
		seg.maxTime = record.Timestamp(r.i64())
		seg.verifyBelow = seg.size
		v.sealed = append(v.sealed, seg)
	}

	v.active = s.newSegment(id, r.offset(), r.u32())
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
	v.openRun.firstOffset = r.offset()
	v.openRun.pos = r.i64()
	v.openRun.framesCRC = r.u32()

	for n := r.u32(); n > 0 && !r.failed; n-- {
		v.epochs = append(v.epochs, EpochStart{record.LeaderEpoch(r.u32()), r.offset()})
	}

	l := &Log{state: v, snapshotEnd: r.offset()}
	if mark := decodeMark(v.damage); mark != nil {
		l.setSalvageMark(mark)
		v.damage = nil
	}
	if r.u8() != 0 {
		if l.snapshot = snapshotOfParts(r.snapshot()); l.snapshot == nil {
			l.snapshot = encodedSnapshot([]byte{})
		}
	}
	if version > 2 {
		l.setStartSnapshot(snapshotOfParts(r.snapshot()))
	}
	if version > 3 {
		v.compaction = r.compaction()
		for _, seg := range v.sealed {
			seg.times = r.times()
		}
		v.times = r.times()
	}
	if version >= watermarkVersion {
		l.watermark.update(r.offset(), v.end)
	}
	return l
}

func (t segmentTimes) appendTo(b []byte) []byte {
	return appendInts(b, t.first, t.modified, t.deleteHorizon)
}

func (c Compaction) appendTo(b []byte) []byte { return appendInts(b, c.Clean, c.Purged, c.Reach) }

func appendBool(b []byte, v bool) []byte {
	if v {
		return append(b, 1)
	}
	return append(b, 0)
}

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
	return Compaction{r.offset(), r.offset(), r.offset()}
}
