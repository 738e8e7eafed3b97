package storage

import "github.com/pawlbroker/pawl/storage/record"

// A log that may have lost records is marked in the checkpoint's corruption field, so
// releases that know nothing of salvages keep it offline. The field's file is markFile,
// and its position holds these flags.
const (
	markFile = "salvaged"

	markEndUnknown = 1 // records after the log end may be lost
	markPrefix     = 2 // the log has no hole and no stale record; see SalvageMark.Prefix
	markAccepted   = 4 // an operator has accepted the loss
)

// MissingLogs returns the id of an empty placeholder log. A salvage that no operator has reviewed
// creates it if whole logs may have been lost without a trace.
func MissingLogs() LogID { return LogID{Partition: -1} }

// A SalvageMark says in which roles a salvaged log may return to service. The caller returns it to
// service with Edits.Resume.
type SalvageMark struct {
	// Prefix says that the log has no hole and no stale record, so a follower may continue it. Its start
	// offset may be lower or higher than before the salvage.
	Prefix bool
	// Accepted says that an operator has accepted the loss, so the log may lead.
	Accepted bool
}

// SalvageMark reports whether Damage is the mark of a salvage. The View, Snapshot and After
// of a log with Prefix or Accepted are valid.
func (l *RecoveredLog) SalvageMark() (SalvageMark, bool) {
	if l.Damage == nil || l.Damage.File != markFile {
		return SalvageMark{}, false
	}
	return SalvageMark{Prefix: l.Damage.Pos&markPrefix != 0, Accepted: l.Damage.Pos&markAccepted != 0}, true
}

// A logMark is the mark of a log, which lasts until the log is changed or resumed. end and generation are
// the log's when it was marked, so an append, truncation or reset makes the mark void.
type logMark struct {
	damage     *DamageError
	end        record.Offset
	generation uint32
}

func (l *Log) setMark(d *DamageError) {
	l.setRareState(l.deletedSnapshot(), &logMark{d, l.view.end, l.view.generation})
}

// marked returns the log's mark, or nil.
func (l *Log) marked() *DamageError {
	if m := l.rareState().mark; m != nil && m.end == l.view.end && m.generation == l.view.generation {
		return m.damage
	}
	return nil
}

// reportedDamage returns why the log must not be served, or nil. A log may have both a mark and damage.
// If the mark has neither markPrefix nor markAccepted, it is reported, because the salvage itself may
// have left segments without files. Otherwise the log should have been readable, and the damage is
// reported.
func (l *Log) reportedDamage() *DamageError {
	if m := l.marked(); m != nil && (l.view.damage == nil || m.Pos&(markPrefix|markAccepted) == 0) {
		return m
	}
	return l.view.damage
}

// Resume removes the mark of a salvage from a log.
func (e *Edits) Resume(id LogID) {
	l := e.log(id)
	if l == nil {
		return
	}
	// The record only repeats the current start offset. Replay clears the mark at any record of the log.
	e.change(func() View {
		l.clearMark()
		return View{l.view}
	}, logRecord{kind: kindStart, place: place{log: id}, offset: l.view.start, deleted: l.deletedSnapshot()})
}
