package storage

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/internal/journal"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// A Group is a commit group in flight. It is committed in three steps, so that one group can be written while the
// previous one is synced: Store.Begin on the log writer, SyncSegments on any goroutine, and Finish in the order of the
// Begin calls. DESIGN.md has the invariants.
type Group struct {
	// writer is the log writer that began the group.
	writer *logWriter
	// stages has the group's changes, with at most one entry for each log.
	stages []logStage
	// stageOfWrite has the index in stages of each write. An entry is valid only if its write was accepted.
	stageOfWrite []int
	// results has one result for each write that was passed to Begin, in the same order. A success is provisional
	// until Finish returns.
	results []Committed
	// draft has the group's journal records, until a Finish appends them to the journal.
	draft journal.Draft

	// filesToSync has the segment files that SyncSegments syncs: those of large appends, and of earlier unsynced
	// appends. They must be durable before draft is appended.
	filesToSync []vfs.File
	// writeBacks has the regions of the writes with WriteBack. SyncSegments waits until the device has accepted
	// them.
	writeBacks []Region
	// backlogs has regions of earlier appends. SyncSegments starts to write them back, and does not wait. Leaving that
	// to the checkpoint would lengthen the tail of the append latency.
	backlogs []Region
	// syncDir is true if SyncSegments must also sync the logs directory, because files were created in it.
	//
	// Invariant: syncDir implies len(filesToSync) > 0.
	syncDir bool
	// durable is true if some accepted write does not have PageCache set, so that the journal must be synced.
	durable bool
	// maxJournalBytes is an upper bound of the size of draft in the journal.
	maxJournalBytes int64
	// early is true if the journal has preallocated space for the group, so that followers may read its batches
	// before Finish. An early group must never be rolled back.
	early bool
	// empty is true if the group has nothing to journal, because no write was accepted or the group has failed.
	empty bool
	// rolledBack is true once rollBack has undone the group's writes. It is guarded by logWriter.beginMu.
	rolledBack bool

	// synced is true once filesToSync are durable, and stays false if there are none. It is atomic because an
	// earlier group's Finish reads it while SyncSegments may be running.
	synced atomic.Bool
	// journaled is true if an earlier group's Finish has appended draft, so that both share one journal sync. Only
	// Finish uses it.
	journaled bool
}

// inFlightGroups is the queue of groups between Begin and the end of Finish.
type inFlightGroups struct {
	// mu guards groups.
	mu sync.Mutex
	// groups is in the order of the Begin calls. Only the first group may finish.
	groups []*Group
	// pool has finished Groups for reuse. A sync.Pool lets an idle store release their buffers.
	pool sync.Pool
}

// newGroup returns an unused Group, recycled if possible. It does not change the queue.
func (f *inFlightGroups) newGroup() *Group {
	if g, ok := f.pool.Get().(*Group); ok {
		return g
	}
	return &Group{}
}

func (f *inFlightGroups) add(g *Group) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.groups = append(f.groups, g)
}

// maxJournalBytes returns an upper bound of the groups' total size in the journal, in bytes.
func (f *inFlightGroups) maxJournalBytes() (n int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, g := range f.groups {
		n += g.maxJournalBytes
	}
	return n
}

// anyUnsynced reports whether any of the groups may already be visible to followers.
func (f *inFlightGroups) anyUnsynced() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.ContainsFunc(f.groups, func(g *Group) bool { return g.early })
}

// after returns the group that was begun after g, or nil.
func (f *inFlightGroups) after(g *Group) *Group {
	f.mu.Lock()
	defer f.mu.Unlock()
	if i := slices.Index(f.groups, g) + 1; i < len(f.groups) {
		return f.groups[i]
	}
	return nil
}

// removeOldest removes g, which must be the oldest group, and recycles it.
func (f *inFlightGroups) removeOldest(g *Group) {
	f.mu.Lock()
	defer f.mu.Unlock()
	assert.That(len(f.groups) > 0 && f.groups[0] == g, "storage: commit groups finished out of order")
	f.groups = slices.Delete(f.groups, 0, 1)
	f.pool.Put(g)
}

