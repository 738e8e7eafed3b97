package storage

// This file replaces a corrupt segment that cannot be repaired in place. A run is the consecutive
// batches that one index entry covers and checksums. A span is one run, or several if index entries are
// lost.

import (
	"errors"
	"fmt"

	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/record"
)

// rewriteStepBytes is about how much one step of a rewrite writes and syncs.
const rewriteStepBytes = 4 << 20

// A rewrite builds the replacement of a damaged segment from its intact runs and from
// copies of the others. As with compaction, no log refers to the output before the swap.
type rewrite struct {
	log    *logState
	reader *runReader
	span   runSpan // holds the end of the output
	done   bool    // the output has every span
	output *segmentWriter
	state  Compaction // what the copies add to the log's compaction state
	step   RepairProgress
}

var errNoRewrite = errors.New("no rewrite is in progress")

// Rewrite does a bounded step of replacing a corrupt sealed segment. Passing a view starts on the
// segment that holds from, and the zero View continues. If the result has a range of offsets, the
// next step needs a copy of it; a result without CopiedBytes rejects that copy.
//
// It may run concurrently with any method except SwapRewrite, StopRewrite, Compact and Close. An
// error ends the rewrite. The store stays usable after ErrGone, ErrNoSpace and ErrUnread.
func (s *Store) Rewrite(v View, from record.Offset, c Copy) (RepairProgress, error) {
	if err := s.usable(); err != nil {
		return RepairProgress{}, err
	}
	if v.s != nil {
		if err := s.StopRewrite(); err != nil {
			return RepairProgress{}, err
		}
		p := v.s.find(from)
		if p.seg == v.s.active {
			return RepairProgress{}, fmt.Errorf("rewrite %s: %w", p.seg.name(), ErrGone)
		}
		w := &rewrite{log: v.s, reader: v.s.newRunReader(p, cached)}
		w.span, w.output = w.reader.span(0), s.newSegmentWriter(p.seg, nil, copyBytes, &w.step.WrittenBytes)
		s.rewrite = w
	}
	w := s.rewrite
	if w == nil {
		return RepairProgress{}, errNoRewrite
	}
	err := w.advance(c)
	if err == nil {
		return w.step, nil
	}
	if !errors.Is(err, ErrGone) && !errors.Is(err, ErrNoSpace) && !errors.Is(err, ErrUnread) {
		return w.step, s.fail(err)
	}
	if failed := s.StopRewrite(); failed != nil {
		err = failed
	}
	return w.step, err
}

func (w *rewrite) end() record.Offset { return w.output.state.end }

// advance adds the copy, and then intact runs until it needs another copy.
func (w *rewrite) advance(c Copy) (err error) {
	w.step = RepairProgress{Next: w.reader.part.next}
	if err := w.splice(c); err != nil {
		return err
	}
	for !w.done && w.step.WrittenBytes < rewriteStepBytes && w.reader.failure() == nil && err == nil {
		if content := w.reader.read(w.span); content.damage == nil && w.end() == w.span.first {
			err = w.add(content.intact)
		} else if w.span.next <= w.log.start {
			err = w.skipDeleted(w.span.next)
		} else {
			w.step.From, w.step.To = max(w.end(), w.log.start), w.reader.damagedUntil(w.span)
			break
		}
	}
	switch {
	case err != nil:
		return err
	case w.reader.failure() != nil:
		return unreadable(w.reader.failure())
	case !w.done:
		return w.output.syncWritten()
	}
	w.output.consumed(w.reader.part.seg)
	_, err = w.output.finish()
	w.step.Swap = err == nil
	return err
}

// add appends verified batches of the current span.
func (w *rewrite) add(batches []byte) error {
	for len(batches) > 0 {
		var b record.Batch
		b, batches, _ = record.Peek(batches)
		if err := w.output.add(b, b); err != nil {
			return err
		}
	}
	if w.end() == w.span.next {
		var more bool
		w.span, more = w.reader.after(w.span)
		w.done = !more
	}
	return nil
}

// skipDeleted writes a gap batch for corrupt offsets below the log start, which other replicas may
// no longer have.
func (w *rewrite) skipDeleted(to record.Offset) error {
	return w.add(record.Gap(w.end(), to, w.log.epochAt(to-1)))
}

// splice appends the leading batches of a copy that can be proved correct. The proof is a run's
// index entry. If the entry is lost, or compaction may have changed the bytes, it is the leader
// epoch: an offset and an epoch identify a batch (KIP-101).
func (w *rewrite) splice(c Copy) (err error) {
	for rest := c.Batches; len(rest) > 0 && !w.done && err == nil; {
		span, from := w.span, w.end()
		if span.indexed && from == span.first && from >= w.log.start {
			if run := rest[:min(span.len, int64(len(rest)))]; int64(len(run)) == span.len && w.reader.index.checkBytes(span.indexEntry, run) == nil {
				rest, err = rest[len(run):], w.add(run)
				w.step.CopiedBytes += span.len
				continue
			}
			if !w.log.mayDiffer(c, from) {
				break
			}
		}
		b, after, corrupt := record.Cut(rest)
		if corrupt != nil || !w.log.hasEpochOf(b) || b.BaseOffset() > max(from, w.log.start) || b.NextOffset() <= from {
			break
		}
		if from < b.BaseOffset() {
			err = w.skipDeleted(min(b.BaseOffset(), span.next))
			continue
		}
		to := min(b.NextOffset(), span.next)
		if whole := b.BaseOffset() == from && b.NextOffset() == to; !whole && !b.IsGap() || !w.log.maySplice(c, from, to) {
			break
		}
		if b.IsGap() && !w.log.mayDiffer(c, from) {
			break // only compaction explains a gap
		}
		if b.NextOffset() == to {
			rest = after
		}
		if b.IsGap() { // the replicas may have merged removed batches differently
			b = record.Gap(from, to, b.LeaderEpoch())
		}
		assert.Reached("storage: copy proved by its leader epoch")
		w.state = w.state.Extended(c.Compaction, from, to, false)
		w.step.CopiedBytes += int64(len(b))
		err = w.add(b)
	}
	return err
}

// SwapRewrite durably replaces the damaged segment by the finished rewrite, with one journal
// group. After ErrGone or ErrNoSpace the log is unchanged. The rewrite has ended either way.
func (s *Store) SwapRewrite() (View, error) {
	if err := s.usable(); err != nil {
		return View{}, err
	}
	w := s.rewrite
	if s.rewrite = nil; w == nil || !w.step.Swap {
		return View{}, errNoRewrite
	}
	p := &pass{output: w.output}
	view, err := s.swap(p, &swap{segment: w.output.state.active, last: w.reader.part.seg, generation: w.log.generation, state: w.state})
	if err == nil {
		assert.Reached("storage: damaged segment replaced")
		s.dropKeptFiles(w.reader.part.seg)
	} else if s.usable() == nil {
		if failed := s.fail(p.discardOutput()); failed != nil {
			err = failed
		}
	}
	return view, err
}

// StopRewrite abandons the current rewrite, if any, and removes its output.
func (s *Store) StopRewrite() error {
	w := s.rewrite
	if s.rewrite = nil; w == nil {
		return nil
	}
	return s.fail(w.output.remove())
}
