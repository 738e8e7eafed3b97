package storage

// This file verifies segment bytes that an earlier process wrote, before they are first served. The unit
// is a run: the consecutive batches that one index entry covers and checksums.

import (
	"fmt"
	"hash/crc32"
	"sync"

	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/record"
)

// verifyBytes is the most that is read at once to verify runs, unless one run is longer.
const verifyBytes = 1<<20 + 64<<10

var verifyBuffers = sync.Pool{New: func() any { return new([verifyBytes]byte) }}

// verify checks a run, unless this process has written or already verified it.
func (p part) verify(e indexEntry) error {
	intact, corrupt := p.seg.verified(e)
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
	if intact, _ := r.seg.verified(indexEntry{pos: first.pos, len: e.end() - first.pos}); intact {
		return e, nil
	}
	return e, r.verifyRange(i+1, last+1)
}

// verifyRange is verify for the entries [from, to), with few reads.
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
		intact, corrupt := r.seg.verified(e)
		// Verify the collected runs if e cannot join their read: its state is already known, it is not
		// adjacent, or the read would exceed verifyBytes.
		if n := len(runs); n > 0 && (intact || corrupt != nil || e.pos != runs[n-1].end() || e.end()-runs[0].pos > verifyBytes) {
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
func (p part) verifyRuns(runs []indexEntry) error {
	if err := p.check(runs...); err != nil {
		return err
	}
	assert.Reached("storage: data of an earlier process verified")
	p.seg.setIntact(runs[0].pos, runs[len(runs)-1].end())
	return nil
}

// check reads consecutive runs and compares them with their entries.
func (p part) check(runs ...indexEntry) error {
	pooled := verifyBuffers.Get().(*[verifyBytes]byte)
	defer verifyBuffers.Put(pooled)
	from, to := runs[0].pos, runs[len(runs)-1].end()
	buf := pooled[:min(to-from, verifyBytes)]
	if to-from > verifyBytes {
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
func (p part) checkBytes(e indexEntry, buf []byte) (err error) {
	frames, next, count := uint32(0), e.first, uint32(0)
	for rest := buf; len(rest) > 0; count++ {
		at := e.end() - int64(len(rest))
		var b record.Batch
		if b, rest, err = record.Cut(rest); err != nil {
			return p.damaged(at, e.end(), err)
		}
		if b.BaseOffset() != next {
			return p.damaged(at, e.end(), fmt.Errorf("base offset %d, want %d", b.BaseOffset(), next))
		}
		next = b.NextOffset()
		frames = crc32.Update(frames, castagnoli, b.Frame())
	}
	if count != e.batches || frames != e.frames {
		return p.damaged(e.pos, e.end(), fmt.Errorf("%d batches with frame checksum %#08x, index has %d with %#08x",
			count, frames, e.batches, e.frames))
	}
	return nil
}
