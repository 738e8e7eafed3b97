package storage

import (
	"slices"

	"github.com/pawlbroker/pawl/storage/record"
)

// A log is incomplete if recovery knows exactly what it should hold, but a segment is short or
// missing, or an index is and cannot be rebuilt. It is out of service like any corrupt log,
// until Store.Patch begins to restore it from another replica.

// noteLost records that the files of a part lack bytes. None of its bytes are trusted any more.
func (l *replayed) noteLost(p part, cause error) {
	if l.lost == nil {
		l.lost = cause
	}
	l.lostParts = append(l.lostParts, p)
	if p.seg.untrusted = p.size; p.seg == l.view.active {
		l.view.tail = nil
	}
}

// markIncomplete takes a log with lost bytes out of service. It is merely corrupt if the rest of
// recovery would have to read its segments, or a salvage has marked it.
func (l *replayed) markIncomplete() {
	if l.lost == nil || l.view.damage != nil {
		return
	}
	l.setDamage(l.lost)
	l.view.incomplete = l.marked() == nil && !l.tailLost && len(l.unsyncedFrom) == 0 && l.upTo >= min(l.afterFrom, l.view.end)
}

// spares reports whether a corrupt log keeps a file that it does not refer to, and whose name has
// the given base offset. An incomplete log keeps only those that may hold its lost bytes, because it
// may need the other names again.
func (l *replayed) spares(base record.Offset) bool {
	return !l.view.incomplete || slices.ContainsFunc(l.lostParts, func(p part) bool { return p.seg.base <= base && base < p.next })
}

// dropSpared schedules the removal of the files that were kept for a segment that is whole again.
func (s *Store) dropSpared(g *segment) {
	kept := slices.DeleteFunc(s.spared[g.log], func(name string) bool {
		_, at, _, _, _ := parseSegmentName(base(name))
		if at < g.base || at >= g.next {
			return false
		}
		s.obsolete = append(s.obsolete, obsoleteFile{name, 1})
		return true
	})
	if s.spared[g.log] = kept; len(kept) == 0 {
		delete(s.spared, g.log)
	}
}
