package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"slices"

	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/internal/journal"
	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// segmentKey identifies a segment file.
type segmentKey struct {
	log        LogID
	base       int64
	generation uint32
}

func (p segmentPos) key() segmentKey { return segmentKey{p.log, int64(p.base), p.generation} }
func (s *segment) key() segmentKey   { return segmentKey{s.log, int64(s.base), s.generation} }

// A recovery is the second half of Open. It changes the files to match a finished replay.
type recovery struct {
	*replay
	writer      *logWriter
	files       *segmentFiles
	generations *compactedGenerations
	firstStart  bool          // the directory was empty
	spares      int           // spare files found
	truncated   []segmentView // their files await finishTruncations
}

// intactSegments yields the segments of the logs that are not offline, in order.
func (r *recovery) intactSegments(yield func(*replayedLog, segmentView) bool) {
	for _, id := range r.set.sortedLogIDs() {
		l := r.logs[id]
		for i := range l.state.numSegments() {
			if l.state.damage == nil && !yield(l, l.state.segmentAt(i)) {
				return
			}
		}
	}
}

// eachJournaledAppend reads the journal again, and calls f with each kindBatches record up to the group last.
func (r *recovery) eachJournaledAppend(from journal.From, last uint64, f func(journalRecord) error) error {
	errDone := errors.New("end of the replayed groups")
	_, err := journal.Scan(r.set.fs, journalDir, from, func(g journal.Group) error {
		for _, b := range g.Records {
			if rec, err := decodeJournalRecord(b); err == nil && rec.kind == kindBatches {
				if err := f(rec); err != nil {
					return err
				}
			}
		}
		if g.Number == last {
			return errDone
		}
		return nil
	})
	if errors.Is(err, errDone) {
		return nil
	}
	return err
}

