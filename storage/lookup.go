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
	s := v.s
	if s == nil {
		return notFound, nil
	}
	if s.damage != nil {
		return notFound, s.damage
	}
	for i := range s.parts() {
		p := s.part(i)
		if p.size == 0 || p.maxTime < at || p.next <= s.start {
			continue
		}
		if p.seg.base >= limit {
			break
		}
		found, err := p.firstAtLeast(at, s.start, limit)
		if err != nil || found.Offset >= 0 {
			return found, p.unlessGone(err)
		}
	}
	return notFound, nil
}

// firstAtLeast returns the segment's first record in [start, limit) whose timestamp is at least at. The
// segment's greatest timestamp must be at least at. Each index entry holds the greatest timestamp so far,
// so a binary search finds where to start reading.
func (p part) firstAtLeast(at record.Timestamp, start, limit record.Offset) (TimestampOffset, error) {
	ix := p.reader()
	var err error
	i := sort.Search(int(ix.total()), func(i int) bool {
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
	// With true, each reads whole batches instead of headers. It continues while the function returns true.
	_, err = p.each(max(e.first, start), true, func(b record.Batch) (bool, error) {
		if b.BaseOffset() >= limit {
			return false, nil
		}
		if b.MaxTimestamp() < at {
			return true, nil
		}
		err := eachRecord(b, func(offset record.Offset, t record.Timestamp) {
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
	s := v.s
	if s == nil || limit <= s.start {
		return notFound, nil
	}
	if s.damage != nil {
		return notFound, s.damage
	}
	greatest, any := record.NoTimestamp, false
	for i := range s.parts() {
		p := s.part(i)
		if p.size == 0 || p.next <= s.start {
			continue
		}
		if p.seg.base >= limit {
			break
		}
		t, err := p.greatest(s.start, limit)
		if err != nil {
			return notFound, p.unlessGone(err)
		}
		greatest, any = max(greatest, t), true
	}
	if !any {
		return notFound, nil
	}
	return v.OffsetForTimestamp(greatest, limit)
}

// greatest returns the greatest timestamp of the segment's records in [start, limit).
func (p part) greatest(start, limit record.Offset) (record.Timestamp, error) {
	greatest, from := record.NoTimestamp, max(start, p.seg.base)
	// The timestamps in the index include deleted records, so they apply only if the segment has none.
	if start <= p.seg.base {
		if limit >= p.next {
			return p.maxTime, nil
		}
		// The entry before the one that holds limit gives the greatest timestamp up to there, so only the
		// batches of that one entry must be read.
		ix := p.reader()
		i, e, err := ix.locate(limit)
		if err != nil {
			return greatest, err
		}
		from = e.first
		if i > 0 {
			if e, err = ix.entry(i - 1); err != nil {
				return greatest, err
			}
			greatest = e.maxTime
		}
	}
	_, err := p.each(from, true, func(b record.Batch) (bool, error) {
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
	if b.Codec() != 0 {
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
