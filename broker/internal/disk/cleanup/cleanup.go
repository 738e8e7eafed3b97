// Package cleanup applies a topic's cleanup.policy to the segments of one log. It
// decides what retention deletes and when compaction is due, by Kafka's rules.
package cleanup

import (
	"iter"
	"math/bits"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// Log is the state of a replica that the policies depend on.
type Log struct {
	Config        *metadata.TopicConfig
	Segments      iter.Seq[storage.SegmentInfo] // oldest first; a segment's Next is its end offset
	HighWatermark record.Offset
	LastStable    record.Offset
	// Clean is the offset below which the log has been compacted.
	Clean record.Offset
	// Internal says that a coordinator replays the log whenever its leader changes.
	Internal bool
}

// ExpiredBelow returns the offset below which retention deletes the log, or 0.
// Only whole, committed segments expire, oldest first. now is 0 if the time is
// unknown, which leaves retention by size.
func (l Log) ExpiredBelow(now record.Timestamp) (start record.Offset) {
	c := l.Config
	if !c.Delete {
		return 0
	}
	remaining := int64(0)
	for s := range l.Segments {
		remaining += s.Bytes
	}
	for s := range l.Segments {
		remaining -= s.Bytes
		// A segment expires by size if the log still has retention.bytes without it, and by time if its
		// newest record is older than retention.ms. A negative setting means no limit.
		bySize := c.RetentionBytes >= 0 && remaining >= c.RetentionBytes
		byTime := c.RetentionMillis >= 0 && now > 0 && int64(now-s.Newest) > c.RetentionMillis
		if s.Next > l.HighWatermark || !bySize && !byTime {
			break
		}
		start = s.Next
	}
	return start
}

// PartlyExpired reports whether the first segment may have records beyond the retention limits, although
// it has not expired as a whole. It also returns the limits: the timestamp before which records expire,
// and retention.bytes. A negative limit does not apply.
func (l Log) PartlyExpired(now record.Timestamp) (before record.Timestamp, retainBytes int64, ok bool) {
	c, size := l.Config, int64(0)
	if before = record.NoTimestamp; c.RetentionMillis >= 0 && int64(now) > c.RetentionMillis {
		before = now - record.Timestamp(c.RetentionMillis)
	}
	for s := range l.Segments {
		// size is 0 only at the first segment. s.First is the timestamp of its first batch.
		ok = ok || size == 0 && s.First < before
		size += s.Bytes
	}
	return before, c.RetentionBytes, c.Delete && (ok || c.RetentionBytes >= 0 && size > c.RetentionBytes)
}

// minInternalRollBytes keeps the segments of a small internal log worth their syncs.
const minInternalRollBytes = 256 << 10

// RollDue reports whether the active segment must be rolled so that compaction reaches it, which is when
// its first batch is older than SegmentMillis. An internal log also rolls once the active segment outgrows
// the compacted part, which keeps its load time proportional to the live state.
func (l Log) RollDue(now record.Timestamp) bool {
	cleanBytes := int64(0)
	for s := range l.Segments {
		if s.Active {
			return int64(now-s.First) > SegmentMillis(l.Config) || l.Internal && s.Bytes >= max(cleanBytes, minInternalRollBytes)
		}
		if s.Next <= l.Clean {
			cleanBytes += s.Bytes
		}
	}
	return false
}

// SegmentMillis is the longest time that a segment stays active (KIP-354).
func SegmentMillis(c *metadata.TopicConfig) int64 {
	if c.Compact {
		return min(c.SegmentMillis, c.MaxCompactionLagMillis)
	}
	return c.SegmentMillis
}

// Work is the compaction that a log needs.
type Work struct {
	// Limit is the offset below which to compact, or 0 if nothing is due.
	Limit record.Offset
	// DirtyMillionths is the share of the cleanable bytes not compacted yet.
	DirtyMillionths int64
	DirtyBytes      int64
}

// Compaction returns the compaction that is due. The cleanable part of the log ends at the first segment
// that is active, extends beyond the last stable offset, or has uncompacted records younger than
// min.compaction.lag.ms. Its uncompacted segments are dirty.
//
// The whole cleanable part is compacted if the dirty share exceeds min.cleanable.dirty.ratio. Any dirty
// segment is enough if urgent is set, or if one is older than max.compaction.lag.ms. Otherwise the log is
// compacted only to remove expired tombstones, which is allowed below purgeLimit.
func (l Log) Compaction(now record.Timestamp, purgeLimit record.Offset, urgent bool) Work {
	c := l.Config
	var total, dirty uint64
	// cleanable is the end of the cleanable part, and expired the end of its last segment with tombstones
	// to remove.
	var cleanable, expired record.Offset
	for s := range l.Segments {
		young := s.Next > l.Clean && c.MinCompactionLagMillis > 0 && int64(now-s.Newest) < c.MinCompactionLagMillis
		if s.Active || s.Next > l.LastStable || young {
			break
		}
		cleanable, total = s.Next, total+uint64(s.Bytes)
		if s.Next > l.Clean {
			dirty += uint64(s.Bytes)
			urgent = urgent || int64(now-s.First) > c.MaxCompactionLagMillis
		}
		// The delete horizon is when the segment's first tombstone expires, or 0 if none is due to.
		if s.DeleteHorizon != 0 && s.DeleteHorizon <= now && s.Next <= purgeLimit {
			expired = s.Next
		}
	}
	if dirty > 0 {
		// The ratio is dirty/total in millionths. The product has 128 bits, so it cannot overflow.
		high, low := bits.Mul64(dirty, 1_000_000)
		if ratio, _ := bits.Div64(high, low, total); urgent || int64(ratio) > c.MinDirtyMillionths {
			return Work{Limit: cleanable, DirtyMillionths: int64(ratio), DirtyBytes: int64(dirty)}
		}
	}
	// Compact only as far as the expired tombstones. Compacting the rest would give newer tombstones their
	// delete horizons, and so each compaction would schedule another.
	return Work{Limit: expired}
}
