package storage

// Without the checkpoint, a salvage reads the newest journal files that it finds. If the current ones are lost too,
// those are old files that were kept for reuse. They describe a log as it was before later appends and compactions, so
// trusting them would drop intact records and bring back removed ones. This file detects that.

import (
	"slices"

	"github.com/pawlbroker/pawl/storage/vfs"
)

// dropOutdatedMetadata forgets the segments that the journal names, for each log whose files show that the journal is
// outdated. It is called only if the checkpoint is unusable.
func (m *salvageMetadata) dropOutdatedMetadata(fsys vfs.FS) error {
	for _, id := range sortedIDs(m.logs) {
		outdated, err := m.logs[id].isOutdated(fsys)
		if err != nil {
			return err
		}
		if outdated {
			m.logs[id] = m.logs[id].withFilesOnly()
		}
	}
	return nil
}

// isOutdated reports whether compaction has replaced the last segment that the journal names: its file is gone, and a
// compacted file that the journal does not name extends beyond its base offset. If the journal has a truncation of the
// log, such a file proves nothing, because it may hold the truncated records.
func (l *logMetadata) isOutdated(fsys vfs.FS) (bool, error) {
	if l.deleted || l.endKnown || len(l.live) == 0 || len(l.truncations) > 0 {
		return false, nil
	}
	last := l.live[len(l.live)-1]
	if last.onDisk {
		return false, nil
	}
	doubtful := slices.DeleteFunc(l.sortedSources(), func(s *salvageSource) bool { return s.trust() != trustDoubtful || !s.onDisk })
	for _, source := range doubtful {
		if last.isCompacted() && source.seg.generation < last.seg.generation {
			continue // it is older than last
		}
		scan, err := scanSource(fsys, source, source.staleFrom)
		if err != nil {
			return false, err
		}
		if n := len(scan.ranges); n > 0 && scan.ranges[n-1].next > last.seg.base {
			return true, nil
		}
	}
	return false, nil
}

// withFilesOnly returns the log's metadata with only the sources that have a file, none of them live. The log start
// and the generation remain as lower bounds.
func (l *logMetadata) withFilesOnly() *logMetadata {
	out := newLogMetadata(l.id)
	out.start, out.hasStart, out.startSnapshot = l.start, l.hasStart, l.startSnapshot
	out.end, out.generation = l.start, l.generation
	for _, s := range l.sortedSources() {
		if s.onDisk {
			source := out.sourceFor(s.seg.base, s.seg.generation)
			source.onDisk, source.marker = true, s.marker
		}
	}
	return out
}
