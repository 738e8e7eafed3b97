package storage

// Replay reads unsynced extents whole, which is most of its work under pawl.flush=os. It therefore defers them. The
// consecutive extents of a segment are then read in large pieces, and different logs in parallel. A log's deferred
// extents are applied before any other record of that log, so the result is that of the journal's order.

import (
	"maps"

	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// maxDeferredExtents bounds the memory of the deferred records.
const maxDeferredExtents = 16 << 10

// continuesDeferred reports whether rec is an unsynced extent that directly follows the log's deferred ones in the same
// segment. A segment is identified by its base offset and generation.
func (l *replayedLog) continuesDeferred(rec journalRecord) bool {
	if len(l.deferred) == 0 || rec.kind != kindUnsynced {
		return false
	}
	last := &l.deferred[len(l.deferred)-1]
	return rec.base == last.base && rec.generation == last.generation && rec.pos == last.pos+last.extentBytes
}

// deferExtent queues an unsynced extent of the log's active segment.
func (r *replay) deferExtent(l *replayedLog, rec journalRecord) error {
	if !l.isDeferring {
		l.isDeferring = true
		r.deferring = append(r.deferring, l)
	}
	l.deferred = append(l.deferred, rec)
	r.deferredCount++
	if r.deferredCount < maxDeferredExtents {
		return nil
	}
	return r.applyAllDeferred()
}

// applyAllDeferred applies the deferred extents of every log.
func (r *replay) applyAllDeferred() error {
	logs := r.deferring
	r.deferring, r.deferredCount = nil, 0
	return vfs.ForEach(r.set.fs, len(logs), len(logs), func(i int) error {
		logs[i].isDeferring = false
		return logs[i].applyDeferred()
	})
}

// applyDeferred applies the log's deferred extents, and stops at the first whose batches are invalid or unreadable
// (l.hole). It may run concurrently for different logs.
func (l *replayedLog) applyDeferred() error {
	extents := l.deferred
	if len(extents) == 0 {
		return nil
	}
	l.deferred = nil
	buf := verifyBuffers.Get().(*[maxVerifyBytes]byte)
	defer verifyBuffers.Put(buf)
	last := extents[len(extents)-1]
	cursor := batchCursor{buf: buf[:0], readAheadBytes: streamReadBytes, readAheadEnd: last.pos + last.extentBytes}
	// Remember where the unsynced part of the segment begins.
	l.recordUnsynced(extents[0])
	for _, rec := range extents {
		if err := l.applyExtent(rec, &cursor); err != nil || l.hole != nil {
			return err
		}
	}
	return nil
}

// recordUnsynced remembers, during replay, the position of the first unsynced extent in each segment.
func (l *replayedLog) recordUnsynced(rec journalRecord) {
	if l.unsyncedFrom == nil {
		l.unsyncedFrom = map[segmentKey]int64{}
	}
	if _, ok := l.unsyncedFrom[rec.key()]; !ok {
		l.unsyncedFrom[rec.key()] = rec.pos
	}
}

// applySyncProof applies what a record proves about the syncs of the log's earlier extents. If a lost extent was
// synced after all, a power failure does not explain its loss: tailLost is cleared, and the log counts as corrupt.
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
func (r *recovery) recoverUnsynced() error {
	if err := r.rewriteExtents(); err != nil {
		return err
	}
	if err := r.truncateLostTails(); err != nil {
		return err
	}
	if len(r.writer.unsynced) == 0 {
		return nil
	}
	return r.writer.flush()
}

// truncateLostTails ends each log before its first lost extent. One journal group commits all the truncations.
func (r *recovery) truncateLostTails() error {
	var truncations []journalRecord
	for _, id := range r.set.sortedLogIDs() {
		l := r.logs[id]
		if l.state.damage != nil || !l.tailLost {
			continue
		}
		rec, err := l.state.planTruncate(l.lostFrom)
		if err == nil {
			err = r.files.prepareTruncate(l.state, rec)
		}
		switch {
		case isCorruptionError(err) || isDiskError(err):
			l.setDamage(err)
		case err != nil:
			return err
		default:
			truncations = append(truncations, rec)
		}
	}
	if len(truncations) > 0 {
		assert.Reached("storage: unsynced extent lost")
		if err := r.writer.commitRecords(truncations...); err != nil {
			return err
		}
	}
	for _, rec := range truncations {
		l := r.logs[rec.log]
		if err := r.files.applyTruncate(l.Log, rec); err != nil {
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
func (r *recovery) rewriteExtents() error {
	var ranges []unsyncedRange
	for l, p := range r.intactSegments {
		if pos, ok := l.unsyncedFrom[p.seg.key()]; ok && pos < p.size {
			ranges = append(ranges, unsyncedRange{segmentView: p, pos: pos})
		}
	}
	err := vfs.ForEach(r.set.fs, len(ranges), len(ranges), func(i int) error {
		u := &ranges[i]
		u.err = u.rewriteFrom(u.pos)
		if isCorruptionError(u.err) || isDiskError(u.err) {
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
		r.files.markDirty(u.seg)
		r.writer.markUnsynced(u.seg)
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
