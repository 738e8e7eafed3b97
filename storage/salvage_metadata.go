package storage

// This file is the first step of a salvage: it collects what is still known about each log. It starts from
// the checkpoint, applies every journal group that is intact, and then lists the segment files. The
// checkpoint and any number of groups may be missing, so it also tracks which of its facts are certain.
//
// The result for a log is a set of sources, which are the segments that may hold its batches, and a list of
// truncations. A source is live if the checkpoint or the journal names it as part of the log. A batch is
// stale if a truncation has removed it from the log, although a file still has it. The next step
// (salvage_merge.go) uses the truncations to leave out the stale batches.

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"slices"

	"github.com/pawlbroker/pawl/storage/checkpoint"
	"github.com/pawlbroker/pawl/storage/journal"
	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// noLimit is an offset limit that excludes nothing.
const noLimit record.Offset = math.MaxInt64

// salvageMetadata is what the checkpoint, the journal and the names of files say about the
// logs. Unlike a replay it reads no segment, and continues after missing groups.
type salvageMetadata struct {
	logs     map[LogID]*logMetadata
	unused   map[LogID]bool // see Salvage.UnusedLogs
	interval int64          // the index interval in bytes
	upgraded bool           // the store uses the newest checkpoint format

	// complete says that the checkpoint and every group since were read.
	complete bool
	// markedIncomplete says that the store has the placeholder log MissingLogs, by which an earlier
	// salvage recorded that whole logs may be lost.
	markedIncomplete bool

	firstFile     journal.Seq // the journal file at which the checkpoint says replay starts
	lastGroup     uint64      // the highest group number seen so far
	lastCompacted uint32      // the highest generation of any segment, which new compacted ones must exceed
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

	live        []*source // the segments that the metadata names, ascending
	sources     map[segmentKey]*source
	truncations []truncation
	// compactedLimit is the offset from which the batches of compacted segments that are not live are
	// stale. The names of such segments do not show which truncations they predate.
	compactedLimit record.Offset

	// snapshot is the partition snapshot at the offset snapshotEnd, and deletedSnapshot is the one at the
	// log start.
	snapshot, deletedSnapshot []byte
	snapshotEnd               record.Offset
	compaction                Compaction

	damage *DamageError // the corruption or salvage mark that the checkpoint records, or nil
}

// A truncation says that the batches from offset on are stale in all segments of a lower generation.
type truncation struct {
	generation uint32
	offset     record.Offset
}

// A source is a segment that may hold batches of a log. Its file need not exist, since the journal may
// have the batches.
type source struct {
	seg    *segment
	live   bool
	onDisk bool          // its segment file exists
	limit  record.Offset // its batches from here on are stale

	patches []patch    // the journal's copies of its batches, ascending by position
	runs    []checksum // checksums from the index entries that only the checkpoint has
	extents []checksum // checksums from the journal's extents for this segment

	size  int64 // the segment's size when times was recorded
	times segmentTimes
}

// A patch is bytes that belong at a position of a segment.
type patch struct {
	pos   int64
	bytes []byte
}

func (p patch) end() int64 { return p.pos + int64(len(p.bytes)) }

// compacted reports whether compaction, a repair, a split or a salvage wrote the segment.
func (s *source) compacted() bool { return s.seg.generation >= compactedGeneration }

// readSalvageMetadata reads the checkpoint, the journal and the file names, in that order. cause is the
// corruption that Open would report in the first two, or nil if they are intact.
func readSalvageMetadata(fsys vfs.FS, cfg Config, cause *DamageError) (*salvageMetadata, error) {
	m := &salvageMetadata{logs: map[LogID]*logMetadata{}, unused: map[LogID]bool{}, interval: cfg.IndexIntervalBytes}
	from, err := m.readCheckpoint(fsys, cause)
	if err != nil {
		return nil, err
	}
	if err := m.readJournal(fsys, from, cause); err != nil {
		return nil, err
	}
	if l := m.logs[MissingLogs()]; l != nil {
		m.markedIncomplete = !l.deleted
		delete(m.logs, l.id)
	}
	return m, m.listSegments(fsys)
}

