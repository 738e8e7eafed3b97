package storage

// This file is the first half of recovery: it applies the journal to the checkpoint, in memory.
//
// A journal record describes an append in one of three ways. A kindBatches record holds a copy of the
// batches. A kindExtent record holds only their position, which is called an extent, so replay must read
// them from the segment; that was synced before the record was written. A kindUnsynced record is an extent
// whose segment was not synced.
//
// If an extent's batches are not in the segment, the log has a hole, and replay skips the log's further
// appends. A hole has one of three outcomes:
//   - A later record truncates the log at or below the hole, which explains why the batches are gone. The
//     log's replay resumes there.
//   - The extent was never synced, so a power failure may have lost it. The log ends before it.
//   - Otherwise recovery takes the log offline.

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"slices"

	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/journal"
	"github.com/pawlbroker/pawl/storage/record"
)

// A replay computes the state of every log from a checkpoint and the journal after it, and then
// makes the files match. It reads the journal twice, so that at most one journal file is in memory
// and no batch is written that a later record truncates.
type replay struct {
	s          *Store
	logs       map[LogID]*replayed
	groups     int64 // journal groups applied
	bytes      int64 // their total size
	hasBatches bool  // the journal has a kindBatches record
	// extents holds the names of the segments that extent records refer to. Another replay needs
	// them, even if they no longer belong to a log.
	extents map[string]bool
	at      journal.Group // the group being applied, or the last one before it
}

// replayed is the state of one log during recovery.
type replayed struct {
	*Log
	// after lists every batch from the offset afterFrom on, for rebuilding producer state. afterFrom is the
	// log end offset at the checkpoint, or lower if the log was truncated since.
	after     []BatchInfo
	afterFrom record.Offset
	// hole is set if an extent's batches are missing or unreadable; view.end is then the offset at which
	// they begin. The next two fields remember records that were skipped because of the hole.
	hole    error
	raised  logRecord       // the last change of the log start offset (kindStart), to apply later
	skipped []record.Offset // base offsets of the segments that compaction or repair wrote (kindReplace)
	// indexes describes the index of each segment that replay has sealed or truncated.
	indexes map[*segment]indexState
	// lostParts lists the segments whose files turn out to be short or missing after the replay, and lost
	// is the error of the first. See markIncomplete.
	lost      error
	lostParts []part

	// tailLost is set if the hole is in an unsynced extent, which a power failure may have lost. The extent
	// begins at the offset lostFrom, in the segment with the base offset lostSegment. The log then ends at
	// lostFrom and is not corrupt. A later record that proves a sync of that segment clears tailLost.
	tailLost              bool
	lostFrom, lostSegment record.Offset
	// unsyncedFrom has the position from which each segment is not known to be synced.
	unsyncedFrom map[segmentKey]int64
}

// An indexState describes what an index must hold: the first onFile entries of its file, followed
// by entries, which the file may lack.
type indexState struct {
	onFile  int64
	entries []indexEntry
}

func newReplay(s *Store, c decodedCheckpoint) *replay {
	r := &replay{s: s, logs: map[LogID]*replayed{}, extents: map[string]bool{}, at: journal.Group{Number: c.last}}
	for _, l := range c.logs {
		s.logs[l.view.log] = l
		r.logs[l.view.log] = &replayed{Log: l, afterFrom: l.view.end, indexes: map[*segment]indexState{}}
	}
	return r
}

// group applies one journal group.
func (r *replay) group(g journal.Group) error {
	previous := r.at.Number
	if r.at = g; g.Number != previous+1 {
		return r.inconsistent(fmt.Sprintf("the checkpoint ends with group %d", previous))
	}
	r.groups++
	r.bytes += g.Size
	for _, b := range g.Records {
		rec, err := decodeRecord(b)
		if err != nil {
			return r.inconsistent(err.Error())
		}
		if err := r.apply(rec); err != nil {
			return err
		}
	}
	return nil
}

// inconsistent returns the error for an intact group that does not follow from the state before it,
// which means that durable data is missing.
func (r *replay) inconsistent(what string) error {
	return &DamageError{File: journalName(r.at.Seq), Pos: r.at.Pos,
		What: fmt.Sprintf("group %d: %s", r.at.Number, what)}
}

