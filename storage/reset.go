package storage

import (
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/record"
)

// Reset durably discards the contents of a log, even a corrupt one, and leaves it empty at the
// offset start. It creates an unknown log. On ErrNoSpace nothing has changed.
//
// The next checkpoint removes the old files. Bytes that a reader is sending may disappear, but never change.
func (lw *logWriter) Reset(id LogID, start record.Offset) (View, error) {
	return lw.ResetWithSnapshot(id, start, nil)
}

// ResetWithSnapshot is Reset for a log whose records below start exist elsewhere. snapshot is the partition snapshot at
// start.
func (lw *logWriter) ResetWithSnapshot(id LogID, start record.Offset, snapshot []byte) (View, error) {
	if err := lw.checkUsable(); err != nil {
		return View{}, err
	}
	// The generation of the new files must exceed that of any file left under this id,
	// whether by the current log or by a deleted one.
	r := journalRecord{
		kind:           kindReset,
		segmentPos:     segmentPos{log: id},
		offset:         start,
		startSnapshot:  snapshot,
		nextGeneration: lw.deletedGenerations[id],
	}
	l := lw.logs[id]
	if l != nil {
		r.nextGeneration = l.state.generation + 1
	}
	if err := lw.commitRecords(r); err != nil {
		return View{}, lw.failUnlessFull(err)
	}
	assert.Reached("storage: log reset")
	delete(lw.failedFirstAppends, id)
	if l != nil {
		lw.files.dropLogFiles(l.state)
	}
	return View{lw.resetLog(r).state}, nil
}

// resetLog applies a kindReset in memory, and creates the log if it is unknown.
func (s *logSet) resetLog(rec journalRecord) *Log {
	l := s.logs[rec.log]
	if l == nil {
		l = &Log{}
		s.addLog(rec.log, l)
	}
	l.state = newLogState(s.newSegment(rec.log, rec.offset, rec.nextGeneration))
	l.snapshot, l.snapshotEnd = encodedSnapshot(rec.startSnapshot), rec.offset
	l.setStartSnapshot(l.snapshot)
	l.watermark.offset = rec.offset
	return l
}
