package storage

import (
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"slices"
	"sync/atomic"

	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/checkpoint"
	"github.com/pawlbroker/pawl/storage/internal/journal"
	"github.com/pawlbroker/pawl/storage/journaldir"
	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// A replay applies the journal to a checkpoint in memory, and changes no file. A recovery then reads the journal a
// second time, so that at most one journal file is in memory and no batch is written that a later record truncates.
type replay struct {
	set       *logSet
	from      journal.From
	marker    cleanMarker // zero unless hasMarker is set
	hasMarker bool

	shared     partSet // the shared parts of the checkpoint, and of the records so far
	logs       map[LogID]*replayedLog
	groups     int64 // journal groups applied
	bytes      int64 // their total size
	hasBatches bool  // the journal has a kindBatches record
	// extentFiles holds the names of the segments that extent records refer to. Another replay needs
	// them, even if they no longer belong to a log.
	extentFiles  map[string]bool
	currentGroup journal.Group // the group being applied, or the last one before it
	// batchesVerified is set while verifyBatches sees every group first, and has found no invalid batch.
	batchesVerified atomic.Bool

	// deferring lists the logs that may have deferred extents, and deferredCount is at least the number of those.
	// See replay_unsynced.go.
	deferring     []*replayedLog
	deferredCount int
}

// replayedLog is the state of one log during recovery.
type replayedLog struct {
	*Log
	// batches lists every batch from the offset batchesFrom on, for rebuilding producer state. batchesFrom is the
	// log end offset at the checkpoint, or lower if the log was truncated since.
	batches     []BatchInfo
	batchesFrom record.Offset
	// hole is set if an extent's batches are missing or unreadable. The log ends where they begin, and its further
	// appends are skipped until a truncation removes the hole. If none does, the log goes offline, unless tailLost is
	// set. The next two fields remember skipped records.
	hole            error
	deferredStart   journalRecord   // the last change of the log start offset (kindStart), to apply later
	skippedReplaces []record.Offset // base offsets of the segments that compaction or repair wrote (kindReplace)
	// indexes describes the index of each segment that replay has sealed or truncated.
	indexes map[*segment]indexState
	// lostSegments lists the segments whose files turn out to be short or missing after the replay. lostBytesErr
	// is the error of the first. See markIncomplete.
	lostBytesErr error
	lostSegments []segmentView

	// tailLost is set if the hole is in an unsynced extent, which a power failure may have lost. The extent
	// begins at the offset lostFrom, in the segment with the base offset lostSegmentBase. The log then ends at
	// lostFrom and is not corrupt. A later record that proves a sync of that segment clears tailLost.
	tailLost                  bool
	lostFrom, lostSegmentBase record.Offset
	// unsyncedFrom has the position from which each segment is not known to be synced.
	unsyncedFrom map[segmentKey]int64
	// deferred holds consecutive unsynced extents of the active segment, which state does not include yet.
	deferred    []journalRecord
	isDeferring bool // the log is in replay.deferring
}

// An indexState describes what an index must hold: the first onFile entries of its file, followed
// by entries, which the file may lack.
type indexState struct {
	onFile  int64
	entries []indexEntry
}

// newReplay loads a checkpoint, and works out where its journal must begin and end.
func newReplay(fsys vfs.FS, checkpointPayload []byte) (*replay, error) {
	r := &replay{set: newLogSet(fsys), logs: map[LogID]*replayedLog{}, extentFiles: map[string]bool{}}
	c, err := r.set.loadCheckpoint(fsys, checkpointPayload)
	if err != nil {
		return nil, asCheckpointDamage(err)
	}
	r.currentGroup.Number, r.shared = c.lastGroup, c.shared
	for _, l := range c.logs {
		r.addLog(l)
	}
	r.marker, r.hasMarker = readCleanMarker(fsys)
	r.from, err = journalStart(fsys, c, r.marker, r.hasMarker)
	return r, err
}

// addLog begins the replay of a log at its end. It forgets what was noted about earlier contents under the same id.
func (r *replay) addLog(l *Log) *replayedLog {
	id := l.state.logID()
	r.set.addLog(id, l)
	replayed := cmp.Or(r.logs[id], new(replayedLog))
	*replayed = replayedLog{Log: l, batchesFrom: l.state.end, indexes: map[*segment]indexState{}, isDeferring: replayed.isDeferring}
	r.logs[id] = replayed
	return replayed
}

// openJournal opens the journal and applies its groups. from must have a Buffer.
func (r *replay) openJournal(cfg journal.Config, from journal.From) (*journal.Journal, error) {
	r.batchesVerified.Store(true)
	from.Buffer.Preview = r.verifyBatches
	defer func() { from.Buffer.Preview = nil }()
	return journal.Open(r.set.fs, journalDir, cfg, from, r.applyGroup)
}

// verifyBatches checks the batches of a group on any goroutine. It leaves it to applyAppend to report an invalid one.
func (r *replay) verifyBatches(g journal.Group) {
	for _, b := range g.Records {
		rec, err := decodeJournalRecord(b)
		for rest := rec.batches; err == nil && len(rest) > 0; {
			_, rest, err = record.Cut(rest)
		}
		if err != nil {
			r.batchesVerified.Store(false)
		}
	}
}

// applyGroup applies one journal group. Groups are numbered consecutively.
func (r *replay) applyGroup(g journal.Group) error {
	previous := r.currentGroup.Number
	r.currentGroup = g
	if g.Number != previous+1 {
		return r.inconsistent(fmt.Sprintf("the checkpoint ends with group %d", previous))
	}
	r.groups++
	r.bytes += g.Size
	for _, b := range g.Records {
		rec, err := decodeJournalRecord(b)
		if err != nil {
			return r.inconsistent(err.Error())
		}
		if rec.startParts != nil {
			assert.Reached("storage: log start with shared parts replayed")
			var complete bool
			if rec.startParts, complete = r.shared.resolve(rec.startParts); !complete {
				return r.inconsistent("log " + rec.log.String() + ": the checkpoint lacks a part of the snapshot at the log start")
			}
		}
		if err := r.applyRecord(rec); err != nil {
			return err
		}
	}
	return nil
}

// finish completes the replay of a journal that ends at pos in the file seq. It returns the names in the logs directory.
func (r *replay) finish(seq journal.Seq, pos int64) (names []string, err error) {
	if err := r.applyAllDeferred(); err != nil {
		return nil, err
	}
	for _, l := range r.logs { //pawl:unordered each by itself
		l.watermark.limit(l.state.end)
	}
	if names, err = r.set.fs.List(logsDir); err != nil {
		return nil, fmt.Errorf("list %s: %w", logsDir, err)
	}
	// The names of the segment files may prove that the journal has lost its last groups.
	return names, r.checkGenerations(names, seq, pos)
}

// inconsistent returns the error for an intact group that does not follow from the state before it,
// which means that durable data is missing.
func (r *replay) inconsistent(what string) error {
	return &CorruptionError{File: journalName(r.currentGroup.Seq), Pos: r.currentGroup.Pos,
		What: fmt.Sprintf("group %d: %s", r.currentGroup.Number, what)}
}

// applyRecord applies one journal record to the in-memory state of its log.
func (r *replay) applyRecord(rec journalRecord) error {
	l := r.logs[rec.log]
	if rec.kind == kindWatermark {
		if l != nil {
			l.applyWatermark(rec.offset)
		}
		return nil
	}
	// Consecutive unsynced extents are deferred, to be read together. Any other record of the log applies them first.
	if l != nil {
		if l.continuesDeferred(rec) {
			return r.deferExtent(l, rec)
		}
		if err := l.applyDeferred(); err != nil {
			return err
		}
	}
	switch {
	case rec.kind == kindDelete && l != nil:
		r.set.deleteLog(rec.log)
		delete(r.logs, rec.log)
		return nil
	case rec.kind == kindReset:
		r.addLog(r.set.resetLog(rec))
		return nil
	case l == nil && (rec.kind == kindBatches || rec.isExtent()) && rec.pos == 0:
		// An append at the start of a segment creates an unknown log.
		v := newLogState(r.set.newSegment(rec.log, rec.base, rec.generation))
		l = r.addLog(&Log{state: v, snapshotEnd: rec.base})
	case l == nil:
		return r.inconsistent("log " + rec.log.String() + " is unknown")
	}
	return r.applyToLog(l, rec)
}

// applyToLog applies a record that neither deletes nor resets its log.
func (r *replay) applyToLog(l *replayedLog, rec journalRecord) error {
	l.clearSalvageMark() // any record means that the log was put back in service
	l.applySyncProof(rec)
	switch {
	case rec.kind == kindSynced:
		return nil
	case l.state.damage != nil:
		l.skipRecord(rec)
		return nil
	case rec.kind == kindTruncate:
		return r.applyTruncate(l, rec)
	case rec.kind == kindReplace:
		return r.applyReplace(l, rec)
	case rec.kind == kindCompaction:
		l.state.compaction = rec.compaction
		return nil
	case l.hole != nil:
		// Nothing can be appended after a hole. A new log start offset is saved until it is known where the
		// log ends.
		if rec.kind == kindStart {
			l.deferredStart = rec
		}
		l.skipRecord(rec)
		return nil
	case rec.kind == kindStart:
		l.applyStart(rec)
		return nil
	}
	return r.applyAppend(l, rec)
}

// applyAppend applies an append or a roll.
func (r *replay) applyAppend(l *replayedLog, rec journalRecord) error {
	v := l.state
	// A record for another segment implies a roll. It must be at the start of a segment that begins at the
	// log end offset, and the segment that it seals must not be empty.
	if v.active.base != rec.base || v.active.generation != rec.generation {
		if rec.pos != 0 || rec.base != v.end || v.size == 0 {
			return r.inconsistent(fmt.Sprintf("log %s: no segment %d.%d", rec.log, rec.base, rec.generation))
		}
		old, onFile := v.active, v.entriesOnFile
		entries := v.roll(r.set.newSegment(rec.log, rec.base, rec.generation))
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
		v.active.neededUntil = firstCheckpoint
		r.extentFiles[v.active.name()] = true
		if rec.kind == kindUnsynced {
			return r.deferExtent(l, rec)
		}
		return l.applyExtent(rec, &batchCursor{})
	}
	r.hasBatches = true
	nextBatch := record.Cut
	if r.batchesVerified.Load() {
		nextBatch = record.Peek
	}
	for rest := rec.batches; len(rest) > 0; {
		var b record.Batch
		var err error
		if b, rest, err = nextBatch(rest); err != nil {
			return r.inconsistent(err.Error())
		}
		l.addBatch(b)
	}
	return nil
}

// addBatch appends a batch from the journal to the log's state. The segment file is written later.
func (l *replayedLog) addBatch(b record.Batch) {
	l.state.addBatch(b, l.state.active.indexInterval)
	l.state.active.size = l.state.size
	l.batches = append(l.batches, batchInfoOf(b))
}

// applyExtent adds the batches of an extent, which it reads from their segment through w. If they are missing,
// invalid or unreadable, it sets l.hole and returns nil, so that the replay of other logs continues.
func (l *replayedLog) applyExtent(rec journalRecord, w *batchCursor) error {
	v := l.state
	f, err := v.active.open()
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err // may not be specific to the log, such as too many open files
	}
	w.file, w.name, w.pos, w.end = f, v.active.name(), rec.pos, rec.pos+rec.extentBytes
	if err == nil {
		err = l.readExtent(rec, w)
	}
	// An earlier process wrote these bytes, so reads must verify them. View.Find would serve the tail without that.
	v.active.verifyBelow = w.pos
	v.tail = nil
	switch {
	case err == nil:
	case isDiskError(err):
		// An I/O error does not prove that the batches are gone, so the log is only offline for this
		// process.
		l.hole = err
	default:
		assert.Reached("storage: extent data missing")
		l.hole = &CorruptionError{File: v.active.name(), Pos: w.pos, What: err.Error()}
		l.tailLost = rec.kind == kindUnsynced
		l.lostFrom = rec.firstOffset
		l.lostSegmentBase = rec.base
	}
	return nil
}

