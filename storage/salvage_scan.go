package storage

import (
	"bytes"
	"errors"
	"hash/crc32"
	"io/fs"
	"math"
	"slices"
	"sort"
	"syscall"

	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// batchMagic is the magic byte of Kafka's record batch format.
const batchMagic = 2

// An intactRange is consecutive intact batches of one segment. A scan gives each leader epoch its own
// range.
type intactRange struct {
	source        *salvageSource
	byteRange                   // byte positions in the segment
	first, next   record.Offset // the offsets [first, next)
	epoch         record.LeaderEpoch
	isSingleBatch bool // it is one batch
	compacted     bool // compaction has changed a batch
}

// A rangeChecksum is the expected CRC of the first width bytes of each batch in a range. It comes from an
// index entry or a journal record, and covers header fields that a batch's own CRC omits.
type rangeChecksum struct {
	byteRange
	width int
	crc   uint32
}

func checksumOf(e indexEntry) rangeChecksum {
	return rangeChecksum{byteRange{e.pos, e.end()}, record.FrameSize, e.framesCRC}
}

// A checksumCursor compares ascending batches with ascending checksums.
type checksumCursor struct {
	remaining  []rangeChecksum // those not passed yet; remaining[0] is being computed
	crc        uint32          // of the batches seen in remaining[0]
	seenBytes  int64           // total size of those batches
	mismatched []byteRange     // the ranges whose batches were all seen and gave another CRC
}

func (c *checksumCursor) add(b record.Batch, pos int64) {
	for len(c.remaining) > 0 && c.remaining[0].to <= pos {
		c.remaining = c.remaining[1:]
		c.crc, c.seenBytes = 0, 0
	}
	if len(c.remaining) == 0 || pos < c.remaining[0].from {
		return
	}
	want := c.remaining[0]
	c.crc = crc32.Update(c.crc, castagnoli, b[:want.width])
	c.seenBytes += int64(len(b))
	if c.seenBytes == want.to-want.from && c.crc != want.crc {
		c.mismatched = append(c.mismatched, want.byteRange)
	}
}

// A sourceScan is the result of reading a source.
type sourceScan struct {
	ranges []intactRange // ascending
	// mismatch says that the index or the journal contradicts batches that look intact.
	mismatch bool
}

// scanSource finds the intact batches of a source below the offset limit. It also sets source.writtenBytes, which is
// how much of the file the segment is known to have filled.
func scanSource(fsys vfs.FS, source *salvageSource, limit record.Offset) (scan sourceScan, err error) {
	runs, err := readIndexChecksums(fsys, source)
	if err != nil {
		return scan, err
	}
	file, err := openSource(fsys, source)
	if err != nil {
		return scan, err
	}
	defer file.Close()
	// Batches are compared with two series of checksums: those of the index, and those of the journal's extents.
	checksums := []*checksumCursor{{remaining: runs}, {remaining: source.extentChecksums}}
	batchEnds := []int64{source.size}
	for _, c := range slices.Concat(runs, source.extentChecksums) {
		batchEnds = append(batchEnds, c.to)
	}
	slices.Sort(batchEnds)
	cursor := file.cursor(byteRange{0, file.size})
	cursor.marker = source.marker
	next := source.seg.base
	// A segment has no offset more than maxOffsetDelta above its base. The inner min avoids an overflow.
	limit = min(limit, source.seg.base+min(maxOffsetDelta+1, noLimit-source.seg.base))
	for cursor.pos < cursor.end && next < limit && file.err == nil {
		// Expect the batch with the next offset. If it is corrupt, continue at an intact one with a
		// higher offset.
		b := intactBatch(cursor, next, next, limit)
		if b == nil {
			b = resynchronize(cursor, next+1, limit, batchEnds)
		}
		if b == nil {
			break
		}
		for _, c := range checksums {
			c.add(b, cursor.pos)
		}
		scan.add(source, b, cursor.pos)
		cursor.pos += int64(len(b))
		next = b.NextOffset()
		source.writtenBytes = cursor.pos
	}
	source.writtenBytes = max(source.writtenBytes, slices.Max(batchEnds))
	for _, c := range checksums {
		for _, mismatched := range c.mismatched {
			scan.dropCorruptEpoch(mismatched)
		}
	}
	return scan, file.err
}

// add extends the last range, or begins one after corruption or a change of the leader epoch.
func (scan *sourceScan) add(s *salvageSource, b record.Batch, pos int64) {
	n := len(scan.ranges)
	if n == 0 || scan.ranges[n-1].to != pos || scan.ranges[n-1].epoch != b.LeaderEpoch() {
		scan.ranges = append(scan.ranges, intactRange{
			source:    s,
			byteRange: byteRange{from: pos},
			first:     b.BaseOffset(),
			epoch:     b.LeaderEpoch(),
		})
	}
	r := &scan.ranges[len(scan.ranges)-1]
	r.to = pos + int64(len(b))
	r.next = b.NextOffset()
	r.isSingleBatch = r.from == pos
	// Compaction shows as fewer records than offsets, or as a delete horizon.
	r.compacted = r.compacted || b.Count() != b.LastOffsetDelta()+1 || b.DeleteHorizon()
}

// dropCorruptEpoch handles a byte range whose batches pass their own CRCs but fail the range's checksum, which
// suggests a corrupt leader epoch. It drops the first batch whose epoch differs from its neighbours' and
// is out of order, or that is the last batch and alone in its epoch. A wrong epoch that is in order is
// kept, since it does no harm to a sole replica.
func (scan *sourceScan) dropCorruptEpoch(mismatched byteRange) {
	scan.mismatch = true
	for i, r := range scan.ranges {
		inJournal := slices.ContainsFunc(r.source.patches, func(p patch) bool { return p.pos <= r.from && r.to <= p.end() })
		// A suspect is a range of one batch, within mismatched, whose bytes do not come from the journal.
		if !r.isSingleBatch || r.from < mismatched.from || r.to > mismatched.to || inJournal {
			continue
		}
		previousEpoch := record.LeaderEpoch(0)
		if i > 0 {
			previousEpoch = scan.ranges[i-1].epoch
		}
		isLast := i+1 == len(scan.ranges)
		tooLow := r.epoch < previousEpoch
		// It is too high if it is above the next epoch, while the previous and the next are in order.
		tooHigh := !isLast && r.epoch > scan.ranges[i+1].epoch && scan.ranges[i+1].epoch >= previousEpoch
		if isLast || tooLow || tooHigh {
			scan.ranges = slices.Delete(scan.ranges, i, i+1)
			return
		}
	}
}

// intactBatch returns the batch at the cursor's position if it is intact, is not left from an earlier use of the
// file, begins at an offset in [low, high] and ends at or below limit.
func intactBatch(cursor *batchCursor, low, high, limit record.Offset) record.Batch {
	h, _, err := cursor.header()
	if err != nil || h.BaseOffset() < low || h.BaseOffset() > high || cursor.marker.rejects(h) {
		return nil
	}
	// Subtracting from limit avoids an overflow with a corrupt header.
	if h.BaseOffset() >= limit-record.Offset(max(h.LastOffsetDelta(), 0)) {
		return nil
	}
	b, err := cursor.verifiedBatch()
	if err != nil {
		return nil
	}
	return b
}

// resynchronize moves a cursor from a corrupt batch to the next intact one within the offsets [low,
// limit), and returns it, or nil. low is one more than the offset that the corrupt batch should have had.
// A record's value may itself contain a whole batch, which must not be taken for part of the log. So the
// end that the corrupt batch's CRC or length gives is tried before any byte-by-byte search.
//
// batchEnds are ascending positions at which a batch is known to end.
func resynchronize(cursor *batchCursor, low, limit record.Offset, batchEnds []int64) record.Batch {
	corruptPos := cursor.pos
	maxEnd := int64(math.MaxInt64)
	if i, _ := slices.BinarySearch(batchEnds, corruptPos+1); i < len(batchEnds) {
		maxEnd = batchEnds[i]
	}
	searchFrom := corruptPos + 1
	if header, err := cursor.peek(record.HeaderSize); err == nil {
		h := record.Batch(slices.Clone(header))
		size, err := batchSize(h)
		claimedEnd := corruptPos + size
		isExpected := err == nil && h.BaseOffset() == low-1 && h.Magic() == batchMagic
		var following record.Batch
		if err == nil && claimedEnd <= maxEnd {
			cursor.pos = min(claimedEnd, cursor.end)
			following = intactBatch(cursor, low, limit, limit)
			if following != nil || isExpected { // the length is believed, so the batch's records are not searched
				searchFrom = cursor.pos
			}
		}
		// Unless the length leads to the very next offset, the CRC may show that only the length is wrong.
		cursor.pos = corruptPos
		isDoubtful := following == nil || following.BaseOffset() != h.NextOffset()
		if isExpected && isDoubtful && skipByCRC(cursor, h.CRC(), min(claimedEnd-1, maxEnd, cursor.end)) {
			if b := intactBatch(cursor, low, limit, limit); b != nil {
				return b
			}
			return resynchronize(cursor, low, limit, batchEnds)
		}
		if following != nil {
			cursor.pos = searchFrom
			return intactBatch(cursor, low, limit, limit)
		}
	}
	cursor.pos = searchFrom
	for b := searchBatch(cursor, low, limit); b != nil; {
		start := cursor.pos
		end := start + int64(len(b))
		next := b.NextOffset()
		cursor.pos = end
		// Judge the candidate by the next intact batch. Accept it if there is none, or if that continues
		// at later offsets and begins either directly after it or far enough away for a corrupt batch to
		// lie between. Otherwise the candidate was inside a record, and the next batch becomes the
		// candidate.
		b = searchBatch(cursor, low, limit)
		plausiblePos := cursor.pos == end || cursor.pos >= end+record.HeaderSize
		if b == nil || b.BaseOffset() >= next && plausiblePos {
			cursor.pos = start
			return intactBatch(cursor, low, limit, limit)
		}
	}
	return nil
}

// skipByCRC looks for the first position up to end at which the batch at the cursor would have the CRC want.
// It reports whether there is one, and has then moved the cursor there.
func skipByCRC(cursor *batchCursor, want uint32, end int64) bool {
	// crcFrom is the position in a batch from which its CRC is computed.
	const crcFrom = 21
	headerEnd := cursor.pos + record.HeaderSize
	state := ^uint32(0) // the complement of the CRC so far
	for cursor.pos += crcFrom; cursor.pos < end; {
		window, err := cursor.peek(min(minReadBytes, end-cursor.pos))
		if err != nil {
			return false
		}
		for _, b := range window {
			state = castagnoli[byte(state)^b] ^ state>>8
			if cursor.pos++; ^state == want && cursor.pos >= headerEnd {
				return true
			}
		}
	}
	return false
}

// searchBatch advances a cursor to an intact batch within the offsets [low, limit), and returns it.
func searchBatch(cursor *batchCursor, low, limit record.Offset) record.Batch {
	// Only positions with Kafka's magic byte at the right place in the header are worth verifying.
	const magicAt = 16
	for ; cursor.pos+record.HeaderSize <= cursor.end; cursor.pos++ {
		window, err := cursor.peek(min(minReadBytes, cursor.end-cursor.pos))
		if err != nil {
			return nil
		}
		i := bytes.IndexByte(window[magicAt:], batchMagic)
		if i < 0 {
			cursor.pos += int64(len(window)) - magicAt - 1 // with cursor.pos++, the first position not yet ruled out
			continue
		}
		cursor.pos += int64(i)
		if b := intactBatch(cursor, low, limit, limit); b != nil {
			return b
		}
		// If the batch is left from an earlier use of the file, skip all of it, because its records may contain batches.
		if h, size, err := cursor.header(); err == nil && cursor.marker.rejects(h) && size <= maxBatchBytes {
			if _, err := cursor.verifiedBatch(); err == nil {
				cursor.pos += size - 1
			}
		}
	}
	return nil
}

// readIndexChecksums returns the checksums of a source's intact index entries, followed by those of the
// later entries that only the checkpoint has.
func readIndexChecksums(fsys vfs.FS, s *salvageSource) (list []rangeChecksum, err error) {
	index, err := readIndexFile(fsys, s.seg)
	for ; len(index) >= indexEntrySize; index = index[indexEntrySize:] {
		if e, err := decodeEntry(index); err == nil {
			list = append(list, checksumOf(e))
		}
	}
	for _, c := range s.runChecksums {
		if len(list) == 0 || list[len(list)-1].to <= c.from {
			list = append(list, c)
		}
	}
	return list, err
}

// readIndexFile returns the bytes of a segment's index, which may be missing or unreadable.
func readIndexFile(fsys vfs.FS, seg *segment) ([]byte, error) {
	b, err := readAll(tolerantFS{fsys}, seg.indexName())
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

func openSource(fsys vfs.FS, s *salvageSource) (f *sourceFile, err error) {
	f = &sourceFile{patches: s.patches}
	if s.onDisk {
		if f.File, err = (tolerantFS{fsys}).Open(s.seg.name()); err != nil {
			return nil, err
		}
		if f.fileSize, err = f.File.Size(); err != nil {
			return nil, errors.Join(err, f.Close())
		}
	}
	f.size = f.fileSize
	if len(s.patches) > 0 {
		f.size = max(f.size, s.patches[len(s.patches)-1].end())
	}
	return f, nil
}

func (f *sourceFile) cursor(bytes byteRange) *batchCursor {
	return &batchCursor{file: f, pos: bytes.from, end: bytes.to, readAheadBytes: streamReadBytes}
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
	first := sort.Search(len(f.patches), func(i int) bool { return f.patches[i].end() > pos })
	for _, p := range f.patches[first:] {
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
