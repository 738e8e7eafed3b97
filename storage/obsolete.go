package storage

import "github.com/pawlbroker/pawl/internal/assert"

// An obsoleteFile belongs to no log any more. Replay may still read its extents, so it waits for the next checkpoint.
type obsoleteFile struct {
	name string
	// neededUntil is the checkpoint that supersedes the last journal record for which replay reads this
	// file. It is 0 if there is no such record.
	neededUntil checkpointNumber
	spare       *spare // not nil if the checkpoint may keep the file as a spare
}

// A checkpointNumber counts the checkpoints begun by this process, from 1.
type checkpointNumber uint64

// firstCheckpoint supersedes the journal that the previous process has left.
const firstCheckpoint checkpointNumber = 1

// dropSegments schedules the removal of the segments' files. It marks them as gone, so that a read that fails on
// one returns ErrGone instead of reporting corruption.
func (sf *segmentFiles) dropSegments(segments []*segment) {
	for _, seg := range segments {
		seg.gone.Store(true)
		// A segment that was never written has no files.
		if seg.file.Load() != nil || seg.size > 0 {
			sf.obsolete = append(sf.obsolete, obsoleteFile{name: seg.name(), neededUntil: seg.neededUntil},
				obsoleteFile{name: seg.indexName(), neededUntil: seg.neededUntil})
		}
	}
}

// dropLogFiles schedules the removal of every file of a log, including its stray files.
func (sf *segmentFiles) dropLogFiles(v *logState) {
	sf.dropSegments(v.sealed)
	sf.dropSegments([]*segment{v.active})
	for _, name := range sf.strayFiles[v.logID()] {
		// The journal of the previous process may refer to the file.
		sf.obsolete = append(sf.obsolete, obsoleteFile{name: name, neededUntil: firstCheckpoint})
	}
	delete(sf.strayFiles, v.logID())
}

// reclaimObsolete frees disk space when no checkpoint can be written. It removes the obsolete files that recovery
// does not need, and returns the others. On an error it returns them all.
func (cs *checkpointStarter) reclaimObsolete(files []obsoleteFile) (kept []obsoleteFile, err error) {
	durable := cs.queue.durable()
	for _, f := range files {
		// The files of a deleted log can always go: replay reaches the record of the deletion, and so does not mind
		// missing batches.
		id, _, _, _, ok := parseSegmentName(trimLogsDir(f.name))
		neededByReplay := cs.logs[id] != nil && f.neededUntil > durable
		unknownName := !ok && !isSpareName(f.name)
		if unknownName || neededByReplay {
			kept = append(kept, f)
			continue
		}
		assert.Reached("storage: file of a deleted log removed to make room")
		if err := cs.removeFiles([]string{f.name}); err != nil {
			return files, err
		}
	}
	return kept, nil
}
