package storage

// This file reads a damaged segment for a repair, to find out which of its batches are still intact.
//
// A run is the consecutive batches that one index entry covers. The entry has their position and a checksum. The index
// may be damaged too, and the reader then tries to rebuild it from the segment. If that fails, it cannot tell where the
// runs of the lost entries begin. So it works in spans (runSpan): a span is normally one run, and otherwise all runs up
// to the next intact index entry. A caller gets a span from spanAt or seek, verifies it with read, and moves on with
// nextSpan.
//
// The reader keeps two kinds of error apart. Damage is the fault of the segment's files, and is a normal
// result. Any other error, such as a lack of file descriptors, makes the results meaningless, so the caller
// must check fatalError before it relies on them.

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"sort"
	"syscall"

	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// noPosition makes seek search by offset alone.
const noPosition int64 = -1

// readAheadBytes is how much a runReader reads at once, unless one run is longer.
const readAheadBytes = 512 << 10

// A runReader reads the runs of a segment whose files may be corrupt, short, unreadable or
// missing. It verifies every byte, whatever earlier reads have found.
type runReader struct {
	log          *logState
	part         segmentView  // the segment, with its size and index state in log
	index        *indexReader // has its own copy of the segment, so the corruption it finds is not cached
	file         vfs.File     // nil if the segment is missing
	indexMissing bool         // the index file is missing
	noRebuild    bool         // a damaged index is not rebuilt, or cannot be
	rebuilt      []indexEntry // entries recomputed from the segment, if the index is damaged

	indexDamage error // the first damage found in the index
	err         error // the first error that is not evidence of corruption

	buf    []byte // bytes read ahead from file
	bufPos int64  // position of buf in file
}

// A runSpan is one run, or the runs up to the next intact index entry.
type runSpan struct {
	indexEntry               // only firstOffset is valid unless hasEntry
	hasEntry   bool          // the span is exactly the run of an intact entry
	next       record.Offset // the offset after the span
	nextEntry  int64         // number of the index entry that begins the next span
}

// viaPageCache returns f unchanged, so that reads use the page cache. It is the alternative to vfs.Uncached as an
// argument of newRunReader.
func viaPageCache(f vfs.File) vfs.File { return f }

// isFileFault reports whether an error is the fault of the file that was read.
func isFileFault(err error) bool {
	return isCorruptionError(err) || errors.Is(err, errCorruptEntry) || errors.Is(err, fs.ErrNotExist) ||
		errors.Is(err, io.EOF) || errors.Is(err, syscall.EIO)
}

// newRunReader returns a reader of a segment. wrap is viaPageCache or vfs.Uncached.
func (s *logState) newRunReader(p segmentView, wrap func(vfs.File) vfs.File) *runReader {
	r := &runReader{log: s, part: p}
	// The index reader gets a private segment object for the same files, in which it records what it finds.
	seg := p.seg
	p.seg = &segment{volume: seg.volume, log: seg.log, generation: seg.generation, base: seg.base}
	r.index = &indexReader{segmentView: p, strict: true} // strict reports a corrupt index instead of rebuilding it
	if file, err := seg.open(); r.checkOK(err) {
		r.file = wrap(file)
	}
	if p.entriesOnFile == 0 { // all entries are in memory, so there is no index file to open
		return r
	}
	if file, err := seg.openIndex(); r.checkOK(err) {
		p.seg.index.Store(new(wrap(file)))
	} else {
		r.indexMissing = true
	}
	return r
}

// checkOK reports whether err is nil, and keeps it in r.err if it is not damage.
func (r *runReader) checkOK(err error) bool {
	if err != nil && r.err == nil && !isFileFault(err) {
		r.err = err
	}
	return err == nil
}

// fatalError returns the error that makes the reader's findings meaningless, if any.
func (r *runReader) fatalError() error {
	if r.part.seg.gone.Load() {
		return fmt.Errorf("%s: %w", r.part.seg.name(), ErrGone)
	}
	return r.err
}

// entry returns index entry i. At the first damaged entry it sets r.indexDamage and, unless r.noRebuild
// is set, tries to rebuild the index from the segment. It returns false if no valid entry is available.
func (r *runReader) entry(i int64) (e indexEntry, ok bool) {
	if i < int64(len(r.rebuilt)) {
		return r.rebuilt[i], true
	}
	err := fs.ErrNotExist
	if !r.indexMissing || i >= r.part.entriesOnFile { // entries beyond those in the file are in memory
		if e, err = r.index.entry(i); err == nil && e.end() > r.part.size {
			err = errCorruptEntry
		}
	}
	if r.checkOK(err) {
		return e, true
	}
	if r.indexDamage == nil {
		r.indexDamage = &CorruptionError{File: r.part.seg.indexName(), Pos: i * indexEntrySize, What: err.Error()}
	}
	if r.noRebuild || r.err != nil {
		return indexEntry{}, false
	}
	r.noRebuild = true // one attempt only, which also ends the recursion below
	ix := r.part.newIndexReader()
	if err := ix.rebuild(); r.checkOK(err) {
		r.rebuilt = ix.rebuilt[:r.part.entriesOnFile]
	}
	return r.entry(i)
}

