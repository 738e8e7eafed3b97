package storage

import (
	"errors"
	"fmt"
	"maps"
	"sync"

	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/checkpoint"
	"github.com/pawlbroker/pawl/storage/internal/journal"
	"github.com/pawlbroker/pawl/storage/vfs"
)

const (
	checkpointName  = "checkpoint"
	cleanMarkerName = "clean"
	journalDir      = "journal"
	quorumDir       = "quorum"
)

// A checkpointStarter runs on the log writer. It encodes the logs and leaves the result in the checkpointQueue.
type checkpointStarter struct {
	*logSet
	writer *logWriter
	files  *segmentFiles
	queue  *checkpointQueue

	options CheckpointOptions
	held    *heldJournal // nil once hasUnreadableLog has found none
	// deletedAtCheckpoint is deletedGenerations as of the last checkpoint begun. That removes the files of those logs,
	// so they can be forgotten once it has finished.
	deletedAtCheckpoint map[LogID]uint32
}

// A checkpointWriter does the slow I/O of the queued checkpoint on any goroutine. It has no access to the logs.
type checkpointWriter struct {
	*volume
	queue          *checkpointQueue
	reuse          *reusePool
	recycleJournal func(before journal.Seq) error
	writing        sync.Mutex // acquired before queue.mu
}

// A checkpointQueue passes checkpoints to the checkpointWriter, and their outcomes back. A checkpoint that is
// abandoned, or still waits when the next one begins, is never written: the next one inherits its syncs and removals.
type checkpointQueue struct {
	mu           sync.Mutex
	begun        *pendingCheckpoint // waits for FinishCheckpoint, or nil
	abandoned    *pendingCheckpoint // hit a full disk, or nil
	finished     bool               // the last attempt succeeded; reset when a checkpoint begins
	lastFinished checkpointNumber
	durableBase  checkpointNumber // the last full checkpoint that was durably copied to the base
	lastBytes    int64            // see CheckpointBytes
}

// durable returns the last checkpoint that was finished.
func (q *checkpointQueue) durable() checkpointNumber {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.lastFinished
}

// A pendingCheckpoint has begun and is not durable yet.
type pendingCheckpoint struct {
	payload          *checkpointPayload
	encoded          [][]byte    // payload; set by completePayload
	firstJournalFile journal.Seq // the first journal file to replay after it
	dirty            []*segment  // to sync before the checkpoint is written
	obsolete         []obsoleteFile
	number           checkpointNumber
	// deletesLogs makes the removals durable. A new log with a deleted one's id may start at generation 0 again, and
	// if a crash brought the old files back, they would look newer than its own.
	deletesLogs bool
	incremental bool            // payload holds only the logs that have changed since the base
	base        *checkpointBase // that base, or the one that a full checkpoint may become, or nil
	finished    []*reusedFile   // their stale tails and markers are to be removed
}

// CheckpointOptions enable incremental checkpoints and the reuse of files. The zero value enables neither.
type CheckpointOptions struct {
	// MinBaseBytes is the size of a full checkpoint from which the following ones may be incremental, or 0 for
	// never.
	MinBaseBytes int64
	Reuse        ReusePolicy
}

// SetCheckpointOptions sets the options of the checkpoints that begin from now on.
func (cs *checkpointStarter) SetCheckpointOptions(o CheckpointOptions) { cs.options = o }

