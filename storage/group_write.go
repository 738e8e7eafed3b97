package storage

import (
	"errors"
	"sync"

	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/internal/journal"
	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/storage/vfs"
)

const (
	// minWorkerBytes is the least work for which another goroutine writes segments.
	minWorkerBytes = 512 << 10
	// writeCallBytes is the cost of a write call, expressed as bytes copied in the same time.
	writeCallBytes = 16 << 10
	// maxJoinBytes is the size up to which batches are joined for one write.
	maxJoinBytes = 256 << 10
)

var joinBuffers = sync.Pool{New: func() any { return new([maxJoinBytes]byte) }}

// recordKind returns the kind of the stage's journal records. largeBytes is Config.LargeAppend.
func (st *logStage) recordKind(largeBytes int64) byte {
	switch {
	case !st.durable && !st.needsJournalCopy:
		return kindUnsynced
	case st.durable && st.bytes >= largeBytes:
		return kindExtent
	}
	return kindBatches
}

// journalBytes is the size of the stage's journal records: one for each segmentWrite, and one more if the log's
// compaction state changes.
func (st *logStage) journalBytes(largeBytes int64) (n int) {
	if st.recordKind(largeBytes) == kindBatches {
		n = int(st.bytes) + len(st.segmentWrites)*(posHeaderSize+journal.RecordOverhead)
	} else {
		n = len(st.segmentWrites) * (extentSize + journal.RecordOverhead)
	}
	if st.next.compaction != st.prev.compaction {
		n += compactionSize + journal.RecordOverhead
	}
	return n
}

// write writes the stages to their segments and drafts the journal records, and syncs nothing. It sets g.empty if
// there is nothing to write. On ErrNoSpace it removes what it has written; any other error fails the store.
func (g *Group) write(writes []Write) error {
	size := 0
	g.empty = true
	for i := range g.stages {
		g.empty = g.empty && len(g.stages[i].segmentWrites) == 0
		size += g.stages[i].journalBytes(g.writer.cfg.LargeAppend)
	}
	if g.empty {
		return nil
	}
	for i := range writes {
		size += len(writes[i].Watermarks) * (watermarkSize + journal.RecordOverhead)
	}
	g.draft.Begin(size) // enough for all records, so the slices that Add returns stay valid
	err := g.writeStages()
	if err == nil {
		return nil
	}
	if errors.Is(err, ErrNoSpace) {
		assert.Reached("storage: commit group found no space")
		if undoErr := g.writer.files.undoWrites(g.stages); undoErr != nil {
			return g.writer.fail(undoErr)
		}
	}
	return g.writer.failUnlessFull(err)
}

// writeStages drafts the journal records of each stage, writes the batches, and then writes the indexes.
// Only the second step runs in parallel for different logs, because the others change the store.
func (g *Group) writeStages() error {
	if err := g.writer.files.reuseSpares(g.stages); err != nil {
		return err
	}
	workBytes := int64(0)
	for i := range g.stages {
		if err := g.draftStage(&g.stages[i]); err != nil {
			return err
		}
		workBytes += g.stages[i].bytes + writeCallBytes
	}
	if err := vfs.ForEach(g.writer.fs, len(g.stages), int(workBytes/minWorkerBytes), g.writeStage); err != nil {
		return err
	}
	for i := range g.stages {
		if err := g.writer.files.writeStageIndexes(&g.stages[i]); err != nil {
			return err
		}
	}
	g.backlogs = g.writer.files.writeBehind.takeDue()
	// A newly created segment survives a crash only if its directory entry is synced too. So a group that
	// syncs any segment also syncs the logs directory, if files were created since its last sync.
	if len(g.filesToSync) > 0 && g.writer.files.logsDirDirty {
		g.syncDir = true
		g.writer.files.logsDirDirty = false
	}
	return nil
}

