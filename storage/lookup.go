package storage

import (
	"fmt"
	"sort"

	"github.com/pawlbroker/pawl/storage/codec"
	"github.com/pawlbroker/pawl/storage/record"
)

// maxBatchBytes bounds the decompressed size of a stored batch. It is the limit of the format,
// because the batch may have been accepted under different settings.
const maxBatchBytes = 1<<31 - 1

// notFound is the result of a lookup that matches no record.
var notFound = TimestampOffset{Offset: -1, Timestamp: record.NoTimestamp, Epoch: record.NoEpoch}

// OffsetForTimestamp finds the first record whose timestamp is at least at and
// whose offset is below limit. Offset is -1 if there is none.
//
// Source: KIP-79.
func (v View) OffsetForTimestamp(at record.Timestamp, limit record.Offset) (TimestampOffset, error) {
	s := v.state
	if s == nil {
		return notFound, nil
	}
	if s.damage != nil {
		return notFound, s.damage
	}
	for i := range s.numSegments() {
		p := s.segmentAt(i)
		if p.size == 0 || p.maxTime < at || p.next <= s.start {
			continue
		}
		if p.seg.base >= limit {
			break
		}
		found, err := p.offsetForTimestamp(at, s.start, limit)
		if err != nil || found.Offset >= 0 {
			return found, p.goneOr(err) // an error becomes ErrGone if the segment was truncated or deleted meanwhile
		}
	}
	return notFound, nil
}

// offsetForTimestamp returns the segment's first record in [start, limit) whose timestamp is at least at. The
// segment's greatest timestamp must be at least at. Each index entry holds the greatest timestamp so far,
// so a binary search finds where to start reading.
func (p segmentView) offsetForTimestamp(at record.Timestamp, start, limit record.Offset) (TimestampOffset, error) {
	ix := p.newIndexReader()
	var err error
	i := sort.Search(int(ix.numEntries()), func(i int) bool {
		if err != nil {
			return true
		}
		var e indexEntry
		e, err = ix.entry(int64(i))
		return err != nil || e.maxTime >= at
	})
	if err != nil {
		return notFound, err
	}
	e, err := ix.entry(int64(i))
	if err != nil {
		return notFound, err
	}
	found := notFound
	_, err = p.forEachBatch(max(e.firstOffset, start), wholeBatches, func(b record.Batch) (more bool, err error) {
		if b.BaseOffset() >= limit {
			return false, nil
		}
		if b.MaxTimestamp() < at {
			return true, nil
		}
		err = eachRecord(b, func(offset record.Offset, t record.Timestamp) {
			if found.Offset < 0 && t >= at && offset >= start && offset < limit {
				found = TimestampOffset{offset, t, b.LeaderEpoch()}
			}
		})
		return found.Offset < 0, err
	})
	return found, err
}

// MaxTimestamp finds the first record below limit that has the greatest timestamp. Offset is -1 if
// there is no record.
//
// Source: KIP-734.
func (v View) MaxTimestamp(limit record.Offset) (TimestampOffset, error) {
	s := v.state
	if s == nil || limit <= s.start {
		return notFound, nil
	}
	if s.damage != nil {
		return notFound, s.damage
	}
	greatest := record.NoTimestamp
	hasRecords := false
	for i := range s.numSegments() {
		p := s.segmentAt(i)
		if p.size == 0 || p.next <= s.start {
			continue
		}
		if p.seg.base >= limit {
			break
		}
		t, err := p.maxTimestampIn(s.start, limit)
		if err != nil {
			return notFound, p.goneOr(err)
		}
		greatest = max(greatest, t)
		hasRecords = true
	}
	if !hasRecords {
		return notFound, nil
	}
	return v.OffsetForTimestamp(greatest, limit)
}

// maxTimestampIn returns the greatest timestamp of the segment's records in [start, limit).
func (p segmentView) maxTimestampIn(start, limit record.Offset) (record.Timestamp, error) {
	greatest := record.NoTimestamp
	from := max(start, p.seg.base)
	// The timestamps in the index include deleted records, so they apply only if the segment has none.
	if start <= p.seg.base {
		if limit >= p.next {
			return p.maxTime, nil
		}
		// The entry before the one that holds limit gives the greatest timestamp up to there, so only the
		// batches of that one entry must be read.
		ix := p.newIndexReader()
		i, e, err := ix.locate(limit)
		if err != nil {
			return greatest, err
		}
		from = e.firstOffset
		if i > 0 {
			if e, err = ix.entry(i - 1); err != nil {
				return greatest, err
			}
			greatest = e.maxTime
		}
	}
	_, err := p.forEachBatch(from, wholeBatches, func(b record.Batch) (bool, error) {
		if b.BaseOffset() >= limit {
			return false, nil
		}
		// The header suffices for a batch that is wholly in the range.
		if b.BaseOffset() >= start && b.NextOffset() <= limit {
			greatest = max(greatest, b.MaxTimestamp())
			return true, nil
		}
		return true, eachRecord(b, func(offset record.Offset, t record.Timestamp) {
			if offset >= start && offset < limit {
				greatest = max(greatest, t)
			}
		})
	})
	return greatest, err
}

// eachRecord calls f with the offset and timestamp of every record.
func eachRecord(b record.Batch, f func(record.Offset, record.Timestamp)) error {
	payload := b.Payload()
	if b.Codec() != codec.None {
		var err error
		if payload, err = codec.Decompress(b.Codec(), payload, maxBatchBytes); err != nil {
			return fmt.Errorf("batch at offset %d: %w", b.BaseOffset(), err)
		}
	}
	err := record.Walk(payload, b.Count(), func(r record.Record) error {
		t := b.BaseTimestamp() + record.Timestamp(r.TimestampDelta)
		if b.LogAppendTime() {
			t = b.MaxTimestamp()
		}
		f(b.BaseOffset()+record.Offset(r.OffsetDelta), t)
		return nil
	})
	if err != nil {
		return fmt.Errorf("batch at offset %d: %w", b.BaseOffset(), err)
	}
	return nil
}
