package storage

import (
	"fmt"
	"hash/crc32"

	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/journal"
	"github.com/pawlbroker/pawl/storage/record"
)

// A truncation has four steps, so that a failure either changes nothing or is completed by recovery:
//   - planTruncate finds the batch boundary, and describes the result in a journal record.
//   - prepareTruncate extends the index file in advance, while a full disk can still be reported.
//   - commitRecords makes the journal record durable.
//   - applyTruncate shortens the files and updates the log in memory.
//
// Segments above the new log end are dropped whole. At most one segment contains the new end and must be
// shortened, together with its index. The code calls that segment cut.

// commitRecords appends records to the journal as one group, and syncs it.
func (s *Store) commitRecords(records ...logRecord) error {
	var d journal.Draft
	d.Begin(0)
	for _, r := range records {
		b := r.encode()
		copy(d.Add(len(b)), b)
	}
	if err := s.journal.Append(&d); err != nil {
		return err
	}
	return s.journal.Sync()
}

// Truncate durably removes every batch that extends beyond end. It does nothing to a log that is
// unknown or ends at or before end. After ErrNoSpace, ErrUnread or a *DamageError nothing has
// changed.
//
// The truncated segment is sealed and the log continues in a new file, so bytes that a reader is
// sending may disappear but never change.
func (s *Store) Truncate(id LogID, end record.Offset) (View, error) {
	if err := s.usable(); err != nil {
		return View{}, err
	}
	l := s.logs[id]
	switch {
	case l == nil:
		return View{}, nil
	case l.view.damage != nil:
		return View{}, l.view.damage
	case end >= l.view.end:
		return View{l.view}, nil
	}
	r, err := l.view.planTruncate(end)
	if err != nil {
		return View{}, unread(err)
	}
	if err := s.prepareTruncate(l.view, r); err != nil {
		return View{}, s.failUnlessFull(err)
	}
	if err := s.commitRecords(r); err != nil {
		return View{}, s.failUnlessFull(err)
	}
	assert.Reached("storage: log truncated")
	if err := s.applyTruncate(l, r); err != nil {
		return View{}, s.fail(err)
	}
	return View{l.view}, nil
}

// applyTruncate carries out a truncation that is in the journal.
func (s *Store) applyTruncate(l *Log, r logRecord) error {
	after, dropped, cut := l.view.truncated(r)
	s.drop(dropped)
	if cut != nil {
		cut.gone.Store(true)
		kept := after.segments[len(after.segments)-1]
		if err := s.truncateFiles(kept, r); err != nil {
			return err
		}
	}
	l.view = after
	l.forgetSnapshot()
	return nil
}

// forgetSnapshot falls back to the snapshot at the log start if the partition snapshot covers
// truncated batches.
func (l *Log) forgetSnapshot() {
	if l.snapshotEnd > l.view.end {
		l.snapshot, l.snapshotEnd = l.deletedSnapshot(), l.view.start
	}
}

// advanceStart installs a state with a higher log start offset, and the partition snapshot at that
// offset.
func (l *Log) advanceStart(after *logState, deleted []byte) {
	l.view = after
	l.setDeletedSnapshot(deleted)
	if l.snapshotEnd < after.start {
		l.snapshot, l.snapshotEnd = deleted, after.start
	}
}

// planTruncate returns the journal record for a truncation to end, and changes nothing. The record's offset
// is the new log end, which is below end if end lies inside a batch. Its next is the log's new generation.
//
// If a segment must be shortened, the record has cut set. Then base and generation identify the segment,
// pos is its new size, entries is the number of index entries that it keeps, and last is the last of those.
// If end is the log end offset, the record only seals the active segment.
func (s *logState) planTruncate(end record.Offset) (logRecord, error) {
	r := logRecord{kind: kindTruncate, place: place{log: s.log}, offset: end, next: s.generation + 1}
	if end <= s.start {
		return r, nil // the log becomes empty and starts at end
	}
	p := s.find(end)
	// At a segment boundary, only whole segments are removed.
	if p.seg.base == end {
		return r, nil
	}
	ix := p.reader()
	i, e, err := ix.locate(end)
	if err != nil {
		return r, p.unlessGone(err)
	}
	// Verify the batches of this index entry even if they were verified before, because a truncation
	// cannot be undone.
	if err := p.check(e); err != nil {
		return r, err
	}
	var last indexEntry // the entry before e, if any
	if i > 0 {
		if last, err = ix.entry(i - 1); err != nil {
			return r, err
		}
	} else {
		last.maxTime = record.NoTimestamp
	}
	if ix.unread != nil { // an index file that cannot be read may not be writable either
		return r, ix.unread
	}
	f, err := p.seg.open()
	if err != nil {
		return r, err
	}
	w := walker{file: f, name: p.seg.name(), pos: e.pos, end: e.end()}
	// Find the first batch to remove, and recompute the index entry for the batches before it.
	kept, maxTime := run{}, last.maxTime
	for w.pos < p.size {
		h, size, err := w.header()
		if err != nil {
			return r, p.damaged(w.pos, e.end(), err)
		}
		if h.NextOffset() > end {
			r.offset = h.BaseOffset()
			break
		}
		kept.add(h, w.pos)
		maxTime = max(maxTime, h.MaxTimestamp())
		w.pos += size
	}
	r.base, r.generation, r.pos, r.entries, r.last = p.seg.base, p.seg.generation, w.pos, i, last
	if kept.batches > 0 {
		r.entries, r.last = i+1, kept.finished(w.pos, maxTime)
	}
	// If the segment's first batch is removed, the whole segment is dropped instead of shortened.
	if r.cut = w.pos > 0; !r.cut {
		r.base, r.generation, r.entries, r.last = 0, 0, 0, indexEntry{}
	}
	// The first removed batch holds the log start offset, so the log becomes empty and keeps that start.
	if r.offset <= s.start {
		return logRecord{kind: kindTruncate, place: place{log: s.log}, offset: s.start, next: r.next}, nil
	}
	return r, nil
}

