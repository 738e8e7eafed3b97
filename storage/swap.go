package storage

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/pawlbroker/pawl/internal/assert"
)

// A pendingSwap is a replacement of consecutive sealed segments (the inputs) by one new segment (the
// output). A compaction pass or a repair prepares it from a view, while the log continues to change.
type pendingSwap struct {
	output     *segmentWriter // finished; nil if the inputs stay and only the compaction state advances
	lastInput  *segment
	source     *logState  // the log in that view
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
	p.takeOutput()
	view, err := s.commitSwap(p.readySwap)
	p.readySwap = nil
	if err != nil {
		s.pass = nil
	}
	return view, err
}

// commitSwap journals sw and installs it in the log, if it still applies. It discards an output that it does not
// install, unless the store has failed: the journal may then refer to it.
func (lw *logWriter) commitSwap(sw *pendingSwap) (_ View, err error) {
	defer func() {
		if err != nil && lw.checkUsable() == nil {
			err = cmp.Or(sw.output.discard(), err)
		}
	}()
	id := sw.lastInput.log
	l := lw.logs[id]
	if l == nil || l.state.generation != sw.source.generation {
		assert.Reached("storage: compaction overtaken by a truncation")
		return View{}, fmt.Errorf("compact log %s: %w", id, ErrGone)
	}
	if sw.lastInput.gone.Load() { // the log start has passed the whole output
		return View{l.state}, sw.output.discard()
	}
	after := *l.state
	after.compaction = after.compaction.merged(sw.compaction)
	records := []journalRecord{{kind: kindCompaction, segmentPos: segmentPos{log: id}, compaction: after.compaction}}
	var dropped []*segment
	if sw.output != nil {
		seg := sw.output.state.active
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
	syncs.add(lw, l.state, l.state.end)
	if err := lw.syncAndCommitRecords(&syncs, records...); err != nil {
		return View{}, lw.failUnlessFull(err)
	}
	assert.Reached("storage: log compacted")
	lw.files.dropSegments(dropped)
	l.state = &after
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
