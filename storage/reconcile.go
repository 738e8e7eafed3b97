package storage

// This file is the second half of recovery. Replay has computed what each log must contain, and
// reconcileFiles now makes the logs directory match, in five steps:
//   - writeJournaledBatches copies the batches that the journal holds into their segments.
//   - reconcileLog truncates files that are too long, and completes the indexes. If a segment is too short,
//     it takes the log offline, which sets the log's damage field.
//   - preserveBatches saves the journal's batches of the offline logs.
//   - removeOrphans removes the files that belong to no log.
//   - recoverReuse removes the spare files, which were kept for new segments to overwrite (reused_file.go).

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/journal"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// segmentKey identifies a segment file.
type segmentKey struct {
	log        LogID
	base       int64
	generation uint32 // tells apart files with the same base offset, as after a truncation or compaction
}

// reconcileFiles makes the files in the logs directory match the replayed state. names lists that directory.
// from is where the replay began in the journal, which is read again for its batches.
func (r *replay) reconcileFiles(names []string, from journal.From) error {
	present := stringSet(names)
	// A hole means that the journal refers to batches that the segment lacks. Replay has then skipped the
	// rest of that log's records. If the batches were never synced (l.tailLost), a power failure explains
	// their loss. The log simply ends before them, and the deferred change of its start offset is applied
	// now. Any other hole is corruption, and takes the log offline.
	for _, id := range r.store.sortedLogIDs() {
		if l := r.logs[id]; l.tailLost {
			l.applyStart(l.deferredStart)
		} else if l.hole != nil {
			l.setDamage(l.hole)
		}
	}
	if r.hasBatches {
		if err := r.writeJournaledBatches(from); err != nil {
			return err
		}
	}
	// wanted collects the files that belong to a log. Its keys include the directory, unlike those of
	// present.
	wanted := make(map[string]bool, 2*len(r.logs))
	unchanged := r.findUnchanged(present)
	for _, id := range r.store.sortedLogIDs() {
		l := r.logs[id]
		if l.state.damage == nil {
			if err := r.reconcileLog(l, unchanged, present, wanted); err != nil {
				return err
			}
		}
		r.store.logs[id].state = l.state
	}
	if err := r.preserveBatches(from, (*logState).isCorrupt); err != nil {
		return err
	}
	if err := r.removeOrphans(names, wanted); err != nil {
		return err
	}
	return r.recoverReuse(names, wanted)
}

