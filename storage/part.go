package storage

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

// A part is one segment as one view sees it.
type part struct {
	seg     *segment
	size    int64
	next    record.Offset
	maxTime record.Timestamp
	indexed int64 // entries in the index file
	pending []indexEntry
	run     run
	times   segmentTimes
}

// part is the i-th segment; the active one comes last.
func (s *snapshot) part(i int) part {
	if i < len(s.segments) {
		g := s.segments[i]
		return part{seg: g, size: g.size, next: g.next, maxTime: g.maxTime, indexed: g.entries, times: g.times}
	}
	return part{s.active, s.size, s.end, s.maxTime, s.indexed, s.pending, s.run, s.times}
}

func (s *snapshot) parts() int { return len(s.segments) + 1 }

// An indexReader reads a part's entries, a block at a time.
type indexReader struct {
	part
	block   []byte
	first   int64        // entry at the start of block
	rebuilt []indexEntry // in place of the file's entries, which are damaged, or
	unread  error        // why the disk does not give them
	strict  bool         // a corrupt index is an error, and is not rebuilt
}

const blockEntries = 102 // 4080 bytes

func (p part) reader() *indexReader { return &indexReader{part: p} }

// total is how many entries there are, the unfinished run included.
func (r *indexReader) total() int64 {
	n := r.indexed + int64(len(r.pending))
	if r.run.batches > 0 {
		n++
	}
	return n
}

func (r *indexReader) entry(i int64) (indexEntry, error) {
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

// rebuild makes the entries anew from the segment, which is checked on the way.
// Entries depend on nothing but the batches and the interval, so these are the
// ones that were lost.
func (r *indexReader) rebuild() error {
	assert.Reached("storage: corrupt index rebuilt for a read")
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

// indexedEnd is where the batches end that the index file describes.
func (p part) indexedEnd() int64 {
	switch {
	case len(p.pending) > 0:
		return p.pending[0].pos
	case p.run.batches > 0:
		return p.run.pos
	}
	return p.size
}

// scan checks the segment up to end and returns the entries it should have.
func (p part) scan(end int64) ([]indexEntry, error) {
	f, err := p.seg.open()
	if err != nil {
		return nil, err
	}
	s := newSnapshot(&segment{base: p.seg.base})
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

// damaged turns what is wrong at pos into a DamageError, remembered for [pos, end),
// unless it is an error of the disk or the bytes are legally gone.
func (p part) damaged(pos, end int64, cause error) error {
	if p.seg.gone.Load() {
		return ErrGone
	}
	if isDiskError(cause) {
		return cause
	}
	assert.Reached("storage: corruption found by a read")
	err := &DamageError{File: p.seg.name(), Pos: pos, What: cause.Error()}
	p.seg.setBroken(pos, end, err)
	return err
}

// An ioError is the disk's, as opposed to what the bytes say.
type ioError struct{ error }

func (e *ioError) Unwrap() error { return e.error }

// readAt reads, and tries once more if the disk fails: if that was for a moment
// nobody need hear of it. Its error is io.EOF or an ioError.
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

// isDiskError tells an error of the disk from bytes that are not there or wrong.
func isDiskError(err error) bool { return !errors.Is(err, io.EOF) && errors.As(err, new(*ioError)) }

// unread makes an error of the disk that kept a log from being read one that says so.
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

// lastWithin is the last entry, from i on, that ends at most at pos end and
// offset limit; or i-1 if there is none.
func (r *indexReader) lastWithin(i, end int64, limit record.Offset) (int64, error) {
	var err error
	n := r.total()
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

// A walker steps through the batches of a file by their headers.
type walker struct {
	file vfs.File
	name string
	pos  int64 // of the next batch
	end  int64 // nothing from here on is looked at
	buf  []byte
	at   int64 // position of buf

	chunk int64 // bytes read at once, if more than walkChunk
}

const (
	walkChunk   = 4 << 10   // bytes read at once, at least
	streamChunk = 256 << 10 // the same for a caller that reads whole batches
)

// header returns the next batch's header alone, as a Batch whose records are
// missing, and its size. It checks that the batch ends in bounds.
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

// batch returns the next batch whole. It is good until the next call.
func (w *walker) batch() (record.Batch, error) {
	_, size, err := w.header()
	if err != nil {
		return nil, err
	}
	b, err := w.bytes(size)
	return record.Batch(b), err
}

// verified is batch with a checksum test.
func (w *walker) verified() (record.Batch, error) {
	b, err := w.batch()
	if err == nil {
		_, _, err = record.Cut(b)
	}
	return b, err
}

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

// batchSize is the length a header claims.
func batchSize(h []byte) (int64, error) {
	size := int64(int32(binary.BigEndian.Uint32(h[8:]))) + 12
	if size < record.HeaderSize {
		return 0, fmt.Errorf("%w: length %d", record.ErrCorrupt, size-12)
	}
	return size, nil
}
