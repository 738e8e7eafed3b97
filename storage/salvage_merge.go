package storage

// This file is the step of a salvage that assembles one log from its segments. It starts from a
// logMetadata, which is what the checkpoint, the journal and the file names still say about the log.
//
// A source is a segment that may hold batches of the log. It is live if the checkpoint or the journal names
// it as part of the log. Other sources are either left over from a truncation or compaction, or were named
// only by metadata that is lost. A batch is stale if a truncation has removed it from the log, although a
// file still has it. A segment's generation shows which truncations came after it, unless the segment is
// compacted.
//
// mergeLog scans the sources from the most trusted to the least, and takes the intact batches that are not
// stale and whose offsets it still lacks. It takes them in ranges, each of which is consecutive batches of
// one source. The offsets that no range covers are holes, and are reported as lost.

import (
	"maps"
	"math"
	"slices"
	"sort"

	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// mergeLog assembles a log from the intact batches of its sources, and updates l to match the result. The
// result's isPrefix flag says that the log is a prefix of what this replica held, so that a follower may
// continue it. The flag starts out set, and any sign of a hole or of a stale batch clears it.
func mergeLog(fsys vfs.FS, l *logMetadata) (SalvagedLog, error) {
	// l.exact means that no journal record of the log is missing.
	out := SalvagedLog{ID: l.id, metadata: l, StartUnknown: !l.exact, Damaged: l.damage != nil, isPrefix: true}
	// An earlier salvage has marked the log, and Pos holds that mark's flags. Start from its findings: the
	// log counts as damaged unless the loss was accepted, and is a prefix only if it was one then.
	if l.damage != nil && l.damage.File == salvageMarkFile {
		out.Damaged = l.damage.Pos&markAccepted == 0
		out.isPrefix = l.damage.Pos&markPrefix != 0
	}
	sources := l.usableSources()
	out.Start, out.End = l.start, l.end
	if !l.hasStart {
		out.Start = noLimit // lowered below, to the base offset of the first source
	}
	for _, s := range sources {
		limit := l.staleFrom(s)
		// A compacted segment that is not live may predate a truncation. It may fill holes, but not
		// extend the log.
		if !s.live && s.isCompacted() && len(out.ranges) > 0 && l.hasGeneration {
			limit = min(limit, max(out.End, out.ranges[len(out.ranges)-1].next))
		}
		// Skip a source that is wholly stale, wholly below the log start, or replaced by compaction.
		if limit <= s.seg.base || l.hasStart && limit <= l.start || l.isSuperseded(s) {
			continue
		}

		scan, err := scanSource(fsys, s, limit)
		if err != nil {
			return out, err
		}
		before := len(out.ranges)
		for _, r := range scan.ranges {
			if err := out.insert(fsys, r); err != nil {
				return out, err
			}
		}
		used := len(out.ranges) > before

		out.HasFiles = out.HasFiles || s.onDisk
		// A source that contradicts its index or the journal may have contributed wrong batches.
		if used && scan.mismatch {
			out.isPrefix = false
		}
		if used && s.isCompacted() && !s.live {
			out.isPrefix = false
			l.revertToStartSnapshot() // it may list open transactions whose markers this source lacks
		}
		// If the log start is unknown, every source counts towards it, except a compacted one that is
		// neither live nor used, which may never have been part of the log.
		if !l.hasStart && (used || !s.isCompacted() || s.live) {
			out.Start = min(out.Start, s.seg.base)
		}
		// Appends begin a segment at the log end, so the log reached this base even if no batch survives.
		if !s.isCompacted() {
			out.End = max(out.End, s.seg.base)
		}
	}
	out.finish()
	// An earlier acceptance still holds if no offsets are newly lost and no journal group is missing.
	out.Accepted = l.damage != nil && !out.Damaged && l.exact
	return out, nil
}

// usableSources returns the sources from the most trusted to the least: the live ones, then the other
// uncompacted ones, and last the other compacted ones, which may be the output of an unfinished compaction.
// It also adds to l the truncations that the sources' generations reveal.
func (l *logMetadata) usableSources() []*salvageSource {
	rank := func(s *salvageSource) int {
		switch {
		case s.live:
			return 0
		case !s.isCompacted():
			return 1
		}
		return 2
	}
	// Within rank 2 the newest generation comes first. Otherwise sources ascend by base offset, and the
	// newest generation comes first among equal ones.
	//pawl:total-order base and generation are the key
	sources := slices.SortedFunc(maps.Values(l.sources), func(a, b *salvageSource) int {
		switch {
		case rank(a) != rank(b):
			return rank(a) - rank(b)
		case rank(a) == 2 && a.seg.generation != b.seg.generation:
			return compareTieLess(int64(b.seg.generation), int64(a.seg.generation))
		case a.seg.base != b.seg.base:
			return compareOffsets(a.seg.base, b.seg.base)
		}
		return compareTieLess(int64(b.seg.generation), int64(a.seg.generation))
	})
	// If the log's end is known, so is its final generation. A higher one then belongs to an earlier,
	// deleted log with the same id.
	sources = slices.DeleteFunc(sources, func(s *salvageSource) bool {
		return l.endKnown && !s.isCompacted() && s.seg.generation > l.generation
	})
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
	return sources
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

// finish computes the log's start and end offsets, joins adjacent ranges of one source, and lists the lost
// offsets. It then adjusts the compaction state and the partition snapshot in l.metadata to what is left.
func (l *SalvagedLog) finish() {
	m := l.metadata
	if n := len(l.ranges); n > 0 {
		l.End = max(l.End, l.ranges[n-1].next)
	}
	l.Start = min(l.Start, l.End)
	l.EndUnknown = !m.endKnown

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

	next := l.Start
	compacted := false
	for _, r := range l.ranges {
		if r.first > next {
			l.Lost = append(l.Lost, OffsetRange{next, r.first})
		}
		next = r.next
		compacted = compacted || r.compacted
	}
	if next < l.End {
		l.Lost = append(l.Lost, OffsetRange{next, l.End})
	}
	if len(l.Lost) > 0 {
		l.Damaged = true
		l.isPrefix = false
	}

	switch {
	case m.exact: // no journal group is missing, so the compaction state is right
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
			return &DamageError{File: r.source.seg.name(), Pos: w.pos, What: "changed during the salvage: " + err.Error()}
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
