package storage

import (
	"slices"

	"github.com/pawlbroker/pawl/storage/record"
)

// A log is incomplete if recovery knows exactly what it should hold, but a segment is short or
// missing, or an index is short or missing and cannot be rebuilt. It is offline like any corrupt
// log, until Store.Patch begins to restore it from another replica.

// noteLost records that a segment's files lack bytes. All its bytes must be verified before use.
func (l *replayed) noteLost(p part, cause error) {
	if l.lost == nil {
		l.lost = cause
	}
	l.lostParts = append(l.lostParts, p)
	if p.seg.verifyBelow = p.size; p.seg == l.view.active {
		l.view.tail = nil
	}
}

// markIncomplete takes a log with lost bytes offline. The log counts as corrupt instead of incomplete if
// the rest of recovery would have to read its segments, or if a salvage has marked it. Recovery reads
// segments if there are unsynced appends, or if the partition snapshot is older than the batches that
// replay has collected.
func (l *replayed) markIncomplete() {
	if l.lost == nil || l.view.damage != nil {
		return
	}
	l.setDamage(l.lost)
	l.view.incomplete = l.marked() == nil && !l.tailLost && len(l.unsyncedFrom) == 0 && l.snapshotEnd >= min(l.afterFrom, l.view.end)
}

// keepsFile reports whether a corrupt log keeps an unreferenced file with the given base offset. An
// incomplete log keeps only files that may hold its lost bytes, because it may need the other names
// again.
func (l *replayed) keepsFile(base record.Offset) bool {
	return !l.view.incomplete || slices.ContainsFunc(l.lostParts, func(p part) bool { return p.seg.base <= base && base < p.next })
}

// dropKeptFiles schedules the removal of the files that were kept for a segment that is now
// repaired.
func (s *Store) dropKeptFiles(g *segment) {
	kept := slices.DeleteFunc(s.keptFiles[g.log], func(name string) bool {
		_, at, _, _, _ := parseSegmentName(base(name))
		if at < g.base || at >= g.next {
			return false
		}
		s.obsolete = append(s.obsolete, obsoleteFile{name, 1})
		return true
	})
	if s.keptFiles[g.log] = kept; len(kept) == 0 {
		delete(s.keptFiles, g.log)
	}
}
