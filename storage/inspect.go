package storage

// The read-only half of range repair: Inspect locates damage, and ReadCopy reads the same
// offsets on another replica. Store.Patch and Store.Rewrite put the copy into the log.

import (
	"path"
	"slices"

	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/storage/vfs"
)

const (
	// inspectBytes is how much one Inspect verifies. It exceeds verifyBytes, because a
	// failed read reports the position at which it began.
	inspectBytes = 2 << 20
	// copyBytes is the size at which a Copy ends. Its last batch may take it up to
	// maxCopyBytes, which fits a request between nodes.
	copyBytes    = 512 << 10
	maxCopyBytes = 3 << 20
)

// RepairProgress is the result of one step of a repair.
type RepairProgress struct {
	// Next is where to continue if there is no damage, or if it cannot be repaired.
	Next record.Offset
	// From and To are the offsets that must be copied from another replica. They are equal
	// if only the index is damaged.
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
	// ReachEpoch is the source's leader epoch just below Compaction.Reach.
	ReachEpoch record.LeaderEpoch
}

// OutOfService reports whether recovery found the log corrupt, and no Patch has followed.
func (v View) OutOfService() bool { return v.s != nil && v.s.damage != nil }

// Inspect verifies a part of one segment and its index, both in the page cache and on the
// device. It starts at from, or at the position of near if that is not nil. Damage of any
// kind is a *DamageError, which the result locates.
func (v View) Inspect(from record.Offset, near *DamageError) (RepairProgress, error) {
	// pos is the byte position at which to start, or -1 to start at the offset from.
	s, pos := v.s, int64(-1)
	if s == nil {
		return RepairProgress{Next: from}, nil
	}
	if s.damage != nil && !s.incomplete {
		return RepairProgress{Unrepairable: true}, s.damage
	}
	if near != nil {
		if _, base, _, _, ok := parseSegmentName(path.Base(near.File)); ok && path.Base(s.find(base).seg.name()) == path.Base(near.File) {
			from, pos = base, near.Pos
		}
	}
	if from = max(from, s.start); from >= s.end {
		return RepairProgress{Next: from}, nil
	}
	p := s.find(from)
	progress, err := s.inspect(s.newRunReader(p, cached), from, pos)
	if err == nil {
		progress, err = s.inspect(s.newRunReader(p, vfs.Uncached), from, pos)
	}
	return progress, err
}

// inspect verifies about inspectBytes, starting at the offset from or the byte position pos, whichever
// is later. It stops at the first corrupt run, which is the batches of one index entry.
func (s *logState) inspect(r *runReader, from record.Offset, pos int64) (progress RepairProgress, damage error) {
	span, more := r.seek(from, pos), true
	progress.From = max(span.first, s.start)
	for first := span; more && span.pos-first.pos < inspectBytes; span, more = r.after(span) {
		c := r.read(span)
		if damage = c.damage; damage != nil {
			progress.From, progress.Rewrite = max(c.next, s.start), c.unwritable || c.next < s.start
			progress.To = r.damagedUntil(span)
			progress.Next = progress.To
			break
		}
		if progress.Next = span.next; r.failure() == nil {
			r.part.seg.clearCorrupt(span.pos, span.end())
		}
	}
	if err := r.failure(); err != nil {
		return RepairProgress{}, err
	}
	if damage == nil {
		progress.To, damage = progress.From, r.indexDamage
	}
	if progress.Rewrite = progress.Rewrite || r.indexDamage != nil; progress.Rewrite {
		progress.Next = r.part.next
	}
	return progress, damage
}

// damagedUntil returns the end of the consecutive damaged spans from s on, or of as many
// as fill a Copy.
func (r *runReader) damagedUntil(s runSpan) record.Offset {
	for first := s; s.indexed && s.end()-first.pos < copyBytes; {
		next, more := r.after(s)
		if !more || r.read(next).damage == nil {
			break
		}
		s = next
	}
	return s.next
}

// ReadCopy returns intact batches from the one that holds from, up to to or the size of a
// Copy. It works on a log that is out of service. If damage ends the copy early, the error
// is a *DamageError and the copy is still valid.
func (v View) ReadCopy(from, to record.Offset) (Copy, error) {
	s := v.s
	if s == nil || from < s.start {
		return Copy{}, nil
	}
	c := Copy{Compaction: s.compaction, ReachEpoch: s.epochAt(s.compaction.Reach - 1)}
	var r *runReader
	var span runSpan
	for to = min(to, s.end); from < to && len(c.Batches) < copyBytes; {
		if r == nil || from >= r.part.next {
			r = s.newRunReader(s.find(from), cached)
			span = r.seek(from, -1)
		} else {
			span, _ = r.after(span)
		}
		content := r.read(span)
		if err := r.failure(); err != nil {
			return Copy{}, err
		}
		for rest := content.intact; len(rest) > 0 && from < to; {
			var b record.Batch
			if b, rest, _ = record.Peek(rest); b.NextOffset() <= from {
				continue
			}
			if len(c.Batches)+len(b) > maxCopyBytes {
				return c, nil
			}
			c.Batches, from = append(c.Batches, b...), b.NextOffset()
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
	if f := s.found; f != nil {
		f.corrupt = slices.DeleteFunc(f.corrupt, func(b corruptSpan) bool { return b.from < to && from < b.to })
	}
}