// readExtent adds an extent's batches up to the first one that is invalid. It reads only
// the headers of a synced extent, whose other bytes are verified when they are first read.
func (l *replayedLog) readExtent(rec journalRecord, w *batchCursor) error {
	v := l.state
	headersCRC := uint32(0)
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
		headersCRC = crc32.Update(headersCRC, castagnoli, h)
		// Read the whole batch and check its CRC if it may be torn, or if it is a transaction marker, whose
		// record is needed for producer state.
		if h.Control() || rec.kind == kindUnsynced {
			if h, err = w.verifiedBatch(); err != nil {
				return err
			}
		}
		l.addHeader(h, size)
		w.pos += size
	}
	if headersCRC != rec.headersCRC || v.end != rec.offset {
		return fmt.Errorf("header checksum %#08x up to offset %d, journal has %#08x up to %d", headersCRC, v.end, rec.headersCRC, rec.offset)
	}
	return nil
}

// addHeader is addBatch for a batch of which only the header is in memory.
func (l *replayedLog) addHeader(h record.Batch, size int64) {
	v := l.state
	v.openRun.add(h, v.size)
	v.advanceEnd(h, size, v.active.indexInterval)
	v.active.size = v.size
	l.batches = append(l.batches, batchInfoOf(h))
}

// applyTruncate applies a kindTruncate. A truncation that removes a hole lets the log's replay resume.
func (r *replay) applyTruncate(l *replayedLog, rec journalRecord) error {
	if l.hole != nil {
		keepsHole := rec.offset > l.state.end // the hole begins at the log end
		keepsSkippedSegment := len(l.skippedReplaces) > 0 && rec.offset > slices.Min(l.skippedReplaces)
		if keepsHole || keepsSkippedSegment {
			l.skipRecord(rec)
			return nil
		}
		l.hole = nil
		l.skippedReplaces = nil
		l.tailLost = false
	}
	v := l.state
	// Reject a record that the store cannot have written. A truncation is never beyond the log end. It is
	// exactly at the log end only if the active segment is empty, if all records are deleted, or if it just
	// seals the active segment.
	mayKeepEnd := v.size == 0 || v.start >= v.end || rec.shortensSegment
	if rec.offset > v.end || rec.offset == v.end && !mayKeepEnd {
		return r.inconsistent(fmt.Sprintf("log %s: truncated to %d, ends at %d", rec.log, rec.offset, v.end))
	}
	// shortened is nil if the truncation ends on a segment boundary.
	after, _, shortened := v.truncated(rec)
	if (shortened != nil) != rec.shortensSegment {
		return r.inconsistent(fmt.Sprintf("log %s: no segment %d.%d to truncate", rec.log, rec.base, rec.generation))
	}
	if shortened != nil {
		index, ok := l.indexOf(shortened).truncated(rec.entries, rec.lastEntry)
		if !ok {
			return r.inconsistent(fmt.Sprintf("log %s: index is truncated", rec.log))
		}
		l.indexes[after.sealed[len(after.sealed)-1]] = index
	}
	l.state = after
	l.trimBatches()
	l.revertTruncatedState()
	l.applyStart(l.deferredStart)
	l.deferredStart = journalRecord{}
	return nil
}

