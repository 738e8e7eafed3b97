package storage

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// A segment is one file of a log, and its index. Views share segments, so written bytes never change: a segment grows
// only while it is active. A truncation creates a new sealed segment over the same file and marks the old one as gone.
//
// Files are opened on first use. Their descriptors belong to the vfs.Cache under the store, which
// closes them on eviction or removal; a Region holds only a handle.
type segment struct {
	*volume
	log        LogID
	generation uint32 // the log's generation when the file was created, unless the segment is compacted
	base       record.Offset

	// These fields are fixed when the segment is sealed. Views in which it is still active use
	// their own copies in logState.
	size       int64            // bytes
	next       record.Offset    // the offset after the last batch
	numEntries int64            // in the index
	maxTime    record.Timestamp // the greatest timestamp of any batch
	times      segmentTimes

	// neededUntil is the checkpoint that supersedes the segment's extents. While the log exists, the file must not be
	// removed before that is durable, because recovery would read it.
	neededUntil checkpointNumber

	file  atomic.Pointer[vfs.File]
	index atomic.Pointer[vfs.File]

	// reused is set if the segment overwrites a deleted one's file; see reused_file.go. It belongs to the log writer.
	reused *reusedFile
	// backlog is the bytes that await their turn in writeBehind. It belongs to the log writer.
	backlog byteRange

	// verifyBelow is the position at which this process's own writes begin. Earlier bytes are
	// verified before they are first served.
	verifyBelow int64

	mu            sync.Mutex   // guards verifyResults, and the opening of file and index
	verifyResults *verifyCache // nil while there are none; most segments never have any

	gone  atomic.Bool // truncated, deleted or below the log start, so reads may fail
	dirty bool        // the next checkpoint must sync it; belongs to the log writer

	// unsynced is set if the file has batches that are neither synced nor copied to the journal. The
	// checkpoint neededUntil syncs them but does not clear the flag, so it counts only until that is
	// durable.
	unsynced bool
}

// verifyCache caches the results of verifying a segment.
type verifyCache struct {
	intact  []byteRange    // intact ranges below verifyBelow, sorted and disjoint
	corrupt []corruptRange // in the order of discovery
	rebuilt []indexEntry   // replaces a corrupt index
}

// A byteRange is the byte positions [from, to) of a file.
type byteRange struct{ from, to int64 }

type corruptRange struct {
	byteRange
	err *CorruptionError
}

const logsDir = "logs"

func (s *segment) name() string      { return s.nameWithSuffix(".log") }
func (s *segment) indexName() string { return s.nameWithSuffix(".index") }

// nameWithSuffix returns the segment's file name with a suffix. It avoids fmt, because recovery calls it
// twice for every segment.
func (s *segment) nameWithSuffix(suffix string) string {
	const digits = "00000000000000000000"
	b := make([]byte, 0, 96)
	b = s.log.append(append(b, logsDir+"/"...))
	b = append(b, '.')
	from := len(b)
	// Pad the base offset to 20 digits: write it after 20 zeros, and keep the last 20 characters.
	b = strconv.AppendInt(append(b, digits...), int64(s.base), 10)
	b = append(b[:from], b[len(b)-len(digits):]...)
	b = strconv.AppendUint(append(b, '.'), uint64(s.generation), 10)
	return string(append(b, suffix...))
}

// parseSegmentName is the inverse of name and indexName, without the directory.
func parseSegmentName(name string) (id LogID, baseOffset record.Offset, generation uint32, isIndex, ok bool) {
	fields := strings.Split(name, ".")
	if len(fields) != 4 || fields[3] != "log" && fields[3] != "index" {
		return
	}
	topic, partition, _ := strings.Cut(fields[0], "-")
	if len(topic) != 2*len(id.Topic) {
		return
	}
	for i := range id.Topic {
		n, err := strconv.ParseUint(topic[2*i:2*i+2], 16, 8)
		if err != nil {
			return
		}
		id.Topic[i] = byte(n)
	}
	partitionNumber, partitionErr := strconv.ParseInt(partition, 10, 32)
	offset, offsetErr := strconv.ParseInt(fields[1], 10, 64)
	generationNumber, generationErr := strconv.ParseUint(fields[2], 10, 32)
	if partitionErr != nil || offsetErr != nil || generationErr != nil {
		return
	}
	id.Partition = int32(partitionNumber)
	return id, record.Offset(offset), uint32(generationNumber), fields[3] == "index", true
}

