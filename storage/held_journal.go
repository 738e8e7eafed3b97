package storage

import (
	"cmp"
	"maps"

	"github.com/pawlbroker/pawl/storage/internal/journal"
)

// heldJournal is the journal that is kept for the logs that an I/O error prevented recovery from reading. Only the last
// checkpoint and the journal after it describe such a log, so no checkpoint is written until the log is reset or
// deleted, or the journal reaches Config.MaxHeldJournalBytes.
type heldJournal struct {
	recovery *recovery // has only the unreadable logs
	from     journal.From
	bytes    int64 // an estimate of the size of the files before next
	next     journal.Seq
}

// holdJournal ends recovery by keeping what the unreadable logs need, if there are any.
func (cs *checkpointStarter) holdJournal(r *recovery, from journal.From) {
	from.Buffer, from.Exact = nil, false
	kept := &replay{set: r.set, logs: r.logs, hasBatches: r.hasBatches, currentGroup: journal.Group{Number: r.currentGroup.Number}}
	cs.held = &heldJournal{recovery: &recovery{replay: kept, files: r.files}, from: from, bytes: r.bytes, next: cs.writer.journal.Seq()}
	cs.pruneHeldLogs()
}

// pruneHeldLogs forgets the logs that are readable or deleted, and releases the journal with the last.
func (cs *checkpointStarter) pruneHeldLogs() {
	if cs.held == nil {
		return
	}
	logs := cs.held.recovery.logs
	maps.DeleteFunc(logs, func(id LogID, l *replayedLog) bool { return cs.logs[id] != l.Log || !l.state.unreadable })
	if len(logs) == 0 {
		cs.held = nil
	}
}

// hasUnreadableLog reports whether the journal is held.
func (cs *checkpointStarter) hasUnreadableLog() bool {
	cs.pruneHeldLogs()
	return cs.held != nil
}

// limitHeldJournal is called before a checkpoint rotates the journal. If the held journal has reached its limit, it
// saves the journaled batches of the unreadable logs and marks those as corrupt. A salvage can then restore them.
func (cs *checkpointStarter) limitHeldJournal() error {
	if !cs.hasUnreadableLog() {
		return nil
	}
	h := cs.held
	if seq := cs.writer.journal.Seq(); seq >= h.next {
		h.bytes += int64(seq-h.next)*cs.writer.cfg.JournalFileBytes + cs.writer.journal.Pos() + cs.writer.journal.Room()
		h.next = seq + 1
	}
	if h.bytes < cmp.Or(cs.writer.cfg.MaxHeldJournalBytes, DefaultMaxHeldJournalBytes) {
		return nil
	}
	if err := h.recovery.preserveBatches(h.from, (*logState).isUnreadable); err != nil {
		return err
	}
	for _, id := range sortedIDs(h.recovery.logs) {
		corrupt := *cs.logs[id].state
		corrupt.unreadable = false
		if h.recovery.logs[id].hole != nil { // this position tells a salvage that the log goes on beyond its recorded end
			corrupt.damage = &CorruptionError{File: corrupt.active.name(), Pos: corrupt.size, What: corrupt.damage.What}
		}
		cs.logs[id].state = &corrupt
		cs.writer.markChanged(id)
	}
	return nil
}
