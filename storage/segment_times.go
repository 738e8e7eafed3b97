package storage

import (
	"hash/crc32"
	"iter"

	"github.com/pawlbroker/pawl/storage/record"
)

// segmentTimes holds the times of a segment that rolling, retention and compaction need, except for its greatest
// timestamp (maxTime). Zero means unknown, or none.
type segmentTimes struct {
	first         record.Timestamp // the first batch's greatest timestamp, or its append time if it has none
	modified      record.Timestamp // when the last batch was appended
	deleteHorizon record.Timestamp // the earliest time at which a batch's tombstones may be removed (KIP-534)
}

// add accounts for an appended batch. It resets modified to unknown; a caller that knows the time of the
// append then sets it with fillUnknown.
func (t *segmentTimes) add(header record.Batch) {
	t.modified = 0
	if t.first == 0 {
		t.first = max(header.MaxTimestamp(), 0)
	}
	// A batch with the delete horizon flag holds that horizon in its base timestamp field.
	if header.DeleteHorizon() && (t.deleteHorizon == 0 || header.BaseTimestamp() < t.deleteHorizon) {
		t.deleteHorizon = header.BaseTimestamp()
	}
}

// fillUnknown replaces unknown times by now.
func (t *segmentTimes) fillUnknown(now record.Timestamp) {
	if t.first == 0 {
		t.first = now
	}
	if t.modified == 0 {
		t.modified = now
	}
}

// Stamp uses now for the append times that recovery could not restore. The journal does not store append times, and
// checkpoints do so only from version 4 on. Stamp must be called right after Open, before any view is shared.
func (lw *logWriter) Stamp(now record.Timestamp) {
	for _, l := range lw.logs { //pawl:unordered each log by itself
		for _, seg := range l.state.sealed {
			seg.times.fillUnknown(now)
		}
		if l.state.size > 0 {
			l.state.times.fillUnknown(now)
		}
	}
}

// rollsByTime reports whether the active segment must roll before b, because b is more than segment.ms, less a
// jitter, newer than the segment's first batch. The jitter is a hash of the segment's name, so replicas
// tend to roll together.
func (s *logState) rollsByTime(b record.Batch, w *Write) bool {
	timestamp := b.MaxTimestamp()
	if timestamp <= 0 {
		timestamp = w.Now
	}
	if w.SegmentMillis <= 0 || s.size == 0 || b.Count() == 0 {
		return false
	}
	ageMillis := int64(timestamp - s.times.first)
	jitter := min(w.JitterMillis, w.SegmentMillis)
	// Most appends would not roll even with the largest jitter, which saves computing the hash.
	if ageMillis <= w.SegmentMillis-jitter {
		return false
	}
	if jitter > 0 {
		jitter = int64(crc32.Checksum([]byte(s.active.name()), castagnoli)) % jitter
	}
	return ageMillis > w.SegmentMillis-jitter
}

// SegmentInfo describes one segment of a log.
type SegmentInfo struct {
	Base, Next record.Offset
	Bytes      int64
	Active     bool
	// First is the timestamp of the first batch and Newest the greatest timestamp.
	// For records without timestamps they are the times of the appends.
	First, Newest record.Timestamp
	// DeleteHorizon is when the first tombstone expires, or 0 if none is due to.
	DeleteHorizon record.Timestamp
}

// Segments lists the segments that are not empty, oldest first. It does no I/O.
func (v View) Segments() iter.Seq[SegmentInfo] {
	return func(yield func(SegmentInfo) bool) {
		s := v.state
		if s == nil {
			return
		}
		for _, seg := range s.sealed {
			if !yield(seg.info()) {
				return
			}
		}
		if s.size > 0 {
			yield(s.times.describe(SegmentInfo{Base: s.active.base, Next: s.end, Bytes: s.size, Active: true, Newest: s.maxTime}))
		}
	}
}

// Files lists the names of the files that hold the log's Segments, in the same order.
func (v View) Files() (names []string) {
	for info := range v.Segments() {
		names = append(names, v.state.segmentFor(info.Base).seg.name())
	}
	return names
}

// info describes a sealed segment.
func (s *segment) info() SegmentInfo {
	return s.times.describe(SegmentInfo{Base: s.base, Next: s.next, Bytes: s.size, Newest: s.maxTime})
}

// describe completes the times in info. If no batch has a timestamp, Newest is the time of the last
// append.
func (t segmentTimes) describe(info SegmentInfo) SegmentInfo {
	if info.Newest < 0 {
		info.Newest = t.modified
	}
	info.First, info.DeleteHorizon = min(t.first, info.Newest), t.deleteHorizon
	return info
}
