package storage

// This file keeps the files of segments that retention has deleted, so that new segments can overwrite them.
// That saves the file system from freeing and allocating their blocks, and a sync from writing metadata.
//
// A checkpoint turns such a file into a spare instead of removing it. A spare is used only by the log that it
// came from, so a file never holds the records of two partitions. A log keeps at most as many spares as it has
// recently begun segments.
//
// Once a segment has taken a spare, the part that it has not overwritten yet is the stale tail, and an empty marker
// file records that the tail exists. reused_file.go handles both.

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/storage/vfs"
)

const spareSuffix = ".spare"

// ReusePolicy limits the deleted data that a store keeps in order to reuse its files. Each checkpoint applies it.
// The zero value allows none. Reuse also requires that the store's file system is a vfs.Cache.
type ReusePolicy struct {
	// Now is the time on a monotonic clock.
	Now time.Duration
	// MaxAge is how long deleted data is kept, from the checkpoint that would have removed it.
	MaxAge   time.Duration
	MaxBytes int64
}

// ReuseStatus describes the deleted data that a store keeps: spare files, and the parts of reused ones that are
// not overwritten yet.
type ReuseStatus struct {
	Bytes int64
	// Since is when the oldest began to be kept, on the clock of ReusePolicy.Now. It is valid if Bytes is not 0.
	Since time.Duration
}

// A spare is the file of a deleted segment.
type spare struct {
	seg *segment // the deleted segment
	// logGeneration is the log's generation when it deleted the segment. A truncation or reset raises the generation,
	// so while it is unchanged, all new segments have higher offsets than the file.
	logGeneration uint32
	since         time.Duration // when it became a spare
	file          vfs.File      // set once it is a spare; the handle follows the file's rename
}

func (sp *spare) name() string { return sp.seg.nameWithSuffix(spareSuffix) }

// A segmentRoll records that a log has begun a segment after another.
type segmentRoll struct {
	log LogID
	at  time.Duration
}

// reusePool is the state of file reuse in a store.
type reusePool struct {
	// These fields belong to the log writer, the one goroutine that changes logs.
	rolls    []segmentRoll // within ReusePolicy.MaxAge, oldest first
	newRolls []LogID       // the logs that have rolled since the last checkpoint began; the next one adds the time

	mu     sync.Mutex
	spares []*spare      // oldest first
	reused []*reusedFile // the segments whose markers exist
}

// ReuseStatus describes the deleted data that the store keeps. It may be called on any goroutine.
func (s *Store) ReuseStatus() (status ReuseStatus) {
	add := func(bytes int64, since time.Duration) {
		if bytes > 0 && (status.Bytes == 0 || since < status.Since) {
			status.Since = since
		}
		status.Bytes += bytes
	}
	s.reuse.mu.Lock()
	defer s.reuse.mu.Unlock()
	for _, sp := range s.reuse.spares {
		add(sp.seg.size, sp.since)
	}
	for _, r := range s.reuse.reused {
		add(r.staleBytes(), r.spareSince)
	}
	return status
}

// dropExpired drops the oldest segments of the log v. Like dropSegments, it adds their files to s.obsolete, the files
// that the next checkpoint removes, but it lets that checkpoint keep them as spares.
func (s *Store) dropExpired(v *logState, segments []*segment) {
	for _, seg := range segments {
		next := len(s.obsolete)
		s.dropSegments([]*segment{seg})
		if len(s.obsolete) > next { // the entry of the segment file precedes that of its index
			s.obsolete[next].spare = &spare{seg: seg, logGeneration: v.generation}
		}
	}
}

// A reuseBudget is what a ReusePolicy still allows during a checkpoint.
type reuseBudget struct {
	ReusePolicy
	logs   map[LogID]*Log
	demand map[LogID]int // how many more spares each log may keep
}

// admit reports whether bytes that have been kept since the given time may stay, and if so charges them.
func (b *reuseBudget) admit(bytes int64, since time.Duration) bool {
	if b.Now-since >= b.MaxAge || bytes > b.MaxBytes {
		return false
	}
	b.MaxBytes -= bytes
	return true
}

// admitSpare is admit for a spare, which its log must also be able and likely to use.
func (b *reuseBudget) admitSpare(sp *spare) bool {
	id := sp.seg.log
	l := b.logs[id]
	usable := l != nil && l.state.generation == sp.logGeneration
	if !usable || b.demand[id] == 0 {
		return false
	}
	if !b.admit(sp.seg.size, sp.since) {
		return false
	}
	b.demand[id]--
	return true
}

// chooseSpares decides which of a checkpoint's obsolete files become spares.
func (b *reuseBudget) chooseSpares(files []obsoleteFile) {
	for i := range files {
		if sp := files[i].spare; sp != nil {
			sp.since = b.Now
			if !b.admitSpare(sp) {
				files[i].spare = nil
			}
		}
	}
}

// countRecentRolls dates the new rolls, forgets those older than the policy's MaxAge, and returns the number that
// each log has left.
func (p *reusePool) countRecentRolls(policy ReusePolicy) map[LogID]int {
	for _, id := range p.newRolls {
		p.rolls = append(p.rolls, segmentRoll{id, policy.Now})
	}
	p.newRolls = nil
	p.rolls = slices.DeleteFunc(p.rolls, func(r segmentRoll) bool { return policy.Now-r.at >= policy.MaxAge })
	counts := map[LogID]int{}
	for _, r := range p.rolls {
		counts[r.log]++
	}
	return counts
}