// apply applies one journal record to the in-memory state of its log.
func (r *replay) apply(rec logRecord) error {
	l := r.logs[rec.log]
	// The kinds from kindRoll on are written only by a store that uses the newest checkpoint format.
	r.s.upgraded = r.s.upgraded || rec.kind >= kindRoll
	switch {
	case rec.kind == kindDelete && l != nil:
		// If the id is used again, the new log must not reuse the names of this one's files.
		r.s.deletedGenerations[rec.log] = l.view.generation + 1
		delete(r.logs, rec.log)
		delete(r.s.logs, rec.log)
		return nil
	case rec.kind == kindReset:
		r.reset(l, rec)
		return nil
	case l == nil && (rec.kind == kindBatches || rec.isExtent()) && rec.pos == 0:
		// An append at the start of a segment creates an unknown log.
		v := newLogState(r.s.newSegment(rec.log, rec.base, rec.generation))
		l = &replayed{Log: &Log{view: v, snapshotEnd: rec.base}, afterFrom: rec.base, indexes: map[*segment]indexState{}}
		r.logs[rec.log], r.s.logs[rec.log] = l, l.Log
	case l == nil:
		return r.inconsistent("log " + rec.log.String() + " is unknown")
	}
	// A salvage, which rebuilds a corrupt store, marks the logs that may have lost records and so keeps
	// them offline. A later record of such a log means that it was put back in service, so the mark is
	// cleared. A record may also prove that earlier unsynced extents were synced, which is all that a
	// kindSynced is for.
	l.clearMark()
	l.noteSynced(rec)
	switch {
	case rec.kind == kindSynced:
		return nil
	case l.view.damage != nil:
		// The log was already corrupt at the checkpoint. skip only keeps its file generation up to date.
		l.skip(rec)
		return nil
	case rec.kind == kindTruncate:
		return r.truncate(l, rec)
	case rec.kind == kindReplace:
		return r.replace(l, rec)
	case rec.kind == kindCompaction:
		l.view.compaction = rec.compaction
		return nil
	case l.hole != nil:
		// Nothing can be appended after a hole. A new log start offset is saved until it is known where the
		// log ends.
		if rec.kind == kindStart {
			l.raised = rec
		}
		l.skip(rec)
		return nil
	case rec.kind == kindStart:
		l.raise(rec)
		return nil
	}
	return r.grow(l, rec)
}

// grow applies an append or a roll.
func (r *replay) grow(l *replayed, rec logRecord) error {
	v := l.view
	// A record for another segment implies a roll. It must be at the start of a segment that begins at the
	// log end offset, and the segment that it seals must not be empty.
	if v.active.base != rec.base || v.active.generation != rec.generation {
		if rec.pos != 0 || rec.base != v.end || v.size == 0 {
			return r.inconsistent(fmt.Sprintf("log %s: no segment %d.%d", rec.log, rec.base, rec.generation))
		}
		old, onFile := v.active, v.indexed
		entries := v.roll(r.s.newSegment(rec.log, rec.base, rec.generation))
		l.indexes[old] = indexState{onFile, entries}
	}
	if v.size != rec.pos {
		return r.inconsistent(fmt.Sprintf("log %s: write at position %d, want %d", rec.log, rec.pos, v.size))
	}
	if rec.kind == kindRoll {
		return nil
	}
	if rec.isExtent() {
		// Another replay would read this file too, so it must stay until this process's first checkpoint.
		v.active.neededUntil = 1
		r.extents[v.active.name()] = true
		return l.growExtent(rec)
	}
	r.hasBatches = true
	for rest := rec.batches; len(rest) > 0; {
		var b record.Batch
		var err error
		if b, rest, err = record.Cut(rest); err != nil {
			return r.inconsistent(err.Error())
		}
		l.add(b)
	}
	return nil
}

// add appends a batch from the journal to the log's state. The segment file is written later.
func (l *replayed) add(b record.Batch) {
	l.view.add(b, l.view.active.interval)
	l.view.active.size = l.view.size
	l.after = append(l.after, infoOf(b))
}

// growExtent adds the batches of an extent, which it reads from their segment. If they are missing, invalid
// or unreadable, it sets l.hole and returns nil, so that the replay of other logs continues.
func (l *replayed) growExtent(rec logRecord) error {
	v := l.view
	f, err := v.active.open()
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err // may not be specific to the log, such as too many open files
	}
	w := walker{file: f, name: v.active.name(), pos: rec.pos, end: rec.pos + rec.len}
	// An unsynced extent is verified whole, so it is read in large chunks.
	if rec.kind == kindUnsynced {
		l.noteUnsynced(rec)
		w.chunk = streamChunk
	}
	if err == nil {
		err = l.addExtent(rec, &w)
	}
	// An earlier process wrote these bytes, so reads must verify them before they are served, which raising
	// verifyBelow arranges. v.tail caches the positions of the last batches. It is cleared because
	// View.Find serves those without verifying them.
	v.active.verifyBelow, v.tail = w.pos, nil
	switch {
	case err == nil:
	case isDiskError(err):
		// An I/O error does not prove that the batches are gone, so the log is only offline for this
		// process.
		l.hole = err
	default:
		assert.Reached("storage: extent data missing")
		l.hole = &DamageError{File: v.active.name(), Pos: w.pos, What: err.Error()}
		l.tailLost, l.lostFrom, l.lostSegment = rec.kind == kindUnsynced, rec.first, rec.base
	}
	return nil
}

