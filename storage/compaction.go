package storage

import "github.com/pawlbroker/pawl/storage/record"

// Compaction records how far a log has been compacted. Each replica compacts on its own, and a follower
// that copies from a compacted log also copies the gaps in it. So these offsets cover both this replica's
// compaction and that of the replicas that its batches came from. They are zero for a log that was never
// compacted.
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

// MissesTombstones reports whether a follower could miss a tombstone by continuing its log from a replica
// whose compaction state is source. The follower's log has the state c, is not empty, and ends at end. It
// has received the tombstones below end and applied those below c.Clean. If the source has purged a later
// one, the deleted key would stay in the follower's log forever.
func (c Compaction) MissesTombstones(source Compaction, end record.Offset) bool {
	return source.Purged > max(end, c.Clean)
}

// Extended returns the compaction state of a log after it has appended the offsets [from, to), copied
// from a replica whose compaction state is source. The log inherits the removals that affect the copied
// range, and stays clean only as far as both logs are. empty says that the log had no records before.
func (c Compaction) Extended(source Compaction, from, to record.Offset, empty bool) Compaction {
	// An empty log starts with the source's Clean. In any log, the copied records from source.Clean on have
	// not been compacted, so Clean must not lie beyond the first of them.
	if empty {
		c = Compaction{Clean: source.Clean}
	}
	c.Clean = min(c.Clean, max(source.Clean, from))
	// The source's Purged and Reach matter only if they extend into the copied range.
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
