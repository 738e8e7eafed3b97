package storage

import (
	"fmt"
	"sort"

	"github.com/pawlbroker/pawl/storage/record"
)

// This file lists the boundaries of the batches in a region, which is a byte range of a segment file. Share groups need
// them to send a consumer only the batches whose records it has acquired.

// maxListedBatches bounds the length of a BatchList.
const maxListedBatches = 8 << 10

// A BatchQuery selects consecutive batches of one segment, from the one that holds From to the one that holds
// Until-1.
type BatchQuery struct {
	From, Until record.Offset
	Limit       record.Offset // no batch may extend beyond it
	MaxBytes    int64         // the first batch may exceed it
	Aborted     *AbortIndex   // if set, the batches of aborted transactions are marked
	Verify      bool          // check the CRC of every batch
}

// A BatchList is a region with the boundaries of its batches, so that a reader can send a part of it.
type BatchList struct {
	Region  Region
	Base    record.Offset // of the first batch
	Batches []ListedBatch
}

// A ListedBatch is one batch of a BatchList. It begins where the previous one ends.
type ListedBatch struct {
	Next    record.Offset // the offset after its last one
	Size    int64         // bytes
	Empty   bool          // compaction has removed all of its records
	Aborted bool
}

// add appends a batch unless it breaks a limit of q, and reports whether another may follow.
func (l *BatchList) add(b ListedBatch, q BatchQuery) (more bool) {
	exceedsMaxBytes := len(l.Batches) > 0 && l.Region.Len+b.Size > q.MaxBytes
	if b.Next > q.Limit || exceedsMaxBytes {
		return false
	}
	l.Batches = append(l.Batches, b)
	l.Region.Len += b.Size
	l.Region.Next = b.Next
	return b.Next < q.Until && len(l.Batches) < maxListedBatches
}

// FindBatches is like ListBatches, but does no I/O. It reports false if the result cannot be determined from
// memory.
func (v View) FindBatches(q BatchQuery) (BatchList, bool) {
	// A size limit of 0 locates just the first batch. Checking CRCs needs I/O, and so does recognizing the empty
	// batches that compaction may have left (MayHaveGaps).
	first, inMemory := v.Find(q.From, q.Limit, 0)
	if !inMemory || first.Len == 0 || q.Verify || v.MayHaveGaps(q.From) {
		return BatchList{}, false
	}
	if q.Aborted != nil {
		// Only its header says to which transaction a batch belongs.
		if aborted, complete := v.FindAborted(*q.Aborted, q.From, q.Until); len(aborted) > 0 || !complete {
			return BatchList{}, false
		}
	}
	// s.tail has the offset and position at which each recent batch of the active segment begins. A batch ends
	// where the following one begins, or with the log.
	s := v.state
	i := sort.Search(len(s.tail), func(i int) bool { return int64(s.tail[i].pos) >= first.Pos })
	list := BatchList{Region: first, Base: s.active.base + record.Offset(s.tail[i].offsetDelta)}
	list.Region.Len = 0
	for more := true; more && i < len(s.tail); i++ {
		next, end := s.end, s.size
		if i+1 < len(s.tail) {
			next, end = s.active.base+record.Offset(s.tail[i+1].offsetDelta), int64(s.tail[i+1].pos)
		}
		more = list.add(ListedBatch{Next: next, Size: end - int64(s.tail[i].pos)}, q)
	}
	return list, true
}

// ListBatches returns the batches that q selects. The list is empty if the first batch extends beyond q.Limit.
// Its errors are those of Read.
//
// The CRCs of empty and aborted batches are always checked. A reader skips those, so a corrupt header would
// otherwise hide records.
func (v View) ListBatches(q BatchQuery) (BatchList, error) {
	first, err := v.Read(q.From, q.Limit, 0)
	if err != nil || first.Len == 0 {
		return BatchList{}, err
	}
	var filter abortFilter
	if q.Aborted != nil {
		if filter.upcoming, err = v.Aborted(*q.Aborted, q.From, min(q.Until, q.Limit)); err != nil {
			return BatchList{}, err
		}
	}
	p := v.state.segmentFor(q.From)
	list := BatchList{Region: first}
	list.Region.Len = 0
	verifier := batchCursor{file: first.File, name: p.seg.name()}
	next := q.From
	_, err = p.forEachBatch(q.From, headersOnly, func(header record.Batch) (more bool, err error) {
		isFirst := len(list.Batches) == 0
		if isFirst {
			list.Base = header.BaseOffset()
		}
		size, _ := batchSize(header) // forEachBatch has checked it
		b := ListedBatch{Next: header.NextOffset(), Size: size, Empty: header.Count() == 0, Aborted: filter.isAborted(header)}
		verifier.pos = first.Pos + list.Region.Len
		verifier.end = verifier.pos + size
		// Offsets must be contiguous, but the first batch may begin before q.From.
		contiguous := header.BaseOffset() == next || isFirst && header.BaseOffset() < next
		switch {
		case !contiguous:
			err = fmt.Errorf("offsets from %d to %d, want %d", header.BaseOffset(), header.LastOffset(), next)
		case q.Verify || b.Aborted: // forEachBatch has verified an empty one
			_, err = verifier.verifiedBatch()
		}
		if err != nil {
			return false, p.recordDamage(verifier.pos, verifier.end, err)
		}
		next = b.Next
		return list.add(b, q), nil
	})
	if err != nil {
		return BatchList{}, p.goneOr(err) // ErrGone if the segment was truncated or deleted meanwhile
	}
	return list, nil
}
