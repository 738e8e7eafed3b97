package storage

// This file verifies segment bytes that an earlier process wrote, before they are first served. The unit
// is a run: the consecutive batches that one index entry covers and checksums. The functions named check
// only compare checksums; those named verify also remember the result.

import (
	"fmt"
	"hash/crc32"
	"sync"

	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/record"
)

// maxVerifyBytes is the most that is read at once to verify runs, unless one run is longer.
const maxVerifyBytes = 1<<20 + 64<<10

var verifyBuffers = sync.Pool{New: func() any { return new([maxVerifyBytes]byte) }}

// verifyOnce checks a run, unless this process has written or already verified it.
func (p segmentView) verifyOnce(e indexEntry) error {
	intact, corrupt := p.seg.knownState(e)
	if corrupt != nil {
		return corrupt
	}
	if intact {
		return nil
	}
	return p.verifyRuns([]indexEntry{e})
}

// verifyThrough verifies the runs after first, which is entry i, up to and including
// entry last. It returns that entry.
func (r *indexReader) verifyThrough(i int64, first indexEntry, last int64) (indexEntry, error) {
	e, err := r.entry(last)
	if err != nil {
		return e, err
	}
	// Fast path: look up all the runs as one byte range.
	if intact, _ := r.seg.knownState(indexEntry{pos: first.pos, len: e.end() - first.pos}); intact {
		return e, nil
	}
	return e, r.verifyRange(i+1, last+1)
}

// verifyRange is verifyOnce for the entries [from, to), with few reads.
func (r *indexReader) verifyRange(from, to int64) error {
	var runs []indexEntry // consecutive and not verified
	for i := from; i < to; i++ {
		e, err := r.entry(i)
		if err != nil {
			return err
		}
		if e.pos >= r.seg.verifyBelow { // this process wrote the rest of the segment
			break
		}
		intact, corrupt := r.seg.knownState(e)
		// Verify the collected runs if e cannot join their read: its state is already known, it is not
		// adjacent, or the read would exceed maxVerifyBytes.
		n := len(runs)
		adjacent := n > 0 && e.pos == runs[n-1].end()
		joins := !intact && corrupt == nil && adjacent && e.end()-runs[0].pos <= maxVerifyBytes
		if n > 0 && !joins {
			if err := r.verifyRuns(runs); err != nil {
				return err
			}
			runs = runs[:0]
		}
		if corrupt != nil {
			return corrupt
		}
		if !intact {
			runs = append(runs, e)
		}
	}
	if len(runs) == 0 {
		return nil
	}
	return r.verifyRuns(runs)
}

// verifyRuns checks consecutive runs, and remembers that they are intact.
func (p segmentView) verifyRuns(runs []indexEntry) error {
	if err := p.checkRuns(runs...); err != nil {
		return err
	}
	assert.Reached("storage: data of an earlier process verified")
	p.seg.setIntact(runs[0].pos, runs[len(runs)-1].end())
	return nil
}

// checkRuns reads consecutive runs and compares them with their entries.
func (p segmentView) checkRuns(runs ...indexEntry) error {
	pooled := verifyBuffers.Get().(*[maxVerifyBytes]byte)
	defer verifyBuffers.Put(pooled)
	from, to := runs[0].pos, runs[len(runs)-1].end()
	buf := pooled[:min(to-from, maxVerifyBytes)]
	if to-from > maxVerifyBytes {
		buf = make([]byte, to-from)
	}
	if err := p.readFull(buf, from); err != nil {
		return err
	}
	for _, e := range runs {
		if err := p.checkBytes(e, buf[e.pos-from:e.end()-from]); err != nil {
			return err
		}
	}
	return nil
}

// checkBytes compares the bytes of a run with its entry. Each batch must have a valid CRC and continue
// the offsets. The entry's checksum covers each batch's frame, the leading header fields that the batch's
// CRC omits. Corruption is also recorded in the segment, so that later reads fail at once.
func (p segmentView) checkBytes(e indexEntry, buf []byte) (err error) {
	var framesCRC, count uint32
	next := e.firstOffset
	for rest := buf; len(rest) > 0; count++ {
		pos := e.end() - int64(len(rest))
		var b record.Batch
		if b, rest, err = record.Cut(rest); err != nil {
			return p.recordDamage(pos, e.end(), err)
		}
		if b.BaseOffset() != next {
			return p.recordDamage(pos, e.end(), fmt.Errorf("base offset %d, want %d", b.BaseOffset(), next))
		}
		next = b.NextOffset()
		framesCRC = crc32.Update(framesCRC, castagnoli, b.Frame())
	}
	if count != e.numBatches || framesCRC != e.framesCRC {
		return p.recordDamage(e.pos, e.end(), fmt.Errorf("%d batches with frame checksum %#08x, index has %d with %#08x",
			count, framesCRC, e.numBatches, e.framesCRC))
	}
	return nil
}
