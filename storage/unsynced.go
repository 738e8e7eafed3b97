package storage

// This file handles the appends of a Write with SkipJournal, which go only to the page cache. Their journal
// record is an unsynced extent: it says where the batches are, but has no copy of them, and the segment has
// not been synced. A power failure may therefore lose the batches although the record survives.
//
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
	"maps"

	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// unsyncedSegments returns the segments of a log that begin below end and have unsynced extents. A checkpoint syncs
// segments without clearing their unsynced flags. segment.neededUntil is the number of the checkpoint that does so, and
// the flag is ignored once that checkpoint is durable.
func (s *Store) unsyncedSegments(v *logState, end record.Offset) (segments []*segment) {
	if _, ok := s.unsynced[v.log]; !ok {
		return nil
	}
	durable := s.durableCheckpoint()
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
func (syncs *segmentSyncs) add(s *Store, v *logState, end record.Offset) {
	if segments := s.unsyncedSegments(v, end); len(segments) > 0 {
		syncs.segments = append(syncs.segments, segments...)
		syncs.records = append(syncs.records, journalRecord{kind: kindSynced, segmentPos: segmentPos{log: v.log}, offset: end})
	}
}

// syncAndCommitRecords syncs the segments in syncs, and then commits its records and the given ones.
func (s *Store) syncAndCommitRecords(syncs *segmentSyncs, records ...journalRecord) error {
	if len(syncs.segments) == 0 {
		return s.commitRecords(records...)
	}
	assert.Reached("storage: unsynced extents synced on demand")
	files, err := filesOf(syncs.segments)
	if err == nil {
		err = s.fs.SyncFiles(files)
	}
	// A new segment survives a crash only if its directory entry is synced too.
	if err == nil && s.logsDirDirty {
		err = s.fs.SyncDir(logsDir)
		s.logsDirDirty = false
	}
	if err != nil {
		return fmt.Errorf("sync %d segments: %w", len(syncs.segments), err)
	}
	if err := s.commitRecords(append(syncs.records, records...)...); err != nil {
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
func (s *Store) Flush() error {
	if err := s.checkUsable(); err != nil {
		return err
	}
	return s.fail(s.flush())
}

// flush syncs all unsynced extents, and then the journal.
func (s *Store) flush() error {
	var syncs segmentSyncs
	for _, id := range sortedIDs(s.unsynced) {
		if l := s.logs[id]; l != nil {
			syncs.add(s, l.state, l.state.end)
		}
	}
	if len(syncs.segments) > 0 {
		// On ErrNoSpace the segments were synced, and only the records that say so are missing. The flush
		// then still succeeds if the journal can be synced.
		if err := s.syncAndCommitRecords(&syncs); !errors.Is(err, ErrNoSpace) {
			clear(s.unsynced)
			return err
		}
	}
	return s.journal.Sync()
}

// recordUnsynced remembers, during replay, the position of the first unsynced extent in each segment.
func (l *replayedLog) recordUnsynced(rec journalRecord) {
	if l.unsyncedFrom == nil {
		l.unsyncedFrom = map[segmentKey]int64{}
	}
	key := segmentKey{rec.log, int64(rec.base), rec.generation}
	if _, ok := l.unsyncedFrom[key]; !ok {
		l.unsyncedFrom[key] = rec.pos
	}
}

// applySyncProof applies what a record proves about the syncs of the log's earlier extents. l.tailLost says
// that replay has found an invalid unsynced extent, in the segment with the base offset l.lostSegmentBase,
// and will end the log there. If the extent was synced after all, a power failure does not explain its
// loss: tailLost is cleared, and the log counts as corrupt.
func (l *replayedLog) applySyncProof(rec journalRecord) {
	switch rec.kind {
	case kindBatches, kindExtent: // these are written only after all earlier extents are synced
		l.tailLost, l.unsyncedFrom = false, nil
	case kindSynced: // the segments that begin below rec.offset were synced
		l.tailLost = l.tailLost && rec.offset <= l.lostSegmentBase
		maps.DeleteFunc(l.unsyncedFrom, func(k segmentKey, _ int64) bool { return k.base < int64(rec.offset) })
	}
}

// recoverUnsynced truncates the logs that lost unsynced extents, and syncs the extents that
// survived. Everything that Open returns is then durable.
func (r *replay) recoverUnsynced() error {
	if err := r.rewriteExtents(); err != nil {
		return err
	}
	if err := r.truncateLostTails(); err != nil {
		return err
	}
	if len(r.store.unsynced) == 0 {
		return nil
	}
	return r.store.flush()
}

// truncateLostTails ends each log before its first lost extent. One journal group commits all the truncations.
func (r *replay) truncateLostTails() error {
	var truncations []journalRecord
	for _, id := range r.store.sortedLogIDs() {
		l := r.logs[id]
		if l.state.damage != nil || !l.tailLost {
			continue
		}
		rec, err := l.state.planTruncate(l.lostFrom)
		if err == nil {
			err = r.store.prepareTruncate(l.state, rec)
		}
		switch {
		case isDamageError(err) || isDiskError(err):
			l.setDamage(err)
		case err != nil:
			return err
		default:
			truncations = append(truncations, rec)
		}
	}
	if len(truncations) > 0 {
		assert.Reached("storage: unsynced extent lost")
		if err := r.store.commitRecords(truncations...); err != nil {
			return err
		}
	}
	for _, rec := range truncations {
		l := r.logs[rec.log]
		if err := r.store.applyTruncate(l.Log, rec); err != nil {
			return err
		}
		l.trimBatches() // do not report the truncated batches in RecoveredLog.After
	}
	return nil
}

// An unsyncedRange is the bytes of a segment from pos on, which are not known to be synced.
type unsyncedRange struct {
	segmentView
	pos int64
	err error // of the rewrite
}

// rewriteExtents writes the unsynced extents of all logs again, because a failed sync may have left unwritten
// pages marked clean. It rewrites different segments in parallel. A log that cannot be read goes offline.
func (r *replay) rewriteExtents() error {
	var ranges []unsyncedRange
	for _, id := range r.store.sortedLogIDs() {
		l := r.logs[id]
		if len(l.unsyncedFrom) == 0 || l.state.damage != nil {
			continue
		}
		for i := range l.state.numSegments() {
			p := l.state.segmentAt(i)
			if pos, ok := l.unsyncedFrom[segmentKey{id, int64(p.seg.base), p.seg.generation}]; ok && pos < p.size {
				ranges = append(ranges, unsyncedRange{segmentView: p, pos: pos})
			}
		}
	}
	err := vfs.ForEach(r.store.fs, len(ranges), len(ranges), func(i int) error {
		u := &ranges[i]
		u.err = u.rewriteFrom(u.pos)
		if isDamageError(u.err) || isDiskError(u.err) {
			return nil
		}
		return u.err
	})
	if err != nil {
		return err
	}
	for _, u := range ranges {
		if u.err != nil {
			r.logs[u.seg.log].setDamage(u.err)
			continue
		}
		r.store.markDirty(u.seg)
		r.store.markUnsynced(u.seg)
	}
	return nil
}

// rewriteFrom overwrites a segment with its own bytes from pos on. It starts the write-back of each piece, so that
// the disk works while the next is copied.
func (p segmentView) rewriteFrom(pos int64) error {
	f, err := p.seg.open()
	if err != nil {
		return err
	}
	pooled := verifyBuffers.Get().(*[maxVerifyBytes]byte)
	defer verifyBuffers.Put(pooled)
	for pos < p.size {
		// Pieces end at multiples of their size, so that none dirties a page that is being written back.
		const pieceBytes = 1 << 20
		piece := pooled[:min(p.size-pos, pieceBytes-pos%pieceBytes)]
		if err := p.readFull(piece, pos); err != nil {
			return err
		}
		if err := writeSegment(f, p.seg, piece, pos); err != nil {
			return err
		}
		vfs.StartWriteBack(f, pos, int64(len(piece)))
		pos += int64(len(piece))
	}
	return nil
}

// trackUnsynced updates the unsynced flags after a commit group has appended to a log. st describes that
// append. If it is an unsynced extent, every segment that it wrote to becomes unsynced. Any
// other append also syncs the segments of the log's earlier unsynced extents, so the log then
// has none left.
func (s *Store) trackUnsynced(st *logStage) {
	if st.recordKind(s.cfg.LargeAppend) == kindUnsynced {
		for _, p := range st.segmentWrites {
			s.markUnsynced(p.seg)
		}
		return
	}
	for _, seg := range st.earlierUnsynced {
		seg.unsynced = false
	}
	delete(s.unsynced, st.next.log)
}

// markUnsynced records that seg has an unsynced extent, which the next checkpoint to begin will sync.
func (s *Store) markUnsynced(seg *segment) {
	seg.unsynced = true
	seg.neededUntil = s.lastBegun + 1
	s.unsynced[seg.log] = seg.neededUntil
}
