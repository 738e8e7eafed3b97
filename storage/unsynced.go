package storage

// While the store runs, it tracks the segments that have unsynced extents. It syncs them before a change
// that depends on their batches, such as a durable append or a compaction of the same log. A journal record
// then proves the sync: either a kindSynced, or the record of a later ordinary append.
//
// Recovery verifies the batches of each unsynced extent, and may find them invalid. If no later record
// proves a sync, a power failure explains the loss, and recovery truncates the log there. Otherwise the log
// is corrupt.

import (
	"errors"
	"fmt"

	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// unsyncedSegments returns the segments of a log that begin below end and have unsynced extents.
func (lw *logWriter) unsyncedSegments(v *logState, end record.Offset) (segments []*segment) {
	if _, ok := lw.unsynced[v.logID()]; !ok {
		return nil
	}
	durable := lw.checkpoints.durable()
	for i := range v.numSegments() {
		p := v.segmentAt(i)
		stillUnsynced := p.seg.unsynced && p.seg.neededUntil > durable
		if stillUnsynced && p.seg.base < end && p.size > 0 {
			segments = append(segments, p.seg)
		}
	}
	return segments
}

// segmentSyncs collects segments to sync, and the kindSynced records to journal once they are synced.
type segmentSyncs struct {
	segments []*segment
	records  []journalRecord
}

// add collects the log's segments that begin below end and have unsynced extents.
func (syncs *segmentSyncs) add(lw *logWriter, v *logState, end record.Offset) {
	if segments := lw.unsyncedSegments(v, end); len(segments) > 0 {
		syncs.segments = append(syncs.segments, segments...)
		syncs.records = append(syncs.records, journalRecord{kind: kindSynced, segmentPos: segmentPos{log: v.logID()}, offset: end})
	}
}

// syncAndCommitRecords syncs the segments in syncs, and then commits its records and the given ones.
func (lw *logWriter) syncAndCommitRecords(syncs *segmentSyncs, records ...journalRecord) error {
	if len(syncs.segments) == 0 {
		return lw.commitRecords(records...)
	}
	assert.Reached("storage: unsynced extents synced on demand")
	files, err := filesOf(syncs.segments)
	if err == nil {
		err = lw.fs.SyncFiles(files)
	}
	// A new segment survives a crash only if its directory entry is synced too.
	if err == nil && lw.files.logsDirDirty {
		err = lw.fs.SyncDir(logsDir)
		lw.files.logsDirDirty = false
	}
	if err != nil {
		return fmt.Errorf("sync %d segments: %w", len(syncs.segments), err)
	}
	if err := lw.commitRecords(append(syncs.records, records...)...); err != nil {
		return err // the segments stay marked, so that a retry has the records again
	}
	for _, seg := range syncs.segments {
		seg.unsynced = false
	}
	return nil
}

func filesOf(segments []*segment) ([]vfs.File, error) {
	files := make([]vfs.File, len(segments))
	for i, seg := range segments {
		var err error
		if files[i], err = seg.open(); err != nil {
			return nil, err
		}
	}
	return files, nil
}

// Flush syncs every append that was acknowledged from the page cache. An error fails the store permanently.
func (lw *logWriter) Flush() error {
	if err := lw.checkUsable(); err != nil {
		return err
	}
	return lw.fail(lw.flush())
}

// flush syncs all unsynced extents, and then the journal.
func (lw *logWriter) flush() error {
	var syncs segmentSyncs
	for _, id := range sortedIDs(lw.unsynced) {
		if l := lw.logs[id]; l != nil {
			syncs.add(lw, l.state, l.state.end)
		}
	}
	if len(syncs.segments) > 0 {
		// On ErrNoSpace the segments were synced, and only the records that say so are missing. The flush
		// then still succeeds if the journal can be synced.
		if err := lw.syncAndCommitRecords(&syncs); !errors.Is(err, ErrNoSpace) {
			clear(lw.unsynced)
			return err
		}
	}
	return lw.journal.Sync()
}

// trackUnsynced updates the unsynced flags after an append. Any but an unsynced extent syncs the log's earlier ones.
func (lw *logWriter) trackUnsynced(st *logStage) {
	if st.recordKind(lw.cfg.LargeAppend) == kindUnsynced {
		for _, p := range st.segmentWrites {
			lw.markUnsynced(p.seg)
		}
		return
	}
	for _, seg := range st.earlierUnsynced {
		seg.unsynced = false
	}
	delete(lw.unsynced, st.next.logID())
}

// markUnsynced records that seg has an unsynced extent, which the next checkpoint to begin will sync.
func (lw *logWriter) markUnsynced(seg *segment) {
	seg.unsynced = true
	seg.neededUntil = lw.lastBegun + 1
	lw.unsynced[seg.log] = seg.neededUntil
}
