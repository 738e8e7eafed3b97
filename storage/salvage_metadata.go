package storage

// This file is the first step of a salvage: it collects what is still known about each log. A log's
// generation counts its truncations and is part of each segment's file name, so file names also show
// which batches are stale.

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

const noLimit record.Offset = math.MaxInt64

// salvageMetadata is what the checkpoint, the journal and the names of files say about the
// logs. Unlike a replay it reads no segment, and continues after missing groups.
type salvageMetadata struct {
	logs     map[LogID]*logMetadata
	unused   map[LogID]bool // see Salvage.UnusedLogs
	interval int64
	upgraded bool

	// complete says that the checkpoint and every group since were read.
	complete bool
	// markedIncomplete says that an earlier salvage left the log MissingLogs.
	markedIncomplete bool

	firstFile     journal.Seq // according to the checkpoint
	lastGroup     uint64
	lastCompacted uint32
}

// logMetadata is what is known about one log.
type logMetadata struct {
	id      LogID
	deleted bool
	// exact says that no change of the log is missing. Otherwise start is a lower bound if
	// hasStart is set, and end is the log end at some time.
	exact, hasStart, endKnown bool
	start, end                record.Offset

	generation    uint32 // of the next file
	hasGeneration bool

	live        []*source // the segments that the metadata names, ascending
	sources     map[segmentKey]*source
	truncations []truncation
	// compactedLimit is where the compacted segments that are not live are stale from.
	compactedLimit record.Offset

	snapshot, deletedSnapshot []byte
	snapshotEnd               record.Offset
	compaction                Compaction

	damage *DamageError // as in the checkpoint, or the mark of an earlier salvage
}

// A truncation means that segments of lower generations are stale from an offset on.
type truncation struct {
	generation uint32
	offset     record.Offset
}

// source returns the log's source for a segment, adding it if necessary.
type source struct {
	seg    *segment
	live   bool
	onDisk bool
	limit  record.Offset // its batches from here on are stale

	patches []patch    // the batches that the journal has for it, ascending
	runs    []checksum // of the index entries that only the checkpoint has
	extents []checksum // of the journal's extents

	size  int64 // according to the checkpoint, which times belong to
	times segmentTimes
}

// A patch is bytes that belong at a position of a segment.
type patch struct {
	pos   int64
	bytes []byte
}

func (p patch) end() int64 { return p.pos + int64(len(p.bytes)) }

func (s *source) compacted() bool { return s.seg.generation >= compactedGeneration }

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
		m.complete = cause == nil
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
		for _, e := range p.pending {
			s.runs = append(s.runs, checksumOf(e))
		}
		if p.run.batches > 0 {
			s.runs = append(s.runs, checksumOf(p.run.finished(p.size, p.maxTime)))
		}
	}
	switch d := v.damage; {
	case log.rareState().mark != nil:
		l.endKnown = log.rareState().mark.damage.Pos&markEndUnknown == 0
	case d != nil && d.File == v.active.name() && d.Pos >= v.size: // replay stopped at a missing extent
		l.exact, l.endKnown = false, false
	}
	return l
}

// readJournal applies the groups from the file first on.
func (m *salvageMetadata) readJournal(fsys vfs.FS, first journal.Seq, cause *DamageError) error {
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
	if !clean || mark.journal != m.lastGroup {
		m.skipGroups()
	}
	m.lastGroup = max(m.lastGroup, mark.journal)
	return nil
}

// skipGroups notes that changes of any log may be missing at this point.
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
		m.upgraded = m.upgraded || rec.kind >= kindRoll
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
		l = m.create(rec.log, rec.base, rec.generation)
	case l == nil || l.deleted:
		l = m.discover(rec.log)
	}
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

// create begins a log all of whose changes are known.
func (m *salvageMetadata) create(id LogID, start record.Offset, generation uint32) *logMetadata {
	l := newLogMetadata(id)
	l.exact, l.hasStart, l.endKnown, l.hasGeneration = true, true, true, true
	l.start, l.end, l.snapshotEnd, l.generation = start, start, start, generation
	l.truncations, l.compactedLimit = []truncation{{generation, math.MinInt64}}, math.MinInt64
	l.addLive(start, generation)
	m.logs[id] = l
	return l
}

// discover begins a log whose earlier changes are unknown. It may follow a deleted one.
func (m *salvageMetadata) discover(id LogID) *logMetadata {
	l := newLogMetadata(id)
	if old := m.logs[id]; old != nil && old.hasGeneration {
		l.truncations, l.compactedLimit = []truncation{{old.generation + 1, math.MinInt64}}, math.MinInt64
	}
	m.logs[id] = l
	return l
}

func (l *logMetadata) source(base record.Offset, generation uint32) *source {
	key := segmentKey{l.id, int64(base), generation}
	s := l.sources[key]
	if s == nil {
		s = &source{seg: &segment{log: l.id, base: base, generation: generation}, limit: noLimit}
		l.sources[key] = s
	}
	return s
}

// addLive makes a segment the log's last one.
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
		for n := len(s.patches); n > 0 && s.patches[n-1].end() > rec.pos; n-- {
			s.patches = s.patches[:n-1] // of an earlier log with this id
		}
		s.patches = append(s.patches, patch{rec.pos, slices.Clone(rec.batches)})
		for b, rest, err := record.Peek(rec.batches); err == nil; b, rest, err = record.Peek(rest) {
			l.end = b.NextOffset()
		}
	default:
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
	s.live, s.limit, s.size, s.times = true, rec.offset, rec.pos, rec.times
	l.live, l.end = slices.Insert(l.live, 0, s), max(l.end, rec.offset)
	slices.SortStableFunc(l.live, func(a, b *source) int { return compareOffsets(a.seg.base, b.seg.base) })
}

// listSegments adds the files in logs. An index proves that its segment existed.
func (m *salvageMetadata) listSegments(fsys vfs.FS) error {
	names, err := fsys.List(logsDir)
	if err != nil {
		return fmt.Errorf("list %s: %w", logsDir, err)
	}
	for _, name := range names {
		id, at, generation, isIndex, ok := parseSegmentName(name)
		named := &segment{log: id, base: at, generation: generation}
		if !ok || at < 0 || id.Partition < 0 || name != base(named.name()) && name != base(named.indexName()) {
			continue
		}
		m.lastCompacted = max(m.lastCompacted, generation)
		l := m.logs[id]
		switch {
		case l == nil && !m.complete,
			l != nil && l.deleted && !l.exact && l.hasGeneration && generation > l.generation && generation < compactedGeneration:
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
