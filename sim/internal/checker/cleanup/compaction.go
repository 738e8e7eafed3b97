package cleanup

import (
	"cmp"
	"math"
	"slices"
	"sort"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage/codec"
	"github.com/pawlbroker/pawl/storage/record"
)

// This file checks a single batch that a replica stores or serves against a Log, the checker's model of the partition.
// The model keeps every batch as a leader appended it, which is called an original. A record is committed once the
// high watermark has passed it, and its commitIndex, until then 0, gives its place in that order. Records below
// Log.Deletable have expired or a client has asked to delete them, so they may be missing.
//
// Verify finds the originals that cover the batch's offsets, and then checks three things: the records that remain are
// unchanged (compareWithOriginal), compaction was allowed to remove each of the others (checkRemovals), and only
// committed tombstones have a delete horizon (checkHorizon).

// StoredBatch is a batch as a replica stores or serves it, verified against the model.
type StoredBatch struct {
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

// batchVersion identifies a batch with its content. Compaction keeps a batch's position but changes its CRC.
type batchVersion struct {
	position
	crc uint32
}

// compactionPass is one run of the cleaner over one replica, with the min.compaction.lag.ms and delete.retention.ms
// that it used. A pass may remove only records that were committed when it began.
type compactionPass struct {
	lagMillis, tombstoneMillis int64
	committedRecords           int // number of records committed when the pass began
}

// BeginPass records that a replica begins a compaction pass under a configuration. The pass replaces an
// earlier one with the same settings, since it covers all the records of that one.
func (l *Log) BeginPass(config metadata.TopicConfig) {
	l.passes = slices.DeleteFunc(l.passes, func(p compactionPass) bool {
		return p.lagMillis == config.MinCompactionLagMillis && p.tombstoneMillis == config.DeleteRetentionMillis
	})
	l.passes = append(l.passes, compactionPass{
		lagMillis:        config.MinCompactionLagMillis,
		tombstoneMillis:  config.DeleteRetentionMillis,
		committedRecords: len(l.committed),
	})
}

// Backdate lets the retention of the committed tombstones count from now. It is for a pass by a process that has
// started with a clock that was behind, and so has never seen the time at which they were committed. It still
// has their timestamps, which count if the topic accepts none that is over an hour ahead.
func (l *Log) Backdate(now record.Timestamp, config metadata.TopicConfig) {
	const hourMillis = 3_600_000
	for _, r := range l.committed {
		if config.TimestampAfterMax <= hourMillis {
			r.committedAt = min(r.committedAt, max(now, r.Timestamp))
		} else {
			r.committedAt = min(r.committedAt, now)
		}
	}
}

// mostPermissivePass returns the most permissive settings of the passes that began after r was committed. ok is
// false if there was none.
func (l *Log) mostPermissivePass(r *Record) (lowest compactionPass, ok bool) {
	lowest = compactionPass{lagMillis: math.MaxInt64, tombstoneMillis: math.MaxInt64}
	for _, p := range l.passes {
		if p.committedRecords >= r.commitIndex {
			lowest.lagMillis = min(lowest.lagMillis, p.lagMillis)
			lowest.tombstoneMillis = min(lowest.tombstoneMillis, p.tombstoneMillis)
			ok = true
		}
	}
	return lowest, ok
}

// Verify checks that b is an original batch, or what compaction may have left of one or more by now. It
// also updates the model with the removals and the delete horizon that b shows. Successful results are
// cached.
func (l *Log) Verify(b record.Batch) (*StoredBatch, *Failure) {
	v := batchVersion{position{b.LeaderEpoch(), b.BaseOffset()}, b.CRC()}
	if stored := l.verified[v]; stored != nil {
		return stored, nil
	}
	stored, failure := l.findOriginals(b)
	if failure != nil {
		return nil, failure
	}
	stored.Rewritten = b.CRC() != stored.Originals[0].Bytes.CRC()
	if f := stored.compareWithOriginal(b, l.Deletable); f != nil {
		return nil, f
	}
	if f := l.checkRemovals(stored); f != nil {
		return nil, f
	}
	if f := cmp.Or(l.checkHorizon(stored, b), l.checkTail(b)); f != nil {
		return nil, f
	}
	l.verified[v] = stored
	return stored, nil
}

// findOriginals finds the originals of the same leader epoch that together cover b's offsets.
func (l *Log) findOriginals(b record.Batch) (*StoredBatch, *Failure) {
	stored := &StoredBatch{position: position{b.LeaderEpoch(), b.BaseOffset()}, next: b.NextOffset()}
	for offset := stored.base; offset != stored.next; {
		original := l.originals[position{stored.epoch, offset}]
		// It is legal that no original begins at the start of an empty batch at or below Deletable: a
		// follower that starts at the leader's log start offset trims the gap batch there, possibly inside
		// an original. Search backwards for that original.
		mayBeTrimmed := offset == stored.base && offset <= l.Deletable && b.Count() == 0
		if mayBeTrimmed {
			for base := offset - 1; original == nil && base >= 0; base-- {
				original = l.originals[position{stored.epoch, base}]
			}
		}
		if original == nil || original.Bytes.NextOffset() <= offset || original.Bytes.NextOffset() > stored.next {
			return nil, fail(CheckUnchanged, "no leader appended this batch: [%d, %d) of epoch %d, at %d",
				stored.base, stored.next, stored.epoch, offset)
		}
		stored.Originals = append(stored.Originals, original)
		offset = original.Bytes.NextOffset()
	}
	return stored, nil
}

// compareWithOriginal compares b with its original and fills in s.present. Records below deletable are exempt from the
// check of the transactional flag.
func (s *StoredBatch) compareWithOriginal(b record.Batch, deletable record.Offset) *Failure {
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
	header := original.Bytes
	sameProducer := b.ProducerID() == header.ProducerID() && b.ProducerEpoch() == header.ProducerEpoch() && b.BaseSequence() == header.BaseSequence()
	sameCodec := b.Count() == 0 || b.Codec() == header.Codec()
	if len(s.Originals) > 1 || !sameProducer || !sameCodec {
		return fail(CheckUnchanged, "a batch has another header: [%d, %d)", s.base, s.next)
	}

	next := s.base
	maxTimestamp := record.NoTimestamp
	for e, err := range codec.Records(b, math.MaxInt32) {
		if err != nil || e.Offset < next {
			return fail(CheckUnchanged, "a batch is malformed: [%d, %d) from offset %d: %v", s.base, s.next, next, err)
		}
		// The original of a mirror may have been compacted on its source.
		i, found := sort.Find(len(original.Records), func(i int) int { return cmp.Compare(e.Offset, original.Records[i].Offset) })
		if !found {
			return fail(CheckUnchanged, "no leader appended this record: offset %d", e.Offset)
		}
		r := &original.Records[i]
		if contentHash(e) != contentHash(r.Entry) {
			return fail(CheckUnchanged, "a record differs: offset %d has key %q and timestamp %d, had %q and %d",
				e.Offset, e.Key, e.Timestamp, r.Key, r.Timestamp)
		}
		// Compaction may clear the transactional flag only after the transaction has committed.
		if r.State != Visible && !b.Transactional() && r.Offset >= deletable {
			return fail(CheckOutcome, "an open or aborted record is no longer transactional: offset %d", r.Offset)
		}
		s.present = append(s.present, r)
		next = e.Offset + 1
		maxTimestamp = max(maxTimestamp, e.Timestamp)
	}
	if b.MaxTimestamp() != maxTimestamp {
		return fail(CheckUnchanged, "a batch has the wrong maximum timestamp: [%d, %d) has %d, want %d",
			s.base, s.next, b.MaxTimestamp(), maxTimestamp)
	}
	return nil
}

// checkRemovals checks each original record that is missing from a batch, unless its removal was
// checked before.
func (l *Log) checkRemovals(stored *StoredBatch) *Failure {
	for _, original := range stored.Originals {
		for i := range original.Records {
			r := &original.Records[i]
			if r.removed || r.Offset < l.Deletable || slices.Contains(stored.present, r) {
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
// committed, older than the compaction lag, not in an open transaction, and not the last. It may then be removed if it
// has no key, is aborted, is a transaction marker or is superseded.
//
// Any other record is the latest of its key, and may be removed only if it is a tombstone. That must have
// been committed for delete.retention.ms, and its delete horizon must have passed. The horizon is not
// required if the model may have missed it (Unobserved).
func (l *Log) checkRemoval(r *Record) *Failure {
	_, now := l.clock() // the latest time that a correct node may take for the present
	p, hadPass := l.mostPermissivePass(r)
	switch {
	case r.commitIndex == 0:
		return fail(CheckCommitted, "a record at or above the high watermark is gone: offset %d", r.Offset)
	case !hadPass:
		return fail(CheckCommitted, "a record was removed before it was committed: offset %d", r.Offset)
	case p.lagMillis > 0 && int64(now-r.Timestamp) < p.lagMillis:
		return fail(CheckLag, "a young record is gone: offset %d is %d ms old, the lag is %d ms", r.Offset, now-r.Timestamp, p.lagMillis)
	case r.State == Open:
		return fail(CheckOutcome, "a record of an open transaction is gone: offset %d", r.Offset)
	case r.Key != nil && l.isLast(r):
		return fail(CheckLastRecord, "the last record of the log is gone: offset %d", r.Offset)
	case r.Key == nil, r.State == Aborted, r.State == Marker: // these may always be removed
	case l.isSuperseded(r):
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

// isLast reports whether r has the greatest committed offset.
func (l *Log) isLast(r *Record) bool {
	return r.commitIndex == len(l.committed) && r.Offset+1 >= l.sparseEnd && !l.Diverged
}

// checkHorizon records the delete horizon (KIP-534) of the tombstones in a batch, which is the time from
// which they may be removed. It checks that only committed tombstones have one.
func (l *Log) checkHorizon(stored *StoredBatch, b record.Batch) *Failure {
	if !b.DeleteHorizon() {
		return nil
	}
	// A batch with the delete horizon flag stores the horizon in place of its base timestamp.
	horizon := b.BaseTimestamp()
	for _, r := range stored.present {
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
