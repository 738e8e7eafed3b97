package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"slices"

	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/checkpoint"
	"github.com/pawlbroker/pawl/storage/internal/journal"
	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// noLimit is an offset limit that excludes nothing.
const noLimit record.Offset = math.MaxInt64

// salvageMetadata is what the checkpoint, the journal and the names of files say about the
// logs. Unlike a replay it reads no segment, and continues after missing groups.
type salvageMetadata struct {
	logs          map[LogID]*logMetadata
	unused        map[LogID]bool // logs that have files, although they were deleted or never created
	indexInterval int64          // the index interval in bytes

	// complete says that the checkpoint and every group since were read.
	complete           bool
	hasMissingLogsMark bool // the store has the log MissingLogs

	firstFile   journal.Seq // the journal file at which the checkpoint says replay starts
	lastGroup   uint64      // the highest group number seen so far
	generations compactedGenerations
	shared      partSet // the shared parts that have been found so far
}

// logMetadata is what is known about one log.
type logMetadata struct {
	id      LogID
	deleted bool
	// These flags say how far start and end can be trusted:
	//   - exact: no journal record of the log is missing.
	//   - hasStart: the log start offset is at least start. Without it, start is unknown.
	//   - endKnown: end is the final log end offset, because no group is missing after the record that set
	//     it. Without it, end is only what the log end offset was at some time.
	exact, hasStart, endKnown bool
	start, end                record.Offset

	generation    uint32 // the log's generation, if hasGeneration is set
	hasGeneration bool

	live        []*salvageSource // the segments that the metadata names, ascending
	sources     map[segmentKey]*salvageSource
	truncations []truncation
	// compactedLimit is the offset from which the batches of compacted segments that are not live are
	// stale. The names of such segments do not show which truncations they predate.
	compactedLimit record.Offset

	// snapshot is the partition snapshot at the offset snapshotEnd, and startSnapshot is the one at the
	// log start.
	snapshot, startSnapshot []byte
	snapshotEnd             record.Offset
	compaction              Compaction
	watermark               savedWatermark // valid only if exact is set

	corrupt bool     // the checkpoint records corruption
	mark    *logMark // of an earlier salvage, or nil
}

// A truncation says that the batches from offset on are stale in all segments of a lower generation.
type truncation struct {
	generation uint32
	offset     record.Offset
}

// A salvageSource is a segment that may hold batches of a log. Its file need not exist, since the journal may
// have the batches.
type salvageSource struct {
	seg       *segment
	live      bool          // the checkpoint or the journal names it as part of the log
	onDisk    bool          // its segment file exists
	staleFrom record.Offset // its batches from here on are stale
	// marker is not nil if the file was reused and may still have batches of its earlier segment.
	marker *reusedFile
	// writtenBytes is how much of the file the segment is known to have filled. scanSource sets it.
	writtenBytes int64

	patches         []patch         // the journal's copies of its batches, ascending by position
	runChecksums    []rangeChecksum // checksums from the index entries that only the checkpoint has
	extentChecksums []rangeChecksum // checksums from the journal's extents for this segment

	size  int64 // the segment's size when times was recorded
	times segmentTimes
}

// A patch is bytes that belong at a position of a segment.
type patch struct {
	pos   int64
	bytes []byte
}

func (p patch) end() int64 { return p.pos + int64(len(p.bytes)) }

// isCompacted reports whether compaction, a repair, a split or a salvage wrote the segment.
func (s *salvageSource) isCompacted() bool { return s.seg.generation >= compactedGeneration }

// readSalvageMetadata reads the checkpoint, the journal and the file names, in that order. cause is the
// corruption that Open would report in the first two, or nil if they are intact.
func readSalvageMetadata(fsys vfs.FS, cfg Config, cause *CorruptionError) (*salvageMetadata, error) {
	m := &salvageMetadata{logs: map[LogID]*logMetadata{}, unused: map[LogID]bool{}, shared: partSet{}, indexInterval: cfg.IndexIntervalBytes}
	from, err := m.readCheckpoint(fsys, cause)
	if err != nil {
		return nil, err
	}
	if err := m.readJournal(fsys, from, cause); err != nil {
		return nil, err
	}
	if l := m.logs[MissingLogs()]; l != nil {
		m.hasMissingLogsMark = !l.deleted
		delete(m.logs, l.id)
	}
	err = m.listSegments(fsys)
	if err == nil && from == 0 {
		err = m.dropOutdatedMetadata(fsys)
	}
	return m, err
}

