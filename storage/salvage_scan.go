package storage

// This file finds the intact batches in a possibly corrupt segment (a source) during a salvage. A walker
// (part.go) is a cursor in the file: its methods read at w.pos without advancing it.

import (
	"bytes"
	"errors"
	"hash/crc32"
	"io"
	"io/fs"
	"slices"
	"sort"
	"syscall"

	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// An intactRange is consecutive intact batches of one segment. A scan gives each leader epoch its own
// range.
type intactRange struct {
	source      *source
	span                      // byte positions in the segment
	first, next record.Offset // the offsets [first, next)
	epoch       record.LeaderEpoch
	single      bool // it is one batch
	compacted   bool // compaction has changed a batch
}

// A checksum is the expected CRC of the first width bytes of each batch in a span. It comes from an
// index entry or a journal record, and covers header fields that a batch's own CRC omits.
type checksum struct {
	span
	width int
	crc   uint32
}

func checksumOf(e indexEntry) checksum {
	return checksum{span{e.pos, e.end()}, record.FrameSize, e.frames}
}

// A checksumCursor compares ascending batches with ascending checksums.
type checksumCursor struct {
	list       []checksum // those not passed yet; list[0] is being computed
	crc        uint32     // of the batches seen in list[0]
	seen       int64      // total size of those batches
	mismatched []span     // the spans whose batches were all seen and gave another CRC
}

func (c *checksumCursor) add(b record.Batch, pos int64) {
	for len(c.list) > 0 && c.list[0].to <= pos {
		c.list, c.crc, c.seen = c.list[1:], 0, 0
	}
	if len(c.list) == 0 || pos < c.list[0].from {
		return
	}
	want := c.list[0]
	c.crc, c.seen = crc32.Update(c.crc, castagnoli, b[:want.width]), c.seen+int64(len(b))
	if c.seen == want.to-want.from && c.crc != want.crc {
		c.mismatched = append(c.mismatched, want.span)
	}
}

// A sourceScan is the result of reading a source.
type sourceScan struct {
	ranges []intactRange // ascending
	// mismatch says that the index or the journal contradicts batches that look intact.
	mismatch bool
}

// scanSource finds the intact batches of a source below an offset.
func scanSource(fsys vfs.FS, s *source, limit record.Offset) (scan sourceScan, err error) {
	runs, err := readIndexChecksums(fsys, s)
	if err != nil {
		return scan, err
	}
	f, err := openSource(fsys, s)
	if err != nil {
		return scan, err
	}
	defer f.Close()
	cursors := []*checksumCursor{{list: runs}, {list: s.extents}}
	w, next := f.walker(span{0, f.size}), s.seg.base
	// A segment has no offset more than maxDelta above its base. The inner min avoids an overflow.
	limit = min(limit, s.seg.base+min(maxDelta+1, noLimit-s.seg.base))
	for w.pos < w.end && next < limit && f.err == nil {
		// Expect the batch with the next offset. If it is corrupt, continue at an intact one with a
		// higher offset.
		b := intactBatch(w, next, next, limit)
		if b == nil {
			if b = resynchronize(w, next+1, limit); b == nil {
				break
			}
		}
		for _, c := range cursors {
			c.add(b, w.pos)
		}
		scan.add(s, b, w.pos)
		w.pos, next = w.pos+int64(len(b)), b.NextOffset()
	}
	for _, c := range cursors {
		for _, mismatched := range c.mismatched {
			scan.dropOddEpochs(mismatched)
		}
	}
	return scan, f.err
}

// add extends the last range, or begins one after corruption or a change of the leader epoch.
func (scan *sourceScan) add(s *source, b record.Batch, pos int64) {
	n := len(scan.ranges)
	if n == 0 || scan.ranges[n-1].to != pos || scan.ranges[n-1].epoch != b.LeaderEpoch() {
		scan.ranges = append(scan.ranges, intactRange{source: s, span: span{from: pos}, first: b.BaseOffset(), epoch: b.LeaderEpoch()})
	}
	r := &scan.ranges[len(scan.ranges)-1]
	r.to, r.next, r.single = pos+int64(len(b)), b.NextOffset(), r.from == pos
	// Compaction shows as fewer records than offsets, or as a delete horizon.
	r.compacted = r.compacted || b.Count() != b.LastOffsetDelta()+1 || b.DeleteHorizon()
}

// dropOddEpochs handles a span whose batches pass their own CRCs but fail the span's checksum, which
// suggests a corrupt leader epoch. It drops the first batch whose epoch differs from its neighbours' and
// is out of order, or that is the last batch and alone in its epoch. A wrong epoch that is in order is
// kept, since it does no harm to a sole replica.
func (scan *sourceScan) dropOddEpochs(mismatched span) {
	scan.mismatch = true
	for i, r := range scan.ranges {
		inJournal := slices.ContainsFunc(r.source.patches, func(p patch) bool { return p.pos <= r.from && r.to <= p.end() })
		// A suspect is a range of one batch, within the span, whose bytes do not come from the journal.
		if !r.single || r.from < mismatched.from || r.to > mismatched.to || inJournal {
			continue
		}
		before := record.LeaderEpoch(0)
		if i > 0 {
			before = scan.ranges[i-1].epoch
		}
		// Drop it if it is last, if its epoch is below the previous one, or if its epoch is above the
		// next one while the previous and the next are in order.
		if i+1 == len(scan.ranges) || r.epoch < before || r.epoch > scan.ranges[i+1].epoch && scan.ranges[i+1].epoch >= before {
			scan.ranges = slices.Delete(scan.ranges, i, i+1)
			return
		}
	}
}

// intactBatch returns the batch at the walker's position if it is intact, begins at an
// offset in [low, high] and ends at or below limit.
func intactBatch(w *walker, low, high, limit record.Offset) record.Batch {
	h, _, err := w.header()
	if err != nil || h.BaseOffset() < low || h.BaseOffset() > high || h.BaseOffset() >= limit-record.Offset(max(h.LastOffsetDelta(), 0)) {
		return nil
	}
	b, err := w.verified()
	if err != nil {
		return nil
	}
	return b
}

// resynchronize moves a walker from a corrupt batch to the next intact one within the offsets [low,
// limit), and returns it, or nil. low is one more than the offset that the corrupt batch should have had.
// A record's value may itself contain a whole batch, which must not be taken for part of the log. So the
// position that the corrupt batch's length points to is tried before any byte-by-byte search.
func resynchronize(w *walker, low, limit record.Offset) record.Batch {
	corrupt := w.pos
	if _, size, err := w.header(); err == nil {
		w.pos += size
		if b := intactBatch(w, low, limit, limit); b != nil {
			return b
		}
	}
	w.pos = corrupt
	if b := skipCorruptBatch(w, low, limit); b != nil {
		return b
	}
	for b := searchBatch(w, low, limit); b != nil; {
		at, end, next := w.pos, w.pos+int64(len(b)), b.NextOffset()
		w.pos = end
		// Judge the candidate by the next intact batch. Accept it if there is none, or if that continues
		// at later offsets and begins either directly after it or far enough away for a corrupt batch to
		// lie between. Otherwise the candidate was inside a record, and the next batch becomes the
		// candidate.
		if b = searchBatch(w, low, limit); b == nil || b.BaseOffset() >= next && (w.pos == end || w.pos >= end+record.HeaderSize) {
			w.pos = at
			return intactBatch(w, low, limit, limit)
		}
	}
	return nil
}

// skipCorruptBatch moves a walker from a corrupt batch to where the search for the next one should begin,
// and normally returns nil. If the header has the expected offset (low-1) and magic byte, its length is
// believed and the batch's records are skipped. Otherwise the walker advances by one byte. If the CRC
// shows that the batch is really shorter and only its length is wrong, the result is the batch after it.
func skipCorruptBatch(w *walker, low, limit record.Offset) record.Batch {
	// crcFrom is the position in a batch from which its CRC is computed.
	const crcFrom = 21
	corrupt := w.pos
	header, err := w.bytes(record.HeaderSize)
	if w.pos++; err != nil {
		return nil
	}
	size, err := batchSize(header)
	if h := record.Batch(header); err != nil || h.BaseOffset() != low-1 || h.Magic() != 2 {
		return nil
	}
	// Try each intact batch within the claimed length as the true end, by comparing the header's CRC with
	// that of the bytes before it. sum covers the bytes up to the position summed.
	want, sum, summed := record.Batch(header).CRC(), crc32.New(castagnoli), corrupt+crcFrom
	for w.pos = corrupt + record.HeaderSize; searchBatch(w, low, limit) != nil && w.pos < corrupt+size; w.pos++ {
		io.Copy(sum, io.NewSectionReader(w.file, summed, w.pos-summed)) // sourceFile.err keeps any read error
		if summed = w.pos; sum.Sum32() == want {
			return intactBatch(w, low, limit, limit)
		}
	}
	w.pos = min(corrupt+size, w.end)
	return nil
}

// searchBatch advances a walker to an intact batch within the offsets [low, limit), and returns it.
func searchBatch(w *walker, low, limit record.Offset) record.Batch {
	// Only positions with Kafka's magic byte at the right place in the header are worth verifying.
	const magicAt, magic = 16, 2
	for ; w.pos+record.HeaderSize <= w.end; w.pos++ {
		window, err := w.bytes(min(walkChunk, w.end-w.pos))
		if err != nil {
			return nil
		}
		i := bytes.IndexByte(window[magicAt:], magic)
		if i < 0 {
			w.pos += int64(len(window)) - magicAt - 1 // with w.pos++, the first position not yet ruled out
			continue
		}
		w.pos += int64(i)
		if b := intactBatch(w, low, limit, limit); b != nil {
			return b
		}
	}
	return nil
}

// readIndexChecksums returns the checksums of a source's intact index entries, followed by those of the
// later entries that only the checkpoint has.
func readIndexChecksums(fsys vfs.FS, s *source) (list []checksum, err error) {
	index, err := readIndexFile(fsys, s.seg)
	for ; len(index) >= entrySize; index = index[entrySize:] {
		if e, err := decodeEntry(index); err == nil {
			list = append(list, checksumOf(e))
		}
	}
	for _, c := range s.runs {
		if len(list) == 0 || list[len(list)-1].to <= c.from {
			list = append(list, c)
		}
	}
	return list, err
}

// readIndexFile returns the bytes of a segment's index, which may be missing or unreadable.
func readIndexFile(fsys vfs.FS, g *segment) ([]byte, error) {
	b, err := readAll(tolerantFS{fsys}, g.indexName())
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return b, err
}

// A sourceFile reads a segment as it would be with the journal's batches written to it.
type sourceFile struct {
	vfs.File         // nil if the segment is missing
	patches  []patch // the journal's batches, ascending by position
	fileSize int64
	size     int64 // fileSize, or the end of the last patch if that is greater
	err      error // the first read error; every later read returns it too
}

func openSource(fsys vfs.FS, s *source) (f *sourceFile, err error) {
	f = &sourceFile{patches: s.patches}
	if s.onDisk {
		if f.File, err = (tolerantFS{fsys}).Open(s.seg.name()); err != nil {
			return nil, err
		}
		if f.fileSize, err = f.File.Size(); err != nil {
			return nil, errors.Join(err, f.Close())
		}
	}
	if f.size = f.fileSize; len(s.patches) > 0 {
		f.size = max(f.size, s.patches[len(s.patches)-1].end())
	}
	return f, nil
}

func (f *sourceFile) walker(bytes span) *walker {
	return &walker{file: f, pos: bytes.from, end: bytes.to, chunk: streamChunk}
}

func (f *sourceFile) Close() error {
	if f.File == nil {
		return nil
	}
	return f.File.Close()
}

// ReadAt reads the file's bytes, with zeros beyond its end, and copies the overlapping patches over them.
func (f *sourceFile) ReadAt(b []byte, pos int64) (int, error) {
	n := min(int64(len(b)), max(f.fileSize-pos, 0))
	if n > 0 && f.err == nil {
		if got, err := f.File.ReadAt(b[:n], pos); int64(got) < n {
			f.err = err
		}
	}
	if f.err != nil {
		return 0, f.err
	}
	clear(b[n:])
	for _, p := range f.patches[sort.Search(len(f.patches), func(i int) bool { return f.patches[i].end() > pos }):] {
		if p.pos >= pos+int64(len(b)) {
			break
		}
		copy(b[max(p.pos-pos, 0):], p.bytes[max(pos-p.pos, 0):])
	}
	return len(b), nil
}

// tolerantFS reads a sector that keeps failing as filler bytes, which no checksum accepts.
type tolerantFS struct{ vfs.FS }

type tolerantFile struct{ vfs.File }

func (t tolerantFS) Open(name string) (vfs.File, error) {
	f, err := t.FS.Open(name)
	if err != nil {
		return nil, err
	}
	return tolerantFile{f}, nil
}

func (f tolerantFile) ReadAt(b []byte, pos int64) (int, error) {
	const sectorBytes, filler = 512, 0xa5
	if n, err := f.File.ReadAt(b, pos); !errors.Is(err, syscall.EIO) {
		return n, err
	}
	for done := 0; done < len(b); {
		at := pos + int64(done)
		sector := b[done:min(len(b), done+int(sectorBytes-at%sectorBytes))]
		if n, err := readAt(f.File, sector, at); errors.Is(err, syscall.EIO) {
			copy(sector, bytes.Repeat([]byte{filler}, len(sector)))
		} else if n < len(sector) {
			return done + n, err
		}
		done += len(sector)
	}
	return len(b), nil
}
