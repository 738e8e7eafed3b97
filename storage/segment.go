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

// A segment is one file of a log, and its index. Views share segments, so written bytes never
// change: a segment grows only while it is active, and is then sealed. A truncation creates a new
// sealed segment over the same file and marks the old one as gone.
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
	size    int64            // bytes
	next    record.Offset    // the offset after the last batch
	entries int64            // in the index
	maxTime record.Timestamp // the greatest timestamp of any batch
	times   segmentTimes

	// The journal may have extents for this segment, which make recovery read batches from its file.
	// neededUntil is the number of the checkpoint that supersedes those extents. While the log exists, the
	// file must not be removed before that checkpoint is durable.
	neededUntil checkpointNumber

	file  atomic.Pointer[vfs.File]
	index atomic.Pointer[vfs.File]

	// verifyBelow is the position at which this process's own writes begin. Earlier bytes are
	// verified before they are first served.
	verifyBelow int64

	mu    sync.Mutex // guards found, and the opening of file and index
	found *findings  // nil while there are none; most segments never have any

	gone  atomic.Bool // truncated, deleted or below the log start, so reads may fail
	dirty bool        // the next checkpoint must sync it; belongs to the log writer

	// unsynced is set if the file has batches that are neither synced nor copied to the journal. The
	// checkpoint neededUntil syncs them but does not clear the flag, so it counts only until that is
	// durable.
	unsynced bool
}

// A volume holds what all segments of a store share.
type volume struct {
	fs       vfs.FS
	interval int64 // minimum bytes per index entry
}

// findings caches the results of verifying a segment.
type findings struct {
	checked []span        // intact ranges below verifyBelow, sorted and disjoint
	corrupt []corruptSpan // in the order of discovery
	rebuilt []indexEntry  // replaces a corrupt index
}

// A span is the byte positions [from, to) of a file.
type span struct{ from, to int64 }

type corruptSpan struct {
	span
	err *DamageError
}

const logsDir = "logs"

func (s *segment) name() string      { return s.named(".log") }
func (s *segment) indexName() string { return s.named(".index") }

// named returns the segment's file name with a suffix. It avoids fmt, because recovery calls it
// twice for every segment.
func (s *segment) named(suffix string) string {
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
func parseSegmentName(base string) (id LogID, at record.Offset, generation uint32, index, ok bool) {
	parts := strings.Split(base, ".")
	if len(parts) != 4 || parts[3] != "log" && parts[3] != "index" {
		return
	}
	topic, partition, _ := strings.Cut(parts[0], "-")
	if len(topic) != 32 {
		return
	}
	for i := range id.Topic {
		n, err := strconv.ParseUint(topic[2*i:2*i+2], 16, 8)
		if err != nil {
			return
		}
		id.Topic[i] = byte(n)
	}
	p, err1 := strconv.ParseInt(partition, 10, 32)
	o, err2 := strconv.ParseInt(parts[1], 10, 64)
	g, err3 := strconv.ParseUint(parts[2], 10, 32)
	if err1 != nil || err2 != nil || err3 != nil {
		return
	}
	id.Partition = int32(p)
	return id, record.Offset(o), uint32(g), parts[3] == "index", true
}

// open returns the segment's file, opening it on first use.
func (s *segment) open() (vfs.File, error) { return s.lazily(&s.file, (*segment).name) }

func (s *segment) openIndex() (vfs.File, error) { return s.lazily(&s.index, (*segment).indexName) }

// lazily returns the file in *p. If there is none yet, it opens name(s) and stores it there.
func (s *segment) lazily(p *atomic.Pointer[vfs.File], name func(*segment) string) (vfs.File, error) {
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
	c := &segment{volume: s.volume, log: s.log, base: s.base, generation: s.generation, size: size, next: next,
		entries: entries, maxTime: maxTime, times: times, neededUntil: s.neededUntil, unsynced: s.unsynced, verifyBelow: min(s.verifyBelow, size)}
	c.file.Store(s.file.Load())
	c.index.Store(s.index.Load())
	s.mu.Lock()
	defer s.mu.Unlock()
	if f := s.found; f != nil {
		c.found = &findings{checked: slices.Clone(f.checked), corrupt: slices.Clone(f.corrupt)}
	}
	return c
}

// verified reports whether the batches of an index entry are known to be intact, or returns their known
// corruption.
func (s *segment) verified(e indexEntry) (intact bool, err *DamageError) {
	if e.pos >= s.verifyBelow {
		return true, nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	f := s.found
	if f == nil {
		return false, nil
	}
	for _, b := range f.corrupt {
		if b.from < e.end() && e.pos < b.to {
			return false, b.err
		}
	}
	// The batches are intact if one checked range covers all their bytes below verifyBelow. The only
	// candidate is the first range that ends after e.pos.
	i, _ := slices.BinarySearchFunc(f.checked, e.pos, func(c span, pos int64) int { return cmp(c.to, pos) })
	return i < len(f.checked) && f.checked[i].from <= e.pos && min(e.end(), s.verifyBelow) <= f.checked[i].to, nil
}

// cmp orders a and b, but never reports equality: a binary search with it finds the first element that
// is greater than the target.
func cmp(a, b int64) int {
	if a <= b {
		return -1
	}
	return 1
}

// setIntact records that [from, to) was verified, merging it with the ranges that it overlaps or touches.
func (s *segment) setIntact(from, to int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f, i := s.findings(), 0
	for i < len(f.checked) && f.checked[i].to < from {
		i++
	}
	k := i
	for k < len(f.checked) && f.checked[k].from <= to {
		from, to = min(from, f.checked[k].from), max(to, f.checked[k].to)
		k++
	}
	f.checked = slices.Replace(f.checked, i, k, span{from, to})
}

// setCorrupt records corruption in [from, to).
func (s *segment) setCorrupt(from, to int64, err *DamageError) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f := s.findings()
	f.corrupt = append(f.corrupt, corruptSpan{span{from, to}, err})
}

// rebuiltIndex returns the entries that replace a corrupt index, or nil.
func (s *segment) rebuiltIndex() []indexEntry {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.found == nil {
		return nil
	}
	return s.found.rebuilt
}

func (s *segment) setRebuiltIndex(entries []indexEntry) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.findings().rebuilt = entries
}

// findings returns s.found, allocating it if necessary. The caller holds mu.
func (s *segment) findings() *findings {
	if s.found == nil {
		s.found = &findings{}
	}
	return s.found
}
