package storage

// This file repairs a corrupt segment in place with batches from another replica. A run is the
// consecutive batches that one index entry covers and checksums.

import (
	"errors"
	"fmt"
	"slices"

	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/record"
)

// Patch repairs the damage that Inspect has located, using a copy of another replica.
//
// It overwrites the runs that the copy restores exactly, as their index entries prove, so a
// crash or a concurrent reader finds either the damage or the original bytes. If the
// segment must be replaced instead, it seals the segment and asks for a Rewrite. A result
// with neither CopiedBytes nor Rewrite rejects the copy.
func (s *Store) Patch(id LogID, damage RepairProgress, c Copy) (View, RepairProgress, error) {
	if err := s.usable(); err != nil {
		return View{}, RepairProgress{}, err
	}
	l, from := s.logs[id], damage.From
	if l == nil || from < l.view.start || from >= l.view.end || l.view.damage != nil && !l.view.incomplete {
		return View{}, RepairProgress{}, fmt.Errorf("repair log %s: %w", id, ErrGone)
	}
	v, p := l.view, l.view.find(from)
	// Try to overwrite in place. If the copy does not match the index only because the replicas were
	// compacted differently, fall back to a rewrite.
	if !damage.Rewrite {
		progress, err := s.overwrite(v, p, from, c.Batches)
		if err != nil || progress.CopiedBytes > 0 || !v.mayDiffer(c, from) {
			return View{v}, progress, err
		}
	}
	if from < damage.To && (len(c.Batches) == 0 || !v.maySplice(c, from, damage.To)) {
		return View{v}, RepairProgress{}, nil
	}
	after := *v
	after.damage, after.incomplete = nil, false
	if p.seg == v.active {
		if err := s.sealDamaged(&after); err != nil {
			return View{}, RepairProgress{}, s.failUnlessFull(err)
		}
	}
	l.view = &after
	return View{l.view}, RepairProgress{Rewrite: true}, nil
}

// overwrite restores the runs from the batch at from on, for as long as the batches of the
// copy make them match their index entries.
func (s *Store) overwrite(v *logState, p part, from record.Offset, copied []byte) (progress RepairProgress, err error) {
	r := v.newRunReader(p, cached)
	r.noRebuild = true
	span, more := r.seek(from, -1), true
	for ; more && span.indexed && len(copied) > 0; span, more = r.after(span) {
		stored, err := r.load(span.indexEntry)
		if err != nil {
			break
		}
		run, at := slices.Clone(stored), 0
		for offset := span.first; offset < from; {
			b, _, err := record.Cut(run[at:])
			if err != nil {
				break
			}
			at, offset = at+len(b), b.NextOffset()
		}
		n := copy(run[at:], copied)
		if r.index.checkBytes(span.indexEntry, run) != nil {
			break
		}
		if err := writeSegment(r.file, p.seg, run, span.pos); err != nil {
			return progress, s.failUnlessFull(err)
		}
		copied = copied[n:]
		progress.CopiedBytes += int64(n)
		progress.WrittenBytes += span.len
	}
	if progress.CopiedBytes == 0 {
		if err := r.failure(); err != nil {
			return progress, fmt.Errorf("%w: %w", ErrUnread, err)
		}
		return progress, nil
	}
	assert.Reached("storage: damaged run overwritten with a copy")
	if err := r.file.Sync(); err != nil {
		return progress, s.fail(fmt.Errorf("sync %s: %w", p.seg.name(), err))
	}
	return progress, nil
}

// sealDamaged rolls the active segment, whose index may be missing or short.
func (s *Store) sealDamaged(v *logState) error {
	v.finishRun()
	// Only a full disk is an error. Other write failures do no harm, since the segment will be replaced.
	if err := s.writeIndex(v.active, v.indexed, v.pending); errors.Is(err, ErrNoSpace) {
		return err
	}
	if err := s.commitRecords(logRecord{kind: kindRoll, place: place{v.log, v.end, v.generation, 0}}); err != nil {
		return err
	}
	v.roll(s.newSegment(v.log, v.end, v.generation))
	s.upgraded = true
	return nil
}

// mayDiffer reports whether compaction on either replica may have changed batches from an offset
// on. Otherwise a correct copy is identical byte for byte.
func (s *logState) mayDiffer(c Copy, from record.Offset) bool {
	return from < max(s.compaction.Reach, c.Compaction.Reach)
}

// maySplice reports whether this log can take the offsets [from, to) from c's source, given how
// each was compacted, without losing a key or resurrecting one.
func (s *logState) maySplice(c Copy, from, to record.Offset) bool {
	own, source := s.compaction, c.Compaction
	switch {
	case from < own.Clean && source.Clean < own.Clean:
		return false // it may have records whose tombstones or abort markers this log has dropped
	case min(source.Purged, to) > max(from, own.Clean):
		return false // it may lack tombstones for older records of this log
	}
	// Records were removed in favour of later ones, which this log must have too.
	return source.Reach <= from || c.ReachEpoch != record.NoEpoch && s.epochAt(source.Reach-1) == c.ReachEpoch
}
