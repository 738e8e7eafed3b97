package cleanup

import "github.com/pawlbroker/pawl/storage/record"

// MaxTimestamp is the ListOffsets target for the record with the greatest timestamp.
const MaxTimestamp record.Timestamp = -3

// Found is the result of a timestamp lookup. Both fields are -1 if no record matches.
type Found struct {
	Offset    record.Offset
	Timestamp record.Timestamp
}

// beats reports whether r is a better result than f for a lookup of target. For MaxTimestamp the best is
// the first record with the greatest timestamp. Otherwise it is the first record whose timestamp is at
// least target.
func (r *Record) beats(f Found, target record.Timestamp) bool {
	if target == MaxTimestamp {
		return r.Timestamp > f.Timestamp || r.Timestamp == f.Timestamp && r.Offset < f.Offset
	}
	return r.Timestamp >= target && (f.Offset < 0 || r.Offset < f.Offset)
}

// Lookup scans the replica for a timestamp.
func (c *Replica) Lookup(target record.Timestamp) Found {
	f := Found{-1, -1}
	for r := range c.records() {
		if r.beats(f, target) {
			f = Found{r.Offset, r.Timestamp}
		}
	}
	return f
}

// VerifyLookup checks the result f of a timestamp lookup while cleanup may be running. f must be a
// committed record that matches target, or "not found". The lookup must not have missed a better match
// that certainly existed: one that neither retention nor compaction can have removed, and that is below
// known, the end offset that clients had seen when the lookup was sent. Nothing is checked after an
// unclean election.
func (l *Log) VerifyLookup(target record.Timestamp, known record.Offset, f Found) *Failure {
	if l.Diverged {
		return nil
	}
	exists := f.Offset < 0
	for _, r := range l.committed {
		exists = exists || f == Found{r.Offset, r.Timestamp} && r.Timestamp >= target
		if r.Offset >= l.Deletable && r.Offset < known && r.beats(f, target) && !l.mayBeCompacted(r) {
			return fail(CheckLookup, "a record was missed: target %d gives %+v, offset %d has timestamp %d", target, f, r.Offset, r.Timestamp)
		}
	}
	if !exists {
		return fail(CheckLookup, "no such record matches: target %d gives %+v", target, f)
	}
	return nil
}
