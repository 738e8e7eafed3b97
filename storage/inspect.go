package storage

// This file is the read-only half of repairing a corrupt range of a log from another replica, the source.
// Inspect locates the damage, and ReadCopy reads the same offsets on the source into a Copy. Store.Patch
// then overwrites the damage in place. If it cannot, Store.Rewrite builds a replacement for the whole
// segment.
//
// Both functions read a segment through a runReader, one span at a time. A span is normally one run: the
// consecutive batches that one index entry covers and checksums. Where index entries are lost, a span
// covers several runs. Reading a span gives its leading intact batches, and the damage after them, if any.

import (
	"path"
	"slices"

	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/storage/vfs"
)

const (
	// inspectBytes is how much one Inspect verifies. It exceeds maxVerifyBytes, because a
	// failed read reports the position at which it began.
	inspectBytes = 2 << 20
	// targetCopyBytes is the size at which a Copy ends. Its last batch may take it up to
	// maxCopyBytes, which fits a request between nodes.
	targetCopyBytes = 512 << 10
	maxCopyBytes    = 3 << 20
)

// RepairProgress is the result of one step of a repair.
type RepairProgress struct {
	// Next is the offset at which the next Inspect should start if this range is intact, or if the caller
	// gives up on repairing it.
	Next record.Offset
	// [From, To) is the range of offsets that must be copied from another replica. It is empty if only the
	// index is damaged.
	From, To record.Offset
	// Rewrite says that the segment must be replaced, using Store.Rewrite.
	Rewrite bool
	// Swap says that the replacement is complete, and Store.SwapRewrite must be called.
	Swap bool
	// Unrepairable is set if recovery could not determine what the log should hold.
	Unrepairable bool
	// CopiedBytes is how much was taken from a Copy, and WrittenBytes how much was written.
	CopiedBytes, WrittenBytes int64
}

// A Copy holds consecutive batches of one replica, for the repair of another.
type Copy struct {
	Batches    []byte
	Compaction Compaction // of the source's log
	// ReachEpoch is the source's leader epoch at the offset Compaction.Reach-1. Reach is how far compaction
	// on the source has looked for newer values of keys, so it may have removed records from Batches because
	// newer ones below Reach supersede them. The damaged replica must have those newer records too, or it
	// would lose their keys. It has them if its own leader epoch at that offset is the same.
	ReachEpoch record.LeaderEpoch
}

// OutOfService reports whether recovery found the log corrupt, and no Patch has followed.
func (v View) OutOfService() bool { return v.state != nil && v.state.damage != nil }

// Inspect verifies about inspectBytes of one segment, and its index, first through the page cache and then
// on the device. It starts at the offset from. If near is an earlier error about one of the log's segments,
// it starts at the position of that error instead.
//
// If it finds damage, the error is a *CorruptionError, and the result says which offsets to copy and whether
// the segment must be rewritten.
func (v View) Inspect(from record.Offset, near *CorruptionError) (RepairProgress, error) {
	s := v.state
	if s == nil {
		return RepairProgress{Next: from}, nil
	}
	// If recovery has taken the log offline, it can be repaired only if it is incomplete: its contents are
	// known, and its files merely lack bytes.
	if s.damage != nil && !s.incomplete {
		return RepairProgress{Unrepairable: true}, s.damage
	}
	pos := noPosition
	if near != nil {
		// Ignore near unless it names a segment that is still part of the log.
		name := path.Base(near.File)
		_, base, _, _, ok := parseSegmentName(name)
		if ok && path.Base(s.segmentFor(base).seg.name()) == name {
			from, pos = base, near.Pos
		}
	}
	from = max(from, s.start)
	if from >= s.end {
		return RepairProgress{Next: from}, nil
	}
	p := s.segmentFor(from)
	progress, err := s.inspect(s.newRunReader(p, viaPageCache), from, pos)
	if err == nil {
		progress, err = s.inspect(s.newRunReader(p, vfs.Uncached), from, pos)
	}
	return progress, err
}

