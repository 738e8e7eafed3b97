package storage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"sort"

	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// This file encodes outlines. An outline is the in-memory part of a View: its offsets, leader epochs and
// segment sizes, and the positions of its last batches. A node can record the events that it handles, so
// that they can be replayed for debugging. Job results contain views, and the recording stores those as
// outlines, so that the replay needs none of the log's files.
//
// Successive views of a log mostly differ by a few appended batches. An outline is therefore encoded
// relative to the previous one of its log where possible.

// An outline starts with a varint that gives its kind. A value of outlineGrown+n means the previous view
// with n+1 batches appended.
const (
	outlineSame  = iota // the previous view
	outlineNone         // the zero View
	outlineWhole        // a complete outline follows
	outlineGrown
)

var errMalformedOutline = errors.New("malformed log outline")

// AppendOutline appends v's outline to b. before is the view of the log's previous outline, or the
// zero View.
func (v View) AppendOutline(b []byte, before View) []byte {
	s := v.state
	switch {
	case s == before.state:
		return append(b, outlineSame)
	case s == nil:
		return append(b, outlineNone)
	}
	appended := s.appendedSince(before.state)
	if len(appended) == 0 {
		return s.appendWholeOutline(append(b, outlineWhole))
	}
	b = binary.AppendUvarint(b, outlineGrown+uint64(len(appended)-1))
	// appended has the start of each new batch: its offset relative to the segment and its byte
	// position. Store how far each of them advances to the next batch, or to the end of the log. Then
	// store the changes of the active segment's greatest timestamp and last append time.
	for i, t := range appended {
		next := tailEntry{uint32(s.end - s.active.base), uint32(s.size)}
		if i+1 < len(appended) {
			next = appended[i+1]
		}
		b = binary.AppendUvarint(b, uint64(next.offsetDelta-t.offsetDelta))
		b = binary.AppendUvarint(b, uint64(next.pos-t.pos))
	}
	b = binary.AppendVarint(b, int64(s.maxTime-before.state.maxTime))
	return binary.AppendVarint(b, int64(s.times.modified-before.state.times.modified))
}

// appendedSince returns the positions of the batches appended to the active segment since the state before. It
// returns nil if that does not describe the whole change, so that a complete outline is needed.
func (s *logState) appendedSince(before *logState) []tailEntry {
	if before == nil || s.active != before.active {
		return nil
	}
	sameLogFields := s.start == before.start && len(s.epochs) == len(before.epochs) &&
		s.damage == before.damage && s.compaction == before.compaction
	sameTimes := s.times.first == before.times.first && s.times.deleteHorizon == before.times.deleteHorizon
	// A change to the sealed segments changes the length or the start of their slice, so comparing those
	// suffices.
	sameSealed := len(s.sealed) == len(before.sealed) && (len(s.sealed) == 0 || &s.sealed[0] == &before.sealed[0])
	if !sameLogFields || !sameTimes || !sameSealed {
		return nil
	}
	// s.tail has the positions of only the last batches. It must reach back to where before ended.
	i := sort.Search(len(s.tail), func(i int) bool { return int64(s.tail[i].pos) >= before.size })
	if i == len(s.tail) || int64(s.tail[i].pos) != before.size {
		return nil
	}
	return s.tail[i:]
}

// appendWholeOutline appends a complete outline. outlineReader.readWhole decodes it.
func (s *logState) appendWholeOutline(b []byte) []byte {
	putInt := func(n int64) { b = binary.AppendVarint(b, n) }
	putInt(int64(s.start))
	putInt(int64(s.end))
	putInt(int64(s.active.base))
	putInt(s.size)
	putTimes := func(maxTime record.Timestamp, t segmentTimes) {
		for _, at := range [...]record.Timestamp{maxTime, t.first, t.modified, t.deleteHorizon} {
			putInt(int64(at))
		}
	}
	putTimes(s.maxTime, s.times)
	putInt(int64(s.compaction.Clean))
	putInt(int64(s.compaction.Purged))
	putInt(int64(s.compaction.Reach))
	putInt(int64(len(s.sealed)))
	for _, seg := range s.sealed {
		putInt(int64(seg.base))
		putInt(int64(seg.next))
		putInt(seg.size)
		putTimes(seg.maxTime, seg.times)
	}
	damaged := int64(0)
	if s.damage != nil {
		damaged = 1
	}
	putInt(damaged)
	putInt(int64(len(s.epochs)))
	for _, e := range s.epochs {
		putInt(int64(e.Epoch))
		putInt(int64(e.Start))
	}
	putInt(int64(len(s.tail)))
	for _, t := range s.tail {
		putInt(int64(t.offsetDelta))
		putInt(int64(t.pos))
	}
	return b
}