// readCheckpoint returns the first journal file to read, or 0 if the checkpoint is unusable.
func (m *salvageMetadata) readCheckpoint(fsys vfs.FS, cause *DamageError) (journal.Seq, error) {
	payload, err := checkpoint.Read(tolerantFS{fsys}, checkpointName)
	if errors.Is(err, fs.ErrNotExist) || errors.As(err, new(*DamageError)) {
		m.complete = cause == nil // without a cause, the directory has never been used
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	s := &Store{fs: fsys}
	c, err := s.decode(payload)
	if err != nil { // its checksum is right, so it comes from a newer release
		return 0, fmt.Errorf("%s: %w", checkpointName, err)
	}
	m.interval, m.upgraded, m.lastGroup, m.complete = c.interval, s.upgraded, c.last, true
	m.firstFile = c.seq
	for _, l := range c.logs {
		m.logs[l.view.log] = metadataOf(l)
	}
	return c.seq, nil
}

func newLogMetadata(id LogID) *logMetadata {
	return &logMetadata{id: id, sources: map[segmentKey]*source{}, compactedLimit: noLimit}
}

// metadataOf converts a log of the checkpoint.
func metadataOf(log *Log) *logMetadata {
	v, l := log.view, newLogMetadata(log.view.log)
	l.exact, l.hasStart, l.endKnown, l.hasGeneration = true, true, true, true
	l.start, l.end, l.generation, l.compaction = v.start, v.end, v.generation, v.compaction
	l.snapshot, l.snapshotEnd, l.deletedSnapshot, l.damage = log.snapshot, log.snapshotEnd, log.deletedSnapshot(), log.reportedDamage()
	for i := range v.parts() {
		p := v.part(i)
		s := l.addLive(p.seg.base, p.seg.generation)
		s.size, s.times = p.size, p.times
		// Keep the checksums of the index entries that the index file lacks, including the unfinished
		// last one.
		for _, e := range p.pending {
			s.runs = append(s.runs, checksumOf(e))
		}
		if p.run.batches > 0 {
			s.runs = append(s.runs, checksumOf(p.run.finished(p.size, p.maxTime)))
		}
	}
	switch d := v.damage; {
	case log.rareState().mark != nil: // an earlier salvage left its flags in Pos
		l.endKnown = log.rareState().mark.damage.Pos&markEndUnknown == 0
	case d != nil && d.File == v.active.name() && d.Pos >= v.size:
		// An earlier recovery stopped at batches missing from the active segment, so the checkpoint lacks
		// the log's later changes.
		l.exact, l.endKnown = false, false
	}
	return l
}

// readJournal applies the groups from the file first on. If first is 0, because the checkpoint is
// unusable, it reads the newest files that are numbered consecutively.
func (m *salvageMetadata) readJournal(fsys vfs.FS, first journal.Seq, cause *DamageError) error {
	// mark is the file that a clean shutdown leaves, and is unrelated to a salvage mark. If it exists
	// (clean), mark.journal is the number of the journal's last group.
	mark, clean := readClean(fsys)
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
	from := journal.From{Seq: max(first, 1), Durable: max(mark.journal, m.lastGroup), Exact: clean}
	if cause == nil {
		_, err := journal.Scan(fsys, journalDir, from, m.group)
		return err
	}
	if err := journal.ScanIntact(fsys, journalDir, from.Seq, m.group); err != nil {
		return err
	}
	// The journal may have lost its end, unless the clean-shutdown marker names the last group read.
	if !clean || mark.journal != m.lastGroup {
		m.skipGroups()
	}
	m.lastGroup = max(m.lastGroup, mark.journal)
	return nil
}

// skipGroups records that journal groups are missing at this point. They may have changed any log, so no
// log is exact any longer, and no log's end is known.
func (m *salvageMetadata) skipGroups() {
	m.complete = false
	for _, l := range m.logs { //pawl:unordered each by itself
		l.exact, l.endKnown, l.compactedLimit = false, false, noLimit
	}
}

// group applies one journal group, and notes any gap in the group numbers before it.
func (m *salvageMetadata) group(g journal.Group) error {
	if g.Number <= m.lastGroup {
		return nil
	}
	if g.Number != m.lastGroup+1 {
		m.skipGroups()
	}
	m.lastGroup = g.Number
	for _, b := range g.Records {
		rec, err := decodeRecord(b)
		if err != nil {
			return fmt.Errorf("journal group %d: %w; use the release that wrote it", g.Number, err)
		}
		m.upgraded = m.upgraded || rec.kind >= kindRoll // only upgraded stores write these kinds
		m.apply(rec)
	}
	return nil
}

// apply updates what is known about a log from one journal record.
func (m *salvageMetadata) apply(rec logRecord) {
	l := m.logs[rec.log]
	appends := rec.kind == kindBatches || rec.isExtent()
	switch {
	case rec.kind == kindReset:
		m.create(rec.log, rec.offset, rec.next)
		return
	case appends && rec.pos == 0 && (l == nil && m.complete || l != nil && l.deleted && l.exact):
		// This is the first append to a log that certainly did not exist: it was unknown or deleted, and
		// no group is missing that could have created it.
		l = m.create(rec.log, rec.base, rec.generation)
	case l == nil || l.deleted:
		l = m.discover(rec.log)
	}
	// Any record of a log removes the mark of an earlier salvage.
	if l.damage != nil && l.damage.File == markFile {
		l.damage, l.endKnown = nil, l.exact
	}
	switch rec.kind {
	case kindDelete:
		l.deleted, l.exact = true, true
	case kindStart:
		if rec.offset > l.start || !l.hasStart {
			l.start, l.hasStart, l.deletedSnapshot, l.end = rec.offset, true, rec.deleted, max(l.end, rec.offset)
		}
	case kindTruncate:
		l.truncate(truncation{rec.next, rec.offset})
		l.addLive(rec.offset, rec.next)
		l.end, l.endKnown, l.compactedLimit = rec.offset, true, min(l.compactedLimit, rec.offset)
	case kindCompaction:
		l.compaction = rec.compaction
	case kindReplace:
		l.replace(rec)
	case kindRoll, kindBatches, kindExtent, kindUnsynced:
		l.append(rec)
	}
}

// create adds an empty log whose creation or reset was found in the journal, so that it starts out exact.
func (m *salvageMetadata) create(id LogID, start record.Offset, generation uint32) *logMetadata {
	l := newLogMetadata(id)
	l.exact, l.hasStart, l.endKnown, l.hasGeneration = true, true, true, true
	l.start, l.end, l.snapshotEnd, l.generation = start, start, start, generation
	// Whatever an earlier log with this id has left is stale at every offset.
	l.truncations, l.compactedLimit = []truncation{{generation, math.MinInt64}}, math.MinInt64
	l.addLive(start, generation)
	m.logs[id] = l
	return l
}

// discover adds a log whose creation was not found, so that its earlier history is unknown. It may replace
// a deleted log with the same id.
func (m *salvageMetadata) discover(id LogID) *logMetadata {
	l := newLogMetadata(id)
	if old := m.logs[id]; old != nil && old.hasGeneration {
		// The segments of the deleted log are stale at every offset.
		l.truncations, l.compactedLimit = []truncation{{old.generation + 1, math.MinInt64}}, math.MinInt64
	}
	m.logs[id] = l
	return l
}

// source returns the log's source for a segment, adding it if necessary.
func (l *logMetadata) source(base record.Offset, generation uint32) *source {
	key := segmentKey{l.id, int64(base), generation}
	s := l.sources[key]
	if s == nil {
		s = &source{seg: &segment{log: l.id, base: base, generation: generation}, limit: noLimit}
		l.sources[key] = s
	}
	return s
}

// addLive makes a segment the log's last live one, unless it is live already. The previous one then ends
// at base.
func (l *logMetadata) addLive(base record.Offset, generation uint32) *source {
	s := l.source(base, generation)
	if !s.live {
		if n := len(l.live); n > 0 {
			l.live[n-1].limit = min(l.live[n-1].limit, base)
		}
		s.live, l.live = true, append(l.live, s)
	}
	return s
}

// truncate applies a truncation: the log ends at or before c.offset, and continues with c.generation.
func (l *logMetadata) truncate(c truncation) {
	l.truncations, l.generation, l.hasGeneration = append(l.truncations, c), c.generation, true
	for _, s := range l.live {
		s.limit = min(s.limit, c.offset)
	}
	l.start, l.end, l.compaction = min(l.start, c.offset), min(l.end, c.offset), l.compaction.truncated(c.offset)
	if l.snapshotEnd > c.offset {
		l.forgetSnapshot()
	}
}

// forgetSnapshot replaces the partition snapshot by the one at the log start.
func (l *logMetadata) forgetSnapshot() { l.snapshot, l.snapshotEnd = l.deletedSnapshot, l.start }

// append applies a record that appends batches or rolls the segment.
func (l *logMetadata) append(rec logRecord) {
	if l.hasGeneration && rec.generation > l.generation { // the truncation is in a missing group
		l.truncate(truncation{rec.generation, rec.base})
	}
	l.generation, l.hasGeneration, l.endKnown = rec.generation, true, true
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
		s.extents = append(s.extents, checksum{span{rec.pos, rec.pos + rec.len}, record.HeaderSize, rec.headers})
		l.end = rec.offset
	}
}

