package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"math/bits"
	"slices"

	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// A split frees the disk space of deleted records, those below the log start offset, that share the log's
// first segment with retained ones. A file can only be shortened at its end, so the retained batches have
// to move.
//
// They move in steps, so that a split needs little free space however large the segment is. In each step,
// CopyTail copies the last batches of the segment to a new segment, and Split adds that to the log and
// truncates the old file. The last step leaves only deleted records in the old file, and removes it.

const (
	// maxSplitSteps bounds the segments that one segment becomes.
	maxSplitSteps = 256
	// splitCostRatio is how many bytes may be copied for each byte freed, unless the split is urgent.
	splitCostRatio = 4
	// maxFolioBytes is the largest unit of the page cache (a folio). Truncating a file within a folio
	// zeroes the rest of the folio, even if sendfile has queued those bytes on a socket. A split therefore
	// truncates at an aligned size, so that a consumer does not receive the zeros.
	maxFolioBytes = 2 << 20
)

// A pendingSplit is the state of one step between CopyTail and Store.Split. input is the log's first segment, and
// output holds the copy of its last batches, to which no log refers yet.
type pendingSplit struct {
	input  *segment
	output *segmentWriter
	// keptEntries is how many index entries the input keeps, and lastKept is the last of those. The batches
	// of all later entries are copied to output.
	lastKept    indexEntry
	keptEntries int64
	align       int64 // the input file is truncated to a multiple of it
}

var errNoSplit = errors.New("no split is in progress")

// CopyTail copies about maxBytes of retained batches from the end of the first segment of v to a new segment. It does
// so only if the segment is sealed and has deleted records, and, unless urgent is set, only if those are worth the
// copying (see splitCostRatio). If progress.Swap is set, it has made a copy, and Split must be called next.
//
// It may run concurrently with any method except Compact, Rewrite, Split and Close. The store stays usable after
// ErrGone (the segment was truncated or deleted meanwhile), ErrNoSpace, ErrUnread (an I/O error prevented a read) and a
// *DamageError.
func (s *Store) CopyTail(v View, maxBytes int64, urgent bool) (progress CompactionProgress, err error) {
	if err := s.checkUsable(); err != nil || v.state == nil || len(v.state.sealed) == 0 {
		return progress, err
	}
	assert.That(s.split == nil, "storage: a split begins before the last has ended")
	p := v.state.segmentAt(0)
	sp, err := planSplit(p, v.state.start, maxBytes, urgent)
	// Either planning has failed, or no split is needed and err is nil.
	if sp == nil {
		return progress, err
	}
	err = sp.copyTail(s, p, &progress)
	if err == nil {
		s.split = sp
		progress.Swap = true
		return progress, nil
	}
	survivable := errors.Is(err, ErrGone) || errors.Is(err, ErrNoSpace) || errors.Is(err, ErrUnread) || isDamageError(err)
	if !survivable {
		return progress, s.fail(err)
	}
	if sp.output != nil {
		if removeErr := sp.output.remove(); removeErr != nil {
			err = s.fail(removeErr)
		}
	}
	return progress, err
}

// planSplit chooses the index entry at which to split, so that about maxBytes follow it. It returns nil
// if the segment has no deleted records or is not worth splitting.
func planSplit(p segmentView, start record.Offset, maxBytes int64, urgent bool) (*pendingSplit, error) {
	ix := p.newIndexReader()
	firstRetained, e, err := ix.locate(start)
	if err != nil {
		return nil, wrapInputError(p.goneOr(err))
	}
	// e is the index entry that covers the log start offset, so all bytes before it are deleted records.
	deleted, retained := e.pos, p.size-e.pos
	switch {
	case deleted == 0, !urgent && retained > splitCostRatio*deleted:
		return nil, nil
	case retained/maxSplitSteps >= maxBytes: // steps of maxBytes would make too many segments
		return nil, fmt.Errorf("too little space to copy the %d retained bytes of %s: %w", retained, p.seg.name(), ErrNoSpace)
	}
	// Split at the first entry from which the rest of the segment fits in maxBytes, but copy at least one
	// entry, and none that is wholly deleted.
	firstFitting, _, err := ix.firstWhere(func(e indexEntry) bool { return p.size-e.pos <= maxBytes })
	powerOfTwo := int64(1) << (bits.Len64(uint64(maxBytes)) - 1) // maxBytes, rounded down
	sp := &pendingSplit{
		input:       p.seg,
		keptEntries: max(min(firstFitting, ix.numEntries()-1), firstRetained),
		align:       min(powerOfTwo, maxFolioBytes),
	}
	if err == nil {
		sp.lastKept, err = ix.entry(sp.keptEntries - 1)
	}
	if err != nil {
		return nil, wrapInputError(p.goneOr(err))
	}
	return sp, nil
}