// BeginCheckpoint encodes the current state of every log for FinishCheckpoint to write. The given partition
// snapshots replace the older ones of their logs, except in a log that recovery has returned with Corruption and
// without After. The checkpoint supersedes any that has begun and not finished.
//
// No checkpoint begins on ErrNoSpace. None begins either, and the result is nil, while there is a log that
// recovery could not read; see hasUnreadableLog.
func (cs *checkpointStarter) BeginCheckpoint(snapshots []Snapshot) error {
	if err := cs.checkUsable(); err != nil {
		return err
	}
	finished, budget := cs.applyReusePolicy()
	if err := cs.reclaimAbandoned(); err != nil {
		return cs.failUnlessFull(err)
	}
	// If an unreadable segment cannot be written either, the journal has the only copy and stays.
	if err := cs.limitHeldJournal(); err != nil && !errors.Is(err, ErrNoSpace) && !errors.Is(err, errNotPreserved) {
		return cs.failUnlessFull(err)
	}
	// Start a new journal file, so that the checkpoint supersedes whole files. If the disk is too full for
	// that, free space for the next attempt.
	if err := cs.writer.journal.Rotate(); err != nil {
		if errors.Is(err, ErrNoSpace) {
			if reclaimErr := cs.reclaimWithoutCheckpoint(finished); reclaimErr != nil {
				err = reclaimErr
			}
		}
		return cs.failUnlessFull(err)
	}
	for _, snap := range snapshots {
		if l := cs.logs[snap.Log]; l != nil && l.state.knowsProducers() {
			l.snapshot, l.snapshotEnd = snap.lazy(cs.writer.lastBegun+1), l.state.end
			cs.writer.markChanged(snap.Log)
		}
	}
	if cs.hasUnreadableLog() {
		return cs.failUnlessFull(cs.reclaimWithoutCheckpoint(finished))
	}

	cs.writer.lastBegun++
	c := &pendingCheckpoint{
		firstJournalFile: cs.writer.journal.Seq(),
		dirty:            cs.files.dirtySegments,
		obsolete:         cs.files.obsolete,
		number:           cs.writer.lastBegun,
		finished:         finished,
	}
	cs.encodePending(c)
	for _, seg := range cs.files.dirtySegments {
		seg.dirty = false
	}
	cs.files.writeBehind.reset(cs.files.dirtySegments)
	cs.files.dirtySegments, cs.files.obsolete = nil, nil
	cs.queueCheckpoint(c, budget)
	return nil
}

// reclaimAbandoned frees space if the previous checkpoint has hit a full disk. It removes those of that
// checkpoint's obsolete files that recovery does not need.
func (cs *checkpointStarter) reclaimAbandoned() (err error) {
	cs.queue.mu.Lock()
	abandoned := cs.queue.abandoned
	cs.queue.mu.Unlock()
	if abandoned != nil {
		abandoned.obsolete, err = cs.reclaimObsolete(abandoned.obsolete)
	}
	return err
}

// queueCheckpoint leaves c for FinishCheckpoint, in place of any checkpoint that was not written. budget limits
// the obsolete files that are kept for reuse.
func (cs *checkpointStarter) queueCheckpoint(c *pendingCheckpoint, budget *reuseBudget) {
	cs.queue.mu.Lock()
	defer cs.queue.mu.Unlock()
	if cs.queue.finished {
		maps.DeleteFunc(cs.deletedGenerations, func(id LogID, generation uint32) bool { return cs.deletedAtCheckpoint[id] == generation })
	}
	maps.DeleteFunc(cs.writer.unsynced, func(_ LogID, until checkpointNumber) bool { return until <= cs.queue.lastFinished })
	cs.queue.finished = false
	cs.deletedAtCheckpoint = maps.Clone(cs.deletedGenerations)
	c.deletesLogs = len(cs.deletedGenerations) > 0
	c.inherit(cs.queue.begun)
	c.inherit(cs.queue.abandoned)
	budget.chooseSpares(c.obsolete)
	cs.queue.begun, cs.queue.lastBytes = c, c.payload.knownBytes()
	cs.queue.abandoned = nil
}

// reclaimWithoutCheckpoint frees the space that recovery does not need: obsolete files, and the stale tails of the
// given reused files.
func (cs *checkpointStarter) reclaimWithoutCheckpoint(finished []*reusedFile) (err error) {
	if cs.files.obsolete, err = cs.reclaimObsolete(cs.files.obsolete); err != nil {
		return err
	}
	return trimTails(finished)
}

// CheckpointBytes returns the size of the last checkpoint that was begun. That includes the output of
// Snapshot.EncodeParts only after FinishCheckpoint. It may run concurrently with any other method.
func (cs *checkpointStarter) CheckpointBytes() int64 {
	cs.queue.mu.Lock()
	defer cs.queue.mu.Unlock()
	return cs.queue.lastBytes
}

