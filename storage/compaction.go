package storage

import "github.com/pawlbroker/pawl/storage/record"

// Compaction records how far a log has been compacted, on this replica or on those that its batches
// were copied from. It is zero for a log that was never compacted.
//
// Invariant: Purged is at most Clean and at most the log end. Clean and Reach exceed the log end
// while a follower is copying a compacted log.
type Compaction struct {
	// Clean is the offset below which no record supersedes a record of this log,
	// and no data batch is transactional.
	Clean record.Offset
	// Purged is the offset below which expired tombstones and markers may be missing.
	Purged record.Offset
	// Reach is the offset below which records may have caused removals. Truncating
	// below it loses keys whose older values are gone.
	Reach record.Offset
}

// Compaction returns the log's compaction state.
func (v View) Compaction() Compaction {
	if v.s == nil {
		return Compaction{}
	}
	return v.s.compaction
}

// MissesTombstones reports whether a log that is not empty and ends at end may
// hold a key whose tombstone the source no longer has. Continuing the log from
// that source would resurrect the key.
func (c Compaction) MissesTombstones(source Compaction, end record.Offset) bool {
	return source.Purged > max(end, c.Clean)
}

// Extended returns the compaction state of a log after it has appended the offsets [from, to), copied
// from a replica whose compaction state is source. The log inherits the removals that affect the copied
// range, and stays clean only as far as both logs are. empty says that the log had no records before.
func (c Compaction) Extended(source Compaction, from, to record.Offset, empty bool) Compaction {
	if empty {
		c = Compaction{Clean: source.Clean}
	}
	c.Clean = min(c.Clean, max(source.Clean, from))
	if source.Purged > from {
		c.Purged = max(c.Purged, min(source.Purged, to))
	}
	if source.Reach > from {
		c.Reach = max(c.Reach, source.Reach)
	}
	return c
}

// truncated returns the state after the log was truncated to end.
func (c Compaction) truncated(end record.Offset) Compaction {
	return Compaction{Clean: min(c.Clean, end), Purged: min(c.Purged, end), Reach: min(c.Reach, end)}
}

// merged returns the state after a compaction pass has achieved other.
func (c Compaction) merged(other Compaction) Compaction {
	return Compaction{Clean: max(c.Clean, other.Clean), Purged: max(c.Purged, other.Purged), Reach: max(c.Reach, other.Reach)}
}
