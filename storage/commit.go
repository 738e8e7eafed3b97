package storage

// This file stages a commit group, which is the first step of Store.Begin. Staging does no I/O. It sorts
// the group's writes into one stage for each log, and works out which segments the batches go to and what
// the log's next state is. The file also has undo, which removes the written bytes of a group that hits a
// full disk.

import (
	"errors"
	"fmt"

	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// Committed is the result of one Write.
type Committed struct {
	View View // the log after the group
	Err  error
}

// A stage holds the changes of one commit group to one log. Its batches are in offset order. pieces divides
// them by the segment that they go to, and sealed lists the segments that the group rolls on the way.
type stage struct {
	log     *Log      // the log, whose view becomes next once the group is written
	prev    *logState // the log before the group
	next    *logState // the log after the group
	isNew   bool      // the group creates the log
	durable bool      // some write of the log must be durable
	journal bool      // some write of the log does not have SkipJournal
	bytes   int64     // total size of batches
	batches []record.Batch
	pieces  []piece
	sealed  []sealedSegment
	// earlier lists the segments in which previous groups have left batches that are neither synced nor
	// copied to the journal. They are synced with this group.
	earlier []*segment
}

// A piece is the consecutive batches of a stage that go to one segment.
type piece struct {
	seg      *segment
	pos      int64 // byte position of the first batch in seg
	from, to int   // indexes into stage.batches
	bytes    int64
	file     vfs.File
	// copy is the space in the piece's journal record that receives a copy of the batches. It is nil if the
	// record holds only their position in the segment, as for a large append.
	copy []byte
}

// A sealedSegment is a segment that the commit group rolls, with the entries that its index file
// still lacks, starting at entry number at.
type sealedSegment struct {
	seg     *segment
	at      int64
	entries []indexEntry
}

// Commit appends writes as one commit group. It syncs the segments of all large appends together,
// and then the journal once. Writes to one log are appended in order.
//
// On ErrNoSpace nothing was appended to any log. ErrNotNext affects only its own write. Any other
// error, except a *DamageError, fails the store permanently.
func (s *Store) Commit(writes []Write) []Committed {
	g := s.Begin(writes)
	g.SyncSegments()
	return g.Finish()
}

// stageWrite adds a write to its log's stage and returns the stage's position in stages, the group's list.
// index is the group's lookup table for that list; see stageOf. stageWrite rejects a write that does not
// start at the log end offset.
func (s *Store) stageWrite(stages *[]stage, index *map[LogID]int, w *Write) (int, error) {
	i, err := s.stageOf(stages, index, w)
	if err != nil {
		return 0, err
	}
	st := &(*stages)[i]
	end := st.next.end
	if st.isNew && len(st.batches) == 0 { // the first append sets the log start offset
		end = w.Batches[0].BaseOffset()
		// An earlier append that should have created this log may have hit a full disk, with this one
		// already queued behind it. Accepting this one would create the log without the earlier offsets.
		if at, ok := s.failedFirstAppends[w.Log]; ok && at != end {
			assert.Reached("storage: append to a new log behind one that hit a full disk")
			return 0, fmt.Errorf("append offset %d to log %s with start offset %d: %w", end, w.Log, at, ErrNotNext)
		}
		st.next = newLogState(s.newSegment(w.Log, end, s.deletedGenerations[w.Log]))
		st.log.snapshotEnd = end
	}
	for _, b := range w.Batches {
		if b.BaseOffset() != end {
			assert.Reached("storage: append not at the log end")
			return 0, fmt.Errorf("append offset %d to log %s with end offset %d: %w", b.BaseOffset(), w.Log, end, ErrNotNext)
		}
		end = b.NextOffset()
	}
	n := st.next
	// If the batches were copied from a compacted log, such as the leader's, records are missing from them.
	// This log's compaction state must record that. The last argument says whether this log was empty.
	n.compaction = n.compaction.Extended(w.Source, n.end, end, n.start == n.end)
	st.durable = st.durable || !w.PageCache
	st.journal = st.journal || !w.SkipJournal
	for _, b := range w.Batches {
		if w.AppendTime != record.NoTimestamp {
			b.SetLogAppendTime(w.AppendTime)
		}
		if assert.Slow {
			_, rest, err := record.Cut(b)
			assert.That(err == nil && len(rest) == 0, "storage: append of a malformed batch")
		}
		s.stageBatch(st, b, w)
	}
	return i, nil
}

// stageOf returns the position in stages of the stage for a write's log, adding one if necessary. It fails
// if the log is corrupt. *index maps log ids to positions; it is nil until there are enough stages to need
// it.
func (s *Store) stageOf(stages *[]stage, index *map[LogID]int, w *Write) (int, error) {
	const few = 8 // up to this many stages, a linear search is cheaper than a map
	all := *stages
	if *index == nil {
		for i := range all {
			if all[i].next.log == w.Log {
				return i, nil
			}
		}
		if len(all) == few {
			*index = make(map[LogID]int, 64)
			for i := range all {
				(*index)[all[i].next.log] = i
			}
		}
	} else if i, ok := (*index)[w.Log]; ok {
		return i, nil
	}
	l := s.logs[w.Log]
	if l != nil && l.view.damage != nil {
		return 0, l.view.damage
	}
	// Reuse the stage of an earlier group if there is one, for the capacity of its slices.
	if len(all) < cap(all) {
		all = all[:len(all)+1]
	} else {
		all = append(all, stage{})
	}
	st := &all[len(all)-1]
	*st = stage{log: l, batches: st.batches[:0], pieces: st.pieces[:0], sealed: st.sealed[:0]}
	if l == nil {
		// This state is a placeholder until stageWrite knows the log's first offset.
		st.next, st.isNew = newLogState(s.newSegment(w.Log, 0, 0)), true
		st.log = &Log{view: st.next}
	} else {
		copied := *l.view
		st.next = &copied
	}
	st.prev = st.log.view
	*stages = all
	if *index != nil {
		(*index)[w.Log] = len(all) - 1
	}
	return len(all) - 1, nil
}

// stageBatch adds a batch to a stage. It first rolls the active segment if that is too large or too old.
func (s *Store) stageBatch(st *stage, b record.Batch, w *Write) {
	n := st.next
	if n.full(b, w.SegmentBytes) || n.aged(b, w) {
		old, at := n.active, n.indexed
		entries := n.roll(s.newSegment(n.log, n.end, n.generation))
		st.sealed = append(st.sealed, sealedSegment{old, at, entries})
	}
	if k := len(st.pieces); k == 0 || st.pieces[k-1].seg != n.active {
		st.pieces = append(st.pieces, piece{seg: n.active, pos: n.size, from: len(st.batches), to: len(st.batches)})
	}
	n.add(b, n.active.interval)
	// Record the time of the append in the segment, for retention and time-based rolling.
	n.times.stamp(w.Now)
	st.batches = append(st.batches, b)
	p := &st.pieces[len(st.pieces)-1]
	p.to++
	p.bytes += int64(len(b))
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

func writeSegment(f vfs.File, g *segment, b []byte, pos int64) error {
	if _, err := f.WriteAt(b, pos); err != nil {
		return fmt.Errorf("write %s at %d: %w", g.name(), pos, err)
	}
	return nil
}

// undo removes the bytes that a group's stages have written. No journal record refers to them, so
// the removal need not be durable.
func (s *Store) undo(stages []stage) error {
	for i := range stages {
		st := &stages[i]
		v := st.prev
		for _, p := range st.pieces {
			// The segment that was active before the group returns to its old size. The group has created
			// any other, so that one is removed.
			keep, entries := int64(0), int64(0)
			if p.seg == v.active {
				keep, entries = v.size, v.indexed
			}
			if err := s.restoreSize(p.seg, keep, entries); err != nil {
				return err
			}
		}
		// If the first batch caused a roll, the old active segment has no piece, but its index may have
		// grown.
		for _, c := range st.sealed {
			if c.seg == v.active {
				if err := s.restoreSize(c.seg, v.size, v.indexed); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// restoreSize truncates a segment to size bytes and its index to that many entries. It removes a file that
// would become empty.
func (s *Store) restoreSize(g *segment, size, entries int64) error {
	if f := g.file.Load(); f != nil {
		if size == 0 {
			if err := s.fs.Remove(g.name()); err != nil {
				return fmt.Errorf("remove %s: %w", g.name(), err)
			}
			g.file.Store(nil)
		} else if err := (*f).Truncate(size); err != nil {
			return fmt.Errorf("truncate %s: %w", g.name(), err)
		}
	}
	f := g.index.Load()
	if f == nil {
		return nil
	}
	if entries == 0 {
		if err := s.fs.Remove(g.indexName()); err != nil {
			return fmt.Errorf("remove %s: %w", g.indexName(), err)
		}
		g.index.Store(nil)
	} else if err := (*f).Truncate(entries * entrySize); err != nil {
		return fmt.Errorf("truncate %s: %w", g.indexName(), err)
	}
	return nil
}
