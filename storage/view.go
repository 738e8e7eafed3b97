package storage

import (
	"fmt"
	"sort"

	"github.com/pawlbroker/pawl/storage/record"
)

// View is an immutable snapshot of a log. It is a pointer's size, and readers on any goroutine may use it without
// locks. The zero View is an empty log. Find and Read return a Region, the location of whole batches in a segment file,
// rather than the bytes.
type View struct{ state *logState }

// Start is the log start offset.
func (v View) Start() record.Offset {
	if v.state == nil {
		return 0
	}
	return v.state.start
}

// End is the log end offset.
func (v View) End() record.Offset {
	if v.state == nil {
		return 0
	}
	return v.state.end
}

// Epochs lists the leader epochs in the log, ascending. It must not be changed.
func (v View) Epochs() []EpochStart {
	if v.state == nil {
		return nil
	}
	return v.state.epochs
}

// Size returns the total size of the log's segments in bytes.
func (v View) Size() int64 {
	if v.state == nil {
		return 0
	}
	n := v.state.size
	for _, seg := range v.state.sealed {
		n += seg.size
	}
	return n
}

// Find is like Read, but does no I/O. It reports false if the result cannot be determined from memory,
// which has the positions of only the most recent batches. The caller must then use Read.
func (v View) Find(from, limit record.Offset, maxBytes int64) (Region, bool) {
	s := v.state
	if s == nil || s.damage != nil || from < s.start || from > s.end {
		return Region{}, false
	}
	if from == s.end || from >= limit {
		return Region{}, true
	}
	// s.tail lists the last batches of the active segment, each by its base offset relative to the
	// segment's and its position. i is the batch that holds from, or -1 if that is older.
	base := s.active.base
	i := sort.Search(len(s.tail), func(i int) bool { return base+record.Offset(s.tail[i].offsetDelta) > from }) - 1
	file := s.active.file.Load()
	if i < 0 || file == nil {
		return Region{}, false
	}
	start := int64(s.tail[i].pos)
	r := Region{Log: s.logID(), File: *file, Pos: start, Base: base + record.Offset(s.tail[i].offsetDelta), HasBase: true}
	for k := i; k < len(s.tail); k++ {
		// Batch k ends where the following one begins, or with the segment. It is added if it is within
		// limit and maxBytes, except that the first batch may exceed maxBytes.
		next, end := s.end, s.size
		if k+1 < len(s.tail) {
			next, end = base+record.Offset(s.tail[k+1].offsetDelta), int64(s.tail[k+1].pos)
		}
		if next > limit || k > i && end-start > maxBytes {
			break
		}
		r.Len, r.Next = end-start, next
	}
	if r.Len == 0 {
		return Region{}, true
	}
	return r, true
}

// Read returns the region of whole batches that starts with the batch holding from and ends at or
// before limit. The region has at most maxBytes, except that a first batch is returned whatever its
// size. It never spans segments; the next call continues in the next one.
//
// Bytes that this process did not write are verified before they are first returned. The error is
// ErrOutOfRange if from is outside the log, ErrGone if the bytes were removed after the view was
// taken, or a *CorruptionError.
func (v View) Read(from, limit record.Offset, maxBytes int64) (Region, error) {
	if from < v.Start() || from > v.End() {
		return Region{}, fmt.Errorf("read offset %d in [%d, %d]: %w", from, v.Start(), v.End(), ErrOutOfRange)
	}
	if from == v.End() || from >= limit {
		return Region{}, nil
	}
	if v.state.damage != nil {
		return Region{}, v.state.damage
	}
	p := v.state.segmentFor(from)
	r, err := p.read(from, limit, maxBytes)
	return r, p.goneOr(err)
}

// goneOr replaces an error by ErrGone if the segment was truncated or deleted.
func (p segmentView) goneOr(err error) error {
	if err != nil && p.seg.gone.Load() {
		return fmt.Errorf("%s: %w", p.seg.name(), ErrGone)
	}
	return err
}

// read implements Read within one segment. It finds the first batch by its header, takes as many whole
// runs (the batches of one index entry) as fit, and then adds single batches of the next run.
func (p segmentView) read(from, limit record.Offset, maxBytes int64) (Region, error) {
	ix := p.newIndexReader()
	i, e, err := ix.locate(from)
	if err != nil {
		return Region{}, err
	}
	if err := p.verifyOnce(e); err != nil {
		return Region{}, err
	}
	f, err := p.seg.open()
	if err != nil {
		return Region{}, err
	}
	cursor := batchCursor{file: f, name: p.seg.name(), pos: e.pos, end: e.end()}
	first, size, err := cursor.seek(e.firstOffset, from)
	if err != nil {
		return Region{}, p.recordDamage(e.pos, e.end(), err)
	}
	if first.NextOffset() > limit {
		// Either the batch extends beyond the limit, or its header was corrupted after it was
		// verified. Without this check, the latter would give empty responses forever, and no
		// error.
		return Region{}, p.checkRuns(e)
	}
	region := Region{Log: p.seg.log, File: f, Pos: cursor.pos, Len: size, Base: first.BaseOffset(), HasBase: true}
	region.Next = first.NextOffset()
	cursor.pos += size
	// last is the last run that ends within both maxBytes and limit, or i-1 if not even run i does.
	last, err := ix.lastWithin(i, region.Pos+maxBytes, limit)
	if err != nil {
		return Region{}, err
	}
	if last >= i { // whole runs, up to and including this one
		if e, err = ix.verifyThrough(i, e, last); err != nil {
			return Region{}, err
		}
		region.Len = e.end() - region.Pos
		i = last + 1
		if i == ix.numEntries() {
			region.Next = p.next
			return region, nil
		}
		if e, err = ix.entry(i); err != nil {
			return Region{}, err
		}
		region.Next = e.firstOffset
		if e.numBatches == 1 { // this run does not fit, and has no smaller part to add
			return region, nil
		}
		cursor.pos, cursor.end = e.pos, e.end()
	}
	return p.extend(region, cursor, e, limit, maxBytes)
}