// writeJournaledBatches writes the journal's batches to their segments, even if they are already there. After a
// failed sync the kernel may mark unwritten pages clean, and only another write makes them dirty
// again.
func (r *replay) writeJournaledBatches(from journal.From) error {
	parts := map[segmentKey]segmentView{}
	for _, id := range r.store.sortedLogIDs() {
		l := r.logs[id]
		if l.state.damage != nil {
			continue
		}
		for i := range l.state.numSegments() {
			p := l.state.segmentAt(i)
			k := segmentKey{id, int64(p.seg.base), p.seg.generation}
			parts[k] = p
		}
	}
	w := journalCopier{store: r.store, sizes: map[*segment]int64{}, pendingOf: map[*segment]int{}}
	from.Buffer.BeforeReuse = w.flush // the pending batches are in the buffer
	defer func() { from.Buffer.BeforeReuse = nil }()
	_, err := journal.Scan(r.store.fs, journalDir, from, func(g journal.Group) error {
		for _, b := range g.Records {
			rec, err := decodeJournalRecord(b)
			if err != nil || rec.kind != kindBatches {
				continue
			}
			k := segmentKey{rec.log, int64(rec.base), rec.generation}
			p := parts[k]
			// Skip batches whose log is corrupt, or that a later record has removed.
			if p.seg == nil || rec.pos >= p.size {
				continue
			}
			if err := w.add(p, rec); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return w.flush()
}

// minWorkerSegments is the number of segments that justifies one goroutine in findUnchanged.
const minWorkerSegments = 64

// findUnchanged returns the segments that replay has not touched and whose files have the right sizes. They are
// nearly all segments, so it checks them in parallel. It ignores errors, which reconcileSegment will meet and report.
func (r *replay) findUnchanged(present map[string]bool) map[*segment]bool {
	var untouched []segmentView
	for _, id := range r.store.sortedLogIDs() {
		l := r.logs[id]
		if l.state.damage != nil {
			continue
		}
		for i := range l.state.numSegments() {
			p := l.state.segmentAt(i)
			_, indexChanged := l.indexes[p.seg]
			wasOpened := p.seg.file.Load() != nil
			if p.size > 0 && !indexChanged && !wasOpened {
				untouched = append(untouched, p)
			}
		}
	}
	hasSize := func(name string, want int64) bool {
		if want == 0 {
			return !present[trimLogsDir(name)]
		}
		size, err := vfs.FileSize(r.store.fs, name)
		return err == nil && size == want
	}
	matches := make([]bool, len(untouched))
	_ = vfs.ForEach(r.store.fs, len(untouched), len(untouched)/minWorkerSegments, func(i int) error {
		p := untouched[i]
		matches[i] = hasSize(p.seg.name(), p.size) && hasSize(p.seg.indexName(), p.entriesOnFile*indexEntrySize)
		return nil
	})
	unchanged := make(map[*segment]bool, len(untouched))
	for i, p := range untouched {
		unchanged[p.seg] = matches[i]
	}
	return unchanged
}

// reconcileLog checks the sizes of a log's files, except those of the unchanged segments. It truncates those that are
// too long, completes the indexes, and adds the names of all to wanted. A short, missing or unreadable file takes
// the log offline, and is not an error.
func (r *replay) reconcileLog(l *replayedLog, unchanged map[*segment]bool, present, wanted map[string]bool) error {
	for i := range l.state.numSegments() {
		p := l.state.segmentAt(i)
		if p.size == 0 {
			continue
		}
		wanted[p.seg.name()], wanted[p.seg.indexName()] = true, true
		if unchanged[p.seg] {
			continue
		}
		err := r.reconcileSegment(l, i, present)
		switch {
		case isDamageError(err):
			l.recordLostBytes(p, err)
		case isDiskError(err):
			l.setDamage(err)
		case err != nil:
			return err
		}
	}
	// If a segment lacks bytes, markIncomplete now takes the log offline. It also flags the log as incomplete if
	// copying those bytes from another replica would repair it. Such a log will accept appends again, and will then
	// create the files of its empty segments, which the loop above has skipped. Any other offline log keeps those
	// files too.
	l.markIncomplete()
	if l.state.damage != nil && !l.state.incomplete {
		for i := range l.state.numSegments() {
			p := l.state.segmentAt(i)
			wanted[p.seg.name()], wanted[p.seg.indexName()] = true, true
		}
	}
	return nil
}

// reconcileSegment makes the log's i-th segment and its index match the replayed state. It returns a
// *DamageError if the segment is missing or too short.
func (r *replay) reconcileSegment(l *replayedLog, i int, present map[string]bool) error {
	p := l.state.segmentAt(i)
	seg := p.seg
	// A file that is opened only for this check is closed again, unless the next checkpoint must sync it.
	wasClosed := seg.file.Load() == nil
	f, err := seg.open()
	if errors.Is(err, fs.ErrNotExist) {
		return &DamageError{File: seg.name(), What: "segment is missing"}
	}
	if err != nil {
		return err
	}
	size, err := f.Size()
	if err != nil {
		return fmt.Errorf("size of %s: %w", seg.name(), err)
	}
	if size < p.size {
		return &DamageError{File: seg.name(), Pos: size, What: fmt.Sprintf("segment is truncated; %d bytes were synced", p.size)}
	}
	if size > p.size {
		assert.Reached("storage: segment truncated to its durable size")
		if err := f.Truncate(p.size); err != nil {
			return fmt.Errorf("truncate %s: %w", seg.name(), err)
		}
		r.store.markDirty(seg)
	}
	// l.indexes has the expected index of the segments that replay has sealed or truncated. The index file of
	// any other segment needs no entries added.
	index := indexState{onFile: p.entriesOnFile}
	if found, ok := l.indexes[seg]; ok {
		index = found
	}
	if err := r.reconcileIndex(l, p, index, present[trimLogsDir(seg.indexName())]); err != nil {
		return err
	}
	if wasClosed && !seg.dirty {
		return closeIdle(seg)
	}
	return nil
}

// closeIdle closes the files of a segment that no reader can be using.
func closeIdle(seg *segment) error {
	file, index := seg.file.Swap(nil), seg.index.Swap(nil)
	err := (*file).Close()
	if index != nil {
		err = errors.Join(err, (*index).Close())
	}
	return err
}

// trimLogsDir returns the name of a file in the logs directory without that directory.
func trimLogsDir(name string) string { return name[len(logsDir)+1:] }

// reconcileIndex makes an index file hold exactly the entries that want describes: it keeps the first want.onFile
// entries and appends want.entries. If the file has too few, it rebuilds the index from the segment. exists
// says whether the file is present.
func (r *replay) reconcileIndex(l *replayedLog, p segmentView, want indexState, exists bool) error {
	seg := p.seg
	// Remove the file only if the index is to be empty. Any other file is reused, because a full disk may
	// have no space for a new one.
	if exists && want.onFile+int64(len(want.entries)) == 0 {
		if err := r.store.fs.Remove(seg.indexName()); err != nil {
			return fmt.Errorf("remove %s: %w", seg.indexName(), err)
		}
		exists = false
	}
	short := !exists && want.onFile > 0
	if exists {
		f, err := seg.openIndex()
		if err != nil {
			return err
		}
		size, err := f.Size()
		if err != nil {
			return fmt.Errorf("size of %s: %w", seg.indexName(), err)
		}
		short = size < want.onFile*indexEntrySize
		if size > want.onFile*indexEntrySize {
			if err := f.Truncate(want.onFile * indexEntrySize); err != nil {
				return fmt.Errorf("truncate %s: %w", seg.indexName(), err)
			}
			r.store.markDirty(seg)
		}
	}
	if !short {
		return r.store.writeIndex(seg, want.onFile, want.entries)
	}
	assert.Reached("storage: index rebuilt at recovery")
	entries, err := p.rebuildEntries(p.indexedEnd())
	if err != nil {
		return err
	}
	if exists {
		if err := r.store.fs.Remove(seg.indexName()); err != nil {
			return fmt.Errorf("remove %s: %w", seg.indexName(), err)
		}
		seg.index.Store(nil)
	}
	return r.store.writeIndex(seg, 0, entries)
}

// removeOrphans removes the files that belong to no log. Those that the journal still refers to are
// left to the next checkpoint, and those of a corrupt log are kept with it.
func (r *replay) removeOrphans(names []string, wanted map[string]bool) error {
	// A segment that compaction or repair writes gets the generation after lastCompactedGeneration in its file name.
	// That name must be new, so raise lastCompactedGeneration to the highest generation in use. This loop covers the
	// segments of the logs, whose files may be missing. The next one covers the files on disk.
	for _, l := range r.logs { //pawl:unordered a maximum
		for _, seg := range l.state.sealed {
			r.store.lastCompactedGeneration = max(r.store.lastCompactedGeneration, seg.generation)
		}
	}
	removedFileOfDeletedLog := false
	for _, name := range names {
		id, baseOffset, generation, _, ok := parseSegmentName(name)
		r.store.lastCompactedGeneration = max(r.store.lastCompactedGeneration, generation)
		path := logsDir + "/" + name
		if !ok || wanted[path] {
			continue
		}
		l := r.logs[id]
		if l != nil && l.state.damage != nil && l.keepsStrayFile(baseOffset) {
			r.store.strayFiles[id] = append(r.store.strayFiles[id], path)
			continue
		}
		if r.extentFiles[path] {
			// A journal record refers to batches in this file. After another crash, replay would read them
			// again. So the file stays until a checkpoint has superseded the journal.
			r.store.obsolete = append(r.store.obsolete, obsoleteFile{name: path, neededUntil: firstCheckpoint})
			continue
		}
		assert.Reached("storage: leftover file removed")
		r.store.logsDirDirty = true
		if l == nil {
			removedFileOfDeletedLog = true
		}
		if err := r.store.fs.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("remove %s: %w", name, err)
		}
	}
	// A deleted log's id may be used again with generation 0. Its old segments would look newer than the
	// new ones if a crash brought them back, so the removals must be durable.
	if removedFileOfDeletedLog {
		return syncDirs(r.store.fs, logsDir)
	}
	return nil
}
