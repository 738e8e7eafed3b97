package storage

// This file is the writing step of Store.Begin. The commit group arrives as stages, one for each log, and
// each stage has one segmentWrite for each segment that it appends to. Group.write puts the batches
// in their segments, and builds the group's journal records in memory (Group.draft). It syncs nothing, but
// lists in Group.filesToSync the segment files that must be synced before those records are journaled.
//
// The journal record of a segmentWrite has one of three kinds:
//   - kindBatches holds a copy of the batches, so the journal's sync makes them durable. This is the usual
//     kind.
//   - kindExtent holds only their position in the segment, which is called an extent. The segment must be
//     synced first, but a large append is not written twice.
//   - kindUnsynced is an extent whose segment is not synced, so a power failure may lose the batches.
//
// A stage's prev and next are the state of its log before and after the group.

import (
	"errors"
	"sync"

	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/journal"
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

// recordKind returns the kind of the stage's journal records. It is kindUnsynced only if every write may be
// acknowledged without a sync (Write.PageCache) and needs no copy in the journal (Write.SkipJournal). largeBytes is
// Config.LargeAppend.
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

// write writes the stages to their segments and builds the group's journal records in g.draft. It sets
// g.empty if there is nothing to write. On ErrNoSpace it removes what it has written; any other error fails
// the store.
func (g *Group) write() error {
	size := 0
	g.empty = true
	for i := range g.stages {
		g.empty = g.empty && len(g.stages[i].segmentWrites) == 0
		size += g.stages[i].journalBytes(g.store.cfg.LargeAppend)
	}
	if g.empty {
		return nil
	}
	g.draft.Begin(size) // exact, so the slices that Add returns stay valid
	err := g.store.writeStages(g)
	if err == nil {
		return nil
	}
	if errors.Is(err, ErrNoSpace) {
		assert.Reached("storage: commit group found no space")
		if undoErr := g.store.undoWrites(g.stages); undoErr != nil {
			return g.store.fail(undoErr)
		}
	}
	return g.store.failUnlessFull(err)
}

// writeStages drafts the journal records of each stage, writes the batches, and then writes the indexes.
// Only the second step runs in parallel for different logs, because the others change the store.
func (s *Store) writeStages(g *Group) error {
	workBytes := int64(0)
	for i := range g.stages {
		if err := s.draftStage(g, &g.stages[i]); err != nil {
			return err
		}
		workBytes += g.stages[i].bytes + writeCallBytes
	}
	if err := vfs.ForEach(s.fs, len(g.stages), int(workBytes/minWorkerBytes), g.writeStage); err != nil {
		return err
	}
	for i := range g.stages {
		if err := s.writeStageIndexes(&g.stages[i]); err != nil {
			return err
		}
	}
	// A newly created segment survives a crash only if its directory entry is synced too. So a group that
	// syncs any segment also syncs the logs directory, if files were created since its last sync.
	if len(g.filesToSync) > 0 && s.logsDirDirty {
		g.syncDir = true
		s.logsDirDirty = false
	}
	return nil
}

// draftStage opens the segment files of a stage, adds the stage's records to g.draft, and adds to g.filesToSync
// the files to sync before those records are journaled.
func (s *Store) draftStage(g *Group, st *logStage) error {
	kind := st.recordKind(s.cfg.LargeAppend)
	// Previous groups may have left kindUnsynced batches in this log. If a crash lost those but kept this
	// append, the log would have a hole. So this group syncs their segments too, and st.earlierUnsynced remembers
	// which they are.
	if kind != kindUnsynced && len(st.segmentWrites) > 0 {
		st.earlierUnsynced = s.unsyncedSegments(st.prev, st.prev.end)
		files, err := filesOf(st.earlierUnsynced)
		if err != nil {
			return err
		}
		g.filesToSync = append(g.filesToSync, files...)
	}
	for i := range st.segmentWrites {
		w := &st.segmentWrites[i]
		if err := s.openSegmentWrite(w, st.batches[w.from:w.to]); err != nil {
			return err
		}
		start := segmentPos{log: st.next.log, base: w.seg.base, generation: w.seg.generation, pos: w.pos}
		if kind == kindBatches {
			rec := g.draft.Add(posHeaderSize + int(w.bytes))
			putPosHeader(rec, kindBatches, start)
			// Only reserve the space. segmentWrite.write copies the batches into it.
			w.journalCopy = rec[posHeaderSize:]
			continue
		}
		if kind == kindExtent {
			g.filesToSync = append(g.filesToSync, w.file)
		} else if st.waitsForWriteBack {
			// The append is not synced, but waits until the device has accepted its bytes. That slows the writer to
			// the speed of the disk.
			g.writeBacks = append(g.writeBacks, Region{Log: start.log, File: w.file, Pos: w.pos, Len: w.bytes})
		}
		// Recovery reads an extent's batches from the segment. Even if the log drops the segment, its file
		// must therefore stay until the next checkpoint to begin has superseded this record.
		w.seg.neededUntil = s.lastBegun + 1
		batches := st.batches[w.from:w.to]
		r := journalRecord{kind: kind, segmentPos: start, extentBytes: w.bytes, firstOffset: batches[0].BaseOffset(),
			offset: batches[len(batches)-1].NextOffset(), headersCRC: headersChecksum(batches)}
		copy(g.draft.Add(extentSize), r.encode())
	}
	if c := st.next.compaction; c != st.prev.compaction {
		// Only the newest checkpoint format can store a compaction state, so switch the store to it.
		s.upgraded = true
		r := journalRecord{kind: kindCompaction, segmentPos: segmentPos{log: st.next.log}, compaction: c}
		copy(g.draft.Add(compactionSize), r.encode())
	}
	return nil
}

// openSegmentWrite opens or creates the file of a segmentWrite, which the next checkpoint will sync.
func (s *Store) openSegmentWrite(w *segmentWrite, batches []record.Batch) (err error) {
	if w.pos == 0 && w.seg.file.Load() == nil {
		if err := s.createSegmentFile(w.seg, batches); err != nil {
			return err
		}
	}
	if w.file, err = w.seg.open(); err == nil {
		s.markDirty(w.seg)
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

// append writes b at pos, the segment's end. A segment that overwrites the file of a deleted one is written through
// its reusedFile.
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
func (s *Store) writeStageIndexes(st *logStage) error {
	for _, sealed := range st.sealed {
		if err := s.writeIndex(sealed.seg, sealed.firstEntry, sealed.entries); err != nil {
			return err
		}
	}
	if state := st.next; len(state.pendingEntries) >= maxPendingEntries {
		if err := s.writeIndex(state.active, state.entriesOnFile, state.pendingEntries); err != nil {
			return err
		}
		state.entriesOnFile += int64(len(state.pendingEntries))
		state.pendingEntries = nil
	}
	return nil
}