// inspect verifies about inspectBytes, starting at the offset from or the byte position pos, whichever is
// later, within the segment that r reads (r.part). It stops at the first corrupt span.
func (s *logState) inspect(r *runReader, from record.Offset, pos int64) (progress RepairProgress, damage error) {
	span, more := r.seek(from, pos), true
	progress.From = max(span.firstOffset, s.start)
	for first := span; more && span.pos-first.pos < inspectBytes; span, more = r.nextSpan(span) {
		content := r.read(span)
		damage = content.damage
		if damage != nil {
			progress.From = max(content.next, s.start)
			// Damage that begins below the log start offset cannot be overwritten in place either, because
			// the source may have nothing to copy there.
			progress.Rewrite = content.needsRewrite || content.next < s.start
			progress.To = r.damagedUntil(span)
			progress.Next = progress.To
			break
		}
		progress.Next = span.next
		// The span is intact, so forget any corruption that an earlier read has reported in it.
		if r.fatalError() == nil {
			r.part.seg.clearCorrupt(span.pos, span.end())
		}
	}
	// Unlike damage, this is an error that says nothing about the bytes, such as the removal of the
	// segment.
	if err := r.fatalError(); err != nil {
		return RepairProgress{}, err
	}
	// If the batches are intact, there is nothing to copy. The index may still be corrupt.
	if damage == nil {
		progress.To = progress.From
		damage = r.indexDamage
	}
	// A corrupt index is repaired only by a rewrite. That covers the whole segment, so Next is its end.
	if r.indexDamage != nil {
		progress.Rewrite = true
	}
	if progress.Rewrite {
		progress.Next = r.part.next
	}
	return progress, damage
}

// damagedUntil returns the offset after the consecutive damaged spans from s on, or after as many as fill a
// Copy. It stops at a span without an index entry, whose size is unknown.
func (r *runReader) damagedUntil(s runSpan) record.Offset {
	for first := s; s.hasEntry && s.end()-first.pos < targetCopyBytes; {
		next, more := r.nextSpan(s)
		if !more || r.read(next).damage == nil {
			break
		}
		s = next
	}
	return s.next
}

// ReadCopy returns verified batches, starting with the one that holds from. It stops at the offset to, or
// after about targetCopyBytes. The Copy is empty if from is outside the log. ReadCopy works on a log that is out
// of service. If it reaches damage, it returns the batches before that, together with a *CorruptionError.
func (v View) ReadCopy(from, to record.Offset) (Copy, error) {
	s := v.state
	if s == nil || from < s.start {
		return Copy{}, nil
	}
	c := Copy{Compaction: s.compaction, ReachEpoch: s.epochAt(s.compaction.Reach - 1)}
	var r *runReader
	var span runSpan
	to = min(to, s.end)
	for from < to && len(c.Batches) < targetCopyBytes {
		// Go to the next span, which may be in the next segment.
		if r == nil || from >= r.part.next {
			r = s.newRunReader(s.segmentFor(from), viaPageCache)
			span = r.seek(from, noPosition)
		} else {
			span, _ = r.nextSpan(span)
		}
		content := r.read(span)
		if err := r.fatalError(); err != nil {
			return Copy{}, err
		}
		for rest := content.intact; len(rest) > 0 && from < to; {
			var b record.Batch
			b, rest, _ = record.Peek(rest) // cannot fail, because these bytes are verified
			if b.NextOffset() <= from {    // the first span may begin before from
				continue
			}
			if len(c.Batches)+len(b) > maxCopyBytes {
				return c, nil
			}
			c.Batches = append(c.Batches, b...)
			from = b.NextOffset()
		}
		if content.damage != nil && from < to {
			return c, content.damage
		}
	}
	return c, nil
}

// clearCorrupt forgets the corruption that reads have found in [from, to), which is now intact.
func (s *segment) clearCorrupt(from, to int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if f := s.verifyResults; f != nil {
		f.corrupt = slices.DeleteFunc(f.corrupt, func(b corruptRange) bool { return b.from < to && from < b.to })
	}
}