// copyTail verifies the batches after the entry sp.lastKept, and makes a durable segment of them.
func (sp *pendingSplit) copyTail(s *Store, p segmentView, progress *CompactionProgress) error {
	scanner := segmentScanner{index: p.newIndexReader(), nextEntry: sp.keptEntries}
	for synced := int64(0); !scanner.done(); {
		buf, err := scanner.read(readAheadBytes)
		if err != nil {
			return wrapInputError(err)
		}
		progress.ReadBytes += int64(len(buf))
		// The output is created after the first read, which yields its base offset.
		if sp.output == nil {
			start := &segment{log: p.seg.log, base: scanner.runs[0].firstOffset}
			sp.output = s.newSegmentWriter(start, nil, readAheadBytes, &progress.WrittenBytes)
		}
		for len(buf) > 0 {
			var b record.Batch
			b, buf, _ = record.Peek(buf)
			sp.output.append(b)
		}
		if err := sp.output.flush(); err != nil {
			return err
		}
		if progress.WrittenBytes-synced >= rewriteStepBytes { // a backlog would delay the journal's syncs
			synced = progress.WrittenBytes
			if err := sp.output.syncWritten(); err != nil {
				return err
			}
		}
	}
	sp.output.finishInput(p.seg) // unknown append times are taken from the input
	_, err := sp.output.finish()
	return err
}

// Split durably makes the output of CopyTail a segment of its log, and frees the bytes that it
// replaces. No journal record describes that change, so it is committed by a checkpoint.
//
// The caller must not continue a compaction pass over the log that began before the split. The
// pass would take the replaced segment for deleted, and leave its records uncompacted.
//
// After ErrGone, ErrNoSpace or ErrUnread the log is unchanged. The split has ended either way.
func (s *Store) Split() (View, error) {
	if err := s.checkUsable(); err != nil {
		return View{}, err
	}
	sp := s.split
	s.split = nil
	if sp == nil {
		return View{}, errNoSplit
	}
	head, err := s.commitSplit(sp)
	if err != nil {
		if s.checkUsable() == nil {
			if removeErr := sp.output.remove(); removeErr != nil {
				err = s.fail(removeErr)
			}
		}
		return View{}, err
	}
	sp.input.gone.Store(true)
	if head == nil {
		assert.Reached("storage: deleted records freed by a split")
		err = s.removeFiles([]string{sp.input.name(), sp.input.indexName()})
	} else {
		assert.Reached("storage: segment shortened by a split")
		err = shortenFiles(head, sp.align)
	}
	if err != nil {
		return View{}, s.fail(err)
	}
	return View{s.logs[sp.input.log].state}, nil
}

// commitSplit installs the split and writes a checkpoint. It returns the remainder of the input, or
// nil if that holds only deleted records.
func (s *Store) commitSplit(sp *pendingSplit) (head *segment, err error) {
	in, tail := sp.input, sp.output.state.active
	l := s.logs[in.log]
	// Since CopyTail, the log may have been deleted or found corrupt, or its first segment replaced.
	if l == nil || l.state.damage != nil || len(l.state.sealed) == 0 || l.state.sealed[0] != in {
		return nil, fmt.Errorf("split %s: %w", in.name(), ErrGone)
	}
	if s.hasUnreadableLog() {
		return nil, fmt.Errorf("split %s: no checkpoint is possible: %w", in.name(), ErrUnread)
	}
	before, after := l.state, *l.state
	after.sealed = slices.Concat([]*segment{tail}, before.sealed[1:])
	// The input stays in the log, shortened, if it still has retained batches.
	if tail.base > after.start {
		head = in.truncatedTo(sp.lastKept.end(), tail.base, sp.keptEntries, sp.lastKept.maxTime, in.times)
		after.sealed = slices.Insert(after.sealed, 0, head)
	}
	// The lock keeps a concurrent FinishCheckpoint from taking this checkpoint and its outcome.
	s.checkpointMu.Lock()
	defer s.checkpointMu.Unlock()
	l.state = &after
	s.markChanged(in.log)
	s.upgraded = true // as after a compaction, checkpoints use the newest format
	if err = s.BeginCheckpoint(nil); err == nil {
		err = s.finishCheckpointLocked()
	}
	if err != nil {
		l.state = before
	}
	return head, err
}

// shortenFiles truncates a segment's file to its size, rounded up to align (see maxFolioBytes), and its index
// to its entries. Recovery repeats the truncation, so it needs no sync.
func shortenFiles(seg *segment, align int64) error {
	if err := truncateFile(seg.open, (seg.size+align-1)/align*align); err != nil {
		return fmt.Errorf("truncate %s: %w", seg.name(), err)
	}
	if err := truncateFile(seg.openIndex, seg.numEntries*indexEntrySize); err != nil {
		return fmt.Errorf("truncate %s: %w", seg.indexName(), err)
	}
	return nil
}

// truncateFile ignores a file that is missing or shorter than size; the scrubber reports those.
func truncateFile(open func() (vfs.File, error), size int64) error {
	f, err := open()
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	if length, err := f.Size(); err != nil || length <= size {
		return err
	}
	return f.Truncate(size)
}