// extend grows r by the batches of the run e that fit, starting at the cursor's position, where r ends.
func (p segmentView) extend(r Region, cursor batchCursor, e indexEntry, limit record.Offset, maxBytes int64) (Region, error) {
	for cursor.pos < e.end() {
		// If not even a header fits, stop without reading or verifying the run.
		if r.Pos+maxBytes < cursor.pos+record.HeaderSize {
			break
		}
		if err := p.verifyOnce(e); err != nil {
			return Region{}, err
		}
		h, size, err := cursor.seek(r.Next, r.Next)
		if err != nil {
			return Region{}, p.recordDamage(e.pos, e.end(), err)
		}
		if h.NextOffset() > limit || cursor.pos+size-r.Pos > maxBytes {
			break
		}
		cursor.pos, r.Next = cursor.pos+size, h.NextOffset()
		r.Len = cursor.pos - r.Pos
	}
	return r, nil
}

// seek steps from the batch that begins at base to the one that holds offset. The offsets must be contiguous, or a
// header that was corrupted after its verification could hide a batch from the client and its CRC check. The cause of
// an error may be in an earlier batch than the cursor's.
func (w *batchCursor) seek(base, offset record.Offset) (record.Batch, int64, error) {
	for {
		h, size, err := w.header()
		if err == nil && h.BaseOffset() != base {
			err = fmt.Errorf("base offset %d, want %d", h.BaseOffset(), base)
		}
		if err != nil || h.NextOffset() > offset {
			return h, size, err
		}
		base = h.NextOffset()
		w.pos += size
	}
}

// Batches calls f with every batch from the one that holds from, in order, until f returns false.
func (v View) Batches(from record.Offset, f func(BatchInfo) bool) error {
	if from < v.Start() || from > v.End() {
		return fmt.Errorf("batches from offset %d in [%d, %d]: %w", from, v.Start(), v.End(), ErrOutOfRange)
	}
	if from == v.End() {
		return nil
	}
	return v.state.forEachBatch(from, headersOnly, func(b record.Batch) (bool, error) { return f(batchInfoOf(b)), nil })
}

func batchInfoOf(b record.Batch) BatchInfo {
	m, isMarker := b.Marker()
	return BatchInfo{
		BaseOffset: b.BaseOffset(), LastOffset: b.LastOffset(),
		ProducerID: b.ProducerID(), ProducerEpoch: b.ProducerEpoch(), BaseSequence: b.BaseSequence(),
		MaxTimestamp: b.MaxTimestamp(), Attributes: b.Attributes(),
		Transactional: b.Transactional(), IsMarker: isMarker, Marker: m,
	}
}

// Values of forEachBatch's parameter whole.
const (
	headersOnly  = false // data batches have only their headers
	wholeBatches = true
)

// forEachBatch calls f with every batch from the one that holds from, until f returns false. Unless whole
// is set, data batches have only their headers. A batch is valid until f returns.
func (s *logState) forEachBatch(from record.Offset, whole bool, f func(record.Batch) (bool, error)) error {
	if s.damage != nil {
		return s.damage
	}
	for from < s.end {
		p := s.segmentFor(from)
		more, err := p.forEachBatch(from, whole, f)
		if err != nil {
			return p.goneOr(err)
		}
		if !more {
			return nil
		}
		from = p.next
	}
	return nil
}

// forEachBatch is logState.forEachBatch within one segment. more is false if f has ended the iteration.
func (p segmentView) forEachBatch(from record.Offset, whole bool, f func(record.Batch) (bool, error)) (more bool, err error) {
	ix := p.newIndexReader()
	i, e, err := ix.locate(from)
	if err != nil {
		return false, err
	}
	file, err := p.seg.open()
	if err != nil {
		return false, err
	}
	cursor := batchCursor{file: file, name: p.seg.name(), pos: e.pos}
	for n := ix.numEntries(); i < n; i++ {
		if e, err = ix.entry(i); err != nil {
			return false, err
		}
		if err := p.verifyOnce(e); err != nil {
			return false, err
		}
		cursor.end = e.end()
		for next := e.firstOffset; cursor.pos < cursor.end; {
			h, size, err := cursor.seek(next, max(next, from))
			// A control batch is always read whole, because its record holds the transaction marker. So is an empty
			// one, because callers skip it.
			if err == nil && (whole || h.Control() || h.Count() == 0) {
				h, err = cursor.verifiedBatch()
			}
			if err != nil {
				return false, p.recordDamage(e.pos, e.end(), err)
			}
			next = h.NextOffset()
			cursor.pos += size
			if more, err := f(h); err != nil || !more {
				return false, err
			}
		}
	}
	return true, nil
}
