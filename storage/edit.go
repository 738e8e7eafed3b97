package storage

import (
	"fmt"
	"slices"

	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/record"
)

// Edits collects changes to different logs and commits them with one sync, so that applying retention to
// many logs costs no more syncs than applying it to one. Each call of an editing method adds one result to
// those that Commit returns. No log may occur twice, and nothing else may change the store before Commit.
type Edits struct {
	writer  *logWriter
	records []journalRecord // for the journal
	results []Committed
	apply   []func() View // one per result; nil if there is nothing to change
	syncs   segmentSyncs  // segments that must be synced before the records are journaled
}

// Edit starts a set of changes.
func (lw *logWriter) Edit() *Edits { return &Edits{writer: lw} }

// addResult adds the result of an edit that has failed or has nothing to do.
func (e *Edits) addResult(v View, err error) {
	e.results = append(e.results, Committed{v, err})
	e.apply = append(e.apply, nil)
}

// addChange adds an edit. Commit journals its records, and then calls apply to update the log in memory.
func (e *Edits) addChange(apply func() View, records ...journalRecord) {
	e.results = append(e.results, Committed{})
	e.apply = append(e.apply, apply)
	e.records = append(e.records, records...)
}

// Commit makes the changes durable and returns a result for each, in order. On ErrNoSpace nothing has changed. After
// any other failure to write or sync, the store rejects all further operations.
func (e *Edits) Commit() []Committed {
	storeErr := e.writer.checkUsable()
	err := storeErr
	if err == nil && len(e.records) > 0 {
		err = e.writer.failUnlessFull(e.writer.syncAndCommitRecords(&e.syncs, e.records...))
	}
	// If the store had already failed, every edit gets that error. If only this commit has failed, the
	// edits that needed no change keep their results.
	for i, apply := range e.apply {
		switch {
		case storeErr != nil || err != nil && apply != nil:
			e.results[i] = Committed{Err: err}
		case apply != nil:
			e.results[i].View = apply()
		}
	}
	return e.results
}

// editableLog returns the log to edit. If the log is unknown or corrupt, it adds that error as the edit's result
// and returns nil.
func (e *Edits) editableLog(id LogID) *Log {
	l := e.writer.logs[id]
	switch {
	case l == nil:
		e.addResult(View{}, fmt.Errorf("log %s: %w", id, ErrUnknownLog))
	case l.state.damage != nil:
		e.addResult(View{}, l.state.damage)
	default:
		return l
	}
	return nil
}

// Delete deletes a log; an unknown log is not an error. The next checkpoint removes its files.
func (e *Edits) Delete(id LogID) {
	// A log whose first append hit a full disk is recorded here, and not in e.writer.logs.
	delete(e.writer.failedFirstAppends, id)
	l := e.writer.logs[id]
	if l == nil {
		e.addResult(View{}, nil)
		return
	}
	e.addChange(func() View {
		e.writer.files.dropLogFiles(l.state)
		e.writer.deleteLog(id)
		return View{}
	}, journalRecord{kind: kindDelete, segmentPos: segmentPos{log: id}})
}

// RaiseStart advances the log start offset and drops the segments wholly below it, including the active
// one. startSnapshot is the partition snapshot (the producer state) at start, which recovery needs because it can
// no longer read the earlier batches.
func (e *Edits) RaiseStart(id LogID, start record.Offset, startSnapshot []byte) {
	e.RaiseStartInParts(id, start, plainParts(startSnapshot))
}