// prepareTruncate writes the index entries that the shortened segment keeps but that are not yet in its
// index file. applyTruncate then only overwrites and shortens files, so a full disk cannot interrupt a
// committed truncation. If the truncation is not committed, later index writes overwrite these entries.
func (s *Store) prepareTruncate(v *logState, r logRecord) error {
	// The file can be too short only if the active segment is shortened and keeps entries that are still
	// in memory. v.indexed is the number of entries in the file, and v.pending holds the following ones.
	if !r.cut || r.base != v.active.base || r.entries <= v.indexed {
		return nil
	}
	n := r.entries - v.indexed - 1
	entries := append(v.pending[:n:n], r.last)
	return s.writeIndex(v.active, v.indexed, entries)
}

// truncateFiles truncates a segment and its index to the sizes in kept, and rewrites the last index
// entry, which may now cover fewer batches.
func (s *Store) truncateFiles(kept *segment, r logRecord) error {
	f, err := kept.open()
	if err != nil {
		return err
	}
	if err := f.Truncate(kept.size); err != nil {
		return fmt.Errorf("truncate %s: %w", kept.name(), err)
	}
	if err := s.writeIndex(kept, kept.entries-1, []indexEntry{r.last}); err != nil {
		return err
	}
	ix, err := kept.openIndex()
	if err != nil {
		return err
	}
	if err := ix.Truncate(kept.entries * entrySize); err != nil {
		return fmt.Errorf("truncate %s: %w", kept.indexName(), err)
	}
	s.markDirty(kept)
	return nil
}

// truncated returns the state after a truncation, the segments that it drops, and the segment that
// it replaces by a shorter one, if any. It does no I/O.
func (s *logState) truncated(r logRecord) (after *logState, dropped []*segment, cut *segment) {
	a := *s
	a.end, a.start = r.offset, min(s.start, r.offset)
	a.generation = r.next
	a.epochs = truncateEpochs(s.epochs, r.offset)
	a.compaction = s.compaction.truncated(r.offset)
	a.segments = nil
	for i := range s.parts() {
		p := s.part(i)
		switch {
		case r.cut && p.seg.base == r.base && p.seg.generation == r.generation:
			cut = p.seg
			a.segments = append(a.segments, cut.truncatedTo(r.pos, r.offset, r.entries, r.last.maxTime, p.times))
		// Keep a segment that is not empty, lies wholly below the new end, and has retained offsets.
		case p.size > 0 && p.next <= r.offset && p.next > a.start:
			a.segments = append(a.segments, p.seg)
		default:
			dropped = append(dropped, p.seg)
		}
	}
	// p is the old active segment. It must have been dropped or replaced by a sealed one.
	if p := s.part(len(s.segments)); len(a.segments) > 0 && a.segments[len(a.segments)-1] == p.seg {
		assert.That(false, "storage: truncation removes nothing")
	}
	// The log continues in a new, empty active segment.
	a.begin(&segment{volume: s.active.volume, log: s.log, base: r.offset, generation: r.next})
	return &a, dropped, cut
}

// headersOf returns the checksum of the batches' headers.
func headersOf(batches []record.Batch) (sum uint32) {
	for _, b := range batches {
		sum = crc32.Update(sum, castagnoli, b[:record.HeaderSize])
	}
	return sum
}
