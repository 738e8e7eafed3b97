package cleanup

import (
	"fmt"
	"iter"
	"slices"
	"sort"

	"github.com/pawlbroker/pawl/storage/record"
)

// This file checks what compaction has left of a replica against Log, the model of the partition, which remembers the
// records as they were written. A StoredBatch lists in present the original records that it still holds. Two things
// exempt a record from some checks: it lies below Log.Deletable, where retention or DeleteRecords may remove anything,
// or Log.Diverged is set, because an unclean election has given the partition several histories.

// Replica is the content of one replica's log, or of a consumer's scan of it.
type Replica struct {
	Start   record.Offset
	Batches []*StoredBatch
	// Fetched means that a consumer read these batches, so empty ones may be missing.
	Fetched bool
}

// records yields the records from the log start on.
func (replica *Replica) records() iter.Seq[*Record] {
	return func(yield func(*Record) bool) {
		for _, s := range replica.Batches {
			for _, r := range s.present {
				if r.Offset >= replica.Start && !yield(r) {
					return
				}
			}
		}
	}
}

// hasRemoved reports whether compaction has removed r from this replica: the replica has the batch that covers
// r's offset, from the same leader epoch, but that batch no longer holds r.
func (replica *Replica) hasRemoved(r *Record) bool {
	i := sort.Search(len(replica.Batches), func(i int) bool { return replica.Batches[i].next > r.Offset })
	return i < len(replica.Batches) && replica.Batches[i].epoch == r.epoch && !slices.Contains(replica.Batches[i].present, r)
}

// findDuplicateKey describes a key that occurs twice below limit, or returns "".
func (replica *Replica) findDuplicateKey(limit record.Offset) string {
	seen := map[string]record.Offset{}
	for r := range replica.records() {
		if r.Offset >= limit {
			break
		}
		if r.Key == nil || r.State == Marker {
			continue
		}
		if earlier, ok := seen[string(r.Key)]; ok {
			return fmt.Sprintf("key %q is at offsets %d and %d", r.Key, earlier, r.Offset)
		}
		seen[string(r.Key)] = r.Offset
	}
	return ""
}

// Audit checks the properties of a whole replica, which Verify cannot see in a single batch:
// offsets are contiguous, no value outlives its tombstone, and no key repeats below clean, the
// offset up to which the replica claims to be compacted.
func (l *Log) Audit(replica *Replica, clean record.Offset) *Failure {
	for i := 1; i < len(replica.Batches); i++ {
		// A hole is allowed only in a consumer's scan, which may lack empty batches. An overlap is
		// allowed only for an empty batch: compaction may extend one backwards over offsets that a
		// consumer has already read.
		end, base := replica.Batches[i-1].next, replica.Batches[i].base
		illegalHole := end < base && !replica.Fetched
		illegalOverlap := end > base && len(replica.Batches[i].present) > 0
		if illegalHole || illegalOverlap {
			return fail(CheckUnchanged, "offsets are not contiguous: a batch ends at %d, the next begins at %d", end, base)
		}
	}
	for r := range replica.records() {
		// Look only at values that a read_committed consumer sees (Visible) and that have a later record of their key.
		// If this replica has removed the key's last record, which must have been a tombstone, the deleted value is
		// back.
		if r.Value == nil || r.State != Visible || r.Offset < l.Deletable || l.Diverged || !l.isSuperseded(r) {
			continue
		}
		if last := l.latestByKey[string(r.Key)]; last.removed && replica.hasRemoved(last) {
			return fail(CheckResurrection, "a value has outlived its tombstone: %q at offset %d, deleted at %d", r.Key, r.Offset, last.Offset)
		}
	}
	if duplicate := replica.findDuplicateKey(clean); duplicate != "" {
		return fail(CheckClean, "a superseded record was skipped: %s, clean below %d", duplicate, clean)
	}
	return nil
}

// AuditCopy is Verify for each batch and then Audit, for a copy of a replica that the run will not use. It leaves the
// model as it was, so the removals that the copy shows excuse nothing later.
func (l *Log) AuditCopy(start record.Offset, batches []record.Batch, clean record.Offset) *Failure {
	defer func(before Log) { *l = before }(*l)
	replica := &Replica{Start: start}
	for _, b := range batches {
		version := batchVersion{position{b.LeaderEpoch(), b.BaseOffset()}, b.CRC()}
		if l.verified[version] == nil {
			found, failure := l.findOriginals(b)
			if failure != nil {
				return failure
			}
			// Undo what Verify notes, once Audit has seen it.
			defer delete(l.verified, version)
			for _, original := range found.Originals {
				defer copy(original.Records, slices.Clone(original.Records))
			}
		}
		stored, failure := l.Verify(b)
		if failure != nil {
			return failure
		}
		replica.Batches = append(replica.Batches, stored)
	}
	return l.Audit(replica, clean)
}

// MayNeedRecopy reports whether a follower whose log ends at end has a reason to discard the log and copy
// it from the leader again. That requires that compaction has run. Then either the follower has not
// received a tombstone or transaction marker that the leader may have purged, or it may have compacted a
// history that an unclean election has replaced.
func (l *Log) MayNeedRecopy(end record.Offset) bool {
	mayHaveMissed := func(r *Record) bool { return (r.Value == nil || r.State == Marker) && r.Offset >= end }
	return len(l.passes) > 0 && (l.Diverged || slices.ContainsFunc(l.committed, mayHaveMissed))
}

// VerifySkipped checks a fetch response that has no records in [from, to). Every committed record there
// must be deletable or possibly compacted. Nothing is checked after an unclean election.
func (l *Log) VerifySkipped(from, to record.Offset) *Failure {
	for _, r := range l.committed {
		if r.Offset >= max(from, l.Deletable) && r.Offset < to && !l.mayBeCompactedIfRetained(r) && !l.Diverged {
			return fail(CheckLatest, "a fetch skips a record: %q at offset %d, within [%d, %d)", r.Key, r.Offset, from, to)
		}
	}
	return nil
}
