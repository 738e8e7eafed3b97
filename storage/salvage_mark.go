package storage

import "github.com/pawlbroker/pawl/storage/record"

// The checkpoint has no field for the salvage mark. It is stored as the log's corruption, so that releases without
// salvages also keep the log offline: a CorruptionError whose File is salvageMarkFile and whose Pos has these flags.
// Only decodeMark and logMark.encode know that encoding.
const (
	salvageMarkFile = "salvaged"

	markEndUnknown = 1
	markPrefix     = 2
	markAccepted   = 4
	markAwaits     = 8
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
	// AwaitsJournal says that the journal was missing from its volume, and restores the log if it returns.
	AwaitsJournal bool
}

// SalvageMark decodes l.Corruption, and reports whether that is a mark rather than real corruption. If the
// result has Prefix or Accepted, l.View, l.Snapshot and l.After are valid although l.Corruption is set.
func (l *RecoveredLog) SalvageMark() (SalvageMark, bool) {
	if m := decodeMark(l.Corruption); m != nil {
		return m.SalvageMark, true
	}
	return SalvageMark{}, false
}

// A logMark is a salvage mark in memory.
type logMark struct {
	SalvageMark
	endUnknown bool   // records after the log end may be lost
	reason     string // for the operator

	// The log when it was marked. An append, truncation or reset changes one of these, and so cancels the mark.
	end        record.Offset
	generation uint32
}

// decodeMark returns nil if d is nil or real corruption.
func decodeMark(d *CorruptionError) *logMark {
	if d == nil || d.File != salvageMarkFile {
		return nil
	}
	roles := SalvageMark{Prefix: d.Pos&markPrefix != 0, Accepted: d.Pos&markAccepted != 0, AwaitsJournal: d.Pos&markAwaits != 0}
	return &logMark{SalvageMark: roles, endUnknown: d.Pos&markEndUnknown != 0, reason: d.What}
}

// encode is the inverse of decodeMark.
func (m *logMark) encode() *CorruptionError {
	if m == nil {
		return nil
	}
	d := &CorruptionError{File: salvageMarkFile, What: m.reason}
	if m.endUnknown {
		d.Pos |= markEndUnknown
	}
	if m.Prefix {
		d.Pos |= markPrefix
	}
	if m.Accepted {
		d.Pos |= markAccepted
	}
	if m.AwaitsJournal {
		d.Pos |= markAwaits
	}
	return d
}

func (l *Log) setSalvageMark(m *logMark) {
	m.end, m.generation = l.state.end, l.state.generation
	l.setColdState(l.startSnapshot(), m)
}

func (l *Log) clearSalvageMark() { l.setColdState(l.startSnapshot(), nil) }

// salvageMark returns the log's mark, or nil if it has none or has changed since it was marked.
func (l *Log) salvageMark() *logMark {
	if m := l.coldState().mark; m != nil && m.end == l.state.end && m.generation == l.state.generation {
		return m
	}
	return nil
}

// reportedDamage returns why the log must not be served: its mark, its corruption, or nil. If the salvage left a
// readable log, corruption is new and takes precedence. Otherwise it may be a segment that was left without files on
// purpose, for lost offsets.
func (l *Log) reportedDamage() *CorruptionError {
	mark := l.salvageMark()
	leftReadable := mark == nil || mark.Prefix || mark.Accepted
	if leftReadable && l.state.damage != nil {
		return l.state.damage
	}
	return mark.encode()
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
	}, journalRecord{kind: kindStart, segmentPos: segmentPos{log: id}, offset: l.state.start, startSnapshot: l.startSnapshot().bytes()})
}
