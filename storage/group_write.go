package storage

// This file is the writing step of Store.Begin. The commit group arrives as stages, one for each log, and
// each stage is divided into pieces, one for each segment that it appends to. Group.write puts the batches
// in their segments, and builds the group's journal records in memory (Group.draft). It syncs nothing, but
// lists in Group.large the segment files that must be synced before those records are journaled.
//
// The journal record of a piece has one of three kinds:
//   - kindBatches holds a copy of the batches, so the journal's sync makes them durable. This is the usual
//     kind.
//   - kindExtent holds only their position in the segment, which is called an extent. The segment must be
//     synced first, but a large append is not written twice.
//   - kindUnsynced is an extent whose segment is not synced, so a power failure may lose the batches.

import (
	"errors"
	"sync"

	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/journal"
	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/storage/vfs"
)

const (
	// workerBytes is the least work for which another goroutine writes segments.
	workerBytes = 512 << 10
	// writeCallBytes is the cost of a write call, expressed as bytes copied in the same time.
	writeCallBytes = 16 << 10
	// joinBytes is the size up to which batches are joined for one write.
	joinBytes = 256 << 10
)

var joinBuffers = sync.Pool{New: func() any { return new([joinBytes]byte) }}

// kind returns the kind of the stage's journal records. It is kindUnsynced only if every write has both
// PageCache and SkipJournal. largeBytes is Config.LargeAppend.
func (st *stage) kind(largeBytes int64) byte {
	switch {
	case !st.durable && !st.journal:
		return kindUnsynced
	case st.durable && st.bytes >= largeBytes:
		return kindExtent
	}
	return kindBatches
}

// journalBytes is the size of the stage's journal records: one for each piece, and one more if the log's
// compaction state changes.
func (st *stage) journalBytes(largeBytes int64) (n int) {
	if st.kind(largeBytes) == kindBatches {
		n = int(st.bytes) + len(st.pieces)*(placeHead+journal.RecordOverhead)
	} else {
		n = len(st.pieces) * (extentSize + journal.RecordOverhead)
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
		g.empty = g.empty && len(g.stages[i].pieces) == 0
		size += g.stages[i].journalBytes(g.s.cfg.LargeAppend)
	}
	if g.empty {
		return nil
	}
	g.draft.Begin(size) // exact, so the slices that Add returns stay valid
	err := g.s.writeStages(g)
	if err == nil {
		return nil
	}
	if errors.Is(err, ErrNoSpace) {
		assert.Reached("storage: commit group found no space")
		if undo := g.s.undo(g.stages); undo != nil {
			return g.s.fail(undo)
		}
	}
	return g.s.failUnlessFull(err)
}

// writeStages drafts the journal records of each stage, writes the batches, and then writes the indexes.
// Only the second step runs in parallel for different logs, because the others change the store.
func (s *Store) writeStages(g *Group) error {
	work := int64(0)
	for i := range g.stages {
		if err := s.draftStage(g, &g.stages[i]); err != nil {
			return err
		}
		work += g.stages[i].bytes + writeCallBytes
	}
	if err := vfs.ForEach(s.fs, len(g.stages), int(work/workerBytes), g.writeStage); err != nil {
		return err
	}
	for i := range g.stages {
		if err := s.indexStage(&g.stages[i]); err != nil {
			return err
		}
	}
	// A newly created segment survives a crash only if its directory entry is synced too. So a group that
	// syncs any segment also syncs the logs directory, if files were created since its last sync.
	if len(g.large) > 0 && s.logsDirDirty {
		g.syncDir, s.logsDirDirty = true, false
	}
	return nil
}

