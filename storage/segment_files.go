package storage

import (
	"fmt"

	"github.com/pawlbroker/pawl/storage/vfs"
)

// segmentFiles creates, shortens and drops the files of the logs for the log writer, and tracks what the next
// checkpoint must do with them.
type segmentFiles struct {
	*volume
	logsDirDirty  bool               // the logs directory may have entries that are not synced
	dirtySegments []*segment         // written since the last checkpoint began; each has its dirty flag set
	writeBehind   writeBehind        // of the dirty segments
	obsolete      []obsoleteFile     // dropped since the last checkpoint began
	strayFiles    map[LogID][]string // kept for a salvage until the log is repaired, reset or deleted

	reuse    *reusePool
	rolls    []segmentRoll // within ReusePolicy.MaxAge, oldest first
	newRolls []LogID       // since the last checkpoint began; the next one adds the time
}

// createFile creates a segment file or an index file.
func (sf *segmentFiles) createFile(name string) (*vfs.File, error) {
	f, err := sf.fs.Create(name)
	if err != nil {
		return nil, fmt.Errorf("create %s: %w", name, err)
	}
	sf.logsDirDirty = true
	return &f, nil
}

// markDirty makes the next checkpoint sync a segment.
func (sf *segmentFiles) markDirty(seg *segment) {
	if !seg.dirty {
		seg.dirty = true
		sf.dirtySegments = append(sf.dirtySegments, seg)
	}
}

// writeIndex writes entries to a segment's index, starting at entry number firstEntry.
func (sf *segmentFiles) writeIndex(seg *segment, firstEntry int64, entries []indexEntry) error {
	if len(entries) == 0 {
		return nil
	}
	if firstEntry == 0 && seg.index.Load() == nil {
		f, err := sf.createFile(seg.indexName())
		if err != nil {
			return err
		}
		seg.index.Store(f)
	}
	f, err := seg.openIndex()
	if err != nil {
		return err
	}
	sf.markDirty(seg)
	if _, err := f.WriteAt(encodeEntries(entries), firstEntry*indexEntrySize); err != nil {
		return fmt.Errorf("write %s: %w", seg.indexName(), err)
	}
	return nil
}
