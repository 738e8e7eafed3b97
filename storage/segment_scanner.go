package storage

import (
	"slices"

	"github.com/pawlbroker/pawl/storage/record"
)

// A segmentScanner reads a segment from start to end in large pieces. It verifies
// every byte, also those this process wrote: compaction computes new checksums,
// which would otherwise hide corruption.
type segmentScanner struct {
	index     *indexReader
	nextEntry int64        // number of the next index entry to read
	runs      []indexEntry // the index entries that cover buf
	buf       []byte
}

func (s *segmentScanner) open(p segmentView) { s.index, s.nextEntry = p.newIndexReader(), 0 }
func (s *segmentScanner) close()             { s.index = nil }
func (s *segmentScanner) isOpen() bool       { return s.index != nil }
func (s *segmentScanner) done() bool         { return s.nextEntry == s.index.numEntries() }

// bounds returns the offsets [from, to) of the batches that the last read covered.
func (s *segmentScanner) bounds() (from, to record.Offset, err error) {
	if s.done() {
		return s.runs[0].firstOffset, s.index.next, nil
	}
	e, err := s.index.entry(s.nextEntry)
	return s.runs[0].firstOffset, e.firstOffset, s.index.goneOr(err)
}

// read returns the verified batches of the next index entries, taking entries until it has at least
// maxBytes or the segment ends. They are valid until the next call. maxBytes must be positive, and the
// scanner must not be done.
func (s *segmentScanner) read(maxBytes int64) ([]byte, error) {
	p := s.index.segmentView
	if p.seg.gone.Load() {
		return nil, ErrGone
	}
	s.runs = s.runs[:0]
	size := int64(0)
	for ; !s.done() && size < maxBytes; s.nextEntry++ {
		e, err := s.index.entry(s.nextEntry)
		if err != nil {
			return nil, p.goneOr(err)
		}
		s.runs = append(s.runs, e)
		size += e.len
	}
	s.buf = slices.Grow(s.buf[:0], int(size))[:size]
	if err := p.readFull(s.buf, s.runs[0].pos); err != nil {
		return nil, p.goneOr(err)
	}
	rest := s.buf
	for _, e := range s.runs {
		if err := p.checkBytes(e, rest[:e.len]); err != nil {
			return nil, err
		}
		rest = rest[e.len:]
	}
	return s.buf, nil
}
