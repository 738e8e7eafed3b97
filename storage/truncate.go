package storage

import (
	"fmt"
	"hash/crc32"

	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/journal"
	"github.com/pawlbroker/pawl/storage/record"
)

// journalOne makes one record durable by itself, or several as one.
func (s *Store) journalOne(records ...logRecord) error {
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

// Truncate drops every batch that reaches past end, durably. A log that is no
// longer than end, or unknown, stays as it is. On ErrNoSpace, ErrUnread and damage nothing is done.
//
// The file that is cut is sealed and the log goes on in a new one: bytes that a
// reader may be sending are gone or the same, never different.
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
	if err := s.prepareCut(l.view, r); err != nil {
		return View{}, s.unlessFull(err)
	}
	if err := s.journalOne(r); err != nil {
		return View{}, s.unlessFull(err)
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
		if err := s.cutFiles(kept, r); err != nil {
			return err
		}
	}
	l.view = after
	l.forgetSnapshot()
	return nil
}

// forgetSnapshot drops a snapshot of what was truncated.
func (l *Log) forgetSnapshot() {
	if l.upTo > l.view.end {
		l.snapshot, l.upTo = l.deletedSnapshot(), l.view.start
	}
}

// begin makes the log one that begins where after does, by a raise.
func (l *Log) begin(after *snapshot, deleted []byte) {
	l.view = after
	l.setDeletedSnapshot(deleted)
	if l.upTo < after.start {
		l.snapshot, l.upTo = deleted, after.start
	}
}

// planTruncate finds where the log is to be cut. At the log end that only seals the
// active segment.
func (s *snapshot) planTruncate(end record.Offset) (logRecord, error) {
	r := logRecord{kind: kindTruncate, place: place{log: s.log}, offset: end, next: s.generation + 1}
	if end <= s.start {
		return r, nil // everything goes, and the log starts anew at end
	}
	p := s.find(end)
	if p.seg.base == end {
		return r, nil
	}
	ix := p.reader()
	i, e, err := ix.locate(end)
	if err != nil {
		return r, p.unlessGone(err)
	}
	// However often these bytes were found good, what is dropped now is dropped for ever.
	if err := p.check(e); err != nil {
		return r, err
	}
	var last indexEntry
	if i > 0 {
		if last, err = ix.entry(i - 1); err != nil {
			return r, err
		}
	} else {
		last.maxTime = record.NoTimestamp
	}
	if ix.unread != nil { // nor, perhaps, does it take what is to be written there
		return r, ix.unread
	}
	f, err := p.seg.open()
	if err != nil {
		return r, err
	}
	w := walker{file: f, name: p.seg.name(), pos: e.pos, end: e.end()}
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
	if r.cut = w.pos > 0; !r.cut {
		r.base, r.generation, r.entries, r.last = 0, 0, 0, indexEntry{}
	}
	if r.offset <= s.start {
		return logRecord{kind: kindTruncate, place: place{log: s.log}, offset: s.start, next: r.next}, nil
	}
	return r, nil
}

// prepareCut makes sure that the index file has an entry, perhaps another one,
// wherever the cut segment will need one. It precedes the journal record, so that a
// full disk cannot stop a truncation half way.
func (s *Store) prepareCut(v *snapshot, r logRecord) error {
	if !r.cut || r.base != v.active.base || r.entries <= v.indexed {
		return nil
	}
	n := r.entries - v.indexed - 1
	entries := append(v.pending[:n:n], r.last)
	return s.writeIndex(v.active, v.indexed, entries)
}

// cutFiles cuts the files of a segment to what kept says.
func (s *Store) cutFiles(kept *segment, r logRecord) error {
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

// truncated is the log after a truncation, with the segments that it drops, and
// the one that it replaces by a shorter one. It touches no file.
func (s *snapshot) truncated(r logRecord) (after *snapshot, dropped []*segment, cut *segment) {
	a := *s
	a.end, a.start = r.offset, min(s.start, r.offset)
	a.generation = r.next
	a.epochs = cutEpochs(s.epochs, r.offset)
	a.compaction = s.compaction.truncated(r.offset)
	a.segments = nil
	for i := range s.parts() {
		p := s.part(i)
		switch {
		case r.cut && p.seg.base == r.base && p.seg.generation == r.generation:
			cut = p.seg
			a.segments = append(a.segments, cut.cutTo(r.pos, r.offset, r.entries, r.last.maxTime, p.times))
		case p.size > 0 && p.next <= r.offset && p.next > a.start:
			a.segments = append(a.segments, p.seg)
		default:
			dropped = append(dropped, p.seg)
		}
	}
	if p := s.part(len(s.segments)); len(a.segments) > 0 && a.segments[len(a.segments)-1] == p.seg {
		assert.That(false, "storage: truncation removes nothing")
	}
	a.begin(&segment{volume: s.active.volume, log: s.log, base: r.offset, generation: r.next})
	return &a, dropped, cut
}

// headersOf is the checksum of batches' headers.
func headersOf(batches []record.Batch) (sum uint32) {
	for _, b := range batches {
		sum = crc32.Update(sum, castagnoli, b[:record.HeaderSize])
	}
	return sum
}
