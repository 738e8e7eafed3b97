package storage

import (
	"errors"
	"fmt"
	"slices"

	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/record"
)

// Patch repairs the damage that Inspect has located, using batches that ReadCopy has read on another
// replica. Without an error, the result is one of these:
//   - CopiedBytes is positive. Patch has overwritten corrupt runs in place. It writes only runs that
//     then match their index entries, so a crash or a concurrent reader finds either the damage or the
//     original bytes.
//   - Rewrite is set. The segment must be replaced, and the caller must continue with Store.Rewrite.
//     Patch has sealed the segment if it was the active one.
//   - Neither is set. c is empty or does not fit this log, and nothing has changed.
//
// The error is ErrGone if the damaged offset is no longer in the log, or if the log is offline for another
// reason than missing bytes.
func (lw *logWriter) Patch(id LogID, damage RepairProgress, c Copy) (View, RepairProgress, error) {
	if err := lw.checkUsable(); err != nil {
		return View{}, RepairProgress{}, err
	}
	l := lw.logs[id]
	from := damage.From
	inLog := l != nil && l.state.start <= from && from < l.state.end
	if !inLog || l.state.damage != nil && !l.state.incomplete {
		return View{}, RepairProgress{}, fmt.Errorf("repair log %s: %w", id, ErrGone)
	}
	state := l.state
	p := state.segmentFor(from)
	// Try to overwrite in place. If nothing was written, the copy did not match the index. Go on to a
	// rewrite only if compaction can explain that; otherwise the copy is wrong.
	if !damage.Rewrite {
		progress, err := lw.overwriteRuns(state, p, from, c.Batches)
		if err != nil || progress.CopiedBytes > 0 || !state.copyMayDiffer(c, from) {
			return View{state}, progress, err
		}
	}
	// The segment must be rewritten. An empty range [from, damage.To) means that only the index is damaged,
	// so no batches are needed. Otherwise begin only if the source has sent some, and they are safe to use.
	if from < damage.To && (len(c.Batches) == 0 || !state.copyIsSafe(c, from, damage.To)) {
		return View{state}, RepairProgress{}, nil
	}
	// An incomplete log returns to service. Reads of the missing range still fail until the rewrite is done.
	after := *state
	after.damage = nil
	after.incomplete = false
	if p.seg == state.active {
		if err := lw.sealDamaged(&after); err != nil {
			return View{}, RepairProgress{}, lw.failUnlessFull(err)
		}
	}
	l.state = &after
	lw.markChanged(id)
	return View{l.state}, RepairProgress{Rewrite: true}, nil
}

// overwriteRuns writes copied over the segment p, starting at the batch with the offset from. It works run by
// run, and stops at the first that is unreadable or would not match its index entry. It syncs what it has
// written.
func (lw *logWriter) overwriteRuns(v *logState, p segmentView, from record.Offset, copied []byte) (progress RepairProgress, err error) {
	r := v.newRunReader(p, viaPageCache)
	// Only a stored index entry proves that the copied bytes are right, not one rebuilt from the segment.
	r.noRebuild = true
	span, more := r.seek(from, noPosition), true
	for ; more && span.hasEntry && len(copied) > 0; span, more = r.nextSpan(span) {
		stored, err := r.readRun(span.indexEntry)
		if err != nil {
			break
		}
		// Assemble the repaired run in memory: the stored batches before from, and then the copied bytes.
		repaired := slices.Clone(stored)
		keptBytes := bytesBefore(repaired, span.firstOffset, from)
		n := copy(repaired[keptBytes:], copied)
		if r.index.checkBytes(span.indexEntry, repaired) != nil {
			break
		}
		if err := writeSegment(r.file, p.seg, repaired, span.pos); err != nil {
			return progress, lw.failUnlessFull(err)
		}
		copied = copied[n:]
		progress.CopiedBytes += int64(n)
		progress.WrittenBytes += span.len
	}
	// Nothing was written. That is an error only if the reader has failed for another reason than
	// corruption.
	if progress.CopiedBytes == 0 {
		if err := r.fatalError(); err != nil {
			return progress, fmt.Errorf("%w: %w", ErrUnread, err)
		}
		return progress, nil
	}
	assert.Reached("storage: damaged run overwritten with a copy")
	if err := r.file.Sync(); err != nil {
		return progress, lw.fail(fmt.Errorf("sync %s: %w", p.seg.name(), err))
	}
	return progress, nil
}

// bytesBefore returns the size of the leading valid batches of a run that begin below the offset limit. first is
// the run's first offset.
func bytesBefore(run []byte, first, limit record.Offset) (n int) {
	for offset := first; offset < limit; {
		b, _, err := record.Cut(run[n:])
		if err != nil {
			break
		}
		n += len(b)
		offset = b.NextOffset()
	}
	return n
}

// sealDamaged durably rolls the active segment, whose index may be missing or short, and updates v. Only a
// sealed segment can be rewritten.
func (lw *logWriter) sealDamaged(v *logState) error {
	v.finishRun()
	// Only a full disk is an error. Other write failures do no harm, since the segment will be replaced.
	if err := lw.files.writeIndex(v.active, v.entriesOnFile, v.pendingEntries); errors.Is(err, ErrNoSpace) {
		return err
	}
	roll := journalRecord{kind: kindRoll, segmentPos: segmentPos{log: v.logID(), base: v.end, generation: v.generation}}
	if err := lw.commitRecords(roll); err != nil {
		return err
	}
	v.rollAtEnd()
	return nil
}

// copyMayDiffer reports whether compaction on either replica may have changed batches from an offset
// on. Otherwise a correct copy is identical byte for byte.
func (s *logState) copyMayDiffer(c Copy, from record.Offset) bool {
	return from < max(s.compaction.Reach, c.Compaction.Reach)
}

// copyIsSafe reports whether this log can take the offsets [from, to) from c's source, given how each was
// compacted, without losing a key or resurrecting a deleted one.
func (s *logState) copyIsSafe(c Copy, from, to record.Offset) bool {
	own, source := s.compaction, c.Compaction
	switch {
	case from < own.Clean && source.Clean < own.Clean:
		return false // the source may have records whose tombstones or abort markers this log has dropped
	case min(source.Purged, to) > max(from, own.Clean):
		return false // the source may have purged tombstones that this log has not applied yet
	}
	// The source may have removed records of the range because later ones, below source.Reach, supersede
	// them. This log must have those too, which the same leader epoch at the last such offset proves.
	return source.Reach <= from || c.ReachEpoch != record.NoEpoch && s.epochAt(source.Reach-1) == c.ReachEpoch
}
