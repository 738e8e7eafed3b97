package storage

import (
	"slices"

	"github.com/pawlbroker/pawl/storage/record"
)

// A log is incomplete if recovery knows exactly what it should hold, but a segment is short or
// missing, or an index is short or missing and cannot be rebuilt. It is offline like any corrupt
// log, until Store.Patch begins to restore it from another replica.

// noteLost records that a segment's files lack bytes. All its bytes must then be verified before they are
// served, so it also clears the log's tail, from which View.Find would serve batches without that check.
func (l *replayed) noteLost(p part, cause error) {
	if l.lost == nil {
		l.lost = cause
	}
	l.lostParts = append(l.lostParts, p)
	if p.seg.verifyBelow = p.size; p.seg == l.view.active {
		l.view.tail = nil
	}
}

// markIncomplete takes the log offline if noteLost was called and it has no other damage. The log counts as
// incomplete, and so as repairable, only if all of these hold:
//   - No salvage has marked it as having lost records.
//   - It has no unsynced appends (pawl.flush=os), lost or not, which recovery would have to read.
//   - Its producer state follows from the partition snapshot and the batches that replay has collected,
//     which begin at afterFrom. An older snapshot would require reading the segments.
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

// dropKeptFiles schedules the removal of the unreferenced files that recovery has kept (see keepsFile) for
// the offsets of the segment g, which is now repaired.
func (s *Store) dropKeptFiles(g *segment) {
	kept := slices.DeleteFunc(s.keptFiles[g.log], func(name string) bool {
		_, at, _, _, _ := parseSegmentName(base(name))
		if at < g.base || at >= g.next {
			return false
		}
		// Replay may read the file until checkpoint 1, the first of this process, is durable.
		s.obsolete = append(s.obsolete, obsoleteFile{name, 1})
		return true
	})
	if s.keptFiles[g.log] = kept; len(kept) == 0 {
		delete(s.keptFiles, g.log)
	}
}
