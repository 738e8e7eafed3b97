package storage

import (
	"errors"
	"io/fs"

	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// Scrub verifies about maxBytes of one segment against its index, starting at the index entry that
// covers the offset from. It bypasses the page cache and rechecks bytes that were verified before. What
// it finds is not cached, so it does not affect other reads. next is where to continue, also after an
// error. Errors are those of Read.
func (v View) Scrub(from record.Offset, maxBytes int64) (next record.Offset, readBytes int64, err error) {
	if from = max(from, v.Start()); from >= v.End() {
		return from, 0, nil
	}
	if v.s.damage != nil {
		return v.End(), 0, v.s.damage
	}
	p := v.s.find(from)
	next, readBytes, err = p.scrub(from, max(maxBytes, 1))
	switch {
	case errors.Is(err, errEntry):
		err = &DamageError{File: p.seg.indexName(), What: err.Error()}
	case errors.Is(err, fs.ErrNotExist):
		err = &DamageError{File: p.seg.name(), What: err.Error()}
	}
	if next <= from { // no progress, as when the index is unusable: skip the rest of the segment
		next = p.next
	}
	return next, readBytes, p.unlessGone(err)
}

// scrub implements Scrub within one segment. It returns from as next if it cannot tell how far it got.
func (p part) scrub(from record.Offset, maxBytes int64) (next record.Offset, readBytes int64, err error) {
	// The search makes many small reads, so it uses the page cache.
	search, err := p.detachedReader(cached)
	if err != nil {
		return from, 0, err
	}
	var s segmentScanner
	if s.next, _, err = search.locate(from); err != nil {
		return from, 0, err
	}
	if s.index, err = p.detachedReader(vfs.Uncached); err != nil {
		return from, 0, err
	}
	// read also verifies. It fills s.buf before it does, so after corruption the range is still known,
	// and the caller can continue behind it.
	if _, err = s.read(maxBytes); len(s.buf) == 0 {
		return from, 0, err
	}
	_, next, indexErr := s.bounds()
	if err == nil {
		err = indexErr
	}
	return next, int64(len(s.buf)), err
}

// detachedReader returns an index reader for a private copy of the segment, so that the corruption it
// finds is not recorded in the shared one. It reports a corrupt index instead of rebuilding it. wrap
// selects cached or uncached reads.
func (p part) detachedReader(wrap func(vfs.File) vfs.File) (*indexReader, error) {
	g := p.seg
	p.seg = &segment{volume: g.volume, log: g.log, generation: g.generation, base: g.base}
	file, err := g.open()
	if err != nil {
		return nil, err
	}
	p.seg.file.Store(new(wrap(file)))
	if p.indexed > 0 {
		if file, err = g.openIndex(); err != nil {
			return nil, err
		}
		p.seg.index.Store(new(wrap(file)))
	}
	return &indexReader{part: p, strict: true}, nil
}
