package storage

import (
	"slices"

	"github.com/pawlbroker/pawl/storage/record"
)

// recordLostBytes records that the files of the segment p lack bytes, so that reads verify all that is left. It clears
// the log's tail, because View.Find serves those batches without verifying them.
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

// markIncomplete takes the log offline if recordLostBytes was called. It flags the log as incomplete only if its
// contents and producer state are known without reading the segments, which unsynced extents or an old partition
// snapshot would require.
func (l *replayedLog) markIncomplete() {
	if l.lostBytesErr == nil || l.state.damage != nil {
		return
	}
	l.setDamage(l.lostBytesErr)
	hasUnsynced := l.tailLost || len(l.unsyncedFrom) > 0
	producerStateKnown := l.snapshotEnd >= min(l.batchesFrom, l.state.end)
	l.state.incomplete = l.salvageMark() == nil && !hasUnsynced && producerStateKnown
}

// keepsStrayFile reports whether an offline log keeps a stray file. A corrupt log keeps them all, for a salvage. An
// incomplete log keeps only those that may hold its missing bytes: it may need the other names for new segments.
func (l *replayedLog) keepsStrayFile(base record.Offset) bool {
	coversBase := func(p segmentView) bool { return p.seg.base <= base && base < p.next }
	return !l.state.incomplete || slices.ContainsFunc(l.lostSegments, coversBase)
}

// dropStrayFiles schedules the removal of the stray files that recovery has kept for the offsets of the
// segment seg, which is now repaired.
func (sf *segmentFiles) dropStrayFiles(seg *segment) {
	kept := slices.DeleteFunc(sf.strayFiles[seg.log], func(name string) bool {
		_, baseOffset, _, _, _ := parseSegmentName(trimLogsDir(name))
		if baseOffset < seg.base || baseOffset >= seg.next {
			return false
		}
		// Replay may read the file until this process has finished a checkpoint.
		sf.obsolete = append(sf.obsolete, obsoleteFile{name: name, neededUntil: firstCheckpoint})
		return true
	})
	sf.strayFiles[seg.log] = kept
	if len(kept) == 0 {
		delete(sf.strayFiles, seg.log)
	}
}
