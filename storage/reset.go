package storage

import (
	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/record"
)

// Reset durably discards the contents of a log, even a corrupt one, and leaves it empty at the
// offset start. It creates an unknown log. On ErrNoSpace nothing has changed.
//
// The next checkpoint removes the old files. New files have a new generation, so bytes that a
// reader is sending may disappear but never change.
func (s *Store) Reset(id LogID, start record.Offset) (View, error) {
	if err := s.usable(); err != nil {
		return View{}, err
	}
	// r.next is the generation of the new files. It must exceed that of any file left under this id,
	// whether by the current log or by a deleted one.
	r := logRecord{kind: kindReset, place: place{log: id}, offset: start, next: s.deletedGenerations[id]}
	l := s.logs[id]
	if l != nil {
		r.next = l.view.generation + 1
	}
	if err := s.commitRecords(r); err != nil {
		return View{}, s.failUnlessFull(err)
	}
	assert.Reached("storage: log reset")
	delete(s.failedFirstAppends, id)
	if l == nil {
		l = &Log{}
		s.logs[id] = l
		s.ids = nil
	} else {
		s.dropAll(l.view)
	}
	l.view = newLogState(s.newSegment(id, start, r.next))
	l.snapshot, l.snapshotEnd = nil, start
	l.setDeletedSnapshot(nil)
	return View{l.view}, nil
}

// reset replays a kindReset journal record during recovery. l is nil if the log is unknown so far. The log
// may also be corrupt, or have a hole, which means that its segment lacks batches that the journal refers
// to. The reset makes both irrelevant.
func (r *replay) reset(l *replayed, rec logRecord) {
	v := newLogState(r.s.newSegment(rec.log, rec.offset, rec.next))
	if l == nil {
		l = &replayed{Log: &Log{}}
		r.logs[rec.log], r.s.logs[rec.log] = l, l.Log
		r.s.ids = nil
	}
	l.view, l.snapshot, l.snapshotEnd = v, nil, rec.offset
	l.setDeletedSnapshot(nil)
	// Forget what replay has noted about the old contents: their batches, hole, unsynced bytes and
	// indexes.
	l.after, l.afterFrom, l.hole, l.raised = nil, rec.offset, nil, logRecord{}
	l.skipped, l.tailLost, l.unsyncedFrom = nil, false, nil
	l.indexes = map[*segment]indexState{}
}

// skip handles a journal record that replay cannot apply, because the log is corrupt or has a hole. It only
// raises the log's generation to the highest one in the record: files of that generation may exist, and a
// later reset must not reuse their names. The generation of a compacted segment comes from another counter,
// and is ignored.
func (l *replayed) skip(rec logRecord) {
	g := rec.next
	if rec.generation < compactedGeneration {
		g = max(g, rec.generation)
	}
	if g > l.view.generation {
		v := *l.view
		v.generation = g
		l.view = &v
	}
}