// draftStage opens the segment files of a stage, adds the stage's records to g.draft, and adds to g.filesToSync
// the files to sync before those records are journaled.
func (g *Group) draftStage(st *logStage) error {
	kind := st.recordKind(g.writer.cfg.LargeAppend)
	// If a crash lost the log's earlier unsynced extents but kept this append, the log would have a hole.
	if kind != kindUnsynced && len(st.segmentWrites) > 0 {
		st.earlierUnsynced = g.writer.unsyncedSegments(st.prev, st.prev.end)
		files, err := filesOf(st.earlierUnsynced)
		if err != nil {
			return err
		}
		g.filesToSync = append(g.filesToSync, files...)
	}
	for i := range st.segmentWrites {
		w := &st.segmentWrites[i]
		if err := g.writer.files.openSegmentWrite(w); err != nil {
			return err
		}
		start := segmentPos{log: st.next.logID(), base: w.seg.base, generation: w.seg.generation, pos: w.pos}
		if kind == kindBatches {
			rec := g.draft.Add(posHeaderSize + int(w.bytes))
			header := journalRecord{kind: kindBatches, segmentPos: start}
			header.appendTo(rec[:0])
			// Only reserve the space. segmentWrite.write copies the batches into it.
			w.journalCopy = rec[posHeaderSize:]
			g.writer.files.writeBehind.add(w.seg, w.pos, w.bytes)
			continue
		}
		if kind == kindExtent {
			g.filesToSync = append(g.filesToSync, w.file)
		} else if st.waitsForWriteBack {
			g.writeBacks = append(g.writeBacks, Region{Log: start.log, File: w.file, Pos: w.pos, Len: w.bytes})
		}
		// Recovery reads an extent's batches from the segment. Even if the log drops the segment, its file
		// must therefore stay until the next checkpoint to begin has superseded this record.
		w.seg.neededUntil = g.writer.lastBegun + 1
		batches := st.batches[w.from:w.to]
		r := journalRecord{kind: kind, segmentPos: start, extentBytes: w.bytes, firstOffset: batches[0].BaseOffset(),
			offset: batches[len(batches)-1].NextOffset(), headersCRC: headersChecksum(batches)}
		r.appendTo(g.draft.Add(extentSize)[:0])
	}
	if c := st.next.compaction; c != st.prev.compaction {
		r := journalRecord{kind: kindCompaction, segmentPos: segmentPos{log: st.next.logID()}, compaction: c}
		r.appendTo(g.draft.Add(compactionSize)[:0])
	}
	return nil
}

// needsFile reports whether the write begins a segment that has no file yet.
func (w *segmentWrite) needsFile() bool { return w.pos == 0 && w.seg.file.Load() == nil }

// openSegmentWrite opens or creates the file of a segmentWrite, which the next checkpoint will sync.
func (sf *segmentFiles) openSegmentWrite(w *segmentWrite) (err error) {
	if w.needsFile() {
		f, err := sf.createFile(w.seg.name())
		if err != nil {
			return err
		}
		w.seg.file.Store(f)
	}
	if w.file, err = w.seg.open(); err == nil {
		sf.markDirty(w.seg)
	}
	return err
}

// writeStage writes the batches of one stage. It may run concurrently for different stages.
func (g *Group) writeStage(i int) error {
	st := &g.stages[i]
	for _, w := range st.segmentWrites {
		if err := w.write(st.batches[w.from:w.to]); err != nil {
			return err
		}
		// Let the disk work on a large append while the other logs are written.
		isLarge := st.durable && w.journalCopy == nil
		if st.waitsForWriteBack || isLarge && len(g.stages) > 1 {
			vfs.StartWriteBack(w.file, w.pos, w.bytes)
		}
	}
	return nil
}

// write writes batches to the segment. For a kindBatches record it first assembles them in w.journalCopy,
// the space that draftStage has reserved in the record, and writes the segment from there. Otherwise it
// joins small batches in a buffer, to save write calls.
func (w *segmentWrite) write(batches []record.Batch) error {
	if w.journalCopy != nil {
		joinBatches(w.journalCopy[:0], batches)
		return w.append(w.journalCopy, w.pos)
	}
	buf := joinBuffers.Get().(*[maxJoinBytes]byte)
	defer joinBuffers.Put(buf)
	for pos := w.pos; len(batches) > 0; {
		chunk, n := []byte(batches[0]), 1
		if len(batches) > 1 && len(chunk)+len(batches[1]) <= maxJoinBytes {
			chunk, n = joinBatches(buf[:0], batches)
		}
		if err := w.append(chunk, pos); err != nil {
			return err
		}
		pos += int64(len(chunk))
		batches = batches[n:]
	}
	return nil
}

// append writes b at pos, the segment's end.
func (w *segmentWrite) append(b []byte, pos int64) error {
	if r := w.seg.reused; r != nil {
		return r.append(w.file, b, pos)
	}
	return writeSegment(w.file, w.seg, b, pos)
}

// joinBatches appends the first n batches to buf: as many as its capacity holds.
func joinBatches(buf []byte, batches []record.Batch) (joined []byte, n int) {
	for ; n < len(batches) && len(batches[n]) <= cap(buf)-len(buf); n++ {
		buf = append(buf, batches[n]...)
	}
	return buf, n
}

// writeStageIndexes writes the remaining index entries of the segments that the stage has sealed. The active
// segment's new entries stay in memory until there are maxPendingEntries of them, to save write calls.
func (sf *segmentFiles) writeStageIndexes(st *logStage) error {
	for _, sealed := range st.sealed {
		if err := sf.writeIndex(sealed.seg, sealed.firstEntry, sealed.entries); err != nil {
			return err
		}
	}
	if state := st.next; len(state.pendingEntries) >= maxPendingEntries {
		if err := sf.writeIndex(state.active, state.entriesOnFile, state.pendingEntries); err != nil {
			return err
		}
		state.entriesOnFile += int64(len(state.pendingEntries))
		state.pendingEntries = nil
	}
	return nil
}
