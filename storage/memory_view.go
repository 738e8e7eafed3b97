package storage

import (
	"bytes"
	"errors"
	"fmt"
	"math"

	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// This file gives batches that are in memory the read methods of a log, by presenting them as a View with one segment.
// Tiered storage uses it to serve batches that it has downloaded.
//
// DescribeBatches computes their positions and index once, and MemoryView builds the view from that description. A
// description is an outline, the encoded offsets, epochs and batch positions of a View (see outline.go), followed by
// the index entries. There is no index file, so the view keeps all entries in pendingEntries.

// memoryIndexInterval is the index interval of a view in memory, in bytes.
const memoryIndexInterval = 32 << 10

// DescribeBatches returns the description of batches for MemoryView. They must be consecutive and verified, there must
// be at least one, and they must fit in a segment.
func DescribeBatches(batches []record.Batch) ([]byte, error) {
	s := newLogState(&segment{base: batches[0].BaseOffset()})
	for _, b := range batches {
		if s.rollsBySize(b, math.MaxInt64) {
			return nil, fmt.Errorf("the batches from offset %d to %d do not fit in a segment", s.start, b.NextOffset())
		}
		// A log on disk keeps the positions of only its last batches in tail. Keep all, so that Find always succeeds.
		s.tail = append(s.tail, tailEntry{uint32(b.BaseOffset() - s.start), uint32(s.size)})
		s.openRun.add(b, s.size) // the run of batches that the next index entry will cover
		s.advanceEnd(b, int64(len(b)), memoryIndexInterval)
		if b.Count() == 0 {
			// View.MayHaveGaps expects batches without records only below Reach, where compaction may have been.
			s.compaction.Reach = s.end
		}
	}
	s.finishRun()
	return append(s.appendWholeOutline(nil), encodeEntries(s.pendingEntries)...), nil
}

// MemoryView returns a view of batches that are in memory, and does not read them. data is their concatenation, and
// description the result of DescribeBatches. name identifies them in errors.
func MemoryView(id LogID, name string, description, data []byte) (View, error) {
	r := outlineReader{rest: description}
	s := r.readWhole(id)
	for ; len(r.rest) > 0; r.rest = r.rest[indexEntrySize:] {
		e, err := decodeEntry(r.rest)
		if err != nil {
			return View{}, fmt.Errorf("%s: %w", name, err)
		}
		s.pendingEntries = append(s.pendingEntries, e)
	}
	if r.failed || s.size != int64(len(data)) {
		return View{}, fmt.Errorf("%s: %w", name, errMalformedOutline)
	}
	s.active.file.Store(new(vfs.File(&memoryFile{data, name})))
	return View{s}, nil
}

// From returns the view without its records below start, which must be at most v.End().
func (v View) From(start record.Offset) View {
	if start <= v.Start() {
		return v
	}
	after, _ := v.state.withStartOffset(start)
	return View{after}
}

// InMemory returns the region with data, a copy of its bytes, in place of its file.
func (r Region) InMemory(data []byte) Region {
	r.File, r.Pos = &memoryFile{data, "a copy in memory"}, 0
	return r
}

// A memoryFile is a read-only segment in memory.
type memoryFile struct {
	data []byte
	name string
}

// Bytes lets a host send the file without a copy.
func (f memoryFile) Bytes() []byte { return f.data }

func (f memoryFile) ReadAt(p []byte, pos int64) (int, error) {
	return bytes.NewReader(f.data).ReadAt(p, pos)
}

func (f memoryFile) Name() string                     { return f.name }
func (f memoryFile) Size() (int64, error)             { return int64(len(f.data)), nil }
func (memoryFile) WriteAt([]byte, int64) (int, error) { return 0, errors.ErrUnsupported }
func (memoryFile) Truncate(int64) error               { return errors.ErrUnsupported }
func (memoryFile) Sync() error                        { return nil }
func (memoryFile) Close() error                       { return nil }