// readCheckpoint returns the first journal file to read, or 0 if the checkpoint is unusable.
func (m *salvageMetadata) readCheckpoint(fsys vfs.FS, cause *CorruptionError) (journal.Seq, error) {
	s := newLogSet(fsys)
	var c decodedCheckpoint
	payload, err := checkpoint.Read(tolerantFS{fsys}, checkpointName)
	if err == nil {
		c, err = s.loadCheckpoint(tolerantFS{fsys}, payload)
	}
	switch {
	case errors.Is(err, fs.ErrNotExist) || isCorruptionError(err):
		m.complete = cause == nil // without a cause, the directory has never been used
		// The journal may refer to parts in whichever of the two files is intact.
		for _, name := range []string{checkpointName, baseName} {
			if payload, err := checkpoint.Read(tolerantFS{fsys}, name); err == nil {
				m.shared.add(checkpointParts(payload))
			}
		}
		return 0, nil
	case errors.Is(err, errMalformedCheckpoint): // its checksum is right, so it comes from a newer release
		return 0, fmt.Errorf("%s: %w", checkpointName, err)
	case err != nil:
		return 0, err
	}
	m.indexInterval, m.shared = c.indexInterval, c.shared
	m.complete = true
	m.lastGroup = c.lastGroup
	m.firstFile = c.firstJournalFile
	for _, l := range c.logs {
		m.logs[l.state.logID()] = metadataOf(l)
	}
	return c.firstJournalFile, nil
}

func newLogMetadata(id LogID) *logMetadata {
	return &logMetadata{id: id, sources: map[segmentKey]*salvageSource{}, compactedLimit: noLimit}
}

// metadataOf converts a log of the checkpoint.
func metadataOf(log *Log) *logMetadata {
	v := log.state
	l := newLogMetadata(v.logID())
	l.exact, l.hasStart, l.endKnown, l.hasGeneration = true, true, true, true
	l.start, l.end = v.start, v.end
	l.generation = v.generation
	l.compaction, l.watermark = v.compaction, log.watermark
	l.snapshot, l.snapshotEnd = log.snapshot.bytes(), log.snapshotEnd
	l.startSnapshot = log.startSnapshot().bytes()
	l.corrupt, l.mark = v.damage != nil, log.salvageMark()
	for i := range v.numSegments() {
		p := v.segmentAt(i)
		s := l.addLive(p.seg.base, p.seg.generation)
		s.size, s.times = p.size, p.times
		// Keep the checksums of the index entries that the index file lacks, including the unfinished
		// last one.
		for _, e := range p.pendingEntries {
			s.runChecksums = append(s.runChecksums, checksumOf(e))
		}
		if p.openRun.numBatches > 0 {
			s.runChecksums = append(s.runChecksums, checksumOf(p.openRun.entry(p.size, p.maxTime)))
		}
	}
	switch d := v.damage; {
	case l.mark != nil:
		l.endKnown = !l.mark.endUnknown
	case d != nil && d.File == v.active.name() && d.Pos >= v.size:
		// An earlier recovery stopped at batches missing from the active segment, so the checkpoint lacks
		// the log's later changes.
		l.exact, l.endKnown = false, false
	}
	return l
}

// readJournal applies the groups from the file first on. If first is 0, because the checkpoint is
// unusable, it reads the newest files that are numbered consecutively.
func (m *salvageMetadata) readJournal(fsys vfs.FS, first journal.Seq, cause *CorruptionError) error {
	marker, clean := readCleanMarker(fsys)
	synced, err := readSyncedGroup(fsys)
	if err != nil {
		return err
	}
	fsys = tolerantFS{fsys}
	if first == 0 {
		seqs, err := journal.Files(fsys, journalDir)
		if err != nil {
			return err
		}
		// An older file that was kept for reuse may describe a log that was deleted since.
		for i := len(seqs) - 1; i >= 0 && (first == 0 || seqs[i] == first-1); i-- {
			first = seqs[i]
		}
	}
	from := journal.From{Seq: max(first, 1), Durable: max(marker.journal, m.lastGroup), Exact: clean}
	if cause == nil {
		_, err := journal.Scan(fsys, journalDir, from, m.applyGroup)
		return err
	}
	if err := journal.ScanIntact(fsys, journalDir, from.Seq, m.applyGroup); err != nil {
		return err
	}
	// The journal may have lost its end, unless the clean-shutdown marker names the last group read.
	if !clean || marker.journal != m.lastGroup || synced > m.lastGroup {
		m.recordMissingGroups()
	}
	m.lastGroup = max(m.lastGroup, marker.journal, synced)
	return nil
}

// recordMissingGroups records that journal groups are missing at this point. They may have changed any log, so no
// log is exact any longer, and no log's end is known.
func (m *salvageMetadata) recordMissingGroups() {
	m.complete = false
	for _, l := range m.logs { //pawl:unordered each by itself
		l.exact, l.endKnown = false, false
		l.compactedLimit = noLimit
	}
}

