package storage

// An unsynced extent is a journal record that gives the position of batches in a segment that was not synced. A
// power failure may have torn those batches, so recovery must verify them.
//
// Replay reads unsynced extents whole, which is most of its work under pawl.flush=os. It therefore defers them. The
// consecutive extents of a segment are then read in large pieces, and different logs in parallel. A log's deferred
// extents are applied before any other record of that log, so the result is that of the journal's order.

import "github.com/pawlbroker/pawl/storage/vfs"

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
	return vfs.ForEach(r.store.fs, len(logs), len(logs), func(i int) error {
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
