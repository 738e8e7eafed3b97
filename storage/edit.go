package storage

import (
	"fmt"
	"slices"

	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/record"
)

// Edits collects changes to different logs and commits them with one sync, so that applying retention to
// many logs costs no more syncs than applying it to one. Each call of an editing method adds one result to
// those that Commit returns. No log may occur twice, and nothing else may change the store before Commit.
type Edits struct {
	s       *Store
	records []logRecord // for the journal
	results []Committed
	apply   []func() View // one per result; nil if there is nothing to change
	syncs   segmentSyncs  // segments that must be synced before the records are journaled
}

// Edit starts a set of changes.
func (s *Store) Edit() *Edits { return &Edits{s: s} }

// unchanged adds the result of an edit that has failed or has nothing to do.
func (e *Edits) unchanged(v View, err error) {
	e.results, e.apply = append(e.results, Committed{v, err}), append(e.apply, nil)
}

// change adds an edit. Commit journals its records, and then calls apply to update the log in memory.
func (e *Edits) change(apply func() View, records ...logRecord) {
	e.results, e.apply = append(e.results, Committed{}), append(e.apply, apply)
	e.records = append(e.records, records...)
}

// Commit makes the changes durable and returns a result for each, in order. On
// ErrNoSpace nothing has changed.
func (e *Edits) Commit() []Committed {
	failed := e.s.usable()
	err := failed
	if err == nil && len(e.records) > 0 {
		err = e.s.failUnlessFull(e.s.syncAndCommitRecords(&e.syncs, e.records...))
	}
	// If the store had already failed, every edit gets that error. If only this commit has failed, the
	// edits that needed no change keep their results.
	for i, apply := range e.apply {
		switch {
		case failed != nil || err != nil && apply != nil:
			e.results[i] = Committed{Err: err}
		case apply != nil:
			e.results[i].View = apply()
		}
	}
	return e.results
}

// log returns the log to edit. If the log is unknown or corrupt, it adds that error as the edit's result
// and returns nil.
func (e *Edits) log(id LogID) *Log {
	l := e.s.logs[id]
	switch {
	case l == nil:
		e.unchanged(View{}, fmt.Errorf("log %s: %w", id, ErrUnknownLog))
	case l.view.damage != nil:
		e.unchanged(View{}, l.view.damage)
	default:
		return l
	}
	return nil
}

// Delete deletes a log; an unknown log is not an error. The next checkpoint removes its files.
func (e *Edits) Delete(id LogID) {
	s := e.s
	delete(s.failedFirstAppends, id)
	l := s.logs[id]
	if l == nil {
		e.unchanged(View{}, nil)
		return
	}
	e.change(func() View {
		s.dropAll(l.view)
		// The id may be used again before the files are removed, and must not reuse their names.
		s.deletedGenerations[id] = l.view.generation + 1
		delete(s.logs, id)
		s.ids = nil
		return View{}
	}, logRecord{kind: kindDelete, place: place{log: id}})
}

// RaiseStart advances the log start offset and drops the segments wholly below it, including the active
// one. deleted is the partition snapshot (the producer state) at start, which recovery needs because it can
// no longer read the earlier batches.
func (e *Edits) RaiseStart(id LogID, start record.Offset, deleted []byte) {
	l := e.log(id)
	switch {
	case l == nil:
		return
	case start > l.view.end:
		e.unchanged(View{}, fmt.Errorf("advance start offset of log %s to %d (end offset %d): %w", id, start, l.view.end, ErrOutOfRange))
		return
	case start <= l.view.start:
		e.unchanged(View{l.view}, nil)
		return
	}
	// Sync the batches below start that are only in the page cache. Otherwise a crash could leave the log
	// with its end below its start.
	e.syncs.add(e.s, l.view, start)
	records := []logRecord{{kind: kindStart, place: place{log: id}, offset: start, deleted: deleted}}
	after, dropped := l.view.raised(start)
	// Every record is deleted. Truncating at the log end replaces the active segment with an empty one,
	// which has the next generation so that its file name is new.
	if start == after.end && after.size > 0 {
		restart := logRecord{kind: kindTruncate, place: place{log: id}, offset: start, next: after.generation + 1}
		var active []*segment
		after, active, _ = after.truncated(restart)
		records, dropped = append(records, restart), slices.Concat(dropped, active)
	}
	e.change(func() View {
		e.s.drop(dropped)
		l.advanceStart(after, deleted)
		return View{after}
	}, records...)
}

// Roll seals the active segment unless it is empty, so that it can be compacted.
func (e *Edits) Roll(id LogID) {
	s, l := e.s, e.log(id)
	if l == nil {
		return
	}
	if l.view.size == 0 || s.usable() != nil {
		e.unchanged(View{l.view}, nil)
		return
	}
	// Complete the segment's index now, so that a full disk cannot interrupt the roll once it is committed.
	// finishRun adds the entry for the last batches to those that are not in the file (pending).
	after := *l.view
	after.finishRun()
	// Entries beyond those that the log counts are harmless if the roll fails.
	if err := s.writeIndex(after.active, after.indexed, after.pending); err != nil {
		e.unchanged(View{}, s.failUnlessFull(err))
		return
	}
	e.change(func() View {
		assert.Reached("storage: idle segment rolled")
		after.roll(s.newSegment(id, after.end, after.generation))
		// A kindRoll record belongs to the newest format, so checkpoints use that from now on.
		l.view, s.upgraded = &after, true
		return View{l.view}
	}, logRecord{kind: kindRoll, place: place{id, after.end, after.generation, 0}})
}

// Delete is Edits.Delete for a single log.
func (s *Store) Delete(id LogID) error {
	e := s.Edit()
	e.Delete(id)
	return e.Commit()[0].Err
}

// RaiseStart is Edits.RaiseStart for a single log.
func (s *Store) RaiseStart(id LogID, start record.Offset, deleted []byte) (View, error) {
	e := s.Edit()
	e.RaiseStart(id, start, deleted)
	result := e.Commit()[0]
	return result.View, result.Err
}

// raised returns the log after its start offset has advanced, and the sealed segments that are then wholly
// below it. It does not change s.
func (s *logState) raised(start record.Offset) (after *logState, dropped []*segment) {
	if start <= s.start {
		return s, nil
	}
	a := *s
	a.start = start
	n := 0
	for n < len(s.segments) && s.segments[n].next <= a.start {
		n++
	}
	if n > 0 { // a copy, so that the array does not keep the dropped segments alive
		dropped, a.segments = s.segments[:n], append([]*segment(nil), s.segments[n:]...)
	}
	a.epochs = raiseEpochs(s.epochs, a.start)
	return &a, dropped
}