// open returns the segment's file, opening it on first use.
func (s *segment) open() (vfs.File, error) { return s.openOnce(&s.file, (*segment).name) }

func (s *segment) openIndex() (vfs.File, error) { return s.openOnce(&s.index, (*segment).indexName) }

// openOnce returns the file in *p. If there is none yet, it opens name(s) and stores it there.
func (s *segment) openOnce(p *atomic.Pointer[vfs.File], name func(*segment) string) (vfs.File, error) {
	if f := p.Load(); f != nil {
		return *f, nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if f := p.Load(); f != nil {
		return *f, nil
	}
	f, err := s.fs.Open(name(s))
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", name(s), err)
	}
	p.Store(&f)
	return f, nil
}

// truncatedTo returns a sealed segment for the first size bytes of the same file.
func (s *segment) truncatedTo(size int64, next record.Offset, entries int64, maxTime record.Timestamp, times segmentTimes) *segment {
	c := &segment{
		volume:      s.volume,
		log:         s.log,
		base:        s.base,
		generation:  s.generation,
		size:        size,
		next:        next,
		numEntries:  entries,
		maxTime:     maxTime,
		times:       times,
		neededUntil: s.neededUntil,
		unsynced:    s.unsynced,
		verifyBelow: min(s.verifyBelow, size),
	}
	c.file.Store(s.file.Load())
	c.index.Store(s.index.Load())
	s.mu.Lock()
	defer s.mu.Unlock()
	if f := s.verifyResults; f != nil {
		c.verifyResults = &verifyCache{intact: slices.Clone(f.intact), corrupt: slices.Clone(f.corrupt)}
	}
	return c
}

// knownState reports whether the batches of an index entry are known to be intact, or returns their known
// corruption.
func (s *segment) knownState(e indexEntry) (intact bool, err *CorruptionError) {
	if e.pos >= s.verifyBelow {
		return true, nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	cache := s.verifyResults
	if cache == nil {
		return false, nil
	}
	for _, b := range cache.corrupt {
		if b.from < e.end() && e.pos < b.to {
			return false, b.err
		}
	}
	// The batches are intact if one verified range covers all their bytes below verifyBelow. The only
	// candidate is the first range that ends after e.pos.
	i, _ := slices.BinarySearchFunc(cache.intact, e.pos, func(c byteRange, pos int64) int { return compareTieLess(c.to, pos) })
	return i < len(cache.intact) && cache.intact[i].from <= e.pos && min(e.end(), s.verifyBelow) <= cache.intact[i].to, nil
}

// compareTieLess orders a and b, but never reports equality: a binary search with it finds the first element that
// is greater than the target.
func compareTieLess(a, b int64) int {
	if a <= b {
		return -1
	}
	return 1
}

// setIntact records that [from, to) was verified, merging it with the ranges that it overlaps or touches.
func (s *segment) setIntact(from, to int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	cache := s.ensureVerifyCache()
	i := 0
	for i < len(cache.intact) && cache.intact[i].to < from {
		i++
	}
	k := i
	for k < len(cache.intact) && cache.intact[k].from <= to {
		from, to = min(from, cache.intact[k].from), max(to, cache.intact[k].to)
		k++
	}
	cache.intact = slices.Replace(cache.intact, i, k, byteRange{from, to})
}

// setCorrupt records corruption in [from, to).
func (s *segment) setCorrupt(from, to int64, err *CorruptionError) {
	s.mu.Lock()
	defer s.mu.Unlock()
	cache := s.ensureVerifyCache()
	cache.corrupt = append(cache.corrupt, corruptRange{byteRange{from, to}, err})
}

// rebuiltIndex returns the entries that replace a corrupt index, or nil.
func (s *segment) rebuiltIndex() []indexEntry {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.verifyResults == nil {
		return nil
	}
	return s.verifyResults.rebuilt
}

func (s *segment) setRebuiltIndex(entries []indexEntry) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ensureVerifyCache().rebuilt = entries
}

// ensureVerifyCache returns s.verifyResults, allocating it if necessary. The caller holds mu.
func (s *segment) ensureVerifyCache() *verifyCache {
	if s.verifyResults == nil {
		s.verifyResults = &verifyCache{}
	}
	return s.verifyResults
}
