package storage

import (
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/record"
)

// MayHaveGaps reports whether the log may have gap batches from offset on. A gap batch has no records, and
// stands for offsets that compaction has removed. Compaction has touched only the offsets below its Reach.
func (v View) MayHaveGaps(offset record.Offset) bool { return offset < v.Compaction().Reach }

// ReadForConsumer is Read for a consumer's fetch: it returns a region, a range of whole batches in one segment file.
// It also returns the aborted transactions that may have records in the region, according to ix, the partition's
// index of them. A read_uncommitted fetch passes the zero ix.
//
// Several clients fail on consecutive empty batches, or on a response without records. So the region starts
// at the first batch with records, and ends before the second empty batch in a row. If all batches below
// limit are empty, the region is the last of them, which advances the consumer past them all.
func (v View) ReadForConsumer(from, limit record.Offset, maxBytes int64, ix AbortIndex) (r Region, aborted []AbortedTxn, err error) {
	if v.MayHaveGaps(from) && from >= v.Start() {
		if from, limit, err = v.state.avoidGaps(from, limit, maxBytes); err != nil {
			return Region{}, nil, err
		}
	}
	r, err = v.Read(from, limit, maxBytes)
	// No transaction was aborted from here on if ix lists none, and has evicted none. ix has bounded memory,
	// and the transactions that it has evicted end below ix.ScanBelow.
	noneAborted := len(ix.entriesFrom(from)) == 0 && from >= ix.ScanBelow
	if r.Len == 0 || noneAborted {
		return r, nil, err
	}
	p := v.state.segmentFor(from)
	end, err := p.offsetAfter(r.Pos+r.Len, limit)
	if err == nil {
		aborted, err = v.Aborted(ix, from, end)
	}
	if err != nil {
		return Region{}, nil, p.goneOr(err) // ErrGone if the segment was truncated or deleted meanwhile
	}
	return r, aborted, nil
}

// avoidGaps narrows the range of a read as ReadForConsumer describes.
func (s *logState) avoidGaps(from, limit record.Offset, maxBytes int64) (record.Offset, record.Offset, error) {
	// The scan stops where Read would: at limit, at maxBytes or at the end of a segment.
	foundRecords, previousEmpty := false, false
	segmentEnd := limit
	err := s.forEachBatch(from, headersOnly, func(b record.Batch) (more bool, err error) {
		empty := b.Count() == 0
		switch {
		case b.NextOffset() > limit:
			return false, nil
		case !foundRecords:
			// Move the start of the read up to this batch, and go on if it is empty.
			from = max(from, b.BaseOffset())
			if empty {
				assert.Reached("storage: empty batch skipped for a consumer")
				return true, nil
			}
			foundRecords = true
			segmentEnd = s.segmentFor(from).next
		case empty && previousEmpty:
			limit = b.BaseOffset()
			return false, nil
		}
		size, err := batchSize(b)
		previousEmpty = empty
		maxBytes -= size
		return maxBytes > 0 && b.NextOffset() < segmentEnd, err
	})
	return from, limit, err
}

// offsetAfter returns an upper bound, at most limit, for the offsets of the batches that lie before the
// byte position pos. It reads only the index, so the bound is the end of an index entry's range.
func (p segmentView) offsetAfter(pos int64, limit record.Offset) (record.Offset, error) {
	ix := p.newIndexReader()
	// before is the last index entry whose batches end before pos, or -1. Entry before+1 then holds the
	// last byte before pos, so entry before+2 is the first that starts after those batches.
	before, err := ix.lastWithin(0, pos-1, p.next)
	if err != nil || before+2 >= ix.numEntries() {
		return min(p.next, limit), err
	}
	e, err := ix.entry(before + 2)
	return min(e.firstOffset, limit), err
}
