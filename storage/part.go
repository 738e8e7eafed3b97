package storage

// This file reads one segment and its index. The index is sparse: each entry describes a run, which is the
// consecutive batches that fill one index interval.

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"sort"

	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// A part is a segment together with its size and index state in one view. It lets readers treat
// sealed and active segments alike.
type part struct {
	seg     *segment
	size    int64            // bytes
	next    record.Offset    // the offset after the last batch
	maxTime record.Timestamp // the greatest timestamp
	indexed int64            // entries in the index file
	pending []indexEntry     // finished entries that follow those in the file
	run     run              // the unfinished entry after those
	times   segmentTimes
}

// part returns the i-th segment; the active one comes last.
func (s *logState) part(i int) part {
	if i < len(s.segments) {
		g := s.segments[i]
		return part{seg: g, size: g.size, next: g.next, maxTime: g.maxTime, indexed: g.entries, times: g.times}
	}
	return part{s.active, s.size, s.end, s.maxTime, s.indexed, s.pending, s.run, s.times}
}

func (s *logState) parts() int { return len(s.segments) + 1 }

// An indexReader reads a part's entries, a block at a time.
type indexReader struct {
	part
	block   []byte
	first   int64        // number of the entry at the start of block
	rebuilt []indexEntry // replaces the entries of a corrupt or unreadable index file
	unread  error        // the I/O error of reading that file, if any
	strict  bool         // a corrupt index is an error, and is not rebuilt
}

const blockEntries = 102 // 4080 bytes

func (p part) reader() *indexReader { return &indexReader{part: p} }

// total returns the number of entries, including the unfinished run.
func (r *indexReader) total() int64 {
	n := r.indexed + int64(len(r.pending))
	if r.run.batches > 0 {
		n++
	}
	return n
}

// entry returns index entry i, which must be below total. Unless r.strict is set, a corrupt or unreadable
// index file is replaced in memory by entries rebuilt from the segment.
func (r *indexReader) entry(i int64) (indexEntry, error) {
	// The entries after those in the file are in memory.
	switch k := i - r.indexed; {
	case k >= int64(len(r.pending)):
		return r.run.finished(r.size, r.maxTime), nil
	case k >= 0:
		return r.pending[k], nil
	}
	if r.rebuilt == nil {
		e, err := r.load(i)
		if r.strict {
			return e, err
		}
		if err == nil {
			return e, nil
		}
		if isDiskError(err) {
			r.unread = err
		}
		// Rebuild only if the entry is corrupt or the file is unreadable, and the segment is still in its
		// log.
		if !errors.Is(err, errEntry) && r.unread == nil || r.seg.gone.Load() {
			return indexEntry{}, err
		}
		if err := r.rebuild(); err != nil {
			return indexEntry{}, err
		}
	}
	return r.rebuilt[i], nil
}

// load reads an entry from the index file.
func (r *indexReader) load(i int64) (indexEntry, error) {
	if r.block == nil || i < r.first || i >= r.first+int64(len(r.block)/entrySize) {
		f, err := r.seg.openIndex()
		if err != nil {
			return indexEntry{}, err
		}
		r.first = i / blockEntries * blockEntries
		n := min(blockEntries, r.indexed-r.first) * entrySize
		if int64(cap(r.block)) < n {
			r.block = make([]byte, n)
		}
		r.block = r.block[:n]
		if got, err := readAt(f, r.block, r.first*entrySize); int64(got) < n {
			r.block = nil
			if err == io.EOF {
				err = errEntry
			}
			return indexEntry{}, fmt.Errorf("read %s at %d: %w", r.seg.indexName(), r.first*entrySize, err)
		}
	}
	at := (i - r.first) * entrySize
	return decodeEntry(r.block[at : at+entrySize])
}

// rebuild verifies the segment and recomputes its index entries. They depend only on the batches
// and the index interval, so they equal the lost ones.
func (r *indexReader) rebuild() error {
	assert.Reached("storage: corrupt index rebuilt for a read")
	// An earlier reader may have rebuilt enough entries already.
	r.rebuilt = r.seg.rebuiltIndex()
	if int64(len(r.rebuilt)) >= r.indexed {
		return nil
	}
	entries, err := r.scan(r.indexedEnd())
	if err != nil {
		return err
	}
	r.rebuilt = entries
	r.seg.setRebuiltIndex(entries)
	return nil
}

// indexedEnd returns the end position of the batches that the index file describes.
func (p part) indexedEnd() int64 {
	switch {
	case len(p.pending) > 0:
		return p.pending[0].pos
	case p.run.batches > 0:
		return p.run.pos
	}
	return p.size
}