// Begin writes a commit group to the segments. A write that does not start at its log's end offset
// is rejected with ErrNotNext, without affecting the others. Finish returns the results, and must
// always be called.
func (lw *logWriter) Begin(writes []Write) *Group {
	g := lw.inFlight.newGroup()
	*g = Group{ // the buffers of a recycled group are reused
		writer:       lw,
		stages:       g.stages[:0],
		stageOfWrite: slices.Grow(g.stageOfWrite[:0], len(writes)),
		results:      make([]Committed, len(writes)),
		draft:        g.draft,
		filesToSync:  g.filesToSync[:0],
	}
	lw.beginMu.Lock()
	defer lw.beginMu.Unlock()
	defer lw.inFlight.add(g)
	if err := lw.checkUsable(); err != nil {
		g.failWrites(err)
		return g
	}

	var index map[LogID]int
	for i := range writes {
		stageIndex, err := g.stageWrite(&index, &writes[i])
		g.stageOfWrite = append(g.stageOfWrite, stageIndex)
		g.results[i].Err = err
		if err == nil && !writes[i].PageCache {
			g.durable = true
		}
	}

	if err := g.write(writes); err != nil {
		g.recordFailedFirstAppends()
		g.failWrites(err)
		return g
	}

	g.installStates()
	for i := range g.results {
		if g.results[i].Err == nil {
			g.results[i].View = View{g.stages[g.stageOfWrite[i]].next}
			if !g.empty { // the watermarks come last, since the group may create or extend their logs
				lw.draftWatermarks(&g.draft, writes[i].Watermarks)
			}
			lw.installWatermarks(writes[i].Watermarks)
		}
	}

	if !g.empty {
		g.maxJournalBytes = g.draft.Room()
		// The group is early if its records and those of all groups in flight fit in the journal's
		// preallocated space. Another goroutine may finish a group meanwhile, which moves its bytes from
		// the queue to the journal. Reading the queue first counts such a group twice at worst, and never
		// misses it.
		inFlightBytes := lw.inFlight.maxJournalBytes()
		g.early = inFlightBytes+g.maxJournalBytes <= lw.journal.Room()
	}
	return g
}

// installStates gives each log its state after the group. That happens before the group is durable, so that the
// next group can build on it.
func (g *Group) installStates() {
	for i := range g.stages {
		st := &g.stages[i]
		if len(st.segmentWrites) == 0 {
			continue // all writes to this log were rejected
		}
		id := st.next.logID()
		st.log.state = st.next
		g.writer.trackUnsynced(st)
		g.writer.markChanged(id)
		for range st.sealed {
			g.writer.files.newRolls = append(g.writer.files.newRolls, id)
		}
		if st.isNew {
			g.writer.addLog(id, st.log)
			delete(g.writer.failedFirstAppends, id)
		}
	}
}

// UnsyncedResults returns the results of the group's writes before they are durable, or nil if the journal
// may have no space for the group. The views of successful writes can be read at once. UnsyncedResults must
// be called before Finish.
func (g *Group) UnsyncedResults() []Committed {
	if !g.early {
		return nil
	}
	return slices.Clone(g.results)
}

// failWrites fails every write that has no error yet with err.
func (g *Group) failWrites(err error) {
	g.empty = true
	for i := range g.results {
		if g.results[i].Err == nil {
			g.results[i] = Committed{Err: err}
		}
	}
}

// Large reports whether SyncSegments has any files to sync; see Config.LargeAppend.
func (g *Group) Large() bool { return len(g.filesToSync) > 0 && !g.empty }

// SyncSegments syncs the segments of the group's large appends together. For each write with WriteBack, it waits until
// the device has accepted the bytes, which slows the writer to the speed of the disk. It may run concurrently with any
// other method.
func (g *Group) SyncSegments() {
	for _, r := range g.backlogs {
		vfs.StartWriteBack(r.File, r.Pos, r.Len)
	}
	for _, r := range g.writeBacks {
		if err := vfs.WriteBackRange(r.File, r.Pos, r.Len); err != nil {
			g.writer.fail(fmt.Errorf("write back log %s: %w", r.Log, err))
			return
		}
	}
	if !g.Large() {
		return
	}
	err := g.writer.fs.SyncFiles(g.filesToSync)
	if err == nil && g.syncDir {
		err = g.writer.fs.SyncDir(logsDir)
	}
	if err != nil {
		g.writer.fail(fmt.Errorf("sync %d segments: %w", len(g.filesToSync), err))
		return
	}
	g.synced.Store(true)
}

