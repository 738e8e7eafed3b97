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
// error. Errors are those of Read: if the segment was truncated or deleted meanwhile, any error becomes ErrGone.
func (v View) Scrub(from record.Offset, maxBytes int64) (next record.Offset, readBytes int64, err error) {
	from = max(from, v.Start())
	if from >= v.End() {
		return from, 0, nil
	}
	if v.state.damage != nil {
		return v.End(), 0, v.state.damage
	}
	p := v.state.segmentFor(from)
	next, readBytes, err = p.scrub(from, max(maxBytes, 1))
	switch {
	case errors.Is(err, errCorruptEntry):
		err = &CorruptionError{File: p.seg.indexName(), What: err.Error()}
	case errors.Is(err, fs.ErrNotExist):
		err = &CorruptionError{File: p.seg.name(), What: err.Error()}
	}
	if next <= from { // no progress, as when the index is unusable: skip the rest of the segment
		next = p.next
	}
	return next, readBytes, p.goneOr(err)
}

// scrub implements Scrub within one segment. It returns from as next if it cannot tell how far it got.
func (p segmentView) scrub(from record.Offset, maxBytes int64) (next record.Offset, readBytes int64, err error) {
	// The search makes many small reads, so it uses the page cache.
	search, err := p.detachedReader(viaPageCache)
	if err != nil {
		return from, 0, err
	}
	var scanner segmentScanner
	if scanner.nextEntry, _, err = search.locate(from); err != nil {
		return from, 0, err
	}
	if scanner.index, err = p.detachedReader(vfs.Uncached); err != nil {
		return from, 0, err
	}
	// read also verifies. It fills scanner.buf before it does, so after corruption the range is still known,
	// and the caller can continue behind it.
	_, err = scanner.read(maxBytes)
	if len(scanner.buf) == 0 {
		return from, 0, err
	}
	_, next, indexErr := scanner.bounds()
	if err == nil {
		err = indexErr
	}
	return next, int64(len(scanner.buf)), err
}

// detachedReader returns an index reader for a private copy of the segment, so that the corruption it
// finds is not recorded in the shared one. It reports a corrupt index instead of rebuilding it. wrap
// selects cached or uncached reads.
func (p segmentView) detachedReader(wrap func(vfs.File) vfs.File) (*indexReader, error) {
	seg := p.seg
	p.seg = &segment{volume: seg.volume, log: seg.log, generation: seg.generation, base: seg.base}
	file, err := seg.open()
	if err != nil {
		return nil, err
	}
	p.seg.file.Store(new(wrap(file)))
	if p.entriesOnFile > 0 {
		if file, err = seg.openIndex(); err != nil {
			return nil, err
		}
		p.seg.index.Store(new(wrap(file)))
	}
	return &indexReader{segmentView: p, strict: true}, nil
}
