package storage

import "github.com/pawlbroker/pawl/storage/record"

// A salvage rebuilds a damaged store from what is left of its files, and may lose records in doing so. It
// puts a mark on each log that may be incomplete. The broker keeps a marked log offline until it decides
// that the log is safe to use, and then removes the mark with Edits.Resume.
//
// The checkpoint has no field for the mark. The mark is instead encoded as a DamageError, and stored where
// the checkpoint records a log's corruption, so that releases without salvages also keep the log offline.
// In such a DamageError, File is salvageMarkFile and Pos is a set of the following flags.
const (
	salvageMarkFile = "salvaged"

	markEndUnknown = 1 // records after the log end may be lost
	markPrefix     = 2 // see SalvageMark.Prefix
	markAccepted   = 4 // see SalvageMark.Accepted
)

// MissingLogs returns the id of an empty placeholder log, whose mark warns that whole logs may have been
// lost without a trace. Only a salvage that runs without an operator creates it.
func MissingLogs() LogID { return LogID{Partition: -1} }

// A SalvageMark is the decoded form of a mark. It says in which roles the log may return to service.
type SalvageMark struct {
	// Prefix says that the log is a prefix of what this replica held: it lacks no offset before its end,
	// and has no record that a truncation had removed. A follower may therefore continue it. Its start
	// offset may be lower or higher than before the salvage.
	Prefix bool
	// Accepted says that an operator has accepted the loss, so the log may lead.
	Accepted bool
}

// SalvageMark decodes l.Damage, and reports whether that is a mark rather than real corruption. If the
// result has Prefix or Accepted, l.View, l.Snapshot and l.After are valid although l.Damage is set.
func (l *RecoveredLog) SalvageMark() (SalvageMark, bool) {
	if l.Damage == nil || l.Damage.File != salvageMarkFile {
		return SalvageMark{}, false
	}
	return SalvageMark{Prefix: l.Damage.Pos&markPrefix != 0, Accepted: l.Damage.Pos&markAccepted != 0}, true
}

// A logMark is a mark as a Log holds it in memory, with the log's end offset and generation at the time of
// marking. An append, truncation or reset changes one of those two, and so cancels the mark.
type logMark struct {
	encoded    *DamageError // the encoded mark
	end        record.Offset
	generation uint32
}

// setSalvageMark marks the log with d. The mark is kept in the log's rareState, a separate allocation for rarely used
// fields. That also holds the producer snapshot at the log start, which stays unchanged.
func (l *Log) setSalvageMark(d *DamageError) {
	l.setRareState(l.startSnapshot(), &logMark{d, l.state.end, l.state.generation})
}

// salvageMark returns the log's encoded mark, or nil if it has none or has changed since it was marked.
func (l *Log) salvageMark() *DamageError {
	if m := l.rareState().mark; m != nil && m.end == l.state.end && m.generation == l.state.generation {
		return m.encoded
	}
	return nil
}

// reportedDamage returns why the log must not be served: its mark, its real corruption, or
// nil. If the log has both, the mark's flags decide:
//   - With markPrefix or markAccepted, the salvage left a readable log. The corruption is therefore new,
//     and is reported.
//   - With neither, the salvage may have left segments without files on purpose, for lost offsets. Those
//     look like corruption, so the mark is reported.
func (l *Log) reportedDamage() *DamageError {
	mark := l.salvageMark()
	if mark == nil {
		return l.state.damage
	}
	leftReadable := mark.Pos&(markPrefix|markAccepted) != 0
	if leftReadable && l.state.damage != nil {
		return l.state.damage
	}
	return mark
}

// Resume adds an edit that durably removes a log's mark.
func (e *Edits) Resume(id LogID) {
	l := e.editableLog(id)
	if l == nil {
		return
	}
	// No kind of journal record is dedicated to this, because replay removes the mark at any record of the
	// log. So write a kindStart that sets the log start offset to the value that it already has.
	e.addChange(func() View {
		l.clearSalvageMark()
		return View{l.state}
	}, journalRecord{kind: kindStart, segmentPos: segmentPos{log: id}, offset: l.state.start, startSnapshot: l.startSnapshot()})
}
