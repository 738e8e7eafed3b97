package storage

// A partition snapshot may hold millions of producers, and appends wait for the log writer. The log writer therefore
// neither encodes nor copies the snapshots of a checkpoint, and only notes where they belong.

import (
	"encoding/binary"
	"slices"
	"sync"
)

// A lazySnapshot is a partition snapshot that is encoded at its first use, on any goroutine. Nil means none.
type lazySnapshot struct {
	once       sync.Once
	knownBytes uint32 // the size of the parts that are not shared, before that use
	encode     func() []Part
	encoded    []Part
	// savedBy is the first checkpoint that has the snapshot, or 0 if it comes from recovery or is in the journal.
	savedBy checkpointNumber
}

func encodedSnapshot(data []byte) *lazySnapshot { return snapshotOfParts(plainParts(data)) }

func snapshotOfParts(parts []Part) *lazySnapshot {
	if parts == nil {
		return nil
	}
	s := &lazySnapshot{encoded: parts}
	for _, p := range parts {
		if !p.IsShared() {
			s.knownBytes += uint32(len(p.Data))
		}
	}
	return s
}

// lazy returns a snapshot that the given checkpoint is the first to save.
func (s Snapshot) lazy(savedBy checkpointNumber) *lazySnapshot {
	if s.Data == nil && s.EncodeParts == nil {
		return nil
	}
	return &lazySnapshot{knownBytes: uint32(len(s.Data)), encode: s.parts, savedBy: savedBy}
}

func (s *lazySnapshot) parts() []Part {
	if s == nil {
		return nil
	}
	s.once.Do(func() {
		if s.encode != nil {
			s.encoded, s.encode = s.encode(), nil
		}
	})
	return s.encoded
}

func (s *lazySnapshot) bytes() []byte { return joinParts(s.parts()) }

// A checkpointPayload is the contents of a checkpoint file.
type checkpointPayload struct {
	fields    []byte // everything but the snapshots
	snapshots []placedSnapshots

	shared []byteRange // the shared parts of fields, ascending
}

// placedSnapshots are the two snapshots of a log, which belong at a position in checkpointPayload.fields.
type placedSnapshots struct {
	pos           int64
	latest, start *lazySnapshot
}

// endItem notes that an item of a list, which begins at an offset of the log, ends at pos in the fields. About one in 16
// items ends a shared part. The offset decides which, so that a part stays the same when the list changes elsewhere.
// from is where the current part of this list begins, or 0 before the first. The result is its next value.
func (p *checkpointPayload) endItem(from, pos int, offset int64) int {
	const goldenRatio = 0x9e3779b97f4a7c15 // a multiplicative hash
	if uint64(offset)*goldenRatio>>60 != 0 {
		return from
	}
	if from > 0 {
		p.shared = append(p.shared, byteRange{int64(from), int64(pos)})
	}
	return pos
}

// knownBytes returns the size of the payload, without shared parts and the output of any Snapshot.EncodeParts.
func (p *checkpointPayload) knownBytes() int64 {
	const flagBytes, lengthBytes = 1, 4
	size := int64(len(p.fields))
	for _, r := range p.shared {
		size -= r.to - r.from
	}
	for _, s := range p.snapshots {
		size += flagBytes + lengthBytes
		if s.start != nil {
			size += int64(s.start.knownBytes)
		}
		if s.latest != nil {
			size += lengthBytes + int64(s.latest.knownBytes)
		}
	}
	return size
}

// parts encodes the snapshots, and returns the parts whose concatenation is the payload.
func (p *checkpointPayload) parts() []Part {
	const partsPerLog = 5
	parts, from, shared := make([]Part, 0, partsPerLog*len(p.snapshots)+2*len(p.shared)+1), int64(0), p.shared
	addFields := func(to int64) {
		for ; len(shared) > 0 && shared[0].to <= to; from, shared = shared[0].to, shared[1:] {
			parts = append(parts, Part{Data: p.fields[from:shared[0].from]}, SharedPart(p.fields[shared[0].from:shared[0].to]))
		}
		parts, from = append(parts, Part{Data: p.fields[from:to]}), to
	}
	addSnapshot := func(prefix []byte, snapshot []Part) {
		parts = append(parts, Part{Data: binary.BigEndian.AppendUint32(prefix, uint32(partsSize(snapshot)))})
		parts = append(parts, snapshot...)
	}
	for _, s := range p.snapshots {
		addFields(s.pos)
		if latest := s.latest.parts(); latest != nil {
			addSnapshot(appendBool(nil, true), latest)
		} else {
			parts = append(parts, Part{Data: appendBool(nil, false)})
		}
		addSnapshot(nil, s.start.parts())
	}
	addFields(int64(len(p.fields)))
	return slices.DeleteFunc(parts, func(p Part) bool { return len(p.Data) == 0 })
}

// encodeCheckpoint returns the slices whose concatenation is the file's payload. That has partsVersion if any part is shared.
func encodeCheckpoint(parts []Part) (encoded [][]byte) {
	if slices.ContainsFunc(parts, Part.IsShared) {
		return slices.Insert(encodeParts(parts), 0, binary.BigEndian.AppendUint32(nil, partsVersion))
	}
	encoded = make([][]byte, len(parts))
	for i, p := range parts {
		encoded[i] = p.Data
	}
	return encoded
}

// checkpointParts reverses encodeCheckpoint. It returns at least one part, which is empty if the payload is malformed.
func checkpointParts(payload []byte) []Part {
	r := &payloadReader{rest: payload}
	if r.u32() != partsVersion {
		return []Part{{Data: payload}}
	}
	if parts := r.parts(); !r.failed && len(parts) > 0 && !parts[0].IsShared() {
		return parts
	}
	return []Part{{}}
}
