package storage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"sort"

	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// A segmentView is a segment together with its size and index state in one view. It lets readers treat
// sealed and active segments alike.
type segmentView struct {
	seg            *segment
	size           int64            // bytes
	next           record.Offset    // the offset after the last batch
	maxTime        record.Timestamp // the greatest timestamp
	entriesOnFile  int64            // entries in the index file
	pendingEntries []indexEntry     // finished entries that follow those in the file
	openRun        runBuilder       // the unfinished entry after those
	times          segmentTimes
}

// segmentAt returns the i-th segment; the active one comes last.
func (s *logState) segmentAt(i int) segmentView {
	if i < len(s.sealed) {
		seg := s.sealed[i]
		return segmentView{seg: seg, size: seg.size, next: seg.next, maxTime: seg.maxTime, entriesOnFile: seg.numEntries, times: seg.times}
	}
	return segmentView{
		seg: s.active, size: s.size, next: s.end, maxTime: s.maxTime, times: s.times,
		entriesOnFile: s.entriesOnFile, pendingEntries: s.pendingEntries, openRun: s.openRun,
	}
}

func (s *logState) numSegments() int { return len(s.sealed) + 1 }

// An indexReader reads a segment's index entries, a block at a time.
type indexReader struct {
	segmentView
	block        []byte
	firstInBlock int64        // number of the entry at the start of block
	rebuilt      []indexEntry // replaces the entries of a corrupt or unreadable index file
	readErr      error        // the I/O error of reading that file, if any
	strict       bool         // a corrupt index is an error, and is not rebuilt
}

const entriesPerBlock = 102 // 4080 bytes

func (p segmentView) newIndexReader() *indexReader { return &indexReader{segmentView: p} }

// numEntries returns the number of entries, including the unfinished run.
func (r *indexReader) numEntries() int64 {
	n := r.entriesOnFile + int64(len(r.pendingEntries))
	if r.openRun.numBatches > 0 {
		n++
	}
	return n
}

// entry returns index entry i, which must be below numEntries. Unless r.strict is set, a corrupt or unreadable
// index file is replaced in memory by entries rebuilt from the segment.
func (r *indexReader) entry(i int64) (indexEntry, error) {
	// The entries after those in the file are in memory.
	k := i - r.entriesOnFile
	switch {
	case k >= int64(len(r.pendingEntries)):
		return r.openRun.entry(r.size, r.maxTime), nil
	case k >= 0:
		return r.pendingEntries[k], nil
	}
	if r.rebuilt == nil {
		e, err := r.readEntry(i)
		if r.strict {
			return e, err
		}
		if err == nil {
			return e, nil
		}
		if isDiskError(err) {
			r.readErr = err
		}
		// Rebuild only if the entry is corrupt or the file is unreadable, and the segment is still in its
		// log.
		badIndex := errors.Is(err, errCorruptEntry) || r.readErr != nil
		if !badIndex || r.seg.gone.Load() {
			return indexEntry{}, err
		}
		if err := r.rebuild(); err != nil {
			return indexEntry{}, err
		}
	}
	return r.rebuilt[i], nil
}

// readEntry reads an entry from the index file.
func (r *indexReader) readEntry(i int64) (indexEntry, error) {
	if r.block == nil || i < r.firstInBlock || i >= r.firstInBlock+int64(len(r.block)/indexEntrySize) {
		f, err := r.seg.openIndex()
		if err != nil {
			return indexEntry{}, err
		}
		r.firstInBlock = i / entriesPerBlock * entriesPerBlock
		n := min(entriesPerBlock, r.entriesOnFile-r.firstInBlock) * indexEntrySize
		if int64(cap(r.block)) < n {
			r.block = make([]byte, n)
		}
		r.block = r.block[:n]
		if got, err := readAt(f, r.block, r.firstInBlock*indexEntrySize); int64(got) < n {
			r.block = nil
			if err == io.EOF {
				err = errCorruptEntry
			}
			return indexEntry{}, fmt.Errorf("read %s at %d: %w", r.seg.indexName(), r.firstInBlock*indexEntrySize, err)
		}
	}
	at := (i - r.firstInBlock) * indexEntrySize
	return decodeEntry(r.block[at : at+indexEntrySize])
}

