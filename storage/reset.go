package storage

import (
	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/record"
)

// Reset gives up everything that a log holds, durably, damage included; it is
// empty and begins at start from then on. A log that was unknown is there
// afterwards. On ErrNoSpace nothing is done.
//
// The old files go with the next checkpoint, and new ones have other names:
// bytes that a reader may be sending are gone or the same, never different.
func (s *Store) Reset(id LogID, start record.Offset) (View, error) {
	if err := s.usable(); err != nil {
		return View{}, err
	}
	r := logRecord{kind: kindReset, place: place{log: id}, offset: start, next: s.graves[id]}
	l := s.logs[id]
	if l != nil {
		r.next = l.view.generation + 1
	}
	if err := s.journalOne(r); err != nil {
		return View{}, s.unlessFull(err)
	}
	assert.Reached("storage: log reset")
	delete(s.unborn, id)
	if l == nil {
		l = &Log{}
		s.logs[id] = l
		s.ids = nil
	} else {
		s.dropAll(l.view)
	}
	l.view = newSnapshot(s.newSegment(id, start, r.next))
	l.snapshot, l.upTo = nil, start
	l.setDeletedSnapshot(nil)
	return View{l.view}, nil
}

// reset applies a kindReset to a log that may be unknown, damaged, or lack
// batches: none of that matters any more.
func (r *replay) reset(l *replayed, rec logRecord) {
	v := newSnapshot(r.s.newSegment(rec.log, rec.offset, rec.next))
	if l == nil {
		l = &replayed{Log: &Log{}}
		r.logs[rec.log], r.s.logs[rec.log] = l, l.Log
		r.s.ids = nil
	}
	l.view, l.snapshot, l.upTo = v, nil, rec.offset
	l.setDeletedSnapshot(nil)
	l.after, l.afterFrom, l.hole, l.raised = nil, rec.offset, nil, logRecord{}
	l.skipped, l.tailLost, l.unsyncedFrom = nil, false, nil
	l.indexes = map[*segment]missing{}
}

// pass notes a record of a log that is out of service: nothing is done, but the
// names of files that it speaks of are used.
func (l *replayed) pass(rec logRecord) {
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
