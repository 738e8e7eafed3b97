package storage

import (
	"fmt"
	"slices"

	"github.com/pawlbroker/pawl/storage/assert"
)

// A pendingSwap is a replacement of consecutive sealed segments (the inputs) by one new segment (the
// output). A compaction pass or a repair prepares it from a view, while the log continues to change.
// Store.commitSwap therefore checks that the replacement still applies before it commits it.
type pendingSwap struct {
	output     *segment   // the output; nil if the inputs stay and only the compaction state advances
	lastInput  *segment   // the last input
	generation uint32     // the log's generation in that view; a truncation or reset changes it
	compaction Compaction // how far the output is compacted; merged into the log's state
}

// Swap durably replaces segments by the output of the last compaction step, with one journal group.
// The next checkpoint removes the old files.
//
// It returns ErrGone if the log was truncated, reset or deleted since the pass began. After that or
// ErrNoSpace the log is unchanged and the pass has ended.
func (s *Store) Swap() (View, error) {
	if err := s.checkUsable(); err != nil {
		return View{}, err
	}
	p := s.pass
	if p == nil || p.readySwap == nil {
		return View{}, errNoPass
	}
	view, err := s.commitSwap(p, p.readySwap)
	p.readySwap = nil
	if err != nil && s.checkUsable() == nil {
		if abortErr := s.abortPass(); abortErr != nil {
			err = abortErr
		}
	}
	return view, err
}

// commitSwap commits sw to the journal and installs it in the log. On success p's output belongs to the log, or
// has been removed because it is no longer needed. After an error the caller must discard it.
//
// After a failed write the files' contents are unknown, so s.fail makes the store reject all further operations. It
// ignores a nil error, and s.failUnlessFull also spares the store after ErrNoSpace.
func (s *Store) commitSwap(p *compactionPass, sw *pendingSwap) (View, error) {
	id := sw.lastInput.log
	l := s.logs[id]
	if l == nil || l.state.generation != sw.generation {
		assert.Reached("storage: compaction overtaken by a truncation")
		return View{}, fmt.Errorf("compact log %s: %w", id, ErrGone)
	}
	if sw.lastInput.gone.Load() { // the log start has passed the whole output
		return View{l.state}, s.fail(p.discardOutput()) // not an error, unless the removal fails
	}
	after := *l.state
	after.compaction = after.compaction.merged(sw.compaction)
	records := []journalRecord{{kind: kindCompaction, segmentPos: segmentPos{log: id}, compaction: after.compaction}}
	var dropped []*segment
	if seg := sw.output; seg != nil {
		dropped = after.replaceSegments(seg)
		assert.That(len(dropped) > 0, "storage: compacted segment matches no segment of its log")
		records = append(records, journalRecord{
			kind: kindReplace, segmentPos: segmentPos{log: id, base: seg.base, generation: seg.generation, pos: seg.size},
			offset: seg.next, entries: seg.numEntries, maxTime: seg.maxTime, times: seg.times,
		})
	}
	// Compaction may have removed a key's old record because of a newer one that is still only in the page
	// cache. Sync the log's unsynced batches first, so that a crash cannot lose both records.
	var syncs segmentSyncs
	syncs.add(s, l.state, l.state.end)
	if err := s.syncAndCommitRecords(&syncs, records...); err != nil {
		return View{}, s.failUnlessFull(err)
	}
	assert.Reached("storage: log compacted")
	p.takeOutput() // the log owns the files now, so the pass must not remove them
	s.dropSegments(dropped)
	l.state = &after
	s.upgraded = true // only the newest checkpoint format has the compaction state
	return View{l.state}, nil
}

// replaceSegments puts seg in the place of the sealed segments within its offset range and
// returns them. It changes nothing and returns nil if the boundaries do not match.
// seg may begin before the first segment, if the log start has moved up meanwhile.
func (s *logState) replaceSegments(seg *segment) (dropped []*segment) {
	from := slices.IndexFunc(s.sealed, func(old *segment) bool { return old.next > seg.base })
	to := slices.IndexFunc(s.sealed, func(old *segment) bool { return old.next == seg.next }) + 1
	if from < 0 || to <= from || s.sealed[from].base < seg.base {
		return nil
	}
	dropped = s.sealed[from:to]
	s.sealed = slices.Concat(s.sealed[:from], []*segment{seg}, s.sealed[to:])
	return dropped
}

// applyReplace replays a kindReplace journal record, which Store.commitSwap wrote. If replay has found that earlier
// batches of the log are missing (l.hole), it has ignored the appends since then, and may not know the
// segments to replace. It then skips the record. Otherwise unknown segments are an error.
func (r *replay) applyReplace(l *replayedLog, rec journalRecord) error {
	seg := r.store.newSegment(rec.log, rec.base, rec.generation)
	// In this kind of record, pos is the segment's size and offset is its end.
	seg.size, seg.verifyBelow = rec.pos, rec.pos
	seg.next = rec.offset
	seg.numEntries = rec.entries
	seg.maxTime = rec.maxTime
	seg.times = rec.times
	dropped := l.state.replaceSegments(seg)
	switch {
	case len(dropped) > 0: // the new segment is installed
	case l.hole != nil:
		l.skippedReplaces = append(l.skippedReplaces, rec.base)
	default:
		return r.inconsistent(fmt.Sprintf("log %s: no segments for offsets [%d,%d) to replace", rec.log, seg.base, seg.next))
	}
	return nil
}