// addExtent adds an extent's batches up to the first one that is invalid. It reads only
// the headers of a synced extent, whose other bytes are verified when they are first read.
func (l *replayed) addExtent(rec logRecord, w *walker) error {
	v, headers := l.view, uint32(0)
	for w.pos < w.end {
		h, size, err := w.header()
		switch {
		case err != nil:
			return err
		case h.BaseOffset() != v.end || h.LastOffsetDelta() < 0:
			return fmt.Errorf("base offset %d, want %d", h.BaseOffset(), v.end)
		case h.NextOffset() > rec.offset:
			return fmt.Errorf("batch ends at offset %d, journal has %d", h.NextOffset(), rec.offset)
		}
		headers = crc32.Update(headers, castagnoli, h)
		// Read the whole batch and check its CRC if it may be torn, or if it is a transaction marker, whose
		// record is needed for producer state.
		if h.Control() || rec.kind == kindUnsynced {
			if h, err = w.verified(); err != nil {
				return err
			}
		}
		l.addHeader(h, size)
		w.pos += size
	}
	if headers != rec.headers || v.end != rec.offset {
		return fmt.Errorf("header checksum %#08x up to offset %d, journal has %#08x up to %d", headers, v.end, rec.headers, rec.offset)
	}
	return nil
}

// addHeader is add for a batch of which only the header is in memory.
func (l *replayed) addHeader(h record.Batch, size int64) {
	v := l.view
	v.run.add(h, v.size)
	v.grow(h, size, v.active.interval)
	v.active.size = v.size
	l.after = append(l.after, infoOf(h))
}

// truncate applies a kindTruncate. A truncation that removes a hole lets the log's replay resume.
func (r *replay) truncate(l *replayed, rec logRecord) error {
	if l.hole != nil {
		// The hole stays if the truncation keeps part of it, or part of a compacted segment whose
		// kindReplace was skipped. l.view.end is where the hole begins.
		if rec.offset > l.view.end || len(l.skipped) > 0 && rec.offset > slices.Min(l.skipped) {
			l.skip(rec)
			return nil
		}
		l.hole, l.skipped, l.tailLost = nil, nil, false
	}
	v := l.view
	// Reject a record that the store cannot have written. A truncation is never beyond the log end. It is
	// exactly at the log end only if the active segment is empty, if all records are deleted, or if it just
	// seals the active segment (rec.cut).
	if rec.offset > v.end || rec.offset == v.end && v.size > 0 && v.start < v.end && !rec.cut {
		return r.inconsistent(fmt.Sprintf("log %s: truncated to %d, ends at %d", rec.log, rec.offset, v.end))
	}
	// cut is the segment that the truncation shortens, or nil if it ends on a segment boundary.
	after, _, cut := v.truncated(rec)
	if (cut != nil) != rec.cut {
		return r.inconsistent(fmt.Sprintf("log %s: no segment %d.%d to truncate", rec.log, rec.base, rec.generation))
	}
	// The shortened segment's index keeps rec.entries entries. The last is replaced with rec.last, because
	// it may now cover fewer batches.
	if cut != nil {
		// m is the index before the truncation. A segment that is neither active nor in l.indexes was
		// sealed before the checkpoint, so its file has all entries.
		m, sealed := l.indexes[cut]
		if cut == v.active {
			m = indexState{v.indexed, v.pending}
		} else if !sealed {
			m = indexState{onFile: cut.entries}
		}
		// k is the position of rec.last in m.entries. It is negative if that entry is in the file.
		switch k := rec.entries - 1 - m.onFile; {
		case k < 0:
			m.onFile, m.entries = rec.entries-1, []indexEntry{rec.last}
		case k <= int64(len(m.entries)):
			m.entries = append(m.entries[:k:k], rec.last)
		default:
			return r.inconsistent(fmt.Sprintf("log %s: index is truncated", rec.log))
		}
		l.indexes[after.segments[len(after.segments)-1]] = m
	}
	l.view = after
	l.trimAfter()
	// Drop a partition snapshot that covers truncated batches, and apply the log start offset that was
	// saved during a hole, if any.
	l.forgetSnapshot()
	l.raise(l.raised)
	l.raised = logRecord{}
	return nil
}

// trimAfter drops the batches beyond the log end from l.after.
func (l *replayed) trimAfter() {
	for n := len(l.after); n > 0 && l.after[n-1].LastOffset >= l.view.end; n-- {
		l.after = l.after[:n-1]
	}
	l.afterFrom = min(l.afterFrom, l.view.end)
}

// raise applies a kindStart, which advances the log start offset, at most to the log end. It does nothing
// for the zero record.
func (l *replayed) raise(rec logRecord) {
	if rec.offset > l.view.start {
		after, _ := l.view.raised(min(rec.offset, l.view.end))
		l.advanceStart(after, rec.deleted)
	}
}
