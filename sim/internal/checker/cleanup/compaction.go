package cleanup

import (
	"math"
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage/codec"
	"github.com/pawlbroker/pawl/storage/record"
)

// This file checks a single batch that a replica stores or serves. Verify finds the originals that cover
// its offsets, and then checks three things: the records that remain are unchanged (match), compaction was
// allowed to remove each of the others (checkRemovals), and only committed tombstones have a delete horizon
// (checkHorizon).

// Stored is a batch as a replica stores or serves it, verified against the model.
type Stored struct {
	// Originals are the appended batches that it derives from: one, or several for a gap batch.
	// A gap batch is an empty batch that compaction writes to cover removed offsets.
	Originals []*Batch
	// Rewritten is set if compaction has changed it.
	Rewritten bool

	// position is the batch's leader epoch and base offset, and next the offset after its last.
	position
	next    record.Offset
	present []*Record // the original records that it still has
}

// version identifies a batch with its content. Compaction keeps a batch's position but changes its CRC.
type version struct {
	position
	crc uint32
}

// pass is one run of the cleaner over one replica, with the min.compaction.lag.ms and delete.retention.ms
// that it used. A pass may remove only records that were committed when it began.
type pass struct {
	lagMillis, tombstoneMillis int64
	committed                  int // number of records committed when the pass began
}

// Compacting records that a replica begins a compaction pass under a configuration. The pass replaces an
// earlier one with the same settings, since it covers all the records of that one.
func (l *Log) Compacting(c metadata.TopicConfig) {
	l.passes = slices.DeleteFunc(l.passes, func(p pass) bool {
		return p.lagMillis == c.MinCompactionLagMillis && p.tombstoneMillis == c.DeleteRetentionMillis
	})
	l.passes = append(l.passes, pass{c.MinCompactionLagMillis, c.DeleteRetentionMillis, len(l.committed)})
}

// settings returns the most permissive settings of the passes that began after r was committed. ok is
// false if there was none.
func (l *Log) settings(r *Record) (least pass, ok bool) {
	least = pass{lagMillis: math.MaxInt64, tombstoneMillis: math.MaxInt64}
	for _, p := range l.passes {
		if p.committed >= r.commitIndex {
			least.lagMillis, least.tombstoneMillis = min(least.lagMillis, p.lagMillis), min(least.tombstoneMillis, p.tombstoneMillis)
			ok = true
		}
	}
	return least, ok
}

// Verify checks that b is an original batch, or what compaction may have left of one or more by now. It
// also updates the model with the removals and the delete horizon that b shows. Successful results are
// cached.
func (l *Log) Verify(b record.Batch) (*Stored, *Failure) {
	v := version{position{b.LeaderEpoch(), b.BaseOffset()}, b.CRC()}
	if s := l.verified[v]; s != nil {
		return s, nil
	}
	s := &Stored{position: v.position, next: b.NextOffset()}
	// Find the originals of the same leader epoch that together cover b's offsets.
	for at := s.base; at != s.next; {
		original := l.originals[position{s.epoch, at}]
		// No original begins here. That is legal for the start of an empty batch at or below Deletable: a
		// follower that starts at the leader's log start offset trims the gap batch there, possibly inside
		// an original. Search backwards for that original.
		for base := at - 1; original == nil && base >= 0 && at == s.base && at <= l.Deletable && b.Count() == 0; base-- {
			original = l.originals[position{s.epoch, base}]
		}
		if original == nil || original.Bytes.NextOffset() <= at || original.Bytes.NextOffset() > s.next {
			return nil, fail(CheckUnchanged, "no leader appended this batch: [%d, %d) of epoch %d, at %d", s.base, s.next, s.epoch, at)
		}
		s.Originals, at = append(s.Originals, original), original.Bytes.NextOffset()
	}
	s.Rewritten = b.CRC() != s.Originals[0].Bytes.CRC()
	if f := s.match(b, l.Deletable); f != nil {
		return nil, f
	}
	if f := l.checkRemovals(s); f != nil {
		return nil, f
	}
	if f := l.checkHorizon(s, b); f != nil {
		return nil, f
	}
	l.verified[v] = s
	return s, nil
}

