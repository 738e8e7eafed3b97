package storage

import (
	"errors"
	"fmt"

	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// Committed is the result of one Write.
type Committed struct {
	View View // the log after the group
	Err  error
}

// A logStage holds the changes of one commit group to one log. Its batches are in offset order. segmentWrites divides
// them by the segment that they go to, and sealed lists the segments that the group rolls on the way.
type logStage struct {
	log               *Log      // the log, whose state becomes next once the group is written
	prev              *logState // the log before the group
	next              *logState // the log after the group
	isNew             bool      // the group creates the log
	durable           bool      // some write of the log must be durable
	needsJournalCopy  bool      // some write of the log does not have SkipJournal
	waitsForWriteBack bool      // some write of the log has WriteBack
	bytes             int64     // total size of batches
	batches           []record.Batch
	segmentWrites     []segmentWrite
	sealed            []sealedSegment
	// earlierUnsynced lists the segments in which previous groups have left batches that are neither synced nor
	// copied to the journal. They are synced with this group.
	earlierUnsynced []*segment
}

// A segmentWrite is the consecutive batches of a stage that go to one segment.
type segmentWrite struct {
	seg      *segment
	pos      int64 // byte position of the first batch in seg
	from, to int   // indexes into logStage.batches
	bytes    int64
	file     vfs.File
	// journalCopy is the space in the journal record that receives a copy of the batches. It is nil if the
	// record holds only their position in the segment, as for a large append.
	journalCopy []byte
}

// A sealedSegment is a segment that the commit group rolls, with the entries that its index file
// still lacks, starting at entry number firstEntry.
type sealedSegment struct {
	seg        *segment
	firstEntry int64
	entries    []indexEntry
}

// Commit appends writes as one commit group. It syncs the segments of all large appends together,
// and then the journal once. Writes to one log are appended in order.
//
// On ErrNoSpace nothing was appended to any log. ErrNotNext affects only its own write. Any other
// error, except a *CorruptionError, fails the store permanently.
func (lw *logWriter) Commit(writes []Write) []Committed {
	g := lw.Begin(writes)
	g.SyncSegments()
	return g.Finish()
}

// stageWrite adds a write to its log's stage, without I/O, and returns the stage's position in g.stages. It rejects a
// write that does not start at the log end offset.
func (g *Group) stageWrite(index *map[LogID]int, w *Write) (int, error) {
	i, err := g.stageOf(index, w)
	if err != nil {
		return 0, err
	}
	st := &g.stages[i]
	end := st.next.end
	if st.isNew && len(st.batches) == 0 { // the first append sets the log start offset
		end = w.Batches[0].BaseOffset()
		// An earlier append that should have created this log may have hit a full disk, with this one
		// already queued behind it. Accepting this one would create the log without the earlier offsets.
		if start, ok := g.writer.failedFirstAppends[w.Log]; ok && start != end {
			assert.Reached("storage: append to a new log behind one that hit a full disk")
			return 0, fmt.Errorf("append offset %d to log %s with start offset %d: %w", end, w.Log, start, ErrNotNext)
		}
		st.next = newLogState(g.writer.newSegment(w.Log, end, g.writer.deletedGenerations[w.Log]))
		st.log.snapshotEnd = end
	}
	for _, b := range w.Batches {
		if b.BaseOffset() != end {
			assert.Reached("storage: append not at the log end")
			return 0, fmt.Errorf("append offset %d to log %s with end offset %d: %w", b.BaseOffset(), w.Log, end, ErrNotNext)
		}
		end = b.NextOffset()
	}
	state := st.next
	// If the batches were copied from a compacted log, such as the leader's, records are missing from them.
	// This log's compaction state must record that.
	wasEmpty := state.start == state.end
	state.compaction = state.compaction.Extended(w.Source, state.end, end, wasEmpty)
	st.durable = st.durable || !w.PageCache
	st.needsJournalCopy = st.needsJournalCopy || !w.SkipJournal
	st.waitsForWriteBack = st.waitsForWriteBack || w.WriteBack
	for _, b := range w.Batches {
		if w.AppendTime != record.NoTimestamp {
			b.SetLogAppendTime(w.AppendTime)
		}
		if assert.Slow {
			_, rest, err := record.Cut(b)
			assert.That(err == nil && len(rest) == 0, "storage: append of a malformed batch")
		}
		st.addBatch(b, w)
	}
	return i, nil
}

// stageOf returns the position of the stage for a write's log, adding one if necessary. It fails if the log is
// corrupt. *index maps log ids to positions; it is nil until there are enough stages to need it.
func (g *Group) stageOf(index *map[LogID]int, w *Write) (int, error) {
	const maxLinearSearch = 8 // up to this many stages, a linear search is cheaper than a map
	all := g.stages
	if *index == nil {
		for i := range all {
			if all[i].next.logID() == w.Log {
				return i, nil
			}
		}
		if len(all) == maxLinearSearch {
			*index = make(map[LogID]int, 64)
			for i := range all {
				(*index)[all[i].next.logID()] = i
			}
		}
	} else if i, ok := (*index)[w.Log]; ok {
		return i, nil
	}
	l := g.writer.logs[w.Log]
	if l != nil && l.state.damage != nil {
		return 0, l.state.damage
	}
	// Reuse the stage of an earlier group if there is one, for the capacity of its slices.
	if len(all) < cap(all) {
		all = all[:len(all)+1]
	} else {
		all = append(all, logStage{})
	}
	st := &all[len(all)-1]
	*st = logStage{log: l, batches: st.batches[:0], segmentWrites: st.segmentWrites[:0], sealed: st.sealed[:0]}
	if l == nil {
		// This state is a placeholder until stageWrite knows the log's first offset.
		st.next = newLogState(g.writer.newSegment(w.Log, 0, 0))
		st.isNew = true
		st.log = &Log{state: st.next}
	} else {
		copied := *l.state
		st.next = &copied
	}
	st.prev = st.log.state
	g.stages = all
	if *index != nil {
		(*index)[w.Log] = len(all) - 1
	}
	return len(all) - 1, nil
}

// addBatch first rolls the active segment if that is too large or too old, or if b would look like its stale tail.
func (st *logStage) addBatch(b record.Batch, w *Write) {
	state := st.next
	looksStale := state.active.reused.rejects(b)
	if looksStale {
		assert.Reached("storage: reused file rolled for an old timestamp")
	}
	if looksStale || state.rollsBySize(b, w.SegmentBytes) || state.rollsByTime(b, w) {
		sealed := sealedSegment{seg: state.active, firstEntry: state.entriesOnFile}
		sealed.entries = state.rollAtEnd()
		st.sealed = append(st.sealed, sealed)
	}
	if n := len(st.segmentWrites); n == 0 || st.segmentWrites[n-1].seg != state.active {
		st.segmentWrites = append(st.segmentWrites, segmentWrite{
			seg:  state.active,
			pos:  state.size,
			from: len(st.batches),
			to:   len(st.batches),
		})
	}
	state.addBatch(b, state.active.indexInterval)
	state.times.fillUnknown(w.Now)
	st.batches = append(st.batches, b)
	last := &st.segmentWrites[len(st.segmentWrites)-1]
	last.to++
	last.bytes += int64(len(b))
	st.bytes += int64(len(b))
}

// hideNoSpace returns an error that no longer matches ErrNoSpace, for steps at which a full disk is
// fatal.
func hideNoSpace(err error) error {
	if errors.Is(err, ErrNoSpace) {
		return errors.New(err.Error())
	}
	return err
}

func writeSegment(f vfs.File, seg *segment, b []byte, pos int64) error {
	if _, err := f.WriteAt(b, pos); err != nil {
		return fmt.Errorf("write %s at %d: %w", seg.name(), pos, err)
	}
	return nil
}

// undoWrites removes the bytes that a group's stages have written. No journal record refers to them, so
// the removal need not be durable.
func (sf *segmentFiles) undoWrites(stages []logStage) error {
	for i := range stages {
		st := &stages[i]
		prev := st.prev
		for _, w := range st.segmentWrites {
			// The segment that was active before the group returns to its old size. The group has created
			// any other, so that one is removed.
			size, entries := int64(0), int64(0)
			if w.seg == prev.active {
				size, entries = prev.size, prev.entriesOnFile
			}
			if err := sf.restoreSize(w.seg, size, entries); err != nil {
				return err
			}
		}
		// If the first batch caused a roll, the old active segment has no segmentWrite, but its index may have
		// grown.
		for _, sealed := range st.sealed {
			if sealed.seg == prev.active {
				if err := sf.restoreSize(sealed.seg, prev.size, prev.entriesOnFile); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// restoreSize truncates a segment to size bytes and its index to that many entries. It removes a file that
// would become empty.
func (sf *segmentFiles) restoreSize(seg *segment, size, entries int64) error {
	if f := seg.file.Load(); f != nil {
		if size == 0 {
			if err := sf.fs.Remove(seg.name()); err != nil {
				return fmt.Errorf("remove %s: %w", seg.name(), err)
			}
			seg.file.Store(nil)
		} else if err := seg.reused.truncate(*f, size); err != nil {
			return fmt.Errorf("truncate %s: %w", seg.name(), err)
		}
	}
	if r := seg.reused; r != nil && size == 0 {
		seg.reused = nil
		if err := sf.reuse.finishReuse([]*reusedFile{r}); err != nil {
			return err
		}
	}
	f := seg.index.Load()
	if f == nil {
		return nil
	}
	if entries == 0 {
		if err := sf.fs.Remove(seg.indexName()); err != nil {
			return fmt.Errorf("remove %s: %w", seg.indexName(), err)
		}
		seg.index.Store(nil)
	} else if err := (*f).Truncate(entries * indexEntrySize); err != nil {
		return fmt.Errorf("truncate %s: %w", seg.indexName(), err)
	}
	return nil
}