// applyGroup applies one journal group, and notes any gap in the group numbers before it.
func (m *salvageMetadata) applyGroup(g journal.Group) error {
	if g.Number <= m.lastGroup {
		return nil
	}
	if g.Number != m.lastGroup+1 {
		m.recordMissingGroups()
	}
	m.lastGroup = g.Number
	for _, b := range g.Records {
		rec, err := decodeJournalRecord(b)
		if err != nil {
			return fmt.Errorf("journal group %d: %w; use the release that wrote it", g.Number, err)
		}
		if rec.startParts != nil {
			assert.Reached("storage: log start with shared parts salvaged")
			found, _ := m.shared.resolve(rec.startParts) // the snapshot is valid without the missing ones
			rec.startSnapshot = joinParts(found)
		}
		m.applyRecord(rec)
	}
	return nil
}

// applyRecord updates what is known about a log from one journal record.
func (m *salvageMetadata) applyRecord(rec journalRecord) {
	l := m.logs[rec.log]
	appends := rec.kind == kindBatches || rec.isExtent()
	// The log certainly does not exist if it is unknown or deleted, and no group is missing that could have
	// created it.
	neverCreated := l == nil && m.complete
	stillDeleted := l != nil && l.deleted && l.exact
	certainlyAbsent := neverCreated || stillDeleted
	switch {
	case rec.kind == kindWatermark:
		if l != nil {
			l.watermark.update(rec.offset, l.end)
		}
		return
	case rec.kind == kindReset:
		l = m.addCreatedLog(rec.log, rec.offset, rec.nextGeneration)
		l.startSnapshot = rec.startSnapshot
		l.revertToStartSnapshot()
		return
	case appends && rec.pos == 0 && certainlyAbsent:
		l = m.addCreatedLog(rec.log, rec.base, rec.generation)
	case l == nil || l.deleted:
		l = m.addUnknownLog(rec.log)
	}
	// Any record of a log removes the mark of an earlier salvage.
	if l.mark != nil {
		l.mark = nil
		l.endKnown = l.exact
	}
	switch rec.kind {
	case kindDelete:
		l.deleted, l.exact = true, true
	case kindStart:
		if rec.offset > l.start || !l.hasStart {
			l.start, l.hasStart = rec.offset, true
			l.startSnapshot = rec.startSnapshot
			l.end = max(l.end, rec.offset)
		}
	case kindTruncate:
		l.truncate(truncation{rec.nextGeneration, rec.offset})
		l.addLive(rec.offset, rec.nextGeneration)
		l.end, l.endKnown = rec.offset, true
		l.compactedLimit = min(l.compactedLimit, rec.offset)
	case kindCompaction:
		l.compaction = rec.compaction
	case kindReplace:
		l.applyReplace(rec)
	case kindRoll, kindBatches, kindExtent, kindUnsynced:
		l.applyAppend(rec)
	}
}

// addCreatedLog adds an empty log whose creation or reset was found in the journal, so that it starts out exact.
func (m *salvageMetadata) addCreatedLog(id LogID, start record.Offset, generation uint32) *logMetadata {
	l := newLogMetadata(id)
	l.exact, l.hasStart, l.endKnown, l.hasGeneration = true, true, true, true
	l.start, l.end, l.snapshotEnd = start, start, start
	l.generation = generation
	l.markStaleBelow(generation) // whatever an earlier log with this id has left
	l.addLive(start, generation)
	m.logs[id] = l
	return l
}

// addUnknownLog adds a log whose creation was not found, so that its earlier history is unknown. It may replace
// a deleted log with the same id.
func (m *salvageMetadata) addUnknownLog(id LogID) *logMetadata {
	l := newLogMetadata(id)
	if old := m.logs[id]; old != nil && old.hasGeneration {
		l.markStaleBelow(old.generation + 1) // the segments of the deleted log
	}
	m.logs[id] = l
	return l
}

// markStaleBelow makes the segments of lower generations, and compacted segments that are not live, stale at
// every offset.
func (l *logMetadata) markStaleBelow(generation uint32) {
	l.truncations = []truncation{{generation: generation, offset: math.MinInt64}}
	l.compactedLimit = math.MinInt64
}

// sourceFor returns the log's source for a segment, adding it if necessary.
func (l *logMetadata) sourceFor(base record.Offset, generation uint32) *salvageSource {
	key := segmentKey{l.id, int64(base), generation}
	s := l.sources[key]
	if s == nil {
		s = &salvageSource{seg: &segment{log: l.id, base: base, generation: generation}, staleFrom: noLimit}
		l.sources[key] = s
	}
	return s
}

// addLive makes a segment the log's last live one, unless it is live already. The previous one then ends
// at base.
func (l *logMetadata) addLive(base record.Offset, generation uint32) *salvageSource {
	s := l.sourceFor(base, generation)
	if !s.live {
		if n := len(l.live); n > 0 {
			l.live[n-1].staleFrom = min(l.live[n-1].staleFrom, base)
		}
		s.live = true
		l.live = append(l.live, s)
	}
	return s
}

