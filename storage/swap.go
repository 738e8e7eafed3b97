package storage

import (
	"fmt"
	"slices"

	"github.com/pawlbroker/pawl/storage/assert"
)

// A swap is a pending replacement of consecutive sealed segments (the inputs) by one new segment (the
// output). A compaction pass or a repair prepares it from a view, while the log continues to change.
// Store.swap therefore checks that the replacement still applies before it commits it.
type swap struct {
	segment    *segment   // the output; nil if the inputs stay and only the compaction state advances
	last       *segment   // the last input
	generation uint32     // the log's generation in that view; a truncation or reset changes it
	state      Compaction // how far the output is compacted; merged into the log's state
}

// Swap durably replaces segments by the output of the last compaction step, with one journal group.
// The next checkpoint removes the old files.
//
// It returns ErrGone if the log was truncated, reset or deleted since the pass began. After that or
// ErrNoSpace the log is unchanged and the pass has ended.
func (s *Store) Swap() (View, error) {
	if err := s.usable(); err != nil {
		return View{}, err
	}
	p := s.pass
	if p == nil || p.ready == nil {
		return View{}, errNoPass
	}
	view, err := s.swap(p, p.ready)
	if p.ready = nil; err != nil && s.usable() == nil {
		if failed := s.abortPass(); failed != nil {
			err = failed
		}
	}
	return view, err
}

// swap commits sw to the journal and installs it in the log. On success p's output belongs to the log, or
// has been removed because it is no longer needed. After an error the caller must discard it.
func (s *Store) swap(p *pass, sw *swap) (View, error) {
	id := sw.last.log
	l := s.logs[id]
	if l == nil || l.view.generation != sw.generation {
		assert.Reached("storage: compaction overtaken by a truncation")
		return View{}, fmt.Errorf("compact log %s: %w", id, ErrGone)
	}
	if sw.last.gone.Load() { // the log start has passed the whole output
		return View{l.view}, s.fail(p.discardOutput()) // not an error, unless the removal fails
	}
	after := *l.view
	after.compaction = after.compaction.merged(sw.state)
	records := []logRecord{{kind: kindCompaction, place: place{log: id}, compaction: after.compaction}}
	var dropped []*segment
	if g := sw.segment; g != nil {
		dropped = after.replace(g)
		assert.That(len(dropped) > 0, "storage: compacted segment matches no segment of its log")
		records = append(records, logRecord{
			kind: kindReplace, place: place{id, g.base, g.generation, g.size},
			offset: g.next, entries: g.entries, maxTime: g.maxTime, times: g.times,
		})
	}
	// Compaction may have removed a key's old record because of a newer one that is still only in the page
	// cache. Sync the log's unsynced batches first, so that a crash cannot lose both records.
	var syncs segmentSyncs
	syncs.add(s, l.view, l.view.end)
	if err := s.syncAndCommitRecords(&syncs, records...); err != nil {
		return View{}, s.failUnlessFull(err)
	}
	assert.Reached("storage: log compacted")
	p.takeOutput() // the log owns the files now, so the pass must not remove them
	s.drop(dropped)
	l.view, s.upgraded = &after, true // only the newest checkpoint format has the compaction state
	return View{l.view}, nil
}

// replace puts g in the place of the sealed segments within its offset range and
// returns them. It changes nothing and returns nil if the boundaries do not match.
// g may begin before the first segment, if the log start has moved up meanwhile.
func (s *logState) replace(g *segment) (dropped []*segment) {
	from := slices.IndexFunc(s.segments, func(old *segment) bool { return old.next > g.base })
	to := slices.IndexFunc(s.segments, func(old *segment) bool { return old.next == g.next }) + 1
	if from < 0 || to <= from || s.segments[from].base < g.base {
		return nil
	}
	dropped = s.segments[from:to]
	s.segments = slices.Concat(s.segments[:from], []*segment{g}, s.segments[to:])
	return dropped
}

// replace replays a kindReplace journal record, which Store.swap wrote. If replay has found that earlier
// batches of the log are missing (l.hole), it has ignored the appends since then, and may not know the
// segments to replace. It then skips the record. Otherwise unknown segments are an error.
func (r *replay) replace(l *replayed, rec logRecord) error {
	g := r.s.newSegment(rec.log, rec.base, rec.generation)
	// In this kind of record, pos is the segment's size and offset is its end.
	g.size, g.verifyBelow, g.next, g.entries, g.maxTime, g.times = rec.pos, rec.pos, rec.offset, rec.entries, rec.maxTime, rec.times
	switch {
	case len(l.view.replace(g)) > 0: // replace has installed g
	case l.hole != nil:
		l.skipped = append(l.skipped, rec.base)
	default:
		return r.inconsistent(fmt.Sprintf("log %s: no segments for offsets [%d,%d) to replace", rec.log, g.base, g.next))
	}
	return nil
}
