package storage

import (
	"fmt"
	"hash/crc32"

	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/record"
)

// A truncation has four steps, so that a failure either changes nothing or is completed by recovery:
//   - planTruncate finds the batch boundary, and describes the result in a journal record.
//   - prepareTruncate extends the index file in advance, while a full disk can still be reported.
//   - commitRecords makes the journal record durable.
//   - applyTruncate shortens the files and updates the log in memory.

// Truncate durably removes every batch that extends beyond end. It does nothing to a log that is
// unknown or ends at or before end. After ErrNoSpace, ErrUnread or a *CorruptionError nothing has
// changed.
//
// The truncated segment is sealed and the log continues in a new file, so bytes that a reader is
// sending may disappear but never change.
func (lw *logWriter) Truncate(id LogID, end record.Offset) (View, error) {
	if err := lw.checkUsable(); err != nil {
		return View{}, err
	}
	l := lw.logs[id]
	switch {
	case l == nil:
		return View{}, nil
	case l.state.damage != nil:
		return View{}, l.state.damage
	case end >= l.state.end:
		return View{l.state}, nil
	}
	r, err := l.state.planTruncate(end)
	if err != nil {
		return View{}, wrapDiskError(err)
	}
	if err := lw.files.prepareTruncate(l.state, r); err != nil {
		return View{}, lw.failUnlessFull(err)
	}
	if err := lw.commitRecords(r); err != nil {
		return View{}, lw.failUnlessFull(err)
	}
	assert.Reached("storage: log truncated")
	if err := lw.files.applyTruncate(l, r); err != nil {
		return View{}, lw.fail(err)
	}
	return View{l.state}, nil
}

// applyTruncate carries out a truncation that is in the journal.
func (sf *segmentFiles) applyTruncate(l *Log, r journalRecord) error {
	after, dropped, shortened := l.state.truncated(r)
	sf.dropSegments(dropped)
	if shortened != nil {
		shortened.gone.Store(true) // reads through older Views may now fail with ErrGone
		kept := after.sealed[len(after.sealed)-1]
		if err := sf.truncateFiles(kept, shortened.reused, r); err != nil {
			return err
		}
	}
	l.state = after
	l.revertTruncatedState()
	return nil
}

// revertTruncatedState lowers the watermark to the log end, and falls back to the snapshot at the log start if the newer
// one covers truncated batches.
func (l *Log) revertTruncatedState() {
	l.watermark.limit(l.state.end)
	if l.snapshotEnd > l.state.end {
		l.snapshot, l.snapshotEnd = l.startSnapshot(), l.state.start
	}
}

// advanceStart installs a state with a higher log start offset, and the partition snapshot at that
// offset.
func (l *Log) advanceStart(after *logState, startSnapshot *lazySnapshot) {
	l.state = after
	l.setStartSnapshot(startSnapshot)
	if l.snapshotEnd < after.start {
		l.snapshot, l.snapshotEnd = startSnapshot, after.start
	}
}

// planTruncate returns the journal record for a truncation to end, and changes nothing. The record's offset
// is below end if end lies inside a batch. If end is the log end offset, the record only seals the active segment.
func (s *logState) planTruncate(end record.Offset) (journalRecord, error) {
	r := journalRecord{kind: kindTruncate, segmentPos: segmentPos{log: s.logID()}, offset: end, nextGeneration: s.generation + 1}
	if end <= s.start {
		return r, nil // the log becomes empty and starts at end
	}
	p := s.segmentFor(end)
	// At a segment boundary, only whole segments are removed.
	if p.seg.base == end {
		return r, nil
	}

	ix := p.newIndexReader()
	i, e, err := ix.locate(end)
	if err != nil {
		return r, p.goneOr(err)
	}
	// Verify the batches of this index entry even if they were verified before, because a truncation
	// cannot be undone.
	if err := p.checkRuns(e); err != nil {
		return r, err
	}
	var previous indexEntry // the entry before e, if any
	if i > 0 {
		if previous, err = ix.entry(i - 1); err != nil {
			return r, err
		}
	} else {
		previous.maxTime = record.NoTimestamp
	}
	if ix.readErr != nil { // an index file that cannot be read may not be writable either
		return r, ix.readErr
	}
	f, err := p.seg.open()
	if err != nil {
		return r, err
	}

	// Find the first batch to remove, and recompute the index entry for the batches before it.
	w := batchCursor{file: f, name: p.seg.name(), pos: e.pos, end: e.end()}
	var kept runBuilder
	maxTime := previous.maxTime
	for w.pos < p.size {
		h, size, err := w.header()
		if err != nil {
			return r, p.recordDamage(w.pos, e.end(), err)
		}
		if h.NextOffset() > end {
			r.offset = h.BaseOffset()
			break
		}
		kept.add(h, w.pos)
		maxTime = max(maxTime, h.MaxTimestamp())
		w.pos += size
	}

	// If the segment's first batch is removed, the whole segment is dropped instead of shortened.
	r.pos = w.pos
	r.shortensSegment = w.pos > 0
	if r.shortensSegment {
		r.base, r.generation = p.seg.base, p.seg.generation
		r.entries, r.lastEntry = i, previous
		if kept.numBatches > 0 {
			r.entries, r.lastEntry = i+1, kept.entry(w.pos, maxTime)
		}
	}
	// The first removed batch holds the log start offset, so the log becomes empty and keeps that start.
	if r.offset <= s.start {
		return journalRecord{kind: kindTruncate, segmentPos: segmentPos{log: s.logID()}, offset: s.start, nextGeneration: r.nextGeneration}, nil
	}
	return r, nil
}

