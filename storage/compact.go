package storage

import (
	"cmp"
	"errors"
	"fmt"
	"math"

	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/internal/cleaner"
	"github.com/pawlbroker/pawl/storage/record"
)

// A CompactionPlan describes one compaction pass over a log.
type CompactionPlan struct {
	View View
	// Limit bounds the pass to the sealed segments that end at or below it. Their
	// records must be below the last stable offset.
	Limit   record.Offset
	Aborted AbortIndex // the log's aborted transactions, whose records are removed
	// PurgeLimit is the offset below which expired tombstones may be removed.
	PurgeLimit record.Offset
	Now        record.Timestamp
	// DeleteRetentionMillis is how long a tombstone stays after the first pass that finds it. Kafka:
	// delete.retention.ms.
	DeleteRetentionMillis int64
	// MinDeleteHorizon is the earliest time at which the tombstones of earlier passes expire. The pass stores it in them.
	MinDeleteHorizon record.Timestamp
	// MinTombstoneAgeMillis, unless it is 0, is how long a tombstone stays after its batch's greatest timestamp.
	MinTombstoneAgeMillis int64
	// KeepHeaders lists, in ascending order, the base offsets of batches whose
	// header must stay because producer state is rebuilt from it.
	KeepHeaders []record.Offset
	// ListKeepHeaders, unless it is nil, returns that list instead when the pass begins.
	ListKeepHeaders func() []record.Offset
	// Small segments are merged up to about SegmentBytes, if the result spans at
	// most MergeMillis.
	SegmentBytes, MergeMillis int64
	// MemoryBytes bounds the offset map. BufferBytes is the size of reads and writes.
	MemoryBytes, BufferBytes int64
}

// CompactionProgress is the result of one step of a pass.
type CompactionProgress struct {
	ReadBytes, WrittenBytes int64
	// Swap is set if Store.Swap must be called before the next step.
	Swap bool
	// Done is set after the last step.
	Done bool
}

// A compactor writes compacted segments in the background: for a compaction pass, a repair or a split. It reads Views
// and has no access to the logs or the journal. Store.Swap, SwapRewrite and Split hand its outputs to the log writer.
type compactor struct {
	*volume
	generations compactedGenerations
	cleaner     cleaner.Cleaner

	// The work in progress, or nil.
	pass    *compactionPass
	rewrite *segmentRewrite
	split   *pendingSplit
}

// A compactionPass compacts one log once, in short steps. The first phase builds the offset map, the latest offset of
// each key, from the segments that were not compacted before. The second copies the records that package cleaner keeps
// from sealed segments (the inputs) to new ones (the outputs).
type compactionPass struct {
	compactor     *compactor
	plan          CompactionPlan
	cleaner       *cleaner.Cleaner
	inputs        []*segment // sealed segments below the limit
	inputIndex    int        // index of the input being read
	scanner       segmentScanner
	hasDirtyInput bool               // some input has not been compacted before
	indexing      bool               // the pass is in its first phase
	output        *segmentWriter     // the segment being written, or nil
	buffer        []byte             // the write buffer of the previous output, for reuse
	readySwap     *pendingSwap       // a finished output that waits for Store.Swap, or nil
	progress      CompactionProgress // of the current step
}

const (
	buffersPerStep = 8
	maxBufferBytes = 64 << 20
	// maxHorizonMillis keeps timestamp deltas far from overflowing.
	maxHorizonMillis = 1 << 50
)

var errNoPass = errors.New("no compaction is in progress")

// Compact does a bounded step of a compaction pass. A plan starts a new pass and nil continues the
// current one. It may run concurrently with any method except Swap, StopCompaction and Close.
//
// An error ends the pass and leaves the log as the last Swap did. The store stays usable after
// ErrNoSpace, ErrUnread and a *CorruptionError.
func (cp *compactor) Compact(plan *CompactionPlan) (CompactionProgress, error) {
	if err := cp.checkUsable(); err != nil {
		return CompactionProgress{}, err
	}
	if plan != nil {
		if err := cp.abortPass(); err != nil {
			return CompactionProgress{}, err
		}
		cp.pass = cp.newPass(*plan)
	}
	p := cp.pass
	if p == nil {
		return CompactionProgress{}, errNoPass
	}
	assert.That(p.readySwap == nil, "storage: compaction continues before its swap")
	err := p.step()
	if err == nil {
		return p.progress, nil
	}
	if !errors.Is(err, ErrNoSpace) && !errors.Is(err, ErrUnread) && !isCorruptionError(err) {
		return p.progress, cp.fail(err)
	}
	return p.progress, cmp.Or(cp.abortPass(), err)
}

// StopCompaction abandons the current pass, if any, and releases its memory.
func (cp *compactor) StopCompaction() error {
	if err := cp.checkUsable(); err != nil {
		return err
	}
	cp.cleaner = cleaner.Cleaner{}
	return cp.abortPass()
}