// spanAt returns the span that begins with entry i, which is intact or the first.
func (r *runReader) spanAt(i int64) runSpan {
	s := runSpan{next: r.part.next}
	s.indexEntry, s.hasEntry = r.entry(i)
	if !s.hasEntry {
		s.firstOffset = r.part.seg.base
	}
	// The span ends at the next intact entry, or with the segment. It absorbs the runs of damaged
	// entries.
	for s.nextEntry = i + 1; s.nextEntry < r.index.numEntries() && r.err == nil; s.nextEntry++ {
		if e, ok := r.entry(s.nextEntry); ok {
			s.next = e.firstOffset
			break
		}
		s.hasEntry = false
	}
	return s
}

// nextSpan returns the span that follows s, or false at the end of the segment.
func (r *runReader) nextSpan(s runSpan) (runSpan, bool) {
	if s.next >= r.part.next {
		return s, false
	}
	return r.spanAt(s.nextEntry), true
}

// seek returns the span that holds offset, or the one that holds the byte position pos if that is later.
// pos may be noPosition.
func (r *runReader) seek(offset record.Offset, pos int64) runSpan {
	// A damaged entry counts as lying beyond the target. The search may thus stop early, but the entry
	// before its result is intact, and the loop below walks on from there to the offset.
	i := sort.Search(int(r.index.numEntries()), func(i int) bool {
		e, ok := r.entry(int64(i))
		return !ok || e.firstOffset > offset && e.pos > pos
	})
	s := r.spanAt(int64(max(i-1, 0)))
	for more := true; more && s.next <= offset; {
		s, more = r.nextSpan(s)
	}
	return s
}

// readRun returns the bytes of a run, or as many as can be read. They are valid until the
// next call.
func (r *runReader) readRun(e indexEntry) ([]byte, error) {
	if r.file == nil {
		return nil, fs.ErrNotExist
	}
	if at := e.pos - r.bufPos; at >= 0 && at+e.len <= int64(len(r.buf)) {
		return r.buf[at : at+e.len], nil
	}
	size := min(max(e.len, readAheadBytes), r.part.size-e.pos)
	r.buf = slices.Grow(r.buf[:0], int(size))[:size]
	r.bufPos = e.pos
	n, err := r.file.ReadAt(r.buf, e.pos)
	if int64(n) < e.len { // the read may have failed beyond the run, so retry the run alone
		n, err = readAt(r.file, r.buf[:e.len], e.pos)
	}
	r.buf = r.buf[:n]
	if int64(n) < e.len {
		r.checkOK(err) // records an error that is not damage
		return r.buf, err
	}
	return r.buf[:e.len], nil
}

// A runContent is what a span still holds.
type runContent struct {
	intact []byte        // the span's leading intact batches; the next read may overwrite them
	next   record.Offset // the offset after them
	damage error         // nil if they are the whole span
	// needsRewrite says that the damage cannot be overwritten in place.
	needsRewrite bool
}

// read verifies a span, and returns its intact prefix and the damage after that, if any.
func (r *runReader) read(s runSpan) runContent {
	// Without an index entry, the span's bytes can be neither located nor verified.
	if !s.hasEntry {
		return runContent{next: s.firstOffset, damage: r.indexDamage, needsRewrite: true}
	}
	buf, err := r.readRun(s.indexEntry)
	c := runContent{needsRewrite: err != nil || r.indexDamage != nil}
	if err != nil {
		c.damage = &CorruptionError{File: r.part.seg.name(), Pos: s.pos + int64(len(buf)), What: "cannot be read: " + err.Error()}
	} else {
		c.damage = r.index.checkBytes(s.indexEntry, buf)
	}
	if c.damage == nil && r.rebuilt == nil {
		c.intact, c.next = buf, s.next
		return c
	}
	// The run is damaged, or its entry was rebuilt from the same bytes and so cannot vouch for their
	// leader epochs. Keep the leading batches that are valid by their own CRCs and the log's epochs.
	c.intact, c.next = r.log.validPrefix(buf, s.firstOffset)
	whole := int64(len(c.intact)) == s.len
	switch {
	case whole && c.damage != nil: // valid batches, but not those that were written
		c.intact, c.next = nil, s.firstOffset
	case !whole && c.damage == nil:
		c.damage = &CorruptionError{File: r.part.seg.name(), Pos: s.pos + int64(len(c.intact)), What: "wrong leader epoch"}
	}
	return c
}

// validPrefix returns the leading batches of buf that have a valid checksum, continue from
// offset and have the leader epochs of this log, and the offset after them.
func (s *logState) validPrefix(buf []byte, offset record.Offset) ([]byte, record.Offset) {
	rest := buf
	for len(rest) > 0 {
		b, after, err := record.Cut(rest)
		if err != nil || b.BaseOffset() != offset || !s.hasEpochOf(b) {
			break
		}
		rest, offset = after, b.NextOffset()
	}
	return buf[:len(buf)-len(rest)], offset
}

// hasEpochOf reports whether this log has b's leader epoch at b's offsets. A batch that lies entirely below the log
// start passes, because the epochs of deleted records are not known.
func (s *logState) hasEpochOf(b record.Batch) bool {
	return b.NextOffset() <= s.start || s.epochAt(max(b.BaseOffset(), s.start)) == b.LeaderEpoch()
}

// epochAt returns the leader epoch of the record at an offset, or NoEpoch.
func (s *logState) epochAt(offset record.Offset) record.LeaderEpoch {
	i := sort.Search(len(s.epochs), func(i int) bool { return s.epochs[i].Start > offset })
	if i == 0 || offset >= s.end {
		return record.NoEpoch
	}
	return s.epochs[i-1].Epoch
}