// rebuild verifies the segment and recomputes its index entries. They depend only on the batches
// and the index interval, so they equal the lost ones.
func (r *indexReader) rebuild() error {
	assert.Reached("storage: corrupt index rebuilt for a read")
	// An earlier reader may have rebuilt enough entries already.
	r.rebuilt = r.seg.rebuiltIndex()
	if int64(len(r.rebuilt)) >= r.entriesOnFile {
		return nil
	}
	entries, err := r.rebuildEntries(r.indexedEnd())
	if err != nil {
		return err
	}
	r.rebuilt = entries
	r.seg.setRebuiltIndex(entries)
	return nil
}

// indexedEnd returns the end position of the batches that the index file describes.
func (p segmentView) indexedEnd() int64 {
	switch {
	case len(p.pendingEntries) > 0:
		return p.pendingEntries[0].pos
	case p.openRun.numBatches > 0:
		return p.openRun.pos
	}
	return p.size
}

// rebuildEntries verifies the batches before the byte position end, which must be p.indexedEnd, and returns the
// entries that the index file should have.
func (p segmentView) rebuildEntries(end int64) ([]indexEntry, error) {
	// Appending the batches to a scratch log produces the same entries as the original appends.
	s := newLogState(&segment{base: p.seg.base})
	if err := p.eachVerifiedBatch(end, func(b record.Batch) { s.addBatch(b, p.seg.indexInterval) }); err != nil {
		return nil, err
	}
	s.finishRun()
	if int64(len(s.pendingEntries)) != p.entriesOnFile {
		return nil, p.recordDamage(0, end, fmt.Errorf("rebuilt index has %d entries, want %d", len(s.pendingEntries), p.entriesOnFile))
	}
	p.seg.setIntact(0, end)
	return s.pendingEntries, nil
}

// eachVerifiedBatch visits the batches before the position end. It checks their CRCs and offsets without the index.
func (p segmentView) eachVerifiedBatch(end int64, visit func(record.Batch)) error {
	f, err := p.seg.open()
	if err != nil {
		return err
	}
	next := p.seg.base
	w := batchCursor{file: f, name: p.seg.name(), end: end}
	for w.pos < w.end {
		b, err := w.verifiedBatch()
		if err == nil && b.BaseOffset() != next {
			err = fmt.Errorf("base offset %d, want %d", b.BaseOffset(), next)
		}
		if err != nil {
			return p.recordDamage(w.pos, w.end, err)
		}
		visit(b)
		next = b.NextOffset()
		w.pos += int64(len(b))
	}
	return nil
}

// recordDamage returns a CorruptionError for cause at pos, and remembers it for [pos, end). It returns
// ErrGone instead if the segment was dropped, and cause itself if that is an I/O error.
func (p segmentView) recordDamage(pos, end int64, cause error) error {
	if p.seg.gone.Load() {
		return ErrGone
	}
	if isDiskError(cause) {
		return cause
	}
	assert.Reached("storage: corruption found by a read")
	err := &CorruptionError{File: p.seg.name(), Pos: pos, What: cause.Error()}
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
	return n, classifyReadError(err)
}

// classifyReadError returns nil, io.EOF for a file that is too short, or an ioError.
func classifyReadError(err error) error {
	switch {
	case err == nil:
		return nil
	case err == io.EOF || isCorruptionError(err):
		return io.EOF
	}
	return &ioError{err}
}

// isCorruptionError reports whether err is or wraps a *CorruptionError.
func isCorruptionError(err error) bool { return errors.As(err, new(*CorruptionError)) }

// isDiskError reports whether err is a failed read, rather than missing or corrupt bytes.
func isDiskError(err error) bool { return !errors.Is(err, io.EOF) && errors.As(err, new(*ioError)) }

// wrapDiskError wraps a failed read in ErrUnread, and returns nil and other errors unchanged.
func wrapDiskError(err error) error {
	if isDiskError(err) {
		return fmt.Errorf("%w: %w", ErrUnread, err)
	}
	return err
}