// scan verifies the batches before the byte position end, which must be p.indexedEnd, and returns the
// entries that the index file should have.
func (p part) scan(end int64) ([]indexEntry, error) {
	f, err := p.seg.open()
	if err != nil {
		return nil, err
	}
	// Appending the batches to a scratch log produces the same entries as the original appends, in
	// s.pending.
	s := newLogState(&segment{base: p.seg.base})
	w := walker{file: f, name: p.seg.name(), end: end}
	for w.pos < end {
		b, err := w.batch()
		if err == nil {
			_, _, err = record.Cut(b)
		}
		if err == nil && b.BaseOffset() != s.end {
			err = fmt.Errorf("base offset %d, want %d", b.BaseOffset(), s.end)
		}
		if err != nil {
			return nil, p.damaged(w.pos, end, err)
		}
		s.add(b, p.seg.interval)
		w.pos += int64(len(b))
	}
	s.finishRun()
	if int64(len(s.pending)) != p.indexed {
		return nil, p.damaged(0, end, fmt.Errorf("rebuilt index has %d entries, want %d", len(s.pending), p.indexed))
	}
	p.seg.setIntact(0, end)
	return s.pending, nil
}

// damaged returns a DamageError for cause at pos, and remembers it for [pos, end). It returns
// ErrGone instead if the segment was dropped, and cause itself if that is an I/O error.
func (p part) damaged(pos, end int64, cause error) error {
	if p.seg.gone.Load() {
		return ErrGone
	}
	if isDiskError(cause) {
		return cause
	}
	assert.Reached("storage: corruption found by a read")
	err := &DamageError{File: p.seg.name(), Pos: pos, What: cause.Error()}
	p.seg.setCorrupt(pos, end, err)
	return err
}

// An ioError is a failed read, as opposed to corrupt contents.
type ioError struct{ error }

func (e *ioError) Unwrap() error { return e.error }

// readAt reads, and retries once so that a transient failure is not reported. Its error is io.EOF
// or an ioError.
func readAt(f vfs.File, b []byte, pos int64) (int, error) {
	n, err := f.ReadAt(b, pos)
	if err != nil && err != io.EOF {
		n, err = f.ReadAt(b, pos)
	}
	if err != nil && err != io.EOF {
		err = &ioError{err}
	}
	return n, err
}

// isDiskError reports whether err is a failed read, rather than missing or corrupt bytes.
func isDiskError(err error) bool { return !errors.Is(err, io.EOF) && errors.As(err, new(*ioError)) }

// unread wraps a failed read in ErrUnread, and returns nil and other errors unchanged.
func unread(err error) error {
	if isDiskError(err) {
		return fmt.Errorf("%w: %w", ErrUnread, err)
	}
	return err
}

// readFull fills buf from the segment. A file that is too short is corrupt.
func (p part) readFull(buf []byte, pos int64) error {
	f, err := p.seg.open()
	if err != nil {
		return err
	}
	if n, err := f.ReadAt(buf, pos); n < len(buf) {
		if err != io.EOF {
			err = &ioError{err}
		}
		return p.damaged(pos, pos+int64(len(buf)), fmt.Errorf("read %d of %d bytes: %w", n, len(buf), err))
	}
	return nil
}

// searchNear is sort.Search over [0, n), starting at a guess. A good guess keeps the
// search within one block of the index.
func searchNear(n, guess int64, f func(int64) bool) int64 {
	if n == 0 {
		return 0
	}
	low, high := int64(0), n // f is false below low, and true from high on
	// Probe at doubling distances from the guess, until a probe falls outside [low, high).
	for i, step := min(max(guess, 0), n-1), int64(1); low <= i && i < high; step *= 2 {
		if f(i) {
			high, i = i, i-step
		} else {
			low, i = i+1, i+step
		}
	}
	return low + int64(sort.Search(int(high-low), func(k int) bool { return f(low + int64(k)) }))
}

// locate finds the entry of the run that holds offset, which is in the part.
func (r *indexReader) locate(offset record.Offset) (int64, indexEntry, error) {
	var err error
	n := r.total()
	// Guess as if every run had the same number of offsets. The search finds the first entry that starts
	// after offset, so the one before that holds it. After an error the function returns true, to end the
	// search.
	guess := n * int64(offset-r.seg.base) / max(int64(r.next-r.seg.base), 1)
	i := searchNear(n, guess, func(i int64) bool {
		if err != nil {
			return true
		}
		var e indexEntry
		e, err = r.entry(i)
		return err != nil || e.first > offset
	}) - 1
	if err != nil {
		return 0, indexEntry{}, err
	}
	if i < 0 {
		return 0, indexEntry{}, r.damaged(0, r.size, fmt.Errorf("no index entry for offset %d", offset))
	}
	e, err := r.entry(i)
	return i, e, err
}

