package storage

import (
	"maps"
	"math"
	"slices"
	"sort"

	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// mergeLog assembles a log from the intact batches of its sources, the most trusted first, and updates l to match.
// The result starts out as a prefix, until there is a sign of a lost offset or of a stale batch.
func mergeLog(fsys vfs.FS, l *logMetadata) (SalvagedLog, error) {
	out := SalvagedLog{ID: l.id, metadata: l, StartUnknown: !l.exact, Corrupt: l.corrupt, isPrefix: true}
	if l.mark != nil {
		out.Corrupt, out.isPrefix = !l.mark.Accepted, l.mark.Prefix
	}
	sources := l.usableSources()
	out.Start, out.End = l.start, l.end
	if !l.hasStart {
		out.Start = noLimit // lowered below, to the base offset of the first source
	}
	for _, source := range sources {
		if err := out.mergeSource(fsys, source); err != nil {
			return out, err
		}
	}
	out.finish()
	// An earlier acceptance still holds if no offsets are newly lost and no journal record is missing.
	out.Accepted = l.mark != nil && !out.Corrupt && l.exact
	return out, nil
}

// mergeSource adds the intact batches of a source that are not stale and whose offsets the log still lacks.
func (l *SalvagedLog) mergeSource(fsys vfs.FS, source *salvageSource) error {
	meta := l.metadata
	doubtful := source.trust() == trustDoubtful
	limit := meta.staleFrom(source)
	// A doubtful source may fill holes, but not extend the log.
	if doubtful && len(l.ranges) > 0 && meta.hasGeneration {
		limit = min(limit, max(l.End, l.ranges[len(l.ranges)-1].next))
	}
	whollyStale := limit <= source.seg.base
	belowLogStart := meta.hasStart && limit <= meta.start
	if whollyStale || belowLogStart || meta.isSuperseded(source) {
		return nil
	}

	scan, err := scanSource(fsys, source, limit)
	if err != nil {
		return err
	}
	before := len(l.ranges)
	for _, r := range scan.ranges {
		if err := l.insert(fsys, r); err != nil {
			return err
		}
	}
	used := len(l.ranges) > before

	l.HasFiles = l.HasFiles || source.onDisk
	// A source that contradicts its index or the journal may have contributed wrong batches.
	if used && scan.mismatch {
		l.isPrefix = false
	}
	if used && doubtful {
		l.isPrefix = false
		// Fall back to the snapshot of the producer state at the log start. The newer snapshot may list open
		// transactions whose markers this source lacks.
		meta.revertToStartSnapshot()
	}
	// If the log start is unknown, every source counts towards it, except an unused doubtful one, which may
	// never have been part of the log.
	if !meta.hasStart && (used || !doubtful) {
		l.Start = min(l.Start, source.seg.base)
	}
	// Appends begin a segment at the log end, so the log reached this base even if no batch survives.
	if !source.isCompacted() {
		l.End = max(l.End, source.seg.base)
	}
	return nil
}

// A sourceTrust ranks a source. Lower values are trusted more.
type sourceTrust int

const (
	trustLive     sourceTrust = iota
	trustAppended             // not live, and written by appends
	// A doubtful source is compacted and not live. It may predate a truncation, or be the output of an
	// unfinished compaction.
	trustDoubtful
)

func (s *salvageSource) trust() sourceTrust {
	switch {
	case s.live:
		return trustLive
	case !s.isCompacted():
		return trustAppended
	}
	return trustDoubtful
}

// sortedSources returns the sources from the most trusted to the least.
func (l *logMetadata) sortedSources() []*salvageSource {
	// Among doubtful sources the newest generation comes first. Otherwise sources ascend by base offset, and the
	// newest generation comes first among equal ones.
	//pawl:total-order base and generation are the key
	return slices.SortedFunc(maps.Values(l.sources), func(a, b *salvageSource) int {
		newestFirst := compareTieLess(int64(b.seg.generation), int64(a.seg.generation))
		switch {
		case a.trust() != b.trust():
			return int(a.trust() - b.trust())
		case a.trust() == trustDoubtful && a.seg.generation != b.seg.generation:
			return newestFirst
		case a.seg.base != b.seg.base:
			return compareOffsets(a.seg.base, b.seg.base)
		}
		return newestFirst
	})
}

// usableSources returns the sorted sources that may belong to the log. It also adds to l the truncations
// that the sources' generations reveal.
func (l *logMetadata) usableSources() []*salvageSource {
	// If the log's end is known, so is its final generation. A higher one then belongs to an earlier,
	// deleted log with the same id.
	sources := slices.DeleteFunc(l.sortedSources(), func(s *salvageSource) bool {
		return l.endKnown && !s.isCompacted() && s.seg.generation > l.generation
	})
	l.inferTruncations(sources)
	return sources
}

// inferTruncations adds the truncations that the generations of the uncompacted sources reveal, and raises the
// log's generation to the newest of them.
func (l *logMetadata) inferTruncations(sources []*salvageSource) {
	newest := l.generation
	for _, s := range sources {
		if s.isCompacted() {
			continue
		}
		// This segment proves that batches of lower generations are stale from its base offset on. If its
		// generation is newer than the metadata knows, the journal has lost that truncation, so it is
		// applied in full. Otherwise it is only listed, unless a listed truncation already implies it.
		t := truncation{generation: s.seg.generation, offset: s.seg.base}
		impliesThis := func(old truncation) bool { return old.generation >= t.generation && old.offset <= t.offset }
		if !s.live && l.hasGeneration && t.generation > l.generation {
			l.truncate(t)
		} else if !slices.ContainsFunc(l.truncations, impliesThis) {
			l.truncations = append(l.truncations, t)
		}
		newest = max(newest, t.generation)
	}
	l.generation = newest
}

// isSuperseded reports whether a finished compaction has replaced the source. Such a source must not be used:
// it would bring back aborted records and deleted keys whose abort markers and tombstones are gone.
func (l *logMetadata) isSuperseded(s *salvageSource) bool {
	if s.live || s.seg.base >= l.compaction.Clean {
		return false
	}
	// s is not live, and begins in the compacted part of the log (below Clean). It is superseded if the
	// live segment that covers its base offset is compacted and newer.
	i := sort.Search(len(l.live), func(i int) bool { return l.live[i].seg.base > s.seg.base }) - 1
	if i < 0 {
		return false
	}
	covering := l.live[i]
	return s.seg.base < covering.staleFrom && covering.isCompacted() && s.seg.generation < covering.seg.generation
}

// staleFrom returns the offset from which a source's batches are stale. That is the lowest of the source's own
// limit, the log end if it is known, and the offsets of the truncations that may have followed the source.
func (l *logMetadata) staleFrom(s *salvageSource) record.Offset {
	limit := s.staleFrom
	if l.endKnown {
		limit = min(limit, l.end)
	}
	// The generation of a compacted segment does not show which truncations followed it, so l has one limit
	// for all those that are not live.
	if s.isCompacted() && !s.live {
		limit = min(limit, l.compactedLimit)
	}
	for _, t := range l.truncations {
		if s.seg.generation < t.generation {
			limit = min(limit, t.offset)
		}
	}
	return limit
}

// insert adds to l.ranges the batches of r whose offsets no range has yet.
func (l *SalvagedLog) insert(fsys vfs.FS, r intactRange) error {
	i := sort.Search(len(l.ranges), func(i int) bool { return l.ranges[i].next > r.first })
	if i == len(l.ranges) || r.next <= l.ranges[i].first {
		l.ranges = slices.Insert(l.ranges, i, r)
		return nil
	}
	// r overlaps a range. Collect the batches that overlap none into new ranges, and insert those.
	var free sourceScan
	err := eachBatchInRange(fsys, r, func(b record.Batch, pos int64) error {
		for i < len(l.ranges) && l.ranges[i].next <= b.BaseOffset() {
			i++
		}
		if i == len(l.ranges) || b.NextOffset() <= l.ranges[i].first {
			free.add(r.source, b, pos)
		}
		return nil
	})
	for i := 0; i < len(free.ranges) && err == nil; i++ {
		err = l.insert(fsys, free.ranges[i])
	}
	return err
}

// finish completes the log once all its sources are merged.
func (l *SalvagedLog) finish() {
	if n := len(l.ranges); n > 0 {
		l.End = max(l.End, l.ranges[n-1].next)
	}
	l.Start = min(l.Start, l.End)
	l.EndUnknown = !l.metadata.endKnown
	l.joinRanges()
	l.listLost()
	l.adjustMetadata()
}

// joinRanges joins adjacent ranges of one source, and drops those below the log start. It also checks the order
// of their leader epochs.
func (l *SalvagedLog) joinRanges() {
	var joined []intactRange
	epoch := record.LeaderEpoch(math.MinInt32)
	for _, r := range l.ranges {
		// Leader epochs never decrease within a log, so a decrease reveals stale or corrupt batches.
		if r.epoch < epoch {
			l.isPrefix = false
		}
		epoch = r.epoch
		if n := len(joined); n > 0 && joined[n-1].source == r.source && joined[n-1].to == r.from {
			last := &joined[n-1]
			last.to = r.to
			last.next = r.next
			last.compacted = last.compacted || r.compacted
		} else {
			joined = append(joined, r)
		}
	}
	l.ranges = slices.DeleteFunc(joined, func(r intactRange) bool { return r.next <= l.Start })
}

// listLost sets l.Lost to the offsets that no range covers.
func (l *SalvagedLog) listLost() {
	next := l.Start
	for _, r := range l.ranges {
		if r.first > next {
			l.Lost = append(l.Lost, OffsetRange{next, r.first})
		}
		next = r.next
	}
	if next < l.End {
		l.Lost = append(l.Lost, OffsetRange{next, l.End})
	}
	if len(l.Lost) > 0 {
		l.Corrupt = true
		l.isPrefix = false
	}
}

// adjustMetadata fits the compaction state and the snapshot of the producer state to what is left of the log.
func (l *SalvagedLog) adjustMetadata() {
	m := l.metadata
	compacted := slices.ContainsFunc(l.ranges, func(r intactRange) bool { return r.compacted })
	switch {
	case m.exact: // no journal record is missing, so the compaction state is right
	case compacted: // the log may have missed tombstones, so a follower must not continue it
		l.isPrefix = false
		m.compaction = m.compaction.truncated(l.End)
	default:
		// No batch shows signs of compaction, so treat the log as never compacted.
		m.compaction = Compaction{}
	}
	// A snapshot taken outside the remaining offsets is unusable. Fall back to the one at the log start.
	if m.snapshotEnd < l.Start || m.snapshotEnd > l.End {
		m.snapshot, m.snapshotEnd = m.startSnapshot, l.Start
	}
}

// eachBatchInRange calls f with every batch of a range and its position. A batch is valid until f returns.
func eachBatchInRange(fsys vfs.FS, r intactRange, f func(b record.Batch, pos int64) error) error {
	file, err := openSource(fsys, r.source)
	if err != nil {
		return err
	}
	defer file.Close()
	for w := file.cursor(r.byteRange); w.pos < w.end; {
		b, err := w.verifiedBatch()
		if file.err != nil {
			return file.err
		}
		if err != nil {
			return &CorruptionError{File: r.source.seg.name(), Pos: w.pos, What: "changed during the salvage: " + err.Error()}
		}
		if err := f(b, w.pos); err != nil {
			return err
		}
		w.pos += int64(len(b))
	}
	return nil
}

// Batches calls f with every intact batch of one of the plan's logs, in order, and the name of
// its segment. The first batches may be below the log start. A batch is valid until f returns.
func (p *Salvage) Batches(l *SalvagedLog, f func(segment string, b record.Batch) error) error {
	for _, r := range l.ranges {
		name := r.source.seg.name()
		if err := eachBatchInRange(p.fs, r, func(b record.Batch, _ int64) error { return f(name, b) }); err != nil {
			return err
		}
	}
	return nil
}