// abortPass ends the current pass, if any, and discards its output.
func (cp *compactor) abortPass() error {
	p := cp.pass
	cp.pass = nil
	if p == nil {
		return nil
	}
	return p.takeOutput().discard()
}

func (cp *compactor) newPass(plan CompactionPlan) *compactionPass {
	plan.BufferBytes = min(max(plan.BufferBytes, 1), maxBufferBytes)
	p := &compactionPass{compactor: cp, plan: plan, cleaner: &cp.cleaner, indexing: true}
	v := plan.View.state
	if v == nil {
		return p
	}
	for _, seg := range v.sealed {
		if seg.next > plan.Limit {
			break
		}
		p.inputs = append(p.inputs, seg)
		if seg.next <= v.compaction.Clean {
			p.inputIndex++
		}
	}
	if len(p.inputs) == 0 {
		return p
	}
	// [dirty, limit) is the part of the inputs that has not been compacted.
	limit := p.inputs[len(p.inputs)-1].next
	dirty := min(max(v.compaction.Clean, p.inputs[0].base), limit)
	p.hasDirtyInput = dirty < limit
	// horizon is the time at which the tombstones that this pass finds first will expire. It is at least 1,
	// because a segment stores 0 for none.
	horizon := max(1, plan.Now+record.Timestamp(min(plan.DeleteRetentionMillis, maxHorizonMillis)))
	keepHeaders := plan.KeepHeaders
	if plan.ListKeepHeaders != nil {
		keepHeaders = plan.ListKeepHeaders()
	}
	p.cleaner.Reset(cleaner.Options{
		Dirty:         dirty,
		Limit:         limit,
		PurgeLimit:    min(plan.PurgeLimit, dirty),
		Tail:          v.lastDataOffset(),
		Now:           plan.Now,
		Horizon:       horizon,
		MinHorizon:    min(plan.MinDeleteHorizon, horizon),
		MinAgeMillis:  min(plan.MinTombstoneAgeMillis, maxHorizonMillis),
		KeepHeaders:   keepHeaders,
		MaxBytes:      plan.MemoryBytes,
		MaxBatchBytes: maxBatchBytes,
	})
	return p
}

// maxTailBatches bounds the search for a log's last data record.
const maxTailBatches = 16

// lastDataOffset returns the last offset of the last batch with data records, which only markers and empty batches follow. After
// a read error or maxTailBatches, it returns the offset that the search has reached.
func (s *logState) lastDataOffset() record.Offset {
	if s.compaction.Clean > s.end {
		// A follower is copying a compacted log. The rest arrives clean, so no pass would date a former tail.
		return s.end
	}
	tail := s.end - 1
	for range maxTailBatches {
		previous := tail
		if tail < s.start {
			break
		}
		err := s.forEachBatch(tail, headersOnly, func(b record.Batch) (more bool, _ error) {
			if b.Control() || b.Count() == 0 {
				previous = b.BaseOffset() - 1
			}
			return false, nil
		})
		if err != nil || previous == tail {
			break
		}
		tail = previous
	}
	return tail
}

// step reads up to buffersPerStep buffers of input, and sets p.progress. It stops early when an output is
// ready to be swapped in.
func (p *compactionPass) step() error {
	p.progress = CompactionProgress{}
	maxReadBytes := buffersPerStep * p.plan.BufferBytes
	for p.readySwap == nil && p.progress.ReadBytes < maxReadBytes && !p.done() {
		var err error
		if p.indexing {
			err = p.indexBuffer()
		} else {
			err = p.rewriteBuffer()
		}
		if errors.Is(err, ErrGone) {
			// The input was removed from the log, so skip it and drop the unfinished output. If retention
			// has removed it, the rest of the pass is still valid. If a truncation has, Swap will reject
			// the pass.
			assert.Reached("storage: segment deleted during compaction")
			p.nextInput()
			err = p.takeOutput().remove()
		}
		if err != nil {
			return err
		}
	}
	p.progress.Swap = p.readySwap != nil
	p.progress.Done = p.done()
	if p.output != nil && p.readySwap == nil {
		// Sync the unfinished output after every step, because a backlog of dirty pages would delay the
		// journal's syncs.
		return p.output.syncWritten()
	}
	return nil
}

// done reports whether the second phase has read all its input.
func (p *compactionPass) done() bool { return !p.indexing && !p.hasInput() }

// hasInput reports whether the current phase has input left. cleaner.End is the offset below which the pass
// compacts: the end of the last input, or lower if the offset map has filled up.
func (p *compactionPass) hasInput() bool {
	return p.inputIndex < len(p.inputs) && p.inputs[p.inputIndex].base < p.cleaner.End()
}

func (p *compactionPass) nextInput() {
	p.inputIndex++
	p.scanner.close()
}

