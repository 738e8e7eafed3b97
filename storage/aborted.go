package storage

import (
	"slices"
	"sort"

	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/record"
)

// An AbortedTxn says that a producer's transactional batches from First up to its
// marker were aborted.
type AbortedTxn struct {
	Producer      record.ProducerID
	First, Marker record.Offset
}

// span is the length of the transaction in offsets.
func (a AbortedTxn) span() record.Offset { return a.Marker - a.First }

// An AbortIndex lists the aborted transactions of a log in bounded memory. When it
// is full it evicts the shortest ones, which a short scan of the log finds again.
//
// Entries are never changed in place, so a copy may be used on another goroutine.
type AbortIndex struct {
	Entries []AbortedTxn // ascending by Marker
	// Every evicted transaction has its marker below ScanBelow, and at most ScanSpan
	// offsets after its first batch.
	ScanBelow, ScanSpan record.Offset
}

// entriesFrom returns the entries whose markers are at or after offset.
func (ix *AbortIndex) entriesFrom(offset record.Offset) []AbortedTxn {
	i := sort.Search(len(ix.Entries), func(i int) bool { return ix.Entries[i].Marker >= offset })
	return ix.Entries[i:]
}

// Shrink drops the entries whose records are all below start. If more than maxEntries remain, it keeps
// only the newest maxEntries/4 and the longest maxEntries/4 of the others, and extends ScanBelow and
// ScanSpan to cover those that it evicts.
func (ix *AbortIndex) Shrink(start record.Offset, maxEntries int) {
	ix.Entries = ix.entriesFrom(start)
	if len(ix.Entries) == 0 {
		ix.Entries = nil
	}
	if ix.ScanBelow <= start {
		ix.ScanBelow, ix.ScanSpan = 0, 0
	}
	if len(ix.Entries) <= maxEntries {
		return
	}
	quarter := maxEntries / 4
	older := slices.Clone(ix.Entries[:len(ix.Entries)-quarter])
	newest := ix.Entries[len(ix.Entries)-quarter:]
	longestFirst := func(a, b AbortedTxn) int { return compareOffsets(b.span(), a.span()) }
	slices.SortStableFunc(older, longestFirst)
	for _, evicted := range older[quarter:] {
		ix.ScanBelow = max(ix.ScanBelow, evicted.Marker+1)
		ix.ScanSpan = max(ix.ScanSpan, evicted.span())
	}
	ix.Entries = slices.Concat(older[:quarter], newest)
	slices.SortStableFunc(ix.Entries, byMarker)
}

func compareOffsets(a, b record.Offset) int { return int(min(max(a-b, -1), 1)) }
func byMarker(a, b AbortedTxn) int          { return compareOffsets(a.Marker, b.Marker) }
func byFirst(a, b AbortedTxn) int           { return compareOffsets(a.First, b.First) }

// FindAborted is Aborted without I/O: it uses only the entries of ix. It reports false if a transaction of
// the range may have been evicted from them.
func (v View) FindAborted(ix AbortIndex, from, to record.Offset) (list []AbortedTxn, complete bool) {
	// The compacted part has no aborted records, and may have lost their markers.
	from = max(from, v.Compaction().Clean)
	if from >= to {
		return nil, true
	}
	for _, a := range ix.entriesFrom(from) {
		if a.First < to {
			list = append(list, a)
		}
	}
	slices.SortStableFunc(list, byFirst)
	return list, from >= ix.ScanBelow
}

// Aborted lists, ascending by First, at least the aborted transactions that have records in [from, to).
// That range must be below the last stable offset. It scans the log if some of them may have been
// evicted from ix.
func (v View) Aborted(ix AbortIndex, from, to record.Offset) ([]AbortedTxn, error) {
	list, complete := v.FindAborted(ix, from, to)
	if complete {
		return list, nil
	}
	assert.Reached("storage: log scanned for aborted transactions")
	// open holds the first offset that the scan has seen of each producer's unfinished transaction.
	open := map[record.ProducerID]record.Offset{}
	// An evicted transaction that begins below to has its marker below end.
	end := min(to+ix.ScanSpan, ix.ScanBelow)
	err := v.state.forEachBatch(from, headersOnly, func(b record.Batch) (more bool, err error) {
		first, isOpen := open[b.ProducerID()]
		if m, ok := b.Marker(); ok {
			// Any marker ends the producer's transaction. An abort also adds it to the list.
			delete(open, b.ProducerID())
			if isOpen && !m.Commit {
				list = append(list, AbortedTxn{b.ProducerID(), first, b.BaseOffset()})
			}
		} else if b.Transactional() && !isOpen && b.BaseOffset() < to {
			open[b.ProducerID()] = b.BaseOffset()
		}
		// Beyond to, continue only to find the markers of the open transactions.
		return b.NextOffset() < end && (b.NextOffset() < to || len(open) > 0), nil
	})
	// The scan also finds transactions that ix lists. The stable sort keeps the entry of ix, whose First is
	// right even if it is below from.
	slices.SortStableFunc(list, byMarker)
	list = slices.CompactFunc(list, func(a, b AbortedTxn) bool { return a.Marker == b.Marker })
	slices.SortStableFunc(list, byFirst)
	return list, err
}

// An abortFilter tells which of a series of ascending batches were aborted.
type abortFilter struct {
	upcoming []AbortedTxn                        // the aborted transactions not yet reached, ascending by First
	markers  map[record.ProducerID]record.Offset // marker of each producer's last one that was reached
}

// isAborted reports whether b belongs to an aborted transaction. Batches must be passed in offset order.
func (f *abortFilter) isAborted(b record.Batch) bool {
	// Move the transactions that begin in or before b from upcoming to markers.
	for len(f.upcoming) > 0 && f.upcoming[0].First <= b.LastOffset() {
		if f.markers == nil {
			f.markers = map[record.ProducerID]record.Offset{}
		}
		txn := f.upcoming[0]
		f.upcoming = f.upcoming[1:]
		f.markers[txn.Producer] = txn.Marker
	}
	// A producer without an aborted transaction has the marker offset 0, which no batch is below.
	return b.Transactional() && b.BaseOffset() < f.markers[b.ProducerID()]
}