// Finish commits the group, unless it has failed or was rolled back, and returns the result of each
// write. The group must not be used afterwards.
func (g *Group) Finish() []Committed {
	results := g.results
	if err := g.finish(); err != nil {
		g.failWrites(err)
	}
	// The group is recycled, and must not keep batches, segments or logs alive.
	for i := range g.stages {
		st := &g.stages[i]
		clear(st.batches)
		clear(st.segmentWrites)
		clear(st.sealed)
		st.log, st.prev, st.next, st.earlierUnsynced = nil, nil, nil, nil
	}
	clear(g.filesToSync)
	g.writeBacks, g.backlogs = nil, nil
	g.writer.inFlight.removeOldest(g)
	return results
}

// finish appends the group to the journal and, if any write must be durable, syncs it. On a full disk it
// rolls back the groups in flight, unless followers may have seen one of them.
func (g *Group) finish() error {
	if g.empty {
		return nil
	}
	if err := g.writer.checkUsable(); err != nil {
		return err
	}
	if g.journaled {
		assert.Reached("storage: commit group finished with the one before it")
		return nil
	}
	if g.rolledBack {
		assert.That(!g.early, "storage: rollback of an append already visible to followers")
		return fmt.Errorf("an earlier commit group failed: %w", ErrNoSpace)
	}
	err := g.writer.journal.Append(&g.draft)
	// If a rollback would include an early group, a full disk is fatal. hideNoSpace keeps the caller from
	// treating it as harmless.
	if errors.Is(err, ErrNoSpace) && g.writer.inFlight.anyUnsynced() {
		return g.writer.fail(fmt.Errorf("commit group already visible to followers failed: %w", hideNoSpace(err)))
	}
	if errors.Is(err, ErrNoSpace) {
		assert.Reached("storage: commit group found no space")
		if rollBackErr := g.writer.rollBack(g); rollBackErr != nil {
			return g.writer.fail(rollBackErr)
		}
		return err
	}
	if err == nil && g.durable {
		err = g.appendReadyGroups()
	}
	if err == nil && g.durable {
		err = g.writer.journal.Sync()
	}
	return g.writer.fail(err)
}

// maxSharedSyncBytes bounds the groups that share a journal sync. A larger sync saves little, and would acknowledge all
// of a producer's requests at once, so that the disk idles until the next ones arrive.
const maxSharedSyncBytes = 4 << 20

// appendReadyGroups journals the groups after g whose segments are synced, so that they share g's
// journal sync. A group that hits a full disk tries again in its own Finish.
func (g *Group) appendReadyGroups() error {
	bytes := g.maxJournalBytes
	for next := g.writer.inFlight.after(g); next != nil; next = g.writer.inFlight.after(next) {
		if next.empty {
			continue
		}
		bytes += next.maxJournalBytes
		if bytes > maxSharedSyncBytes || len(next.filesToSync) > 0 && !next.synced.Load() {
			return nil
		}
		if err := g.writer.journal.Append(&next.draft); err != nil {
			if errors.Is(err, ErrNoSpace) {
				return nil
			}
			return err
		}
		next.journaled = true
	}
	return nil
}

// rollBack undoes every group in flight, newest first, in memory and in the segments. oldest is the one
// whose journal append has failed. The others stay queued, and their Finish returns ErrNoSpace.
func (lw *logWriter) rollBack(oldest *Group) error {
	lw.beginMu.Lock()
	defer lw.beginMu.Unlock()
	lw.inFlight.mu.Lock()
	groups := slices.Clone(lw.inFlight.groups)
	lw.inFlight.mu.Unlock()
	for _, g := range slices.Backward(groups) {
		if g.empty {
			continue
		}
		if g != oldest {
			assert.Reached("storage: commit group rolled back with its predecessor")
		}
		for i := range g.stages {
			st := &g.stages[i]
			st.log.state = st.prev
			// The journal will now have no record that proves the sync of these segments.
			for _, seg := range st.earlierUnsynced {
				lw.markUnsynced(seg)
			}
			if st.isNew && len(st.segmentWrites) > 0 {
				lw.removeLog(st.next.logID())
			}
		}
		if err := lw.files.undoWrites(g.stages); err != nil {
			return err
		}
		g.recordFailedFirstAppends()
		g.rolledBack = true
	}
	return nil
}

// recordFailedFirstAppends records the base offset of each log that this group would have created.
// Otherwise an append queued after the group would create the log at a later offset.
func (g *Group) recordFailedFirstAppends() {
	for i := range g.stages {
		st := &g.stages[i]
		if st.isNew && len(st.batches) > 0 {
			g.writer.failedFirstAppends[st.next.logID()] = st.batches[0].BaseOffset()
		}
	}
}
