package storage

import (
	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/record"
)

// Reset durably discards the contents of a log, even a corrupt one, and leaves it empty at the
// offset start. It creates an unknown log. On ErrNoSpace nothing has changed.
//
// The next checkpoint removes the old files. New files have a higher generation, a counter that is part of their names,
// so they never overwrite the old ones. Bytes that a reader is sending may thus disappear, but never change.
func (s *Store) Reset(id LogID, start record.Offset) (View, error) {
	return s.ResetWithSnapshot(id, start, nil)
}

// ResetWithSnapshot is Reset for a log whose records below start exist elsewhere. snapshot is the partition's state at
// start, such as that of its producers, and is opaque to storage. With a non-nil snapshot, older releases cannot read
// the journal.
func (s *Store) ResetWithSnapshot(id LogID, start record.Offset, snapshot []byte) (View, error) {
	if err := s.checkUsable(); err != nil {
		return View{}, err
	}
	// The generation of the new files must exceed that of any file left under this id,
	// whether by the current log or by a deleted one.
	r := journalRecord{
		kind:           kindReset,
		segmentPos:     segmentPos{log: id},
		offset:         start,
		startSnapshot:  snapshot,
		nextGeneration: s.deletedGenerations[id],
	}
	l := s.logs[id]
	if l != nil {
		r.nextGeneration = l.state.generation + 1
	}
	if err := s.commitRecords(r); err != nil {
		return View{}, s.failUnlessFull(err)
	}
	assert.Reached("storage: log reset")
	delete(s.failedFirstAppends, id)
	if l == nil {
		l = &Log{}
		s.logs[id] = l
		s.sortedIDsCache = nil
	} else {
		s.dropLogFiles(l.state)
	}
	l.state = newLogState(s.newSegment(id, start, r.nextGeneration))
	l.snapshot, l.snapshotEnd = snapshot, start
	l.setStartSnapshot(snapshot)
	return View{l.state}, nil
}

// applyReset replays a kindReset journal record during recovery. l is nil if the log is unknown so far. The log
// may also be corrupt, or have a hole, which means that its segment lacks batches that the journal refers
// to. The reset makes both irrelevant.
func (r *replay) applyReset(l *replayedLog, rec journalRecord) {
	v := newLogState(r.store.newSegment(rec.log, rec.offset, rec.nextGeneration))
	if l == nil {
		l = &replayedLog{Log: &Log{}}
		r.logs[rec.log] = l
		r.store.logs[rec.log] = l.Log
		r.store.sortedIDsCache = nil
	}
	l.state = v
	l.snapshot, l.snapshotEnd = rec.startSnapshot, rec.offset
	l.setStartSnapshot(rec.startSnapshot)
	// Forget what replay has noted about the old contents: their batches, hole, unsynced bytes and
	// indexes.
	l.batches, l.batchesFrom = nil, rec.offset
	l.hole = nil
	l.deferredStart = journalRecord{}
	l.skippedReplaces = nil
	l.tailLost = false
	l.unsyncedFrom = nil
	l.indexes = map[*segment]indexState{}
}

// skipRecord handles a journal record that replay cannot apply, because the log is corrupt or has a hole. It only
// raises the log's generation to the highest one in the record: files of that generation may exist, and a
// later reset must not reuse their names. The generation of a compacted segment comes from another counter,
// and is ignored.
func (l *replayedLog) skipRecord(rec journalRecord) {
	generation := rec.nextGeneration
	if rec.generation < compactedGeneration {
		generation = max(generation, rec.generation)
	}
	if generation > l.state.generation {
		v := *l.state
		v.generation = generation
		l.state = &v
	}
}
