package storage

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
	checkpointName = "checkpoint"
	cleanName      = "clean"
	journalDir     = "journal"
	quorumDir      = "quorum"
)

// A capture is a checkpoint on its way: all logs as they were, and what must be
// synced before that may be believed.
type capture struct {
	payload  []byte
	seq      journal.Seq // the first journal file that it needs
	dirty    []*segment
	obsolete []obsoleteFile
	number   checkpointNumber
	// deletesLogs says that the removals must be durable. A deleted log's id may come back
	// with generation 0, and its old segments would then look like later ones.
	deletesLogs bool
}

// BeginCheckpoint fixes what the next checkpoint holds: every log as it is, and
// the given snapshots in the place of older ones. A begun checkpoint that was
// not finished is forgotten. On ErrNoSpace nothing has begun, nor while a log was
// not read at recovery.
func (s *Store) BeginCheckpoint(snapshots []Snapshot) error {
	if err := s.usable(); err != nil {
		return err
	}
	s.mu.Lock()
	abandoned := s.abandoned
	s.mu.Unlock()
	if abandoned != nil {
		var err error
		if abandoned.obsolete, err = s.reclaim(abandoned.obsolete); err != nil {
			return s.unlessFull(err)
		}
	}
	if err := s.journal.Rotate(); err != nil {
		if errors.Is(err, ErrNoSpace) {
			var failed error
			if s.obsolete, failed = s.reclaim(s.obsolete); failed != nil {
				err = failed
			}
		}
		return s.unlessFull(err)
	}
	for _, snap := range snapshots {
		if l := s.logs[snap.Log]; l != nil {
			l.snapshot, l.upTo = snap.Data, l.view.end
		}
	}
	if s.waiting() {
		var err error
		s.obsolete, err = s.reclaim(s.obsolete)
		return s.unlessFull(err)
	}
	s.lastBegun++
	c := &capture{payload: s.encode(), seq: s.journal.Seq(), dirty: s.dirty, obsolete: s.obsolete, number: s.lastBegun}
	s.checkpointBytes = int64(len(c.payload))
	for _, g := range s.dirty {
		g.dirty = false
	}
	s.dirty, s.obsolete = nil, nil

	s.mu.Lock()
	defer s.mu.Unlock()
	if s.finished {
		maps.DeleteFunc(s.graves, func(id LogID, g uint32) bool { return s.buried[id] == g })
	}
	maps.DeleteFunc(s.unsynced, func(_ LogID, until checkpointNumber) bool { return until <= s.lastFinished })
	s.finished, s.buried = false, maps.Clone(s.graves)
	c.deletesLogs = len(s.graves) > 0
	c.inherit(s.begun)
	c.inherit(s.abandoned)
	s.begun, s.abandoned = c, nil
	return nil
}

// waiting reports whether the disk did not give some log to this process. What that
// log is only the last checkpoint and the journal since can tell, so that both stay
// for the next start, or until the log is reset or deleted.
func (s *Store) waiting() bool {
	for _, l := range s.logs { //pawl:unordered whether there is one
		if l.view.unread {
			return true
		}
	}
	return false
}

// CheckpointBytes is the size of the last checkpoint that was begun.
func (s *Store) CheckpointBytes() int64 { return s.checkpointBytes }

// inherit takes over what a checkpoint that came to nothing had to do.
func (c *capture) inherit(from *capture) {
	if from != nil {
		c.dirty = append(c.dirty, from.dirty...)
		c.obsolete = append(c.obsolete, from.obsolete...)
	}
}

// FinishCheckpoint makes the begun checkpoint durable, frees the journal before
// it and removes files that no log has any more. It may run beside everything
// else. With no checkpoint begun it does nothing. On ErrNoSpace the checkpoint is
// given up, and the one before it stands.
func (s *Store) FinishCheckpoint() error {
	if err := s.usable(); err != nil {
		return err
	}
	s.finishing.Lock()
	defer s.finishing.Unlock()
	return s.finishBegun()
}

// finishBegun is FinishCheckpoint for a caller that holds s.finishing.
func (s *Store) finishBegun() error {
	s.mu.Lock()
	c := s.begun
	s.begun = nil
	s.mu.Unlock()
	if c == nil {
		return nil
	}
	err := s.finish(c)
	s.mu.Lock()
	if s.finished = err == nil; s.finished {
		s.lastFinished = c.number
	}
	if errors.Is(err, ErrNoSpace) {
		assert.Reached("storage: checkpoint abandoned on a full disk")
		s.abandoned = c
	}
	s.mu.Unlock()
	return s.unlessFull(err)
}

func (s *Store) finish(c *capture) error {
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
	if err := s.journal.Recycle(c.seq); err != nil {
		return notSpace(err)
	}
	for _, f := range c.obsolete {
		if err := s.removeAll([]string{f.name}); err != nil {
			return err
		}
	}
	if c.deletesLogs && len(c.obsolete) > 0 {
		return syncDirs(s.fs, logsDir)
	}
	return nil
}

// files are the open files behind the dirty segments. A segment that was cut
// since is one of them: the checkpoint vouches for the part that is left. What
// has no open file was taken back.
func (c *capture) files() (files []vfs.File) {
	for _, g := range c.dirty {
		if f := g.file.Load(); f != nil {
			files = append(files, *f)
		}
		if f := g.index.Load(); f != nil {
			files = append(files, *f)
		}
	}
	return files
}

// Close checkpoints everything and leaves the clean mark, if a checkpoint may be
// made. On ErrNoSpace the store stays open; nothing is lost by not closing it.
func (s *Store) Close(snapshots []Snapshot) error {
	if err := s.StopCompaction(); err != nil {
		return err
	}
	if err := s.StopRewrite(); err != nil {
		return err
	}
	if err := s.BeginCheckpoint(snapshots); err != nil {
		return err
	}
	if err := s.FinishCheckpoint(); err != nil {
		return err
	}
	if !s.waiting() {
		if err := checkpoint.Write(s.fs, cleanName, cleanMark{s.journal.Last(), s.quorum.Last()}.encode()); err != nil {
			return s.unlessFull(err)
		}
	}
	err := errors.Join(s.journal.Close(), s.quorum.Close())
	s.fail(errors.New("store closed"))
	return err
}