// indexOf returns what a segment's index must hold at this point of the replay.
func (l *replayedLog) indexOf(seg *segment) indexState {
	if seg == l.state.active {
		return indexState{onFile: l.state.entriesOnFile, entries: l.state.pendingEntries}
	}
	if index, ok := l.indexes[seg]; ok {
		return index
	}
	// The segment was sealed before the checkpoint, so its file has all entries.
	return indexState{onFile: seg.numEntries}
}

// truncated returns the index with only n entries. The last is replaced with last, because it may now cover
// fewer batches. ok is false if the index has too few entries.
func (s indexState) truncated(n int64, last indexEntry) (index indexState, ok bool) {
	// k is the position of last in s.entries. It is negative if that entry is in the file.
	k := n - 1 - s.onFile
	switch {
	case k < 0:
		return indexState{onFile: n - 1, entries: []indexEntry{last}}, true
	case k <= int64(len(s.entries)):
		return indexState{onFile: s.onFile, entries: append(s.entries[:k:k], last)}, true
	}
	return indexState{}, false
}

// trimBatches drops the batches beyond the log end from l.batches.
func (l *replayedLog) trimBatches() {
	for n := len(l.batches); n > 0 && l.batches[n-1].LastOffset >= l.state.end; n-- {
		l.batches = l.batches[:n-1]
	}
	l.batchesFrom = min(l.batchesFrom, l.state.end)
}

