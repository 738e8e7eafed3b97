package storage

// This file writes checkpoints. A checkpoint stores the state of every log, so that the journal before it can be
// recycled, and obsolete files (those of segments that the logs have dropped) can be removed. Some obsolete files are
// instead kept as spares, which later segments reuse by overwriting them.
//
// BeginCheckpoint runs on the log writer, the one goroutine that changes logs. It encodes the state and leaves it in
// Store.begunCheckpoint. FinishCheckpoint takes it from there and does the slow I/O on any goroutine. If that hits a
// full disk, the checkpoint is left in Store.abandonedCheckpoint. Any other error makes the store unusable
// (failUnlessFull).
//
// A checkpoint that is abandoned, or still waits when the next one begins, is never written. The next one inherits the
// segments that it had to sync and the files that it had to remove.

import (
	"errors"
	"fmt"
	"maps"

	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/checkpoint"
	"github.com/pawlbroker/pawl/storage/journal"
	"github.com/pawlbroker/pawl/storage/vfs"
)

const (
	checkpointName  = "checkpoint"
	cleanMarkerName = "clean"
	journalDir      = "journal"
	quorumDir       = "quorum"
)

// A pendingCheckpoint is a checkpoint that has begun and is not durable yet. It holds the encoded
// logs, the segments to sync before it is written, and the files to remove afterwards.
type pendingCheckpoint struct {
	payload          []byte      // the contents of the checkpoint file
	firstJournalFile journal.Seq // the first journal file to replay after it
	dirty            []*segment  // to sync before the checkpoint is written
	obsolete         []obsoleteFile
	number           checkpointNumber
	// deletesLogs is set if some obsolete files may belong to a deleted log, so that their removal must be
	// durable. A segment's file name has a generation, a number that rises whenever its log is truncated or
	// reset. A new log with the same id may start at generation 0 again, and if a crash brought the old
	// files back, they would look newer than its own.
	deletesLogs bool

	// The base is a copy of an earlier, full checkpoint; see checkpoint_incremental.go.
	incremental bool // payload holds only the logs that have changed since the base
	becomesBase bool // payload is also written to the base

	// finished lists the reused segment files whose reuse this checkpoint ends. It trims the deleted data that
	// they still hold (their stale tails), and removes their marker files; see reused_file.go.
	finished []*reusedFile
}

// CheckpointOptions enable the parts of a checkpoint that older releases do not know. The zero value enables none.
type CheckpointOptions struct {
	// MinBaseBytes is the size of a full checkpoint from which the following ones may be incremental, or 0 for
	// never.
	MinBaseBytes int64
	Reuse        ReusePolicy
}

// SetCheckpointOptions sets the options of the checkpoints that begin from now on.
func (s *Store) SetCheckpointOptions(o CheckpointOptions) { s.options = o }

// BeginCheckpoint encodes the current state of every log for FinishCheckpoint to write. The given partition
// snapshots replace the older ones of their logs. The checkpoint supersedes any that has begun and not
// finished.
//
// No checkpoint begins on ErrNoSpace. None begins either, and the result is nil, while there is a log that
// recovery could not read; see hasUnreadableLog.
func (s *Store) BeginCheckpoint(snapshots []Snapshot) error {
	if err := s.checkUsable(); err != nil {
		return err
	}
	finished, budget := s.applyReusePolicy()
	if err := s.reclaimAbandoned(); err != nil {
		return s.failUnlessFull(err)
	}
	// If an unreadable segment cannot be written either, the journal has the only copy and stays.
	if err := s.limitHeldJournal(); err != nil && !errors.Is(err, ErrNoSpace) && !errors.Is(err, errNotPreserved) {
		return s.failUnlessFull(err)
	}
	// Start a new journal file, so that the checkpoint supersedes whole files. If the disk is too full for
	// that, free space for the next attempt.
	if err := s.journal.Rotate(); err != nil {
		if errors.Is(err, ErrNoSpace) {
			if reclaimErr := s.reclaimWithoutCheckpoint(finished); reclaimErr != nil {
				err = reclaimErr
			}
		}
		return s.failUnlessFull(err)
	}
	for _, snap := range snapshots {
		if l := s.logs[snap.Log]; l != nil {
			l.snapshot, l.snapshotEnd = snap.Data, l.state.end
			s.markChanged(snap.Log)
		}
	}
	// An unreadable log prevents the checkpoint, but obsolete files can still be removed. The result is
	// nil unless that fails.
	if s.hasUnreadableLog() {
		return s.failUnlessFull(s.reclaimWithoutCheckpoint(finished))
	}

	s.lastBegun++
	c := &pendingCheckpoint{
		firstJournalFile: s.journal.Seq(),
		dirty:            s.dirtySegments,
		obsolete:         s.obsolete,
		number:           s.lastBegun,
		finished:         finished,
	}
	s.encodePending(c)
	s.checkpointBytes = int64(len(c.payload))
	for _, seg := range s.dirtySegments {
		seg.dirty = false
	}
	s.dirtySegments, s.obsolete = nil, nil
	s.queueCheckpoint(c, budget)
	return nil
}

// reclaimAbandoned frees space if the previous checkpoint has hit a full disk. It removes those of that
// checkpoint's obsolete files that recovery does not need.
func (s *Store) reclaimAbandoned() (err error) {
	s.mu.Lock()
	abandoned := s.abandonedCheckpoint
	s.mu.Unlock()
	if abandoned != nil {
		abandoned.obsolete, err = s.reclaimObsolete(abandoned.obsolete)
	}
	return err
}

