package cleanup

import "github.com/pawlbroker/pawl/storage/record"

// MaxTimestamp is the ListOffsets target for the record with the greatest timestamp.
const MaxTimestamp record.Timestamp = -3

// LookupResult is the result of a timestamp lookup. Both fields are -1 if no record matches.
type LookupResult struct {
	Offset    record.Offset
	Timestamp record.Timestamp
}

// isBetterThan reports whether r is a better result than the given one for a lookup of target. For
// MaxTimestamp the best is the first record with the greatest timestamp, even if no record has one, as in
// Kafka. Otherwise it is the first record whose timestamp is at least target.
func (r *Record) isBetterThan(result LookupResult, target record.Timestamp) bool {
	if target == MaxTimestamp {
		return result.Offset < 0 || r.Timestamp > result.Timestamp || r.Timestamp == result.Timestamp && r.Offset < result.Offset
	}
	return r.Timestamp >= target && (result.Offset < 0 || r.Offset < result.Offset)
}

// Lookup scans the replica for a timestamp.
func (replica *Replica) Lookup(target record.Timestamp) LookupResult {
	result := LookupResult{-1, -1}
	for r := range replica.records() {
		if r.isBetterThan(result, target) {
			result = LookupResult{r.Offset, r.Timestamp}
		}
	}
	return result
}

// VerifyLookup checks the result of a timestamp lookup while cleanup may be running. It must be a
// committed record that matches target, or "not found". The lookup must not have missed a better match
// that certainly existed: one that neither retention nor compaction can have removed, and that is below
// knownEnd, the end offset that clients had seen when the lookup was sent. Nothing is checked after an
// unclean election.
func (l *Log) VerifyLookup(target record.Timestamp, knownEnd record.Offset, result LookupResult) *Failure {
	if l.Diverged {
		return nil
	}
	exists := result.Offset < 0
	for _, r := range l.committed {
		if result == (LookupResult{r.Offset, r.Timestamp}) && r.Timestamp >= target {
			exists = true
		}
		if r.Offset >= l.Deletable && r.Offset < knownEnd && r.isBetterThan(result, target) && !l.mayBeCompactedIfRetained(r) {
			return fail(CheckLookup, "a record was missed: target %d gives %+v, offset %d has timestamp %d", target, result, r.Offset, r.Timestamp)
		}
	}
	if !exists {
		return fail(CheckLookup, "no such record matches: target %d gives %+v", target, result)
	}
	return nil
}