// inherit takes over the syncs and removals of a checkpoint that will not finish.
func (c *pendingCheckpoint) inherit(from *pendingCheckpoint) {
	if from != nil {
		c.dirty = append(c.dirty, from.dirty...)
		c.obsolete = append(c.obsolete, from.obsolete...)
	}
}

// FinishCheckpoint makes the pending checkpoint durable, recycles the journal files before it and
// removes obsolete files. It may run concurrently with any other method, and does nothing if no
// checkpoint is pending. On ErrNoSpace the checkpoint is abandoned, and the previous one remains
// valid.
func (cw *checkpointWriter) FinishCheckpoint() error {
	if err := cw.checkUsable(); err != nil {
		return err
	}
	cw.writing.Lock()
	defer cw.writing.Unlock()
	return cw.finishCheckpointLocked()
}

// finishCheckpointLocked is FinishCheckpoint for a caller that holds cw.writing.
func (cw *checkpointWriter) finishCheckpointLocked() error {
	cw.queue.mu.Lock()
	c := cw.queue.begun
	cw.queue.begun = nil
	cw.queue.mu.Unlock()
	if c == nil {
		return nil
	}
	cw.completePayload(c)
	err := cw.writeCheckpoint(c)
	cw.queue.mu.Lock()
	cw.queue.finished = err == nil
	if cw.queue.finished {
		cw.queue.lastFinished = c.number
	}
	if errors.Is(err, ErrNoSpace) {
		assert.Reached("storage: checkpoint abandoned on a full disk")
		cw.queue.abandoned = c
	}
	cw.queue.mu.Unlock()
	return cw.failUnlessFull(err)
}

// writeCheckpoint performs the I/O of a checkpoint. Segments are synced before the checkpoint that describes them
// is written, and files are recycled or removed only after it.
func (cw *checkpointWriter) writeCheckpoint(c *pendingCheckpoint) error {
	if err := trimTails(c.finished); err != nil {
		return err
	}
	files := c.files()
	if err := cw.fs.SyncFiles(files); err != nil {
		return fmt.Errorf("sync %d files: %w", len(files), err)
	}
	if err := cw.fs.SyncDir(logsDir); err != nil {
		return fmt.Errorf("sync %s: %w", logsDir, err)
	}
	if err := checkpoint.WriteParts(cw.fs, checkpointName, c.encoded); err != nil {
		return err
	}
	// The checkpoint is durable and cannot be abandoned, so even a full disk is fatal from here on.
	return hideNoSpace(cw.releaseSuperseded(c))
}

// releaseSuperseded recycles or removes the files that a durable checkpoint has made obsolete.
func (cw *checkpointWriter) releaseSuperseded(c *pendingCheckpoint) error {
	if err := cw.recycleJournal(c.firstJournalFile); err != nil {
		return err
	}
	for _, f := range c.obsolete {
		if f.spare != nil && cw.reuse.keepSpare(f.spare) {
			continue
		}
		if err := cw.removeFiles([]string{f.name}); err != nil {
			return err
		}
	}
	if err := cw.reuse.finishReuse(c.finished); err != nil {
		return err
	}
	if !c.incremental {
		if err := cw.updateBase(c); err != nil {
			return err
		}
	}
	if c.deletesLogs && len(c.obsolete) > 0 {
		return syncDirs(cw.fs, logsDir)
	}
	return nil
}

// files returns the open files of the dirty segments. It includes a segment that was truncated since it was
// written, because the checkpoint describes its remaining part. It skips a segment without an open file:
// the append that created that segment was rolled back, and the file removed.
func (c *pendingCheckpoint) files() (files []vfs.File) {
	for _, seg := range c.dirty {
		if f := seg.file.Load(); f != nil {
			files = append(files, *f)
		}
		if f := seg.index.Load(); f != nil {
			files = append(files, *f)
		}
	}
	return files
}