// prepareTruncate writes the index entries that the shortened segment keeps but that are not yet in its
// index file. applyTruncate then only overwrites and shortens files, so a full disk cannot interrupt a
// committed truncation. If the truncation is not committed, later index writes overwrite these entries.
func (sf *segmentFiles) prepareTruncate(v *logState, r journalRecord) error {
	// The file can be too short only if the active segment is shortened and keeps entries that are still
	// in memory.
	if !r.shortensSegment || r.base != v.active.base || r.entries <= v.entriesOnFile {
		return nil
	}
	n := r.entries - v.entriesOnFile - 1
	entries := append(v.pendingEntries[:n:n], r.lastEntry)
	return sf.writeIndex(v.active, v.entriesOnFile, entries)
}

// truncateFiles truncates a segment and its index to the sizes in kept, and rewrites the last index
// entry, which may now cover fewer batches. reused is nil unless the segment has a marker.
func (sf *segmentFiles) truncateFiles(kept *segment, reused *reusedFile, r journalRecord) error {
	f, err := kept.open()
	if err != nil {
		return err
	}
	if err := reused.truncate(f, kept.size); err != nil {
		return fmt.Errorf("truncate %s: %w", kept.name(), err)
	}
	if err := sf.writeIndex(kept, kept.numEntries-1, []indexEntry{r.lastEntry}); err != nil {
		return err
	}
	ix, err := kept.openIndex()
	if err != nil {
		return err
	}
	if err := ix.Truncate(kept.numEntries * indexEntrySize); err != nil {
		return fmt.Errorf("truncate %s: %w", kept.indexName(), err)
	}
	sf.markDirty(kept)
	return nil
}

// truncated returns the state after a truncation, the segments that it drops, and the segment that
// it replaces by a shorter one, if any. It does no I/O.
func (s *logState) truncated(r journalRecord) (after *logState, dropped []*segment, shortened *segment) {
	state := *s
	state.end = r.offset
	state.start = min(s.start, r.offset)
	state.generation = r.nextGeneration
	state.epochs = truncateEpochs(s.epochs, r.offset)
	state.compaction = s.compaction.truncated(r.offset)
	state.sealed = nil
	for i := range s.numSegments() {
		p := s.segmentAt(i)
		switch {
		case r.shortensSegment && p.seg.base == r.base && p.seg.generation == r.generation:
			shortened = p.seg
			state.sealed = append(state.sealed, shortened.truncatedTo(r.pos, r.offset, r.entries, r.lastEntry.maxTime, p.times))
		// Keep a segment that is not empty, lies wholly below the new end, and has retained offsets.
		case p.size > 0 && p.next <= r.offset && p.next > state.start:
			state.sealed = append(state.sealed, p.seg)
		default:
			dropped = append(dropped, p.seg)
		}
	}
	// p is the old active segment. It must have been dropped or replaced by a sealed one.
	if p := s.segmentAt(len(s.sealed)); len(state.sealed) > 0 && state.sealed[len(state.sealed)-1] == p.seg {
		assert.That(false, "storage: truncation removes nothing")
	}
	// The log continues in a new, empty active segment.
	state.setActive(&segment{volume: s.active.volume, log: s.logID(), base: r.offset, generation: r.nextGeneration})
	return &state, dropped, shortened
}

// headersChecksum returns the checksum of the batches' headers.
func headersChecksum(batches []record.Batch) (sum uint32) {
	for _, b := range batches {
		sum = crc32.Update(sum, castagnoli, b[:record.HeaderSize])
	}
	return sum
}