// applyReusePolicy charges the existing stale tails and spares to a new budget, and schedules the removal of the spares
// that it does not admit. It returns the reused files whose stale tails and markers must go, and the budget that is
// left for new spares.
func (s *Store) applyReusePolicy() (finished []*reusedFile, budget *reuseBudget) {
	pool := &s.reuse
	budget = &reuseBudget{ReusePolicy: s.options.Reuse, logs: s.logs, demand: pool.countRecentRolls(s.options.Reuse)}

	pool.mu.Lock()
	defer pool.mu.Unlock()
	for _, r := range pool.reused {
		l := s.logs[r.seg.log]
		isActive := l != nil && l.state.active == r.seg
		stale := r.staleBytes()
		keepsTail := isActive && stale > 0 && budget.admit(stale, r.spareSince)
		if !keepsTail {
			finished = append(finished, r)
			s.markDirty(r.seg) // its marker may go only after a sync
		}
	}
	pool.spares = slices.DeleteFunc(pool.spares, func(sp *spare) bool {
		if budget.admitSpare(sp) {
			return false
		}
		assert.Reached("storage: unused spare file released")
		s.obsolete = append(s.obsolete, obsoleteFile{name: sp.name()})
		return true
	})
	return finished, budget
}

// keepSpare turns the file of a deleted segment into a spare, and reports whether it could. A checkpoint calls it
// in place of removing the file, so the cause of a failure does not matter.
func (s *Store) keepSpare(sp *spare) bool {
	cache, ok := s.fs.(*vfs.Cache)
	if !ok {
		return false
	}
	f, err := sp.seg.open()
	if err != nil {
		return false
	}
	// If the segment was split in two, its file may still end with batches that the segment does not describe.
	if size, err := f.Size(); err != nil || size != sp.seg.size {
		return false
	}
	if sp.file, err = cache.Recycle(sp.seg.name(), sp.name()); err != nil {
		if errors.Is(err, vfs.ErrInUse) {
			assert.Reached("storage: file not reused while it is being sent")
		}
		return false
	}
	s.reuse.mu.Lock()
	defer s.reuse.mu.Unlock()
	s.reuse.spares = append(s.reuse.spares, sp)
	return true
}

// takeSpare removes the oldest spare that can hold the first batches of a segment from the pool, and returns it
// or nil.
func (p *reusePool) takeSpare(seg *segment, batches []record.Batch) *spare {
	p.mu.Lock()
	defer p.mu.Unlock()
	i := slices.IndexFunc(p.spares, func(sp *spare) bool { return sp.seg.log == seg.log && sp.logGeneration == seg.generation })
	if i < 0 {
		return nil
	}
	sp := p.spares[i]
	// A salvage, which rebuilds a log by scanning its files, tells new batches from stale ones by their timestamps. So
	// all must be newer than the spare's.
	if slices.ContainsFunc(batches, func(b record.Batch) bool { return b.MaxTimestamp() <= sp.seg.maxTime }) {
		return nil
	}
	p.spares = slices.Delete(p.spares, i, i+1)
	return sp
}

// createSegmentFile gives a segment its file, which is a spare if possible. batches are the first to be written.
func (s *Store) createSegmentFile(seg *segment, batches []record.Batch) error {
	if sp := s.reuse.takeSpare(seg, batches); sp != nil {
		// A spare exists only on a Cache. If it is no longer usable, a new file will do.
		err := s.fs.(*vfs.Cache).CheckOverwrite(sp.name())
		usable := err == nil
		if usable {
			if err = s.reuseSpare(seg, sp); err == nil {
				return nil
			}
		}
		s.obsolete = append(s.obsolete, obsoleteFile{name: sp.name()})
		if usable && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("reuse %s: %w", sp.name(), err)
		}
	}
	f, err := s.createFile(seg.name())
	if err == nil {
		seg.file.Store(f)
	}
	return err
}

// reuseSpare creates the segment's marker, and then gives the spare the segment's name. Even after an error the
// marker may exist, and seg.reused is then set.
func (s *Store) reuseSpare(seg *segment, sp *spare) error {
	r := &reusedFile{seg: seg, newestStale: sp.seg.maxTime, spareSince: sp.since}
	marker, err := s.fs.Create(r.markerName())
	if err != nil {
		return err
	}
	seg.reused = r
	s.reuse.mu.Lock()
	s.reuse.reused = append(s.reuse.reused, r)
	s.reuse.mu.Unlock()
	// This sync also makes the spare's name durable, so that a crash cannot bring back the deleted segment with
	// new bytes in it.
	if err := errors.Join(marker.Close(), s.fs.SyncDir(logsDir)); err != nil {
		return err
	}
	if err := s.fs.Rename(sp.name(), seg.name()); err != nil {
		return err
	}
	s.logsDirDirty = true
	seg.file.Store(new(sp.file))
	assert.Reached("storage: segment file reused")
	r.mu.Lock()
	defer r.mu.Unlock()
	r.stale.to = sp.seg.size
	return nil
}

// finishReuse removes the markers of files whose stale tails are durably gone, and forgets those files.
func (s *Store) finishReuse(files []*reusedFile) error {
	var markers []string
	for _, r := range files {
		markers = append(markers, r.markerName())
	}
	if err := s.removeMarkers(markers); err != nil {
		return err
	}
	s.reuse.mu.Lock()
	defer s.reuse.mu.Unlock()
	s.reuse.reused = slices.DeleteFunc(s.reuse.reused, func(r *reusedFile) bool { return slices.Contains(files, r) })
	return nil
}

func isSpareName(name string) bool { return strings.HasSuffix(name, spareSuffix) }