// readFull fills buf from the segment. A file that is too short is corrupt.
func (p segmentView) readFull(buf []byte, pos int64) error {
	f, err := p.seg.open()
	if err != nil {
		return err
	}
	if n, err := f.ReadAt(buf, pos); n < len(buf) {
		return p.recordDamage(pos, pos+int64(len(buf)), fmt.Errorf("read %d of %d bytes: %w", n, len(buf), classifyReadError(err)))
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
	i := min(max(guess, 0), n-1)
	for step := int64(1); low <= i && i < high; step *= 2 {
		if f(i) {
			high = i
			i -= step
		} else {
			low = i + 1
			i += step
		}
	}
	return low + int64(sort.Search(int(high-low), func(k int) bool { return f(low + int64(k)) }))
}

// locate finds the entry of the run that holds offset, which is in the segment.
func (r *indexReader) locate(offset record.Offset) (int64, indexEntry, error) {
	var err error
	n := r.numEntries()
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
		return err != nil || e.firstOffset > offset
	}) - 1
	if err != nil {
		return 0, indexEntry{}, err
	}
	if i < 0 {
		return 0, indexEntry{}, r.recordDamage(0, r.size, fmt.Errorf("no index entry for offset %d", offset))
	}
	e, err := r.entry(i)
	return i, e, err
}

// firstWhere returns the first entry for which a monotonic condition holds, or numEntries if none does.
func (r *indexReader) firstWhere(holds func(indexEntry) bool) (i int64, found indexEntry, err error) {
	i = int64(sort.Search(int(r.numEntries()), func(i int) bool {
		e, entryErr := r.entry(int64(i))
		if entryErr != nil {
			err = entryErr
			return true
		}
		if !holds(e) {
			return false
		}
		found = e
		return true
	}))
	return i, found, err
}

// lastWithin returns the last entry from i on whose run ends at or before both the position end and
// the offset limit, or i-1 if there is none.
func (r *indexReader) lastWithin(i, end int64, limit record.Offset) (int64, error) {
	var err error
	n := r.numEntries()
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
			next = e.firstOffset
		}
		return next > limit
	})
	return i + k - 1, err
}

// A batchCursor steps through the batches of a file by their headers. Its methods read at pos without advancing:
// the caller adds the batch's size to pos.
type batchCursor struct {
	file   vfs.File
	name   string
	pos    int64 // of the next batch
	end    int64 // position at which reading stops
	buf    []byte
	bufPos int64 // position of buf

	readAheadBytes int64       // bytes read at once, if more than minReadBytes
	readAheadEnd   int64       // position at which reading ahead stops, if beyond end
	marker         *reusedFile // set by a salvage, to skip a stale tail
}

const (
	minReadBytes    = 4 << 10   // minimum size of a read
	streamReadBytes = 256 << 10 // the same for a caller that reads whole batches
)

// header returns the next batch's header, as a Batch without records, and the batch's size. It
// checks that the batch ends at or before w.end.
func (w *batchCursor) header() (record.Batch, int64, error) {
	h, err := w.peek(record.HeaderSize)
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
func (w *batchCursor) batch() (record.Batch, error) {
	_, size, err := w.header()
	if err != nil {
		return nil, err
	}
	b, err := w.peek(size)
	return record.Batch(b), err
}

// verifiedBatch is like batch, but also checks the CRC.
func (w *batchCursor) verifiedBatch() (record.Batch, error) {
	b, err := w.batch()
	if err == nil {
		_, _, err = record.Cut(b)
	}
	return b, err
}

// peek returns the n bytes at w.pos without advancing. It reads ahead into w.buf.
func (w *batchCursor) peek(n int64) ([]byte, error) {
	if off := w.pos - w.bufPos; off >= 0 && off+n <= int64(len(w.buf)) {
		return w.buf[off : off+n : off+n], nil
	}
	want := min(max(n, minReadBytes, w.readAheadBytes), max(w.end, w.readAheadEnd)-w.pos)
	if want < n {
		return nil, fmt.Errorf("%w: %d bytes left", record.ErrCorrupt, want)
	}
	if int64(cap(w.buf)) < want {
		w.buf = make([]byte, want)
	}
	w.buf = w.buf[:want]
	w.bufPos = w.pos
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
	const lengthAt, uncountedBytes = 8, 12
	length := int64(int32(binary.BigEndian.Uint32(h[lengthAt:])))
	size := length + uncountedBytes
	if size < record.HeaderSize {
		return 0, fmt.Errorf("%w: length %d", record.ErrCorrupt, length)
	}
	return size, nil
}
