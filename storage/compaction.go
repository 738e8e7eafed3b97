package storage

import "github.com/pawlbroker/pawl/storage/record"

// Compaction records how far a log has been compacted. Each replica compacts on its own, and a follower
// that copies from a compacted log also copies the gaps in it. So these offsets cover both this replica's
// compaction and that of the replicas that its batches came from. They are zero for a log that was never
// compacted.
//
// For example, take this log:
//
//	offset  0    1    2              3    4
//	record  a=1  b=1  b=(tombstone)  a=2  c=1
//
// A pass over [0, 4) removes offsets 0 and 1. Reach becomes 4 as soon as the pass replaces a segment, since a=2 may
// then be the only record of a. Clean becomes 4 only when the pass has finished its last segment. Once the tombstone
// has expired, a later pass removes it, and Purged becomes 3.
//
// Invariant: Purged is at most Clean and at most the log end. Clean and Reach exceed the log end while a
// follower is copying a compacted log.
type Compaction struct {
	// Clean is the offset below which compaction is complete: no record below it supersedes an older record
	// of this log, and no data batch below it is still transactional.
	Clean record.Offset
	// Purged is the offset below which expired tombstones and markers may be missing.
	Purged record.Offset
	// Reach is the offset up to which compaction has looked for newer values of keys. A record below it may
	// be the only one left of its key, because compaction has removed the older ones. Truncating below
	// Reach may therefore lose a key altogether.
	Reach record.Offset
}

// Compaction returns the log's compaction state.
func (v View) Compaction() Compaction {
	if v.state == nil {
		return Compaction{}
	}
	return v.state.compaction
}

// MissesTombstones reports whether a follower could keep a deleted key forever if it went on fetching from a replica
// whose compaction state is source. The follower's log has the state c, is not empty, and ends at end.
//
// The follower already has the tombstones below end. It does not need those below c.Clean, because it has no record
// that they delete. It needs all later ones, so the source must not have purged any of them. In the example of
// [Compaction], an uncompacted follower that ends at 2 has b=1, and would never receive the tombstone of b.
func (c Compaction) MissesTombstones(source Compaction, end record.Offset) bool {
	return source.Purged > max(end, c.Clean)
}

// Extended returns the new compaction state of a log in state c that appends the offsets [from, to), copied from a
// replica whose state is source. For produced records, source is zero. empty says that the log had no records before.
//
// For example, an empty log that copies [0, 50) from a source with Clean 100, Purged 80 and Reach 100 gets Clean 100,
// Purged 50 and Reach 100. If it then continues from a replica that has never compacted, Clean falls to 50.
func (c Compaction) Extended(source Compaction, from, to record.Offset, empty bool) Compaction {
	// An empty log has no older records that the copied ones could supersede, so it is as clean as the source. In any
	// log, Clean must not lie beyond the first copied offset that the source has not compacted.
	if empty {
		c = Compaction{Clean: source.Clean}
	}
	c.Clean = min(c.Clean, max(source.Clean, from))
	// The source's Purged and Reach matter only if they extend into the copied range. Purged is capped at the end of
	// that range. Reach is not, because records beyond the range may have caused removals within it.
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

// merged returns the state after a compaction pass. other holds the offsets that the pass has reached, and
// zero for those that it has not advanced.
func (c Compaction) merged(other Compaction) Compaction {
	return Compaction{Clean: max(c.Clean, other.Clean), Purged: max(c.Purged, other.Purged), Reach: max(c.Reach, other.Reach)}
}