// reconcileFiles makes the files in the logs directory match the replayed state. names lists that directory.
// from is where the replay began in the journal, which is read again for its batches.
func (r *recovery) reconcileFiles(names []string, from journal.From) error {
	present := stringSet(names)
	for _, id := range r.set.sortedLogIDs() {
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
	for _, id := range r.set.sortedLogIDs() {
		l := r.logs[id]
		if l.state.damage == nil {
			if err := r.reconcileLog(l, unchanged, present, wanted); err != nil {
				return err
			}
		}
		r.set.logs[id].state = l.state
	}
	if err := r.finishTruncations(); err != nil {
		return err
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
func (r *recovery) writeJournaledBatches(from journal.From) error {
	parts := map[segmentKey]segmentView{}
	for _, p := range r.intactSegments {
		parts[p.seg.key()] = p
	}
	w := journalCopier{files: r.files, sizes: map[*segment]int64{}, pendingOf: map[*segment]int{}}
	from.Buffer.BeforeReuse = w.flush // the pending batches are in the buffer
	defer func() { from.Buffer.BeforeReuse = nil }()
	err := r.eachJournaledAppend(from, math.MaxUint64, func(rec journalRecord) error {
		p := parts[rec.key()]
		if p.seg == nil || rec.pos >= p.size {
			return nil // the log is corrupt, or a later record has removed the batches
		}
		return w.add(p, rec)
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
func (r *recovery) findUnchanged(present map[string]bool) map[*segment]bool {
	var untouched []segmentView
	for l, p := range r.intactSegments {
		_, indexChanged := l.indexes[p.seg]
		wasOpened := p.seg.file.Load() != nil
		if p.size > 0 && !indexChanged && !wasOpened {
			untouched = append(untouched, p)
		}
	}
	hasSize := func(name string, want int64) bool {
		if want == 0 {
			return !present[trimLogsDir(name)]
		}
		size, err := vfs.FileSize(r.set.fs, name)
		return err == nil && size == want
	}
	matches := make([]bool, len(untouched))
	_ = vfs.ForEach(r.set.fs, len(untouched), len(untouched)/minWorkerSegments, func(i int) error {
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
func (r *recovery) reconcileLog(l *replayedLog, unchanged map[*segment]bool, present, wanted map[string]bool) error {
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
		case isCorruptionError(err):
			l.recordLostBytes(p, err)
		case isDiskError(err):
			l.setDamage(err)
		case err != nil:
			return err
		}
	}
	// An incomplete log will accept appends again, and will then create the files of its empty segments. Any other
	// offline log keeps those files too.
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
// *CorruptionError if the segment is missing or too short.
func (r *recovery) reconcileSegment(l *replayedLog, i int, present map[string]bool) error {
	p := l.state.segmentAt(i)
	seg := p.seg
	// A file that is opened only for this check is closed again, unless the next checkpoint must sync it.
	wasClosed := seg.file.Load() == nil
	f, size, err := seg.openAtLeast(p.size)
	if err != nil {
		return err
	}
	if size > p.size {
		assert.Reached("storage: segment truncated to its durable size")
		if err := f.Truncate(p.size + 1); err != nil { // see finishTruncations
			return fmt.Errorf("truncate %s: %w", seg.name(), err)
		}
		r.files.markDirty(seg)
		r.truncated = append(r.truncated, p)
	}
	hasIndex := present[trimLogsDir(seg.indexName())]
	if hasIndex && seg == l.state.active {
		if err := r.overwriteActiveIndex(l.state); err != nil {
			return err
		}
		p = l.state.segmentAt(i)
	}
	index := indexState{onFile: p.entriesOnFile}
	if found, ok := l.indexes[seg]; ok {
		index = found
	}
	if err := r.reconcileIndex(p, index, hasIndex); err != nil {
		return err
	}
	if wasClosed && !seg.dirty {
		return closeIdle(seg)
	}
	return nil
}

// finishTruncations makes the truncations durable. The offsets of the discarded batches will be used again. If a power
// loss brought such a batch back, a salvage without the journal would take it for the acknowledged one.
//
// Each file stays one byte too long until it is synced, so that the next recovery syncs it if this one is killed.
func (r *recovery) finishTruncations() error {
	var files []vfs.File
	for _, p := range r.truncated {
		files = append(files, *p.seg.file.Load())
	}
	if err := r.syncSegments(files); err != nil {
		return err
	}
	for i, p := range r.truncated {
		if err := files[i].Truncate(p.size); err != nil {
			return fmt.Errorf("truncate %s: %w", p.seg.name(), err)
		}
	}
	return nil
}

func (r *recovery) syncSegments(files []vfs.File) error {
	if len(files) == 0 {
		return nil
	}
	if err := r.set.fs.SyncFiles(files); err != nil {
		return fmt.Errorf("sync %d segments: %w", len(files), err)
	}
	return nil
}

// openAtLeast opens the segment's file and returns its size. A missing or shorter file is a *CorruptionError.
func (s *segment) openAtLeast(syncedBytes int64) (f vfs.File, size int64, err error) {
	f, err = s.open()
	if errors.Is(err, fs.ErrNotExist) {
		return nil, 0, &CorruptionError{File: s.name(), What: "segment is missing"}
	}
	if err != nil {
		return nil, 0, err
	}
	if size, err = f.Size(); err != nil {
		return nil, 0, fmt.Errorf("size of %s: %w", s.name(), err)
	}
	if size < syncedBytes {
		return nil, 0, &CorruptionError{File: s.name(), Pos: size, What: fmt.Sprintf("segment is truncated; %d bytes were synced", syncedBytes)}
	}
	return f, size, nil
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

// overwriteActiveIndex moves as many pending entries to the active segment's index as fit in its present size. The
// file then rarely needs a truncation, which frees blocks and may wait for the device.
func (r *recovery) overwriteActiveIndex(v *logState) error {
	_, size, err := v.active.openIndexWithSize()
	n := min(size/indexEntrySize-v.entriesOnFile, int64(len(v.pendingEntries)))
	if err != nil || n <= 0 {
		return err
	}
	switch err := r.files.writeIndex(v.active, v.entriesOnFile, v.pendingEntries[:n]); {
	case err == nil:
		v.entriesOnFile += n
		v.pendingEntries = slices.Clone(v.pendingEntries[n:])
	case !errors.Is(err, ErrNoSpace): // on a full disk the entries stay pending
		return err
	}
	return nil
}

func (s *segment) openIndexWithSize() (f vfs.File, size int64, err error) {
	if f, err = s.openIndex(); err != nil {
		return nil, 0, err
	}
	if size, err = f.Size(); err != nil {
		return nil, 0, fmt.Errorf("size of %s: %w", s.indexName(), err)
	}
	return f, size, nil
}

// reconcileIndex makes an index file hold exactly the entries that want describes: it keeps the first want.onFile
// entries, and want.entries follow. If the file has too few, it rebuilds the index from the segment. exists
// says whether the file is present.
func (r *recovery) reconcileIndex(p segmentView, want indexState, exists bool) error {
	seg := p.seg
	wantBytes := (want.onFile + int64(len(want.entries))) * indexEntrySize
	// Remove the file only if the index is to be empty. Any other file is reused, because a full disk may
	// have no space for a new one.
	if exists && wantBytes == 0 {
		if err := r.removeIndex(seg); err != nil {
			return err
		}
		exists = false
	}
	short := !exists && want.onFile > 0
	if exists {
		f, size, err := seg.openIndexWithSize()
		if err != nil {
			return err
		}
		short = size < want.onFile*indexEntrySize
		if size > wantBytes {
			if err := f.Truncate(wantBytes); err != nil {
				return fmt.Errorf("truncate %s: %w", seg.indexName(), err)
			}
			r.files.markDirty(seg)
		}
	}
	if !short {
		return r.files.writeIndex(seg, want.onFile, want.entries)
	}
	assert.Reached("storage: index rebuilt at recovery")
	entries, err := p.rebuildEntries(p.indexedEnd())
	if err != nil {
		return err
	}
	if exists {
		if err := r.removeIndex(seg); err != nil {
			return err
		}
	}
	return r.files.writeIndex(seg, 0, entries)
}

// removeIndex removes a segment's index file, so that the next write creates one.
func (r *recovery) removeIndex(seg *segment) error {
	if err := r.set.fs.Remove(seg.indexName()); err != nil {
		return fmt.Errorf("remove %s: %w", seg.indexName(), err)
	}
	if f := seg.index.Swap(nil); f != nil {
		return (*f).Close()
	}
	return nil
}

// removeOrphans removes the files that belong to no log. Those that the journal still refers to are
// left to the next checkpoint, and those of a corrupt log are kept with it.
func (r *recovery) removeOrphans(names []string, wanted map[string]bool) error {
	// A generation is in use if a file has it, or a log's segment, whose file may be missing.
	for _, l := range r.logs { //pawl:unordered a maximum
		for _, seg := range l.state.sealed {
			r.generations.observe(seg.generation)
		}
	}
	for _, name := range names {
		id, baseOffset, generation, _, ok := parseSegmentName(name)
		r.generations.observe(generation)
		path := logsDir + "/" + name
		if !ok || wanted[path] {
			continue
		}
		l := r.logs[id]
		if l != nil && l.state.damage != nil && l.keepsStrayFile(baseOffset) {
			r.files.strayFiles[id] = append(r.files.strayFiles[id], path)
			continue
		}
		if r.extentFiles[path] {
			// After another crash, replay would read the file again.
			r.files.obsolete = append(r.files.obsolete, obsoleteFile{name: path, neededUntil: firstCheckpoint})
			continue
		}
		assert.Reached("storage: leftover file removed")
		r.files.logsDirDirty = true
		if err := r.set.fs.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("remove %s: %w", name, err)
		}
	}
	// The removals must be durable, and so must those of a process that was killed before this sync. A deleted log's id
	// may be used again with generation 0, so its old segments would look newer than the new ones. A discarded
	// segment's offsets are used again too.
	if r.firstStart {
		return nil
	}
	return syncDirs(r.set.fs, logsDir)
}

// recoverReuse removes the spare files and the markers that the previous process has left. names lists the logs
// directory, and wanted has the files that belong to a log. Recovery has truncated those to their sizes.
func (r *recovery) recoverReuse(names []string, wanted map[string]bool) (err error) {
	var markers []string
	var reused []vfs.File
	defer func() { err = errors.Join(err, closeFiles(reused)) }()
	for _, name := range names {
		path := logsDir + "/" + name
		if isSpareName(name) {
			// Freeing the space takes time, so it is left to the first checkpoint.
			r.files.obsolete = append(r.files.obsolete, obsoleteFile{name: path})
			r.spares++
		}
		key, _, ok := parseMarkerName(name)
		if !ok {
			continue
		}
		assert.Reached("storage: reused file found at recovery")
		file := r.set.newSegment(key.log, record.Offset(key.base), key.generation).name()
		l := r.logs[key.log]
		logIsCorrupt := l != nil && l.state.damage != nil && !l.state.incomplete
		switch {
		case logIsCorrupt || slices.Contains(r.files.strayFiles[key.log], file):
			// The file keeps its stale tail, so the marker joins strayFiles, the files that are kept for a salvage.
			r.files.strayFiles[key.log] = append(r.files.strayFiles[key.log], path)
			continue
		case !wanted[file] && !r.extentFiles[file]:
			// removeOrphans has removed the file.
		case !wanted[file]:
			// The journal refers to batches in the file (extentFiles), so a replay after another crash would need it.
			// The file stays, with its stale tail and its marker, until the first checkpoint.
			r.files.obsolete = append(r.files.obsolete, obsoleteFile{name: path, neededUntil: firstCheckpoint})
			continue
		default:
			// Recovery has cut off the stale tail. That must be durable before the marker is removed.
			if f, err := r.set.fs.Open(file); err == nil {
				reused = append(reused, f)
			} else if !errors.Is(err, fs.ErrNotExist) {
				return fmt.Errorf("open %s: %w", file, err)
			}
		}
		markers = append(markers, path)
	}
	if err := r.syncSegments(reused); err != nil {
		return err
	}
	return r.set.removeMarkers(markers)
}

func closeFiles(files []vfs.File) (err error) {
	for _, f := range files {
		err = errors.Join(err, f.Close())
	}
	return err
}