// RaiseStartInParts is RaiseStart for a snapshot in parts. It returns how many bytes of them the journal needs.
func (e *Edits) RaiseStartInParts(id LogID, start record.Offset, startSnapshot []Part) (journaledBytes int) {
	l := e.editableLog(id)
	switch {
	case l == nil:
		return 0
	case start > l.state.end:
		e.addResult(View{}, fmt.Errorf("advance start offset of log %s to %d (end offset %d): %w", id, start, l.state.end, ErrOutOfRange))
		return 0
	case start <= l.state.start:
		e.addResult(View{l.state}, nil)
		return 0
	}
	// Sync the batches below start that are only in the page cache. Otherwise a crash could leave the log
	// with its end below its start.
	e.syncs.add(e.writer, l.state, start)
	records := []journalRecord{{kind: kindStart, segmentPos: segmentPos{log: id}, offset: start}}
	if slices.ContainsFunc(startSnapshot, Part.IsShared) {
		records[0].startParts, _ = l.savedParts(e.writer.checkpoints.durable()).abbreviate(startSnapshot)
	} else {
		records[0].startSnapshot = joinParts(startSnapshot)
	}
	after, dropped := l.state.withStartOffset(start)
	// Every record is deleted. Truncating at the log end replaces the active segment with an empty one,
	// which has the next generation so that its file name is new.
	if start == after.end && after.size > 0 {
		restart := journalRecord{kind: kindTruncate, segmentPos: segmentPos{log: id}, offset: start, nextGeneration: after.generation + 1}
		var active []*segment
		after, active, _ = after.truncated(restart)
		records = append(records, restart)
		dropped = slices.Concat(dropped, active)
	}
	e.addChange(func() View {
		e.writer.files.dropExpired(l.state, dropped)
		l.advanceStart(after, snapshotOfParts(startSnapshot))
		return View{after}
	}, records...)
	return len(records[0].startSnapshot) + partsSize(records[0].startParts)
}

// savedParts returns the shared parts of the log's snapshots to which a journal record may refer. A replay may begin at the
// durable checkpoint or at any that has begun since, and must find them in each case. That excludes a snapshot that only the
// latter have.
func (l *Log) savedParts(durable checkpointNumber) partSet {
	saved := partSet{}
	for _, s := range []*lazySnapshot{l.snapshot, l.startSnapshot()} {
		if s != nil && s.savedBy <= durable {
			saved.add(s.parts())
		}
	}
	return saved
}

// Roll seals the active segment unless it is empty, so that it can be compacted.
func (e *Edits) Roll(id LogID) {
	l := e.editableLog(id)
	if l == nil {
		return
	}
	if l.state.size == 0 || e.writer.checkUsable() != nil {
		e.addResult(View{l.state}, nil)
		return
	}
	// Complete the segment's index now, so that a full disk cannot interrupt the roll once it is committed.
	after := *l.state
	after.finishRun()
	// If the roll fails, the index file has more entries than entriesOnFile says, which is harmless.
	if err := e.writer.files.writeIndex(after.active, after.entriesOnFile, after.pendingEntries); err != nil {
		e.addResult(View{}, e.writer.failUnlessFull(err))
		return
	}
	e.addChange(func() View {
		assert.Reached("storage: idle segment rolled")
		after.rollAtEnd()
		l.state = &after
		return View{l.state}
	}, journalRecord{kind: kindRoll, segmentPos: segmentPos{log: id, base: after.end, generation: after.generation}})
}

// Delete is Edits.Delete for a single log.
func (lw *logWriter) Delete(id LogID) error {
	e := lw.Edit()
	e.Delete(id)
	return e.Commit()[0].Err
}

// RaiseStart is Edits.RaiseStart for a single log.
func (lw *logWriter) RaiseStart(id LogID, start record.Offset, startSnapshot []byte) (View, error) {
	e := lw.Edit()
	e.RaiseStart(id, start, startSnapshot)
	result := e.Commit()[0]
	return result.View, result.Err
}

// withStartOffset returns the log after its start offset has advanced, and the sealed segments that are then wholly
// below it. It does not change s.
func (s *logState) withStartOffset(start record.Offset) (after *logState, dropped []*segment) {
	if start <= s.start {
		return s, nil
	}
	state := *s
	state.start = start
	n := 0
	for n < len(s.sealed) && s.sealed[n].next <= state.start {
		n++
	}
	if n > 0 { // a copy, so that the array does not keep the dropped segments alive
		dropped = s.sealed[:n]
		state.sealed = append([]*segment(nil), s.sealed[n:]...)
	}
	state.epochs = dropEpochsBefore(s.epochs, state.start)
	return &state, dropped
}
