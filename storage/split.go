package storage

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"math/bits"
	"slices"

	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// A file can only be shortened at its end, so a split moves the retained batches. It does so in steps, to need little
// free space. In each, CopyTail copies the segment's last batches to a new segment, and Split adds that to the log and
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
	alignBytes  int64 // the input file's new size is rounded up to a multiple of this; see maxFolioBytes
}

var errNoSplit = errors.New("no split is in progress")

// CopyTail copies about maxBytes of retained batches from the end of the first segment of v to a new segment. It does
// so only if the segment is sealed and has deleted records, and, unless urgent is set, only if those are worth the
// copying (see splitCostRatio). If progress.Swap is set, it has made a copy, and Split must be called next.
//
// It may run concurrently with any method except Compact, Rewrite, Split and Close. The store stays usable after
// ErrGone, ErrNoSpace, ErrUnread and a *CorruptionError.
func (cp *compactor) CopyTail(v View, maxBytes int64, urgent bool) (progress CompactionProgress, err error) {
	if err := cp.checkUsable(); err != nil || v.state == nil || len(v.state.sealed) == 0 {
		return progress, err
	}
	assert.That(cp.split == nil, "storage: a split begins before the last has ended")
	input := v.state.segmentAt(0)
	step, err := planSplit(input, v.state.start, maxBytes, urgent)
	// Either planning has failed, or no split is needed and err is nil.
	if step == nil {
		return progress, err
	}
	err = step.copyTail(cp, input, &progress)
	if err == nil {
		cp.split = step
		progress.Swap = true
		return progress, nil
	}
	survivable := errors.Is(err, ErrGone) || errors.Is(err, ErrNoSpace) || errors.Is(err, ErrUnread) || isCorruptionError(err)
	if !survivable {
		return progress, cp.fail(err)
	}
	return progress, cmp.Or(step.output.discard(), err)
}

// planSplit plans one step, which copies about maxBytes from the end of input, the log's first segment. It returns nil
// if the segment has no records below logStart, or is not worth splitting.
//
// A segment is split only between index entries, each of which covers a run of batches. Suppose that there are ten
// entries, logStart is in entry 4, and four entries fit in maxBytes. The first step copies entries 6 to 9, and the
// second copies 4 and 5. Entries 0 to 3 are then removed with the old file.
func planSplit(input segmentView, logStart record.Offset, maxBytes int64, urgent bool) (*pendingSplit, error) {
	index := input.newIndexReader()
	firstRetained, startEntry, err := index.locate(logStart)
	if err != nil {
		return nil, wrapInputError(input.goneOr(err))
	}
	// startEntry, which is entry number firstRetained, covers logStart. All bytes before it are deleted records.
	deletedBytes, retainedBytes := startEntry.pos, input.size-startEntry.pos
	switch {
	case deletedBytes == 0, !urgent && retainedBytes > splitCostRatio*deletedBytes:
		return nil, nil
	case retainedBytes/maxSplitSteps >= maxBytes: // steps of maxBytes would make too many segments
		return nil, fmt.Errorf("too little space to copy the %d retained bytes of %s: %w", retainedBytes, input.seg.name(), ErrNoSpace)
	}
	// The copy begins at firstFitting, the first entry from which the rest of the segment fits in maxBytes. But it
	// includes at least the last entry, and no entry before firstRetained.
	firstFitting, _, err := index.firstWhere(func(entry indexEntry) bool { return input.size-entry.pos <= maxBytes })
	// The alignment is at most maxBytes, rounded down to a power of two. With a larger one, a small step might free no
	// space.
	powerOfTwo := int64(1) << (bits.Len64(uint64(maxBytes)) - 1)
	step := &pendingSplit{
		input:       input.seg,
		keptEntries: max(min(firstFitting, index.numEntries()-1), firstRetained),
		alignBytes:  min(powerOfTwo, maxFolioBytes),
	}
	if err == nil {
		step.lastKept, err = index.entry(step.keptEntries - 1)
	}
	if err != nil {
		return nil, wrapInputError(input.goneOr(err))
	}
	return step, nil
}

// copyTail verifies the batches after the entry step.lastKept, and makes a durable segment of them.
func (step *pendingSplit) copyTail(cp *compactor, input segmentView, progress *CompactionProgress) error {
	scanner := segmentScanner{index: input.newIndexReader(), nextEntry: step.keptEntries}
	for synced := int64(0); !scanner.done(); {
		buf, err := scanner.read(readAheadBytes)
		if err != nil {
			return wrapInputError(err)
		}
		progress.ReadBytes += int64(len(buf))
		// The output is created after the first read, which yields its base offset.
		if step.output == nil {
			outputIdentity := &segment{log: input.seg.log, base: scanner.runs[0].firstOffset}
			step.output = cp.newSegmentWriter(outputIdentity, nil, readAheadBytes, &progress.WrittenBytes)
		}
		for len(buf) > 0 {
			var b record.Batch
			b, buf, _ = record.Peek(buf)
			step.output.append(b)
		}
		if err := step.output.flush(); err != nil {
			return err
		}
		if progress.WrittenBytes-synced >= rewriteStepBytes { // a backlog would delay the journal's syncs
			synced = progress.WrittenBytes
			if err := step.output.syncWritten(); err != nil {
				return err
			}
		}
	}
	step.output.finishInput(input.seg) // unknown append times are taken from the input
	return step.output.finish()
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
	step := s.split
	s.split = nil
	if step == nil {
		return View{}, errNoSplit
	}
	head, err := s.commitSplit(step)
	if err != nil {
		if s.checkUsable() == nil {
			err = cmp.Or(step.output.discard(), err)
		}
		return View{}, err
	}
	step.input.gone.Store(true)
	if head == nil {
		assert.Reached("storage: deleted records freed by a split")
		err = s.removeFiles([]string{step.input.name(), step.input.indexName()})
	} else {
		assert.Reached("storage: segment shortened by a split")
		err = shortenFiles(head, step.alignBytes)
	}
	if err != nil {
		return View{}, s.fail(err)
	}
	return View{s.logWriter.logs[step.input.log].state}, nil
}

// commitSplit installs the split and writes a checkpoint. It returns the remainder of the input, or
// nil if that holds only deleted records.
func (s *Store) commitSplit(step *pendingSplit) (head *segment, err error) {
	in, tail := step.input, step.output.state.active
	l := s.logWriter.logs[in.log]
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
		head = in.truncatedTo(step.lastKept.end(), tail.base, step.keptEntries, step.lastKept.maxTime, in.times)
		after.sealed = slices.Insert(after.sealed, 0, head)
	}
	// The lock keeps a concurrent FinishCheckpoint from taking this checkpoint and its outcome.
	s.checkpointWriter.writing.Lock()
	defer s.checkpointWriter.writing.Unlock()
	l.state = &after
	s.markChanged(in.log)
	if err = s.BeginCheckpoint(nil); err == nil {
		err = s.finishCheckpointLocked()
	}
	if err != nil {
		l.state = before
	}
	return head, err
}

// shortenFiles truncates a segment's file to its size, rounded up to alignBytes (see maxFolioBytes), and its index
// to its entries. Recovery repeats the truncation, so it needs no sync.
func shortenFiles(seg *segment, alignBytes int64) error {
	if err := truncateFile(seg.open, (seg.size+alignBytes-1)/alignBytes*alignBytes); err != nil {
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
