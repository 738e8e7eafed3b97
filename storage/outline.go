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

var errOutline = errors.New("malformed log outline")

// AppendOutline appends v's outline to b. before is the view of the log's previous outline, or the
// zero View.
func (v View) AppendOutline(b []byte, before View) []byte {
	s := v.s
	switch {
	case s == before.s:
		return append(b, outlineSame)
	case s == nil:
		return append(b, outlineNone)
	}
	more := s.since(before.s)
	if len(more) == 0 {
		return s.appendWhole(append(b, outlineWhole))
	}
	b = binary.AppendUvarint(b, outlineGrown+uint64(len(more)-1))
	// more has the start of each new batch: its offset relative to the segment (delta) and its byte
	// position (pos). Store how far each of them advances to the next batch, or to the end of the log. Then
	// store the changes of the active segment's greatest timestamp and last append time.
	for i, t := range more {
		next := tailEntry{uint32(s.end - s.active.base), uint32(s.size)}
		if i+1 < len(more) {
			next = more[i+1]
		}
		b = binary.AppendUvarint(b, uint64(next.delta-t.delta))
		b = binary.AppendUvarint(b, uint64(next.pos-t.pos))
	}
	b = binary.AppendVarint(b, int64(s.maxTime-before.s.maxTime))
	return binary.AppendVarint(b, int64(s.times.modified-before.s.times.modified))
}

// since returns the positions of the batches appended to the active segment since the state before. It
// returns nil if that does not describe the whole change, so that a complete outline is needed.
func (s *logState) since(before *logState) []tailEntry {
	if before == nil || s.active != before.active || s.start != before.start || len(s.epochs) != len(before.epochs) || s.damage != before.damage {
		return nil
	}
	// A change to the sealed segments changes the length or the start of their slice, so comparing those
	// suffices.
	if s.compaction != before.compaction || s.times.first != before.times.first || s.times.horizon != before.times.horizon ||
		len(s.segments) != len(before.segments) || len(s.segments) > 0 && &s.segments[0] != &before.segments[0] {
		return nil
	}
	// s.tail has the positions of only the last batches. It must reach back to where before ended.
	i := sort.Search(len(s.tail), func(i int) bool { return int64(s.tail[i].pos) >= before.size })
	if i == len(s.tail) || int64(s.tail[i].pos) != before.size {
		return nil
	}
	return s.tail[i:]
}

// appendWhole appends a complete outline. outlineReader.whole decodes it.
func (s *logState) appendWhole(b []byte) []byte {
	num := func(n int64) { b = binary.AppendVarint(b, n) }
	num(int64(s.start))
	num(int64(s.end))
	num(int64(s.active.base))
	num(s.size)
	times := func(maxTime record.Timestamp, t segmentTimes) {
		for _, at := range [...]record.Timestamp{maxTime, t.first, t.modified, t.horizon} {
			num(int64(at))
		}
	}
	times(s.maxTime, s.times)
	num(int64(s.compaction.Clean))
	num(int64(s.compaction.Purged))
	num(int64(s.compaction.Reach))
	num(int64(len(s.segments)))
	for _, g := range s.segments {
		num(int64(g.base))
		num(int64(g.next))
		num(g.size)
		times(g.maxTime, g.times)
	}
	damaged := int64(0)
	if s.damage != nil {
		damaged = 1
	}
	num(damaged)
	num(int64(len(s.epochs)))
	for _, e := range s.epochs {
		num(int64(e.Epoch))
		num(int64(e.Start))
	}
	num(int64(len(s.tail)))
	for _, t := range s.tail {
		num(int64(t.delta))
		num(int64(t.pos))
	}
	return b
}

// CutOutline decodes the outline at the start of b as a view of the log id, and returns the
// remaining bytes. before is the view decoded from the log's previous outline. Such a view cannot
// read batches, and the regions that it finds have no file.
func CutOutline(b []byte, id LogID, before View) (v View, rest []byte, err error) {
	r := outlineReader{b: b}
	switch kind := r.uint(); {
	case r.bad:
	case kind == outlineSame:
		return before, r.b, nil
	case kind == outlineNone:
		return View{}, r.b, nil
	case kind == outlineWhole:
		v = View{r.whole(id)}
	case before.s != nil && before.s.damage == nil:
		v = View{r.grown(*before.s, kind-outlineGrown+1)}
	default:
		r.bad = true
	}
	if r.bad {
		return View{}, nil, fmt.Errorf("%w: log %s", errOutline, id)
	}
	return v, r.b, nil
}

// An outlineReader decodes an outline. After reading past the end, it sets bad and returns zeros.
type outlineReader struct {
	b   []byte
	bad bool
}

func (r *outlineReader) uint() uint64 {
	n, size := binary.Uvarint(r.b)
	if size <= 0 {
		r.b, r.bad = nil, true
		return 0
	}
	r.b = r.b[size:]
	return n
}

func (r *outlineReader) int() int64 {
	n, size := binary.Varint(r.b)
	if size <= 0 {
		r.b, r.bad = nil, true
		return 0
	}
	r.b = r.b[size:]
	return n
}

// count returns n, the number of elements that follow, or 0 if the input is too short for them. Every
// element takes at least two bytes.
func (r *outlineReader) count(n uint64) int {
	if n > uint64(len(r.b)/2) {
		r.b, r.bad = nil, true
		return 0
	}
	return int(n)
}

// grown decodes the sizes of appended batches and applies them to s, a copy of the previous state.
func (r *outlineReader) grown(s logState, batches uint64) *logState {
	for range r.count(batches) {
		s.addTail(s.end)
		s.end += record.Offset(r.uint())
		s.size += int64(r.uint())
	}
	s.maxTime += r.time()
	s.times.modified += r.time()
	return &s
}

func (r *outlineReader) time() record.Timestamp { return record.Timestamp(r.int()) }

func (r *outlineReader) whole(id LogID) *logState {
	s := &logState{log: id, start: record.Offset(r.int()), end: record.Offset(r.int())}
	s.active = &segment{log: id, base: record.Offset(r.int())}
	// View.Find requires the active segment to have a file, so it gets a placeholder.
	s.active.file.Store(new(vfs.File))
	s.size = r.int()
	s.maxTime, s.times = r.time(), segmentTimes{r.time(), r.time(), r.time()}
	s.compaction = Compaction{record.Offset(r.int()), record.Offset(r.int()), record.Offset(r.int())}
	for range r.count(uint64(r.int())) {
		s.segments = append(s.segments, &segment{
			log: id, base: record.Offset(r.int()), next: record.Offset(r.int()), size: r.int(),
			maxTime: r.time(), times: segmentTimes{r.time(), r.time(), r.time()},
		})
	}
	if r.int() != 0 {
		s.damage = &DamageError{What: "corrupt when the log outline was recorded"}
	}
	for range r.count(uint64(r.int())) {
		s.epochs = append(s.epochs, EpochStart{record.LeaderEpoch(r.int()), record.Offset(r.int())})
	}
	for range r.count(uint64(r.int())) {
		s.tail = append(s.tail, tailEntry{uint32(r.int()), uint32(r.int())})
	}
	return s
}
