package storage

import (
	"cmp"
	"maps"

	"github.com/pawlbroker/pawl/storage/journal"
)

// heldJournal is the journal that is kept for the logs that an I/O error prevented recovery from reading. Only the last
// checkpoint and the journal after it describe such a log, so no checkpoint is written until the log is reset or
// deleted, or the journal reaches Config.MaxHeldJournalBytes.
type heldJournal struct {
	replay *replay // has only the unreadable logs
	from   journal.From
	bytes  int64 // an estimate of the size of the files before next
	next   journal.Seq
}

// holdJournal ends recovery by keeping what the unreadable logs need, if there are any.
func (r *replay) holdJournal(from journal.From) {
	s := r.store
	from.Buffer, from.Exact = nil, false
	kept := &replay{store: s, logs: r.logs, hasBatches: r.hasBatches, currentGroup: journal.Group{Number: r.currentGroup.Number}}
	s.held = &heldJournal{replay: kept, from: from, bytes: r.bytes, next: s.journal.Seq()}
	s.pruneHeldLogs()
}

// pruneHeldLogs forgets the logs that are readable or deleted, and releases the journal with the last.
func (s *Store) pruneHeldLogs() {
	if s.held == nil {
		return
	}
	logs := s.held.replay.logs
	maps.DeleteFunc(logs, func(id LogID, l *replayedLog) bool { return s.logs[id] != l.Log || !l.state.unreadable })
	if len(logs) == 0 {
		s.held = nil
	}
}

// hasUnreadableLog reports whether the journal is held.
func (s *Store) hasUnreadableLog() bool {
	s.pruneHeldLogs()
	return s.held != nil
}

// limitHeldJournal is called before a checkpoint rotates the journal. If the held journal has reached its limit, it
// saves the journaled batches of the unreadable logs and marks those as corrupt. A salvage can then restore them.
func (s *Store) limitHeldJournal() error {
	if !s.hasUnreadableLog() {
		return nil
	}
	h := s.held
	if seq := s.journal.Seq(); seq >= h.next {
		h.bytes += int64(seq-h.next)*s.cfg.JournalFileBytes + s.journal.Pos() + s.journal.Room()
		h.next = seq + 1
	}
	if h.bytes < cmp.Or(s.cfg.MaxHeldJournalBytes, DefaultMaxHeldJournalBytes) {
		return nil
	}
	if err := h.replay.preserveBatches(h.from, (*logState).isUnreadable); err != nil {
		return err
	}
	for _, id := range sortedIDs(h.replay.logs) {
		corrupt := *s.logs[id].state
		corrupt.unreadable = false
		if h.replay.logs[id].hole != nil { // this position tells a salvage that the log goes on beyond its recorded end
			corrupt.damage = &DamageError{File: corrupt.active.name(), Pos: corrupt.size, What: corrupt.damage.What}
		}
		s.logs[id].state = &corrupt
		s.markChanged(id)
	}
	return nil
}
