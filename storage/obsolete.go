package storage

import "github.com/pawlbroker/pawl/storage/assert"

// An obsoleteFile belongs to no log any more. The next checkpoint removes it.
type obsoleteFile struct {
	name string
	// neededUntil is the checkpoint after which replay no longer reads the file.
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

// drop marks segments as gone and schedules the removal of their files.
func (s *Store) drop(segments []*segment) {
	for _, g := range segments {
		g.gone.Store(true)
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

// reclaim removes obsolete files when no checkpoint can be made. It keeps those
// that replay would read for a log that still exists.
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