// draftStage opens the segment files of a stage, adds the stage's records to g.draft, and adds to g.large
// the files to sync before those records are journaled.
func (s *Store) draftStage(g *Group, st *stage) error {
	kind := st.kind(s.cfg.LargeAppend)
	// Previous groups may have left kindUnsynced batches in this log. If a crash lost those but kept this
	// append, the log would have a hole. So this group syncs their segments too, and st.earlier remembers
	// which they are.
	if kind != kindUnsynced && len(st.pieces) > 0 {
		st.earlier = s.unsyncedSegments(st.prev, st.prev.end)
		files, err := filesOf(st.earlier)
		if err != nil {
			return err
		}
		g.large = append(g.large, files...)
	}
	for i := range st.pieces {
		p := &st.pieces[i]
		if err := s.openPiece(p); err != nil {
			return err
		}
		// at is where the piece begins: its log, its segment and the byte position in that.
		at := place{st.next.log, p.seg.base, p.seg.generation, p.pos}
		if kind == kindBatches {
			rec := g.draft.Add(placeHead + int(p.bytes))
			putPlace(rec, kindBatches, at)
			// Only reserve the space. piece.write copies the batches into it.
			p.copy = rec[placeHead:]
			continue
		}
		if kind == kindExtent {
			g.large = append(g.large, p.file)
		}
		// Recovery reads an extent's batches from the segment. Even if the log drops the segment, its file
		// must therefore stay until the next checkpoint to begin has superseded this record.
		p.seg.neededUntil = s.lastBegun + 1
		batches := st.batches[p.from:p.to]
		r := logRecord{kind: kind, place: at, len: p.bytes, first: batches[0].BaseOffset(),
			offset: batches[len(batches)-1].NextOffset(), headers: headersOf(batches)}
		copy(g.draft.Add(extentSize), r.encode())
	}
	if c := st.next.compaction; c != st.prev.compaction {
		// Only the newest checkpoint format can store a compaction state, so switch the store to it.
		s.upgraded = true
		copy(g.draft.Add(compactionSize), logRecord{kind: kindCompaction, place: place{log: st.next.log}, compaction: c}.encode())
	}
	return nil
}

// openPiece opens or creates the file of a piece, which the next checkpoint will sync.
func (s *Store) openPiece(p *piece) (err error) {
	if p.pos == 0 && p.seg.file.Load() == nil {
		f, err := s.create(p.seg.name())
		if err != nil {
			return err
		}
		p.seg.file.Store(f)
	}
	if p.file, err = p.seg.open(); err == nil {
		s.markDirty(p.seg)
	}
	return err
}

// writeStage writes the batches of one stage. It may run concurrently for different stages.
func (g *Group) writeStage(i int) error {
	st := &g.stages[i]
	for _, p := range st.pieces {
		if err := p.write(st.batches[p.from:p.to]); err != nil {
			return err
		}
	}
	return nil
}

// write writes batches to the piece's segment. For a kindBatches record it first assembles them in p.copy,
// the space that draftStage has reserved in the record, and writes the segment from there. Otherwise it
// joins small batches in a buffer, to save write calls.
func (p *piece) write(batches []record.Batch) error {
	if p.copy != nil {
		join(p.copy[:0], batches)
		return writeSegment(p.file, p.seg, p.copy, p.pos)
	}
	buf := joinBuffers.Get().(*[joinBytes]byte)
	defer joinBuffers.Put(buf)
	for pos := p.pos; len(batches) > 0; {
		chunk, n := []byte(batches[0]), 1
		if len(batches) > 1 && len(chunk)+len(batches[1]) <= joinBytes {
			chunk, n = join(buf[:0], batches)
		}
		if err := writeSegment(p.file, p.seg, chunk, pos); err != nil {
			return err
		}
		pos, batches = pos+int64(len(chunk)), batches[n:]
	}
	return nil
}

// join appends the first n batches to buf: as many as its capacity holds.
func join(buf []byte, batches []record.Batch) (joined []byte, n int) {
	for ; n < len(batches) && len(batches[n]) <= cap(buf)-len(buf); n++ {
		buf = append(buf, batches[n]...)
	}
	return buf, n
}

// indexStage writes the remaining index entries of the segments that the stage has sealed. The active
// segment's new entries stay in memory (pending) until there are flushEntries of them, to save write calls.
func (s *Store) indexStage(st *stage) error {
	for _, c := range st.sealed {
		if err := s.writeIndex(c.seg, c.at, c.entries); err != nil {
			return err
		}
	}
	if n := st.next; len(n.pending) >= flushEntries {
		if err := s.writeIndex(n.active, n.indexed, n.pending); err != nil {
			return err
		}
		n.indexed += int64(len(n.pending))
		n.pending = nil
	}
	return nil
}