// readBuffer passes the next buffer of the current input to f, batch by batch, and tells f whether each batch
// belongs to an aborted transaction.
func (p *compactionPass) readBuffer(f func(b record.Batch, aborted bool) error) error {
	if !p.scanner.isOpen() {
		p.scanner.open(p.plan.View.state.segmentAt(p.inputIndex))
	}
	buf, err := p.scanner.read(p.plan.BufferBytes)
	if err != nil {
		return wrapInputError(err)
	}
	p.progress.ReadBytes += int64(len(buf))
	var filter abortFilter
	from, to, err := p.scanner.bounds()
	if err == nil {
		filter.upcoming, err = p.plan.View.Aborted(p.plan.Aborted, from, to)
	}
	if err != nil {
		return wrapInputError(err)
	}
	for len(buf) > 0 && err == nil {
		var b record.Batch
		if b, buf, err = record.Peek(buf); err == nil {
			err = f(b, filter.isAborted(b))
		}
	}
	return err
}

// wrapInputError wraps an error of reading or decoding the input in ErrUnread, so that it does not fail the
// store. It passes nil, ErrGone and a *CorruptionError through.
func wrapInputError(err error) error {
	if err == nil || errors.Is(err, ErrGone) || isCorruptionError(err) {
		return err
	}
	return fmt.Errorf("%w: %w", ErrUnread, err)
}

// indexBuffer adds the next buffer of input to the offset map.
func (p *compactionPass) indexBuffer() error {
	// The first phase ends when all input is indexed, or when a full offset map has lowered cleaner.End.
	// The second phase starts again at the first input.
	if !p.hasInput() || p.cleaner.End() < p.inputs[len(p.inputs)-1].next {
		p.indexing = false
		p.inputIndex = 0
		p.scanner.close()
		return nil
	}
	err := p.readBuffer(func(b record.Batch, aborted bool) error { return wrapInputError(p.cleaner.Index(b, aborted)) })
	if err == nil && p.scanner.done() {
		p.nextInput()
	}
	return err
}

// rewriteBuffer filters the next buffer of input into the output.
func (p *compactionPass) rewriteBuffer() error {
	in := p.inputs[p.inputIndex]
	if p.output == nil {
		expired := in.times.deleteHorizon != 0 && in.times.deleteHorizon <= p.plan.Now
		// Skip a segment that has nothing to remove and is too large to be worth merging.
		if !p.hasDirtyInput && !expired && in.size >= p.plan.SegmentBytes/2 {
			p.nextInput()
			return nil
		}
		p.output = p.compactor.newSegmentWriter(in, p.buffer, p.plan.BufferBytes, &p.progress.WrittenBytes)
	}
	err := p.readBuffer(func(b record.Batch, aborted bool) error {
		kept, err := p.cleaner.Filter(b, aborted)
		if err != nil {
			return wrapInputError(err)
		}
		return p.output.add(b, kept)
	})
	if err != nil || !p.scanner.done() {
		return err
	}
	p.output.finishInput(in)
	p.nextInput()
	if p.hasInput() && p.shouldMerge(p.inputs[p.inputIndex]) {
		assert.Reached("storage: segments merged by compaction")
		return nil
	}
	return p.finishOutput(in)
}

// shouldMerge reports whether the next input goes to the current output. The output must be less than half full
// or have room for the whole input, and the two must span at most MergeMillis. Positions and relative
// offsets in the result must also fit in 31 bits.
func (p *compactionPass) shouldMerge(in *segment) bool {
	out := p.output.state
	small := out.size < p.plan.SegmentBytes/2 || out.size+in.size <= p.plan.SegmentBytes
	recent := out.times.first == 0 || int64(in.info().Newest-out.times.first) <= p.plan.MergeMillis
	fitsIn31Bits := out.size+in.size <= math.MaxInt32 && in.next-out.start <= maxOffsetDelta
	return small && recent && fitsIn31Bits
}

// finishOutput completes the current output, whose last input is last, and sets p.readySwap if a swap is
// needed. An output that only repeats its input is discarded. The last swap of a pass is needed even then,
// because it records that the log is compacted up to cleaner.End.
func (p *compactionPass) finishOutput(last *segment) (err error) {
	sw := &pendingSwap{lastInput: last, source: p.plan.View.state}
	sw.compaction = Compaction{Purged: p.cleaner.Purged(), Reach: p.cleaner.End()}
	if !p.hasInput() {
		sw.compaction.Clean = p.cleaner.End()
	}
	if p.output.differsFrom(last) {
		sw.output, err = p.output, p.output.finish()
	} else {
		err = p.takeOutput().remove()
	}
	if err == nil && (sw.output != nil || !p.hasInput()) {
		p.readySwap = sw
	}
	return err
}

// takeOutput detaches the current output from the pass and returns it, or nil. It keeps the write buffer
// for the next output.
func (p *compactionPass) takeOutput() *segmentWriter {
	w := p.output
	p.output = nil
	if w != nil {
		p.buffer = w.buffer[:0]
	}
	return w
}
