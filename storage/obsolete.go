package storage

import "github.com/pawlbroker/pawl/storage/assert"

// An obsoleteFile belongs to no log any more. The next checkpoint removes it.
type obsoleteFile struct {
	name string
	// neededUntil is the checkpoint that must be durable before the file may be removed. Until then a
	// recovery could read the file, because the journal refers to batches in it. It is 0 if there are no
	// such batches.
	neededUntil checkpointNumber
}

// A checkpointNumber counts the checkpoints begun by this process, from 1.
type checkpointNumber uint64

// durableCheckpoint returns the last checkpoint that was finished.
func (s *Store) durableCheckpoint() checkpointNumber {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.lastFinished
}

// drop schedules the removal of the segments' files. It marks them as gone, so that a read that fails on
// one returns ErrGone instead of reporting corruption.
func (s *Store) drop(segments []*segment) {
	for _, g := range segments {
		g.gone.Store(true)
		// A segment that was never written has no files.
		if g.file.Load() != nil || g.size > 0 {
			s.obsolete = append(s.obsolete, obsoleteFile{g.name(), g.neededUntil}, obsoleteFile{g.indexName(), g.neededUntil})
		}
	}
}

// dropAll drops every file of a log, including the unknown ones that were kept
// because the log was corrupt when the store was opened.
func (s *Store) dropAll(v *logState) {
	s.drop(v.segments)
	s.drop([]*segment{v.active})
	for _, name := range s.keptFiles[v.log] {
		// Replay may read the file until this process has finished its first checkpoint.
		s.obsolete = append(s.obsolete, obsoleteFile{name, 1})
	}
	delete(s.keptFiles, v.log)
}

// reclaim frees disk space when no checkpoint can be written. It removes obsolete files, except those that
// a recovery would still read for a log that exists, and returns the ones that it has kept. On an error it
// returns them all.
func (s *Store) reclaim(files []obsoleteFile) (kept []obsoleteFile, err error) {
	durable := s.durableCheckpoint()
	for _, f := range files {
		if id, _, _, _, ok := parseSegmentName(base(f.name)); !ok || s.logs[id] != nil && f.neededUntil > durable {
			kept = append(kept, f)
			continue
		}
		assert.Reached("storage: file of a deleted log removed to make room")
		if err := s.removeAll([]string{f.name}); err != nil {
			return files, err
		}
	}
	return kept, nil
}
