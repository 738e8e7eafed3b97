package storage

// A spare is used only by the log that it came from, so a file never holds the records of two partitions. A log keeps
// at most as many spares as it has recently begun segments.

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pawlbroker/pawl/internal/assert"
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

// A reusePool passes spares from the checkpointWriter to the log writer. Any goroutine may use it.
type reusePool struct {
	*volume
	mu     sync.Mutex
	spares []*spare      // oldest first
	reused []*reusedFile // the segments whose markers exist
}

// ReuseStatus describes the deleted data that the store keeps. It may be called on any goroutine.
func (p *reusePool) ReuseStatus() (status ReuseStatus) {
	add := func(bytes int64, since time.Duration) {
		if bytes > 0 && (status.Bytes == 0 || since < status.Since) {
			status.Since = since
		}
		status.Bytes += bytes
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, sp := range p.spares {
		add(sp.seg.size, sp.since)
	}
	for _, r := range p.reused {
		add(r.staleBytes(), r.spareSince)
	}
	return status
}

// dropExpired is dropSegments for the oldest segments of the log v, whose files may become spares.
func (sf *segmentFiles) dropExpired(v *logState, segments []*segment) {
	for _, seg := range segments {
		next := len(sf.obsolete)
		sf.dropSegments([]*segment{seg})
		if len(sf.obsolete) > next { // the entry of the segment file precedes that of its index
			sf.obsolete[next].spare = &spare{seg: seg, logGeneration: v.generation}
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
func (sf *segmentFiles) countRecentRolls(policy ReusePolicy) map[LogID]int {
	for _, id := range sf.newRolls {
		sf.rolls = append(sf.rolls, segmentRoll{id, policy.Now})
	}
	sf.newRolls = nil
	sf.rolls = slices.DeleteFunc(sf.rolls, func(r segmentRoll) bool { return policy.Now-r.at >= policy.MaxAge })
	counts := map[LogID]int{}
	for _, r := range sf.rolls {
		counts[r.log]++
	}
	return counts
}

// applyReusePolicy charges the existing stale tails and spares to a new budget, and schedules the removal of the spares
// that it does not admit. It returns the reused files whose stale tails and markers must go, and the budget that is
// left for new spares.
func (cs *checkpointStarter) applyReusePolicy() (finished []*reusedFile, budget *reuseBudget) {
	pool := cs.files.reuse
	budget = &reuseBudget{ReusePolicy: cs.options.Reuse, logs: cs.logs, demand: cs.files.countRecentRolls(cs.options.Reuse)}

	pool.mu.Lock()
	defer pool.mu.Unlock()
	for _, r := range pool.reused {
		l := cs.logs[r.seg.log]
		isActive := l != nil && l.state.active == r.seg
		stale := r.staleBytes()
		keepsTail := isActive && stale > 0 && budget.admit(stale, r.spareSince)
		if !keepsTail {
			finished = append(finished, r)
			cs.files.markDirty(r.seg) // its marker may go only after a sync
		}
	}
	pool.spares = slices.DeleteFunc(pool.spares, func(sp *spare) bool {
		if budget.admitSpare(sp) {
			return false
		}
		assert.Reached("storage: unused spare file released")
		cs.files.obsolete = append(cs.files.obsolete, obsoleteFile{name: sp.name()})
		return true
	})
	return finished, budget
}

// keepSpare turns the file of a deleted segment into a spare, and reports whether it could. A checkpoint calls it
// in place of removing the file, so the cause of a failure does not matter.
func (p *reusePool) keepSpare(sp *spare) bool {
	cache, ok := p.fs.(*vfs.Cache)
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
	p.mu.Lock()
	defer p.mu.Unlock()
	p.spares = append(p.spares, sp)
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
	// A salvage tells new batches from stale ones by their timestamps.
	if slices.ContainsFunc(batches, func(b record.Batch) bool { return b.MaxTimestamp() <= sp.seg.maxTime }) {
		return nil
	}
	p.spares = slices.Delete(p.spares, i, i+1)
	return sp
}

// A reservedSpare is a spare that a new segment has taken from the pool.
type reservedSpare struct {
	*spare
	newSeg *segment
}

// reuseSpares gives spares to the segments that a group begins, where possible. Partitions with equal loads roll
// together, so their markers share one sync. Even after an error a marker may exist, and the segment's reused is then set.
func (sf *segmentFiles) reuseSpares(stages []logStage) error {
	reserved := sf.reserveSpares(stages)
	if len(reserved) == 0 {
		return nil
	}
	defer func() {
		for _, r := range reserved {
			if r.newSeg.file.Load() == nil {
				sf.obsolete = append(sf.obsolete, obsoleteFile{name: r.name()})
			}
		}
	}()
	for _, r := range reserved {
		if err := sf.createMarker(r); err != nil {
			return fmt.Errorf("reuse %s: %w", r.name(), err)
		}
	}
	// This sync also makes the spares' names durable, so that a crash cannot bring back a deleted segment with
	// new bytes in it.
	if err := sf.fs.SyncDir(logsDir); err != nil {
		return fmt.Errorf("sync %s: %w", logsDir, err)
	}
	for _, r := range reserved {
		// If the spare was removed meanwhile, a new file will do.
		if err := sf.renameSpare(r); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("reuse %s: %w", r.name(), err)
		}
	}
	return nil
}

// reserveSpares takes a usable spare for each new segment of the stages that can have one.
func (sf *segmentFiles) reserveSpares(stages []logStage) (reserved []reservedSpare) {
	for i := range stages {
		st := &stages[i]
		for _, w := range st.segmentWrites {
			if !w.needsFile() {
				continue
			}
			sp := sf.reuse.takeSpare(w.seg, st.batches[w.from:w.to])
			switch {
			case sp == nil:
			case sf.fs.(*vfs.Cache).CheckOverwrite(sp.name()) == nil: // a spare exists only on a Cache
				reserved = append(reserved, reservedSpare{sp, w.seg})
			default:
				sf.obsolete = append(sf.obsolete, obsoleteFile{name: sp.name()})
			}
		}
	}
	return reserved
}

// createMarker creates the new segment's marker, without making it durable.
func (sf *segmentFiles) createMarker(sp reservedSpare) error {
	r := &reusedFile{seg: sp.newSeg, newestStale: sp.seg.maxTime, spareSince: sp.since}
	marker, err := sf.fs.Create(r.markerName())
	if err != nil {
		return err
	}
	sp.newSeg.reused = r
	sf.reuse.mu.Lock()
	sf.reuse.reused = append(sf.reuse.reused, r)
	sf.reuse.mu.Unlock()
	return marker.Close()
}

// renameSpare makes a spare the file of its new segment, whose marker must be durable.
func (sf *segmentFiles) renameSpare(sp reservedSpare) error {
	if err := sf.fs.Rename(sp.name(), sp.newSeg.name()); err != nil {
		return err
	}
	sf.logsDirDirty = true
	sp.newSeg.file.Store(new(sp.file))
	assert.Reached("storage: segment file reused")
	r := sp.newSeg.reused
	r.mu.Lock()
	defer r.mu.Unlock()
	r.stale.to = sp.seg.size
	return nil
}

// finishReuse removes the markers of files whose stale tails are durably gone, and forgets those files.
func (p *reusePool) finishReuse(files []*reusedFile) error {
	var markers []string
	for _, r := range files {
		markers = append(markers, r.markerName())
	}
	if err := p.removeMarkers(markers); err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.reused = slices.DeleteFunc(p.reused, func(r *reusedFile) bool { return slices.Contains(files, r) })
	return nil
}

func isSpareName(name string) bool { return strings.HasSuffix(name, spareSuffix) }