// replace applies a kindReplace: a compacted segment becomes live in place of those in its offset range.
func (l *logMetadata) replace(rec logRecord) {
	l.live = slices.DeleteFunc(l.live, func(s *source) bool {
		s.live = s.seg.base < rec.base || s.seg.base >= rec.offset
		return !s.live
	})
	s := l.source(rec.base, rec.generation)
	// In this kind of record, offset is the segment's end and pos is its size.
	s.live, s.limit, s.size, s.times = true, rec.offset, rec.pos, rec.times
	l.live, l.end = slices.Insert(l.live, 0, s), max(l.end, rec.offset)
	slices.SortStableFunc(l.live, func(a, b *source) int { return compareOffsets(a.seg.base, b.seg.base) })
}

// listSegments adds a source for each segment that has a file in the logs directory. An index file alone
// counts too, because it proves that the segment existed.
func (m *salvageMetadata) listSegments(fsys vfs.FS) error {
	names, err := fsys.List(logsDir)
	if err != nil {
		return fmt.Errorf("list %s: %w", logsDir, err)
	}
	for _, name := range names {
		id, at, generation, isIndex, ok := parseSegmentName(name)
		named := &segment{log: id, base: at, generation: generation}
		// Ignore any file whose name is not exactly one that a store would write.
		if !ok || at < 0 || id.Partition < 0 || name != base(named.name()) && name != base(named.indexName()) {
			continue
		}
		m.lastCompacted = max(m.lastCompacted, generation)
		l := m.logs[id]
		switch {
		case l == nil && !m.complete,
			l != nil && l.deleted && !l.exact && l.hasGeneration && generation > l.generation && generation < compactedGeneration:
			// A missing group may have created this log: it is unknown, or it was deleted and this
			// uncompacted file has a later generation than the deleted log.
			l = m.discover(id)
		case l == nil || l.deleted:
			m.unused[id] = true
			continue
		}
		s := l.source(at, generation)
		s.onDisk = s.onDisk || !isIndex
	}
	for _, l := range m.logs { //pawl:unordered a maximum
		for _, s := range l.live {
			m.lastCompacted = max(m.lastCompacted, s.seg.generation)
		}
	}
	return nil
}