// CutOutline decodes the outline at the start of b as a view of the log id, and returns the
// remaining bytes. before is the view decoded from the log's previous outline. Such a view cannot
// read batches, and the regions that it finds have no file.
func CutOutline(b []byte, id LogID, before View) (v View, rest []byte, err error) {
	r := outlineReader{rest: b}
	kind := r.uvarint()
	switch {
	case r.failed: // reported below
	case kind == outlineSame:
		return before, r.rest, nil
	case kind == outlineNone:
		return View{}, r.rest, nil
	case kind == outlineWhole:
		v = View{r.readWhole(id)}
	case before.state != nil && before.state.damage == nil:
		v = View{r.readGrown(*before.state, kind-outlineGrown+1)}
	default:
		r.failed = true
	}
	if r.failed {
		return View{}, nil, fmt.Errorf("%w: log %s", errMalformedOutline, id)
	}
	return v, r.rest, nil
}

// An outlineReader decodes an outline. After reading past the end, it sets failed and returns zeros.
type outlineReader struct {
	rest   []byte
	failed bool
}

func (r *outlineReader) uvarint() uint64 {
	n, size := binary.Uvarint(r.rest)
	if size <= 0 {
		r.rest, r.failed = nil, true
		return 0
	}
	r.rest = r.rest[size:]
	return n
}

func (r *outlineReader) varint() int64 {
	n, size := binary.Varint(r.rest)
	if size <= 0 {
		r.rest, r.failed = nil, true
		return 0
	}
	r.rest = r.rest[size:]
	return n
}

// count returns n, the number of elements that follow, or 0 if the input is too short for them. Every
// element takes at least two bytes.
func (r *outlineReader) count(n uint64) int {
	if n > uint64(len(r.rest)/2) {
		r.rest, r.failed = nil, true
		return 0
	}
	return int(n)
}

// readGrown decodes the sizes of appended batches and applies them to s, a copy of the previous state.
func (r *outlineReader) readGrown(s logState, batches uint64) *logState {
	for range r.count(batches) {
		s.addTail(s.end)
		s.end += record.Offset(r.uvarint())
		s.size += int64(r.uvarint())
	}
	s.maxTime += r.timestamp()
	s.times.modified += r.timestamp()
	return &s
}

func (r *outlineReader) timestamp() record.Timestamp { return record.Timestamp(r.varint()) }

func (r *outlineReader) readWhole(id LogID) *logState {
	s := &logState{start: record.Offset(r.varint()), end: record.Offset(r.varint())}
	s.active = &segment{log: id, base: record.Offset(r.varint())}
	// View.Find requires the active segment to have a file, so it gets a placeholder.
	s.active.file.Store(new(vfs.File))
	s.size = r.varint()
	s.maxTime = r.timestamp()
	s.times = segmentTimes{r.timestamp(), r.timestamp(), r.timestamp()}
	s.compaction = Compaction{record.Offset(r.varint()), record.Offset(r.varint()), record.Offset(r.varint())}
	for range r.count(uint64(r.varint())) {
		s.sealed = append(s.sealed, &segment{
			log: id, base: record.Offset(r.varint()), next: record.Offset(r.varint()), size: r.varint(),
			maxTime: r.timestamp(), times: segmentTimes{r.timestamp(), r.timestamp(), r.timestamp()},
		})
	}
	if r.varint() != 0 {
		s.damage = &CorruptionError{What: "corrupt when the log outline was recorded"}
	}
	for range r.count(uint64(r.varint())) {
		s.epochs = append(s.epochs, EpochStart{record.LeaderEpoch(r.varint()), record.Offset(r.varint())})
	}
	for range r.count(uint64(r.varint())) {
		s.tail = append(s.tail, tailEntry{uint32(r.varint()), uint32(r.varint())})
	}
	return s
}
