package storage

// This file repairs a sealed segment whose damage cannot be overwritten in place, by writing a replacement
// (the output) and swapping it into the log.
//
// It goes through the damaged segment one span at a time. A span is one run, or several consecutive runs if
// their index entries are lost. An intact span is taken from the damaged segment itself. For any other
// span, Rewrite asks its caller for a Copy, which holds those batches as another replica has them. That
// replica may be wrong too, so a batch of a copy is used only if local evidence proves it correct.

import (
	"errors"
	"fmt"

	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/record"
)

// rewriteStepBytes is about how much one step of a rewrite writes and syncs.
const rewriteStepBytes = 4 << 20

// A rewrite is the state of one replacement in progress. No log refers to its output before SwapRewrite.
type rewrite struct {
	log    *logState  // the log when the rewrite began
	reader *runReader // reads the damaged segment
	span   runSpan    // the span of the damaged segment that is written next
	done   bool       // the output has every span
	output *segmentWriter
	state  Compaction     // what the copies add to the log's compaction state
	step   RepairProgress // the result of the current step
}

var errNoRewrite = errors.New("no rewrite is in progress")

// Rewrite does a bounded step of replacing a corrupt sealed segment. In the first call, v is a view of the
// log and from is an offset in that segment. In later calls, v is the zero View. The result says what the
// caller does next:
//   - If Swap is set, it calls SwapRewrite.
//   - If From < To, it fetches those offsets from another replica, and passes them as c in the next call.
//     If that call's CopiedBytes is 0, none of the copy could be proved correct.
//   - Otherwise it just calls Rewrite again.
//
// It may run concurrently with any method except SwapRewrite, StopRewrite, Compact and Close. An error ends
// the rewrite. The store stays usable after ErrGone, ErrNoSpace and ErrUnread.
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

// end returns the next offset that the output needs.
func (w *rewrite) end() record.Offset { return w.output.state.end }

// advance does one step. It appends what it can use of the copy, and then intact local runs, until it
// needs another copy, has written rewriteStepBytes, or has completed the output.
func (w *rewrite) advance(c Copy) (err error) {
	w.step = RepairProgress{Next: w.reader.part.next}
	if err := w.splice(c); err != nil {
		return err
	}
	for !w.done && w.step.WrittenBytes < rewriteStepBytes && w.reader.failure() == nil && err == nil {
		// A local span is used only if it is intact and no copy has supplied its beginning. Otherwise the
		// rest of the span is skipped if it is below the log start, or else requested from the caller.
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
	w.output.consumed(w.reader.part.seg) // unknown append times are taken from the old segment
	_, err = w.output.finish()
	w.step.Swap = err == nil
	return err
}

// add appends verified batches of the current span, and moves to the next span if they complete it.
func (w *rewrite) add(batches []byte) error {
	for len(batches) > 0 {
		var b record.Batch
		b, batches, _ = record.Peek(batches)
		if err := w.output.add(b, b); err != nil { // the batch is kept unchanged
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

// splice appends the batches of a copy, up to the first one that cannot be proved correct. There are two
// proofs:
//   - The copy of a whole run matches the checksum in the run's local index entry.
//   - A single batch has the leader epoch that this log has at its offsets, and an offset and an epoch
//     identify a batch (KIP-101). This proof serves if the index entry is lost, or if compaction on either
//     replica may have changed the bytes.
func (w *rewrite) splice(c Copy) (err error) {
	for rest := c.Batches; len(rest) > 0 && !w.done && err == nil; {
		span, from := w.span, w.end()
		// Try the first proof. It needs an intact index entry, and the output must end exactly where the
		// run begins, at or above the log start. A mismatch means that the copy is wrong, unless compaction
		// explains it (mayDiffer).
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
		// Try the second proof on one batch. The batch must also have a valid CRC, reach beyond the end of
		// the output, and skip no offset at or above the log start.
		b, after, corrupt := record.Cut(rest)
		if corrupt != nil || !w.log.hasEpochOf(b) || b.BaseOffset() > max(from, w.log.start) || b.NextOffset() <= from {
			break
		}
		if from < b.BaseOffset() { // the offsets before b are below the log start
			err = w.skipDeleted(min(b.BaseOffset(), span.next))
			continue
		}
		to := min(b.NextOffset(), span.next)
		// Only a gap batch can be trimmed to [from, to); any other must have exactly those offsets.
		// maySplice checks that differences in compaction cannot lose a key or bring a deleted one back.
		if whole := b.BaseOffset() == from && b.NextOffset() == to; !whole && !b.IsGap() || !w.log.maySplice(c, from, to) {
			break
		}
		if b.IsGap() && !w.log.mayDiffer(c, from) {
			break // only compaction explains a gap
		}
		if b.NextOffset() == to { // otherwise the rest of this gap batch belongs to the next span
			rest = after
		}
		if b.IsGap() { // the replicas may have merged removed batches differently
			b = record.Gap(from, to, b.LeaderEpoch())
		}
		assert.Reached("storage: copy proved by its leader epoch")
		// The log inherits what compaction has removed from these offsets on the other replica. The last
		// argument says that this log is not empty.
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
	// Store.swap installs the output of a compaction pass, so wrap this output in an otherwise empty pass.
	p := &pass{output: w.output}
	view, err := s.swap(p, &swap{segment: w.output.state.active, last: w.reader.part.seg, generation: w.log.generation, state: w.state})
	if err == nil {
		assert.Reached("storage: damaged segment replaced")
		s.dropKeptFiles(w.reader.part.seg)
	} else if s.usable() == nil {
		if failed := s.fail(p.discardOutput()); failed != nil { // fail(nil) does nothing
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
	return s.fail(w.output.remove()) // fails the store only if the removal fails
}