// truncate applies a truncation: the log ends at or before t.offset, and continues with t.generation.
func (l *logMetadata) truncate(t truncation) {
	l.truncations = append(l.truncations, t)
	l.generation, l.hasGeneration = t.generation, true
	for _, s := range l.live {
		s.staleFrom = min(s.staleFrom, t.offset)
	}
	l.start = min(l.start, t.offset)
	l.end = min(l.end, t.offset)
	l.compaction = l.compaction.truncated(t.offset)
	l.watermark.limit(t.offset)
	if l.snapshotEnd > t.offset {
		l.revertToStartSnapshot()
	}
}

// revertToStartSnapshot replaces the partition snapshot by the one at the log start.
func (l *logMetadata) revertToStartSnapshot() { l.snapshot, l.snapshotEnd = l.startSnapshot, l.start }

// applyAppend applies a record that appends batches or rolls the segment.
func (l *logMetadata) applyAppend(rec journalRecord) {
	if l.hasGeneration && rec.generation > l.generation { // the truncation is in a missing group
		l.truncate(truncation{rec.generation, rec.base})
	}
	l.generation, l.hasGeneration = rec.generation, true
	l.endKnown = true
	s := l.addLive(rec.base, rec.generation)
	switch rec.kind {
	case kindRoll:
		l.end = rec.base
	case kindBatches:
		// Appends never overlap, so patches that reach beyond rec.pos are from an earlier log with this
		// id.
		for n := len(s.patches); n > 0 && s.patches[n-1].end() > rec.pos; n-- {
			s.patches = s.patches[:n-1]
		}
		s.patches = append(s.patches, patch{rec.pos, slices.Clone(rec.batches)})
		for b, rest, err := record.Peek(rec.batches); err == nil; b, rest, err = record.Peek(rest) {
			l.end = b.NextOffset()
		}
	default: // an extent
		extent := byteRange{rec.pos, rec.pos + rec.extentBytes}
		s.extentChecksums = append(s.extentChecksums, rangeChecksum{byteRange: extent, width: record.HeaderSize, crc: rec.headersCRC})
		l.end = rec.offset
	}
}

// applyReplace applies a kindReplace: a compacted segment becomes live in place of those in its offset range.
func (l *logMetadata) applyReplace(rec journalRecord) {
	l.live = slices.DeleteFunc(l.live, func(s *salvageSource) bool {
		s.live = s.seg.base < rec.base || s.seg.base >= rec.offset
		return !s.live
	})
	s := l.sourceFor(rec.base, rec.generation)
	s.live = true
	s.staleFrom = rec.offset // in this kind of record, the segment's end
	s.size = rec.pos         // and its size
	s.times = rec.times
	l.live = slices.Insert(l.live, 0, s)
	l.end = max(l.end, rec.offset)
	slices.SortStableFunc(l.live, func(a, b *salvageSource) int { return compareOffsets(a.seg.base, b.seg.base) })
}

// listSegments adds a source for each segment that has a file in the logs directory. An index file alone
// counts too, because it proves that the segment existed.
func (m *salvageMetadata) listSegments(fsys vfs.FS) error {
	names, err := fsys.List(logsDir)
	if err != nil {
		return fmt.Errorf("list %s: %w", logsDir, err)
	}
	for _, name := range names {
		id, baseOffset, generation, isIndex, ok := parseSegmentName(name)
		named := &segment{log: id, base: baseOffset, generation: generation}
		// Ignore any file whose name is not exactly one that a store would write.
		canonical := name == trimLogsDir(named.name()) || name == trimLogsDir(named.indexName())
		if !ok || baseOffset < 0 || id.Partition < 0 || !canonical {
			continue
		}
		m.generations.observe(generation)
		l := m.logs[id]
		// A missing group may have created this log if it is unknown, or if it was deleted and this uncompacted
		// file has a later generation than the deleted log.
		mayBeNew := l == nil && !m.complete
		mayBeRecreated := l != nil && l.deleted && !l.exact &&
			l.hasGeneration && l.generation < generation && generation < compactedGeneration
		switch {
		case mayBeNew || mayBeRecreated:
			l = m.addUnknownLog(id)
		case l == nil || l.deleted:
			m.unused[id] = true
			continue
		}
		s := l.sourceFor(baseOffset, generation)
		s.onDisk = s.onDisk || !isIndex
	}
	for _, name := range names {
		key, newestStale, ok := parseMarkerName(name)
		if !ok || m.logs[key.log] == nil {
			continue
		}
		if s := m.logs[key.log].sources[key]; s != nil {
			s.marker = &reusedFile{newestStale: newestStale}
		}
	}
	for _, l := range m.logs { //pawl:unordered a maximum
		for _, s := range l.live {
			m.generations.observe(s.seg.generation)
		}
	}
	return nil
}
