package storage

import (
	"slices"

	"github.com/pawlbroker/pawl/storage/record"
)

// This file handles a log whose files turn out to lack bytes during recovery: a segment is short or
// missing, or an index is short or missing and cannot be rebuilt. Such a log goes offline like any corrupt
// log. But if recovery still knows exactly what the log should hold, it also flags the log as incomplete,
// and Store.Patch may then restore the missing bytes from another replica.
//
// Recovery calls noteLost for each such segment, and then markIncomplete once for the log.

// noteLost records that the files of the segment p lack bytes. None of its bytes are trusted any more:
// raising verifyBelow makes reads verify them all before they are served. noteLost also clears view.tail,
// the cached positions of the active segment's last batches, because View.Find serves those without
// verifying them.
func (l *replayed) noteLost(p part, cause error) {
	if l.lost == nil {
		l.lost = cause
	}
	l.lostParts = append(l.lostParts, p)
	if p.seg.verifyBelow = p.size; p.seg == l.view.active {
		l.view.tail = nil
	}
}

// markIncomplete takes the log offline if noteLost was called and the log is not offline already. It flags
// the log as incomplete only if the log's contents and producer state are known without the missing bytes.
// That requires all of these:
//   - No salvage (the rebuilding of a corrupt store) has marked the log as having lost records.
//   - The log has no unsynced appends (pawl.flush=os), whether lost (tailLost) or not (unsyncedFrom).
//     Recovery would have to read those from the segments.
//   - The partition snapshot reaches the offset afterFrom, from which replay has collected the batch
//     headers. With an older snapshot, the batches in between would have to be read from the segments too.
func (l *replayed) markIncomplete() {
	if l.lost == nil || l.view.damage != nil {
		return
	}
	l.setDamage(l.lost)
	l.view.incomplete = l.marked() == nil && !l.tailLost && len(l.unsyncedFrom) == 0 && l.snapshotEnd >= min(l.afterFrom, l.view.end)
}

// keepsFile reports whether an offline log keeps a stray file: one that is named for the log and the given
// base offset, but is not one of its segments. A corrupt log keeps them all, because a salvage may find
// records in them. An incomplete log keeps only those that may hold its missing bytes. It will accept
// appends again, and may then need the other names for new segments.
func (l *replayed) keepsFile(base record.Offset) bool {
	return !l.view.incomplete || slices.ContainsFunc(l.lostParts, func(p part) bool { return p.seg.base <= base && base < p.next })
}

// dropKeptFiles schedules the removal of the stray files that recovery has kept for the offsets of the
// segment g, which is now repaired.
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
