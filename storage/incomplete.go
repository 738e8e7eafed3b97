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
// Recovery calls recordLostBytes for each such segment, and then markIncomplete once for the log.

// recordLostBytes records that the files of the segment p lack bytes. None of its bytes are trusted any more:
// raising verifyBelow makes reads verify them all before they are served. recordLostBytes also clears the log's tail,
// the cached positions of the active segment's last batches, because View.Find serves those without
// verifying them.
func (l *replayedLog) recordLostBytes(p segmentView, cause error) {
	if l.lostBytesErr == nil {
		l.lostBytesErr = cause
	}
	l.lostSegments = append(l.lostSegments, p)
	p.seg.verifyBelow = p.size
	if p.seg == l.state.active {
		l.state.tail = nil
	}
}

// markIncomplete takes the log offline if recordLostBytes was called and the log is not offline already. It flags
// the log as incomplete only if the log's contents and producer state are known without the missing bytes.
// That requires all of these:
//   - No salvage (the rebuilding of a corrupt store) has marked the log as having lost records.
//   - The log has no unsynced appends (pawl.flush=os), whether lost (tailLost) or not (unsyncedFrom).
//     Recovery would have to read those from the segments.
//   - The partition snapshot reaches the offset batchesFrom, from which replay has collected the batch
//     headers. With an older snapshot, the batches in between would have to be read from the segments too.
func (l *replayedLog) markIncomplete() {
	if l.lostBytesErr == nil || l.state.damage != nil {
		return
	}
	l.setDamage(l.lostBytesErr)
	hasUnsynced := l.tailLost || len(l.unsyncedFrom) > 0
	producerStateKnown := l.snapshotEnd >= min(l.batchesFrom, l.state.end)
	l.state.incomplete = l.salvageMark() == nil && !hasUnsynced && producerStateKnown
}

// keepsStrayFile reports whether an offline log keeps a stray file: one that is named for the log and the given
// base offset, but is not one of its segments. A corrupt log keeps them all, because a salvage may find
// records in them. An incomplete log keeps only those that may hold its missing bytes. It will accept
// appends again, and may then need the other names for new segments.
func (l *replayedLog) keepsStrayFile(base record.Offset) bool {
	coversBase := func(p segmentView) bool { return p.seg.base <= base && base < p.next }
	return !l.state.incomplete || slices.ContainsFunc(l.lostSegments, coversBase)
}

// dropStrayFiles schedules the removal of the stray files that recovery has kept for the offsets of the
// segment seg, which is now repaired.
func (s *Store) dropStrayFiles(seg *segment) {
	kept := slices.DeleteFunc(s.strayFiles[seg.log], func(name string) bool {
		_, baseOffset, _, _, _ := parseSegmentName(trimLogsDir(name))
		if baseOffset < seg.base || baseOffset >= seg.next {
			return false
		}
		// Replay may read the file until this process has finished a checkpoint.
		s.obsolete = append(s.obsolete, obsoleteFile{name: name, neededUntil: firstCheckpoint})
		return true
	})
	s.strayFiles[seg.log] = kept
	if len(kept) == 0 {
		delete(s.strayFiles, seg.log)
	}
}
