package producer

import (
	"cmp"
	"math"
	"slices"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// noMarker is the marker offset of an open transaction.
const noMarker record.Offset = math.MaxInt64

// A transaction is unstable from its first batch until its marker is committed.
type transaction struct {
	producer     record.ProducerID
	firstOffset  record.Offset // of its first batch
	nextOffset   record.Offset // its data batches are below this offset
	markerOffset record.Offset // of its marker, or noMarker
	commit       bool          // the marker commits it, rather than aborts it
	beganAt      clock.Instant // or when it was recovered
}

// transactions tracks the transactions of one partition. A transaction is open until its marker is appended,
// decided until the high watermark passes the marker, and stable from then on.
//
// Invariant: each unstable transaction is either in open or in decided. aborted has only stable ones, so a
// truncation above the high watermark leaves it alone.
type transactions struct {
	unstable []*transaction // ascending by first offset
	open     map[record.ProducerID]*transaction
	decided  []*transaction // ascending by marker
	aborted  storage.AbortIndex
}

// add records a transactional batch or a marker.
func (ts *transactions) add(b Batch, now clock.Instant) {
	t := ts.open[b.ID]
	switch {
	case b.IsMarker && t != nil:
		t.markerOffset, t.commit = b.Base, b.Marker.Commit
		ts.decided = append(ts.decided, t)
		delete(ts.open, b.ID)
	case b.IsMarker: // the transaction wrote nothing to this partition
	case t != nil:
		t.nextOffset = b.Next
	default:
		t = &transaction{producer: b.ID, firstOffset: b.Base, nextOffset: b.Next, markerOffset: noMarker, beganAt: now}
		ts.unstable = append(ts.unstable, t)
		ts.open[b.ID] = t
	}
}

// stabilize makes the transactions stable whose markers are below end. It removes them from unstable and
// decided, and adds the aborted ones to the index.
func (ts *transactions) stabilize(end record.Offset) {
	if len(ts.decided) > 0 && ts.decided[0].markerOffset < end {
		ts.unstable = slices.DeleteFunc(ts.unstable, func(t *transaction) bool { return t.markerOffset < end })
	}
	for ; len(ts.decided) > 0 && ts.decided[0].markerOffset < end; ts.decided = ts.decided[1:] {
		if t := ts.decided[0]; !t.commit {
			ts.aborted.Entries = append(ts.aborted.Entries, storage.AbortedTxn{Producer: t.producer, First: t.firstOffset, Marker: t.markerOffset})
		}
	}
}

// below returns copies of the unstable transactions as they were when the log ended at end. One whose marker
// is at or above end is open again.
func (ts *transactions) below(end record.Offset) (list []*transaction) {
	for _, t := range ts.unstable {
		if t.firstOffset >= end {
			break
		}
		clone := *t
		clone.nextOffset = min(clone.nextOffset, end)
		if clone.markerOffset >= end {
			clone.markerOffset, clone.commit = noMarker, false
		}
		list = append(list, &clone)
	}
	return list
}

// reset replaces the unstable transactions.
func (ts *transactions) reset(unstable []*transaction) {
	ts.unstable = unstable
	ts.open = map[record.ProducerID]*transaction{}
	ts.decided = nil
	for _, t := range unstable {
		if t.markerOffset == noMarker {
			ts.open[t.producer] = t
		} else {
			ts.decided = append(ts.decided, t)
		}
	}
	slices.SortStableFunc(ts.decided, func(a, b *transaction) int { return cmp.Compare(a.markerOffset, b.markerOffset) })
}

// truncate undoes the batches and markers from end on.
func (ts *transactions) truncate(end record.Offset) {
	if n := len(ts.decided); n > 0 && ts.decided[n-1].markerOffset >= end {
		assert.Reached("producer: transaction marker truncated")
	}
	ts.reset(ts.below(end))
}

func (s *State) openTransaction(id record.ProducerID) *transaction {
	if s.txns == nil {
		return nil
	}
	return s.txns.open[id]
}

// FirstUnstable returns the first offset of the oldest transaction without a
// committed marker, and when this process learned of that transaction.
func (s *State) FirstUnstable() (first record.Offset, began clock.Instant, ok bool) {
	if s.txns == nil || len(s.txns.unstable) == 0 {
		return 0, 0, false
	}
	return s.txns.unstable[0].firstOffset, s.txns.unstable[0].beganAt, true
}

// Aborted returns the index of the stable aborted transactions.
func (s *State) Aborted() storage.AbortIndex {
	if s.txns == nil {
		return storage.AbortIndex{}
	}
	return s.txns.aborted
}

// ShrinkAborted drops the aborted transactions below start from the index, and limits it to maxEntries.
// Reads find those beyond the limit by scanning the log.
func (s *State) ShrinkAborted(start record.Offset, maxEntries int) {
	if s.txns != nil {
		s.txns.aborted.Shrink(start, maxEntries)
	}
}

// Compacted forgets the transactions whose batches are all below clean. Compaction
// has applied their outcome, and may have removed their markers.
func (s *State) Compacted(clean record.Offset) {
	if first, _, ok := s.FirstUnstable(); ok && first < clean {
		s.txns.reset(slices.DeleteFunc(s.txns.unstable, func(t *transaction) bool { return t.nextOffset <= clean }))
	}
}