// firstWhere returns the first entry for which a monotonic condition holds, or total if none does.
func (r *indexReader) firstWhere(holds func(indexEntry) bool) (i int64, found indexEntry, err error) {
	i = int64(sort.Search(int(r.total()), func(i int) bool {
		e, failed := r.entry(int64(i))
		if failed != nil {
			err = failed
		} else if holds(e) {
			found = e
			return true
		}
		return failed != nil
	}))
	return i, found, err
}

// lastWithin returns the last entry from i on whose run ends at or before both the position end and
// the offset limit, or i-1 if there is none.
func (r *indexReader) lastWithin(i, end int64, limit record.Offset) (int64, error) {
	var err error
	n := r.total()
	// Find the first entry i+k whose run exceeds a bound. A run's offsets end where the next entry's begin.
	k := searchNear(n-i, 0, func(k int64) bool {
		if err != nil {
			return true
		}
		var e indexEntry
		if e, err = r.entry(i + k); err != nil || e.end() > end {
			return true
		}
		next := r.next
		if i+k+1 < n {
			if e, err = r.entry(i + k + 1); err != nil {
				return true
			}
			next = e.first
		}
		return next > limit
	})
	return i + k - 1, err
}

// A walker steps through the batches of a file by their headers. Its methods read at pos without advancing:
// the caller adds the batch's size to pos.
type walker struct {
	file vfs.File
	name string
	pos  int64 // of the next batch
	end  int64 // position at which reading stops
	buf  []byte
	at   int64 // position of buf

	chunk int64 // bytes read at once, if more than walkChunk
}

const (
	walkChunk   = 4 << 10   // minimum size of a read
	streamChunk = 256 << 10 // the same for a caller that reads whole batches
)

// header returns the next batch's header, as a Batch without records, and the batch's size. It
// checks that the batch ends at or before w.end.
func (w *walker) header() (record.Batch, int64, error) {
	h, err := w.bytes(record.HeaderSize)
	if err != nil {
		return nil, 0, err
	}
	size, err := batchSize(h)
	if err == nil && w.pos+size > w.end {
		err = fmt.Errorf("%w: batch of %d bytes, %d left", record.ErrCorrupt, size, w.end-w.pos)
	}
	return record.Batch(h), size, err
}

// batch returns the next whole batch, which is valid until the next call.
func (w *walker) batch() (record.Batch, error) {
	_, size, err := w.header()
	if err != nil {
		return nil, err
	}
	b, err := w.bytes(size)
	return record.Batch(b), err
}

// verified is like batch, but also checks the CRC.
func (w *walker) verified() (record.Batch, error) {
	b, err := w.batch()
	if err == nil {
		_, _, err = record.Cut(b)
	}
	return b, err
}

// bytes returns the n bytes at w.pos without advancing. It reads ahead into w.buf.
func (w *walker) bytes(n int64) ([]byte, error) {
	if off := w.pos - w.at; off >= 0 && off+n <= int64(len(w.buf)) {
		return w.buf[off : off+n : off+n], nil
	}
	want := min(max(n, walkChunk, w.chunk), w.end-w.pos)
	if want < n {
		return nil, fmt.Errorf("%w: %d bytes left", record.ErrCorrupt, want)
	}
	if int64(cap(w.buf)) < want {
		w.buf = make([]byte, want)
	}
	w.buf, w.at = w.buf[:want], w.pos
	got, err := readAt(w.file, w.buf, w.pos)
	w.buf = w.buf[:got]
	if int64(got) < n {
		return nil, fmt.Errorf("read %s at %d: %w", w.name, w.pos, err)
	}
	return w.buf[:n:n], nil
}

// batchSize returns the size of a batch according to its header.
func batchSize(h []byte) (int64, error) {
	// The length field follows the 8-byte base offset, and counts neither that nor its own 4 bytes.
	size := int64(int32(binary.BigEndian.Uint32(h[8:]))) + 12
	if size < record.HeaderSize {
		return 0, fmt.Errorf("%w: length %d", record.ErrCorrupt, size-12)
	}
	return size, nil
}