// queueCheckpoint leaves c for FinishCheckpoint, in place of any checkpoint that was not written. budget limits
// the obsolete files that are kept for reuse.
func (s *Store) queueCheckpoint(c *pendingCheckpoint, budget *reuseBudget) {
	s.mu.Lock()
	defer s.mu.Unlock()
	// deletedGenerations makes a re-created log avoid the file names of the deleted one, which is needed
	// only while those files exist. If the previous checkpoint has finished, it has removed them for the
	// logs that were deleted before it began (deletedAtCheckpoint), so forget those logs.
	if s.checkpointFinished {
		maps.DeleteFunc(s.deletedGenerations, func(id LogID, generation uint32) bool { return s.deletedAtCheckpoint[id] == generation })
	}
	// s.unsynced maps each log with unsynced appends (pawl.flush=os) to the checkpoint that will sync them.
	// Forget the logs whose checkpoint has finished.
	maps.DeleteFunc(s.unsynced, func(_ LogID, until checkpointNumber) bool { return until <= s.lastFinished })
	s.checkpointFinished = false
	s.deletedAtCheckpoint = maps.Clone(s.deletedGenerations)
	c.deletesLogs = len(s.deletedGenerations) > 0
	c.inherit(s.begunCheckpoint)
	c.inherit(s.abandonedCheckpoint)
	budget.chooseSpares(c.obsolete)
	s.begunCheckpoint = c
	s.abandonedCheckpoint = nil
}

// reclaimWithoutCheckpoint frees the space that recovery does not need: obsolete files, and the stale tails of the
// given reused files.
func (s *Store) reclaimWithoutCheckpoint(finished []*reusedFile) (err error) {
	if s.obsolete, err = s.reclaimObsolete(s.obsolete); err != nil {
		return err
	}
	return trimTails(finished)
}

// CheckpointBytes returns the size of the last checkpoint that was begun.
func (s *Store) CheckpointBytes() int64 { return s.checkpointBytes }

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
func (s *Store) FinishCheckpoint() error {
	if err := s.checkUsable(); err != nil {
		return err
	}
	s.checkpointMu.Lock()
	defer s.checkpointMu.Unlock()
	return s.finishCheckpointLocked()
}

// finishCheckpointLocked is FinishCheckpoint for a caller that holds s.checkpointMu.
func (s *Store) finishCheckpointLocked() error {
	s.mu.Lock()
	c := s.begunCheckpoint
	s.begunCheckpoint = nil
	s.mu.Unlock()
	if c == nil {
		return nil
	}
	err := s.writeCheckpoint(c)
	s.mu.Lock()
	s.checkpointFinished = err == nil
	if s.checkpointFinished {
		s.lastFinished = c.number
	}
	if errors.Is(err, ErrNoSpace) {
		assert.Reached("storage: checkpoint abandoned on a full disk")
		s.abandonedCheckpoint = c
	}
	s.mu.Unlock()
	return s.failUnlessFull(err)
}

// writeCheckpoint performs the I/O of a checkpoint. Segments are synced before the checkpoint that describes them
// is written, and files are recycled or removed only after it.
func (s *Store) writeCheckpoint(c *pendingCheckpoint) error {
	if err := trimTails(c.finished); err != nil {
		return err
	}
	files := c.files()
	if err := s.fs.SyncFiles(files); err != nil {
		return fmt.Errorf("sync %d files: %w", len(files), err)
	}
	if err := s.fs.SyncDir(logsDir); err != nil {
		return fmt.Errorf("sync %s: %w", logsDir, err)
	}
	if err := checkpoint.Write(s.fs, checkpointName, c.payload); err != nil {
		return err
	}
	// The checkpoint is durable and cannot be abandoned, so even a full disk is fatal from here on.
	return hideNoSpace(s.releaseSuperseded(c))
}

// releaseSuperseded recycles or removes the files that a durable checkpoint has made obsolete.
func (s *Store) releaseSuperseded(c *pendingCheckpoint) error {
	if err := s.journal.Recycle(c.firstJournalFile); err != nil {
		return err
	}
	for _, f := range c.obsolete {
		if f.spare != nil && s.keepSpare(f.spare) {
			continue
		}
		if err := s.removeFiles([]string{f.name}); err != nil {
			return err
		}
	}
	if err := s.finishReuse(c.finished); err != nil {
		return err
	}
	if !c.incremental {
		if err := s.updateBase(c); err != nil {
			return err
		}
	}
	if c.deletesLogs && len(c.obsolete) > 0 {
		return syncDirs(s.fs, logsDir)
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

// Close writes a checkpoint and the clean-shutdown marker, unless an unreadable log prevents
// checkpoints. On ErrNoSpace the store stays open; exiting without closing it loses no data.
func (s *Store) Close(snapshots []Snapshot) error {
	if err := s.StopCompaction(); err != nil {
		return err
	}
	if err := s.StopRewrite(); err != nil {
		return err
	}
	// A closed directory has a full checkpoint, and no deleted data.
	s.options = CheckpointOptions{}
	if err := s.BeginCheckpoint(snapshots); err != nil {
		return err
	}
	if err := s.FinishCheckpoint(); err != nil {
		return err
	}
	if !s.hasUnreadableLog() {
		marker := cleanMarker{journal: s.journal.Last(), quorum: s.quorum.Last()}
		if err := checkpoint.Write(s.fs, cleanMarkerName, marker.encode()); err != nil {
			return s.failUnlessFull(err)
		}
	}
	err := errors.Join(s.journal.Close(), s.quorum.Close())
	// This is not a failure: it makes every later call return an error.
	s.fail(errors.New("store closed"))
	return err
}
