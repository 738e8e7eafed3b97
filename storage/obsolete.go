package storage

// This file delays the removal of segment and index files. When retention, a truncation or a deletion takes
// a segment out of its log, recovery may still need the file: the journal records a large append by its
// position alone, and replay reads those batches from the segment. The file is therefore only listed in
// Store.obsolete, and is removed once the next checkpoint has superseded the journal. If no checkpoint can
// be written, as on a full disk, reclaimObsolete removes early those files that recovery can do without.

import "github.com/pawlbroker/pawl/storage/assert"

// An obsoleteFile is a file that belongs to no log any more and waits for its removal.
type obsoleteFile struct {
	name string
	// neededUntil is the checkpoint that supersedes the last journal record for which replay reads this
	// file. It is 0 if there is no such record.
	neededUntil checkpointNumber
	// spare is not nil if the checkpoint may keep the file as a spare, for a new segment to overwrite (spares.go).
	spare *spare
}

// A checkpointNumber counts the checkpoints begun by this process, from 1.
type checkpointNumber uint64

// firstCheckpoint supersedes the journal that the previous process has left.
const firstCheckpoint checkpointNumber = 1

// durableCheckpoint returns the last checkpoint that was finished.
func (s *Store) durableCheckpoint() checkpointNumber {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.lastFinished
}

// dropSegments schedules the removal of the segments' files. It marks them as gone, so that a read that fails on
// one returns ErrGone instead of reporting corruption.
func (s *Store) dropSegments(segments []*segment) {
	for _, seg := range segments {
		seg.gone.Store(true)
		// A segment that was never written has no files.
		if seg.file.Load() != nil || seg.size > 0 {
			s.obsolete = append(s.obsolete, obsoleteFile{name: seg.name(), neededUntil: seg.neededUntil},
				obsoleteFile{name: seg.indexName(), neededUntil: seg.neededUntil})
		}
	}
}

// dropLogFiles schedules the removal of every file of a log. That includes its entries in s.strayFiles: files
// that are named for the log but are not part of it, which Open has kept because the log was corrupt.
func (s *Store) dropLogFiles(v *logState) {
	s.dropSegments(v.sealed)
	s.dropSegments([]*segment{v.active})
	for _, name := range s.strayFiles[v.log] {
		// The journal of the previous process may refer to the file.
		s.obsolete = append(s.obsolete, obsoleteFile{name: name, neededUntil: firstCheckpoint})
	}
	delete(s.strayFiles, v.log)
}

// reclaimObsolete frees disk space when no checkpoint can be written. It removes the obsolete files that recovery
// does not need, and returns the others. On an error it returns them all.
func (s *Store) reclaimObsolete(files []obsoleteFile) (kept []obsoleteFile, err error) {
	durable := s.durableCheckpoint()
	for _, f := range files {
		// Keep a file if its log still exists and no durable checkpoint has superseded the records that
		// refer to it. The files of a deleted log can always go: replay reaches the record of the deletion,
		// and so does not mind missing batches. A name that does not parse has no known log, and is kept to
		// be safe, unless it is that of a spare.
		id, _, _, _, ok := parseSegmentName(trimLogsDir(f.name))
		neededByReplay := s.logs[id] != nil && f.neededUntil > durable
		unknownName := !ok && !isSpareName(f.name)
		if unknownName || neededByReplay {
			kept = append(kept, f)
			continue
		}
		assert.Reached("storage: file of a deleted log removed to make room")
		if err := s.removeFiles([]string{f.name}); err != nil {
			return files, err
		}
	}
	return kept, nil
}