// applyStart applies a kindStart, which advances the log start offset, at most to the log end. It does nothing
// for the zero record.
func (l *replayedLog) applyStart(rec journalRecord) {
	if rec.offset > l.state.start {
		after, _ := l.state.withStartOffset(min(rec.offset, l.state.end))
		l.advanceStart(after, cmp.Or(snapshotOfParts(rec.startParts), encodedSnapshot(rec.startSnapshot)))
	}
}

// applyReplace replays a kindReplace. After a hole the segments to replace may be unknown, and it skips the record.
func (r *replay) applyReplace(l *replayedLog, rec journalRecord) error {
	seg := r.set.newSegment(rec.log, rec.base, rec.generation)
	seg.size, seg.verifyBelow = rec.pos, rec.pos
	seg.next = rec.offset
	seg.numEntries = rec.entries
	seg.maxTime = rec.maxTime
	seg.times = rec.times
	dropped := l.state.replaceSegments(seg)
	switch {
	case len(dropped) > 0: // the new segment is installed
	case l.hole != nil:
		l.skippedReplaces = append(l.skippedReplaces, rec.base)
	default:
		return r.inconsistent(fmt.Sprintf("log %s: no segments for offsets [%d,%d) to replace", rec.log, seg.base, seg.next))
	}
	return nil
}

// skipRecord handles a record of a log that is corrupt or has a hole. It only raises the log's generation to the
// record's, because a later reset must not reuse the names of files that may exist.
func (l *replayedLog) skipRecord(rec journalRecord) {
	generation := rec.nextGeneration
	if rec.generation < compactedGeneration {
		generation = max(generation, rec.generation)
	}
	if generation > l.state.generation {
		v := *l.state
		v.generation = generation
		l.state = &v
	}
}

// replayReadOnly replays the journal over the checkpoint in memory. It returns nil for a
// directory in which no store was opened yet.
func replayReadOnly(fsys vfs.FS) (*replay, error) {
	if err := journaldir.Of(fsys).Locate(); err != nil {
		return nil, err
	}
	payload, err := checkpoint.Read(fsys, checkpointName)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, requireUnused(fsys)
	}
	if err != nil {
		return nil, err
	}
	r, err := newReplay(fsys, payload)
	if err != nil {
		return nil, err
	}
	end, err := journal.Scan(fsys, journalDir, r.from, r.applyGroup)
	if err != nil {
		return nil, withJournalPath(fsys, err)
	}
	_, err = r.finish(end.Seq, end.Pos)
	return r, withJournalPath(fsys, err)
}