// match compares b with its original and fills in s.present. Records below deletable are exempt from the
// check of the transactional flag.
func (s *Stored) match(b record.Batch, deletable record.Offset) *Failure {
	// A gap batch has no records to compare. It stores its end offset in its sequence field, and IsGap
	// checks that the two still agree.
	if b.Count() == 0 && b.ProducerID() == record.NoProducer {
		if !b.IsGap() {
			return fail(CheckUnchanged, "a gap batch has moved: [%d, %d)", s.base, s.next)
		}
		return nil
	}
	// Any other batch derives from exactly one original. It keeps the producer fields and, unless it has
	// become empty, the codec.
	original := s.Originals[0]
	if was := original.Bytes; len(s.Originals) > 1 || b.ProducerID() != was.ProducerID() || b.ProducerEpoch() != was.ProducerEpoch() ||
		b.BaseSequence() != was.BaseSequence() || b.Count() > 0 && b.Codec() != was.Codec() {
		return fail(CheckUnchanged, "a batch has another header: [%d, %d)", s.base, s.next)
	}
	next, greatest := s.base, record.NoTimestamp
	for e, err := range codec.Records(b, math.MaxInt32) {
		if err != nil || e.Offset < next {
			return fail(CheckUnchanged, "a batch is malformed: [%d, %d) from offset %d: %v", s.base, s.next, next, err)
		}
		r := &original.Records[e.Offset-s.base]
		if content(e) != content(r.Entry) {
			return fail(CheckUnchanged, "a record differs: offset %d has key %q and timestamp %d, had %q and %d", e.Offset, e.Key, e.Timestamp, r.Key, r.Timestamp)
		}
		// Compaction may clear the transactional flag only after the transaction has committed.
		if r.State != Visible && !b.Transactional() && r.Offset >= deletable {
			return fail(CheckOutcome, "an open or aborted record is no longer transactional: offset %d", r.Offset)
		}
		s.present, next, greatest = append(s.present, r), e.Offset+1, max(greatest, e.Timestamp)
	}
	if b.MaxTimestamp() != greatest {
		return fail(CheckUnchanged, "a batch has the wrong maximum timestamp: [%d, %d) has %d, want %d", s.base, s.next, b.MaxTimestamp(), greatest)
	}
	return nil
}

// checkRemovals checks each original record that is missing from s, unless its removal was
// checked before.
func (l *Log) checkRemovals(s *Stored) *Failure {
	for _, original := range s.Originals {
		for i := range original.Records {
			r := &original.Records[i]
			if r.removed || r.Offset < l.Deletable || slices.Contains(s.present, r) {
				continue
			}
			if f := l.checkRemoval(r); f != nil {
				return f
			}
			r.removed = true
		}
	}
	return nil
}

// checkRemoval checks that compaction was allowed to remove r, and counts the removal. The record must be
// committed, older than the compaction lag, and not in an open transaction. It may then be removed if it
// has no key, is aborted, is a transaction marker or is superseded.
//
// Any other record is the latest of its key, and may be removed only if it is a tombstone. That must have
// been committed for delete.retention.ms, and its delete horizon must have passed. The horizon is not
// required if the model may have missed it (Unobserved).
func (l *Log) checkRemoval(r *Record) *Failure {
	_, now := l.clock()
	switch p, compacted := l.settings(r); {
	case r.commitIndex == 0:
		return fail(CheckCommitted, "a record at or above the high watermark is gone: offset %d", r.Offset)
	case !compacted:
		return fail(CheckCommitted, "a record was removed before it was committed: offset %d", r.Offset)
	case p.lagMillis > 0 && int64(now-r.Timestamp) < p.lagMillis:
		return fail(CheckLag, "a young record is gone: offset %d is %d ms old, the lag is %d ms", r.Offset, now-r.Timestamp, p.lagMillis)
	case r.State == Open:
		return fail(CheckOutcome, "a record of an open transaction is gone: offset %d", r.Offset)
	case r.Key == nil, r.State == Aborted, r.State == Marker: // these may always be removed
	case l.superseded(r):
		l.Superseded++
	case r.Value != nil:
		return fail(CheckLatest, "the last committed record of a key is gone: %q at offset %d", r.Key, r.Offset)
	case int64(now-r.committedAt) < p.tombstoneMillis, !l.Unobserved && (r.horizon == 0 || now < r.horizon):
		return fail(CheckTombstone, "a tombstone is gone early: %q at offset %d, committed at %d, horizon %d, now %d, retention %d ms",
			r.Key, r.Offset, r.committedAt, r.horizon, now, p.tombstoneMillis)
	default:
		l.Purged++
	}
	return nil
}

// checkHorizon records the delete horizon (KIP-534) of the tombstones in a batch, which is the time from
// which they may be removed. It checks that only committed tombstones have one.
func (l *Log) checkHorizon(s *Stored, b record.Batch) *Failure {
	if !b.DeleteHorizon() {
		return nil
	}
	// A batch with the delete horizon flag stores the horizon in place of its base timestamp.
	horizon := b.BaseTimestamp()
	for _, r := range s.present {
		if r.Value != nil {
			continue
		}
		if r.commitIndex == 0 {
			return fail(CheckCommitted, "a tombstone at or above the high watermark has a delete horizon: offset %d", r.Offset)
		}
		if r.horizon == 0 || horizon < r.horizon {
			r.horizon = horizon
		}
	}
	return nil
}
