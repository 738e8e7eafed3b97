package storage

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/record"
)

// rewriteStepBytes is about how much one step of a rewrite writes and syncs.
const rewriteStepBytes = 4 << 20

// A segmentRewrite replaces a sealed segment whose damage cannot be overwritten in place. It takes each intact span
// from that segment, and the others from a Copy. The other replica may be wrong too, so a copied batch is used only if
// local evidence proves it correct.
type segmentRewrite struct {
	log        *logState  // the log when the rewrite began
	reader     *runReader // reads the damaged segment, which is reader.part
	span       runSpan    // the span of the damaged segment that is written next
	done       bool       // the output has every span
	output     *segmentWriter
	compaction Compaction     // what the copies add to the log's compaction state
	progress   RepairProgress // the result of the current step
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
// the rewrite. The store stays usable after ErrGone (the segment was truncated or deleted), ErrNoSpace and
// ErrUnread (a read failed).
func (cp *compactor) Rewrite(v View, from record.Offset, c Copy) (RepairProgress, error) {
	if err := cp.checkUsable(); err != nil {
		return RepairProgress{}, err
	}
	if v.state != nil {
		if err := cp.StopRewrite(); err != nil {
			return RepairProgress{}, err
		}
		p := v.state.segmentFor(from)
		if p.seg == v.state.active {
			return RepairProgress{}, fmt.Errorf("rewrite %s: %w", p.seg.name(), ErrGone)
		}
		w := &segmentRewrite{log: v.state, reader: v.state.newRunReader(p, viaPageCache)}
		w.span = w.reader.spanAt(0)
		w.output = cp.newSegmentWriter(p.seg, nil, targetCopyBytes, &w.progress.WrittenBytes)
		cp.rewrite = w
	}
	w := cp.rewrite
	if w == nil {
		return RepairProgress{}, errNoRewrite
	}
	err := w.step(c)
	if err == nil {
		return w.progress, nil
	}
	if !errors.Is(err, ErrGone) && !errors.Is(err, ErrNoSpace) && !errors.Is(err, ErrUnread) {
		return w.progress, cp.fail(err)
	}
	return w.progress, cmp.Or(cp.StopRewrite(), err)
}

// end returns the next offset that the output needs.
func (w *segmentRewrite) end() record.Offset { return w.output.state.end }

// step does one step. It appends what it can use of the copy, and then intact local runs, until it
// needs another copy, has written rewriteStepBytes, or has completed the output.
func (w *segmentRewrite) step(c Copy) (err error) {
	w.progress = RepairProgress{Next: w.reader.part.next}
	if err := w.appendCopy(c); err != nil {
		return err
	}
	for !w.done && w.progress.WrittenBytes < rewriteStepBytes && w.reader.fatalError() == nil && err == nil {
		// A local span is used only if it is intact and no copy has supplied its beginning. Otherwise the
		// rest of the span is skipped if it is below the log start, or else requested from the caller.
		if content := w.reader.read(w.span); content.damage == nil && w.end() == w.span.firstOffset {
			err = w.add(content.intact)
		} else if w.span.next <= w.log.start {
			err = w.appendGap(w.span.next)
		} else {
			w.progress.From = max(w.end(), w.log.start)
			w.progress.To = w.reader.damagedUntil(w.span)
			break
		}
	}
	switch {
	case err != nil:
		return err
	case w.reader.fatalError() != nil:
		return wrapInputError(w.reader.fatalError())
	case !w.done:
		return w.output.syncWritten()
	}
	w.output.finishInput(w.reader.part.seg) // unknown append times are taken from the old segment
	err = w.output.finish()
	w.progress.Swap = err == nil
	return err
}

// add appends verified batches of the current span, and moves to the next span if they complete it.
func (w *segmentRewrite) add(batches []byte) error {
	for len(batches) > 0 {
		var b record.Batch
		b, batches, _ = record.Peek(batches)
		if err := w.output.add(b, b); err != nil { // the batch is kept unchanged
			return err
		}
	}
	if w.end() == w.span.next {
		var more bool
		w.span, more = w.reader.nextSpan(w.span)
		w.done = !more
	}
	return nil
}

// appendGap writes a gap batch for corrupt offsets below the log start, which other replicas may
// no longer have.
func (w *segmentRewrite) appendGap(to record.Offset) error {
	return w.add(record.Gap(w.end(), to, w.log.epochAt(to-1)))
}

// appendCopy appends the batches of a copy, up to the first one that cannot be proved correct. There are two
// proofs:
//   - The copy of a whole run matches the checksum in the run's local index entry.
//   - A single batch has the leader epoch that this log has at its offsets, and an offset and an epoch
//     identify a batch (KIP-101). This proof serves if the index entry is lost, or if compaction on either
//     replica may have changed the bytes.
func (w *segmentRewrite) appendCopy(c Copy) (err error) {
	for rest := c.Batches; len(rest) > 0 && !w.done && err == nil; {
		span := w.span
		from := w.end()
		// Try the first proof. It needs an intact index entry, and the output must end exactly where the
		// run begins, at or above the log start. A mismatch means that the copy is wrong, unless compaction
		// explains it (copyMayDiffer).
		if span.hasEntry && from == span.firstOffset && from >= w.log.start {
			run := rest[:min(span.len, int64(len(rest)))]
			if int64(len(run)) == span.len && w.reader.index.checkBytes(span.indexEntry, run) == nil {
				rest = rest[len(run):]
				err = w.add(run)
				w.progress.CopiedBytes += span.len
				continue
			}
			if !w.log.copyMayDiffer(c, from) {
				break
			}
		}

		// Try the second proof on one batch, which must have a valid CRC.
		b, after, decodeErr := record.Cut(rest)
		if decodeErr != nil || !w.log.hasEpochOf(b) {
			break
		}
		skipsRetainedOffsets := b.BaseOffset() > max(from, w.log.start)
		alreadyWritten := b.NextOffset() <= from
		if skipsRetainedOffsets || alreadyWritten {
			break
		}
		if from < b.BaseOffset() { // the offsets before b are below the log start
			err = w.appendGap(min(b.BaseOffset(), span.next))
			continue
		}
		to := min(b.NextOffset(), span.next)
		if !w.canSupply(c, b, from, to) {
			break
		}
		if b.NextOffset() == to { // otherwise the rest of this gap batch belongs to the next span
			rest = after
		}
		err = w.addProvedByEpoch(c, b, from, to)
	}
	return err
}

// canSupply reports whether b, a batch of c with the right leader epoch, may stand for the offsets [from, to).
func (w *segmentRewrite) canSupply(c Copy, b record.Batch, from, to record.Offset) bool {
	// Only a gap batch can be trimmed to [from, to); any other must have exactly those offsets.
	exact := b.BaseOffset() == from && b.NextOffset() == to
	if !exact && !b.IsGap() {
		return false
	}
	// Differences in compaction must not lose a key or bring a deleted one back.
	if !w.log.copyIsSafe(c, from, to) {
		return false
	}
	// Only compaction explains a gap.
	return !b.IsGap() || w.log.copyMayDiffer(c, from)
}

// addProvedByEpoch appends b, a batch of c that canSupply has accepted for the offsets [from, to).
func (w *segmentRewrite) addProvedByEpoch(c Copy, b record.Batch, from, to record.Offset) error {
	if b.IsGap() { // the replicas may have merged removed batches differently
		b = record.Gap(from, to, b.LeaderEpoch())
	}
	assert.Reached("storage: copy proved by its leader epoch")
	// The log inherits what compaction has removed from these offsets on the other replica.
	const logIsEmpty = false
	w.compaction = w.compaction.Extended(c.Compaction, from, to, logIsEmpty)
	w.progress.CopiedBytes += int64(len(b))
	return w.add(b)
}

// SwapRewrite durably replaces the damaged segment by the finished rewrite, with one journal
// group. After ErrGone or ErrNoSpace the log is unchanged. The rewrite has ended either way.
func (s *Store) SwapRewrite() (View, error) {
	if err := s.checkUsable(); err != nil {
		return View{}, err
	}
	w := s.rewrite
	s.rewrite = nil
	if w == nil || !w.progress.Swap {
		return View{}, errNoRewrite
	}
	damaged := w.reader.part.seg
	view, err := s.commitSwap(&pendingSwap{output: w.output, lastInput: damaged, source: w.log, compaction: w.compaction})
	if err == nil {
		assert.Reached("storage: damaged segment replaced")
		s.logWriter.files.dropStrayFiles(damaged)
	}
	return view, err
}

// StopRewrite abandons the current rewrite, if any, and removes its output.
func (cp *compactor) StopRewrite() error {
	w := cp.rewrite
	cp.rewrite = nil
	if w == nil {
		return nil
	}
	return w.output.discard()
}
