package storage

import (
	"maps"
	"slices"

	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// Log is the writer's mutable state of one partition's log. Readers use a View instead.
type Log struct {
	state       *logState
	snapshot    *lazySnapshot // the partition snapshot at snapshotEnd
	snapshotEnd record.Offset
	watermark   savedWatermark // at most state.end
	cold        *coldLogState  // nil in most logs
}

// coldLogState holds the fields that few logs need, to keep Log small. It is immutable, since copies of
// a Log share it.
type coldLogState struct {
	startSnapshot *lazySnapshot // the partition snapshot at the log start offset
	mark          *logMark      // set by a salvage if the log may have lost records
}

func (l *Log) coldState() coldLogState {
	if l.cold == nil {
		return coldLogState{}
	}
	return *l.cold
}

// setColdState replaces both rare fields. It allocates nothing if both are nil.
func (l *Log) setColdState(startSnapshot *lazySnapshot, mark *logMark) {
	l.cold = nil
	if startSnapshot != nil || mark != nil {
		l.cold = &coldLogState{startSnapshot, mark}
	}
}

// startSnapshot returns the partition snapshot at the log start offset. It replaces snapshot when
// a truncation invalidates that.
func (l *Log) startSnapshot() *lazySnapshot { return l.coldState().startSnapshot }

func (l *Log) setStartSnapshot(snapshot *lazySnapshot) { l.setColdState(snapshot, l.coldState().mark) }

// A logSet is the logs of a directory in memory, as a checkpoint describes them. That of an open store belongs to the
// log writer. Check, Dump and a salvage build their own, and need no Store.
type logSet struct {
	*volume
	logs           map[LogID]*Log
	sortedIDsCache []LogID // nil after a log was added or removed
	// deletedGenerations holds the generation with which a deleted log starts if its id is used again, so that it does
	// not reuse the names of existing files. An entry stays until a checkpoint has durably removed those.
	deletedGenerations map[LogID]uint32
}

func newLogSet(fsys vfs.FS) *logSet {
	return &logSet{volume: &volume{fs: fsys}, logs: map[LogID]*Log{}, deletedGenerations: map[LogID]uint32{}}
}

func (s *logSet) addLog(id LogID, l *Log) {
	s.logs[id] = l
	s.sortedIDsCache = nil
}

func (s *logSet) removeLog(id LogID) {
	delete(s.logs, id)
	s.sortedIDsCache = nil
}

// deleteLog is removeLog for a log whose files still exist.
func (s *logSet) deleteLog(id LogID) {
	s.deletedGenerations[id] = s.logs[id].state.generation + 1
	s.removeLog(id)
}

// sortedLogIDs returns the ids of all logs in ascending order.
func (s *logSet) sortedLogIDs() []LogID {
	if s.sortedIDsCache == nil {
		s.sortedIDsCache = sortedIDs(s.logs)
	}
	return s.sortedIDsCache
}

func sortedIDs[V any](byID map[LogID]V) []LogID {
	return slices.SortedFunc(maps.Keys(byID), compareLogIDs)
}

// compareLogIDs orders two different ids.
func compareLogIDs(a, b LogID) int {
	if a.Less(b) {
		return -1
	}
	return 1
}
