// Package cleaner decides which records log compaction keeps. It works on
// batches in memory; package storage reads and writes the segments.
//
// A pass has two phases. Index is given the dirty part of the log and learns the
// latest offset of each key, until its memory is full. Filter is then given the
// log from its start and removes what those records supersede.
//
// Compaction also applies the outcome of transactions: it removes aborted records and
// clears the transactional flag of committed ones. Their markers then mean nothing to
// a new reader, and expire like tombstones.
//
// The tombstones and markers that end the log do not expire, because some clients
// restore a table by reading until they receive the last offset. Kafka keeps them
// by never compacting an idle active segment.
//
// Sources: KIP-58 (minimum lag), KIP-354 (maximum lag), KIP-534 (delete horizon).
package cleaner

import (
	"errors"
	"fmt"
	"slices"

	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/codec"
	"github.com/pawlbroker/pawl/storage/record"
)

// Options describe one pass. A delete horizon is the time from which a batch's tombstones may be removed.
// The first pass that keeps a tombstone stores it in the batch's base timestamp.
type Options struct {
	// [Dirty, Limit) is the part of the log that has not been compacted.
	Dirty, Limit record.Offset
	// PurgeLimit is the offset below which expired tombstones are removed. It is
	// at most Dirty, so that a tombstone outlives the records it supersedes.
	PurgeLimit record.Offset
	// Tail is an offset near the log end. The batches from the one that holds it on have no
	// delete horizon, and lose one that they had. A pass dates them once the log has grown.
	Tail record.Offset
	// Now is compared with delete horizons. Horizon is given to tombstones that
	// have none yet.
	Now, Horizon record.Timestamp
	// MinHorizon replaces every earlier horizon.
	MinHorizon record.Timestamp
	// MinAgeMillis, unless it is 0, postpones a new horizon until its batch is that old.
	MinAgeMillis int64
	// KeepHeaders lists, in ascending order, the base offsets of batches whose
	// header must stay because producer state is rebuilt from it.
	KeepHeaders []record.Offset
	// MaxBytes bounds the memory of the pass.
	MaxBytes int64
	// MaxBatchBytes bounds the decompressed size of a batch.
	MaxBatchBytes int
}

// maxDatedTimestamp bounds the timestamps that are taken for milliseconds. It is in the year 2248.
const maxDatedTimestamp = 1 << 43

// A Cleaner runs one pass at a time and reuses its memory between passes.
type Cleaner struct {
	opts         Options
	latest       offsetMap      // the latest offset of each key in the dirty part
	end          record.Offset  // see End
	purged       record.Offset  // see Purged
	sawRecord    bool           // Index has seen a record
	sawTombstone bool           // Index has seen a tombstone
	pendingKeys  []slot         // hashed keys waiting for a batched lookup
	actions      []recordAction // one for each record of the batch being filtered
	rewriter     record.Rewriter
	plainCopy    record.Batch // copy of a transactional batch
}

// recordAction is what compaction does with one record. rewrite relies on the order of the values.
type recordAction uint8

const (
	remove recordAction = iota
	keep
	keepTombstone
)

// keysPerLookup is how many keys are looked up together, so that their cache misses overlap.
const keysPerLookup = 32

var errMapFull = errors.New("offset map is full")

// Reset starts a pass.
func (c *Cleaner) Reset(opts Options) {
	c.opts = opts
	c.end = opts.Limit
	c.purged = 0
	c.sawRecord, c.sawTombstone = false, false
	c.pendingKeys = c.pendingKeys[:0]
	c.latest.reset(opts.Dirty, opts.Limit, opts.MaxBytes)
}

// End is the offset below which the pass compacts: Limit, unless the memory ran
// out before.
func (c *Cleaner) End() record.Offset { return c.end }

// Purged is the offset after the last tombstone removed on expiry, or 0.
func (c *Cleaner) Purged() record.Offset { return c.purged }

// Index adds the keys of a batch to the offset map. Batches must come in log order. It ignores those that
// can supersede nothing (aborted, control and empty ones), and those outside [Dirty, End). A full map is
// not an error: it lowers End.
func (c *Cleaner) Index(b record.Batch, aborted bool) error {
	if aborted || b.Control() || b.Count() == 0 || b.NextOffset() <= c.opts.Dirty || b.BaseOffset() >= c.end {
		return nil
	}
	base := b.BaseOffset()
	// Start the map's range at the first record. The offsets before it may be more than the map can cover.
	if !c.sawRecord {
		c.sawRecord = true
		c.latest.base = max(base, c.opts.Dirty)
	}
	err := codec.WithPayload(b, c.opts.MaxBatchBytes, func(payload []byte) error {
		return record.Walk(payload, b.Count(), func(r record.Record) error {
			offset := base + record.Offset(r.OffsetDelta)
			switch {
			case offset < c.latest.base: // before the dirty part
			case offset >= c.end || !c.latest.covers(offset): // the pass ends here; errMapFull only stops the walk
				c.end = min(c.end, offset)
				return errMapFull
			case r.Key == nil:
				// A record without a key was written before the topic was compacted, and is removed.
				c.latest.setObsolete(offset)
			default:
				c.sawTombstone = c.sawTombstone || r.Value == nil
				// Queue the key for insertion. A slot holds the relative offset plus one, since 0 means
				// empty.
				c.pendingKeys = append(c.pendingKeys, c.latest.hash(r.Key, uint32(offset-c.latest.base)+1))
				if len(c.pendingKeys) == keysPerLookup {
					c.putPending()
				}
			}
			return nil
		})
	})
	c.putPending()
	if err != nil && err != errMapFull {
		return fmt.Errorf("batch at offset %d: %w", base, err)
	}
	return nil
}

// putPending inserts the pending keys into the map. If the map fills up, the pass ends at the first
// key that does not fit.
func (c *Cleaner) putPending() {
	c.latest.prefetch(c.pendingKeys)
	for _, key := range c.pendingKeys {
		if !c.latest.put(key) {
			c.end = c.latest.base + record.Offset(key.value-1)
			break
		}
	}
	c.pendingKeys = c.pendingKeys[:0]
}

// Filter returns what remains of a batch: b itself, a changed copy that is valid until the next call, or
// nil if nothing remains. aborted says that b belongs to an aborted transaction.
func (c *Cleaner) Filter(b record.Batch, aborted bool) (kept record.Batch, err error) {
	switch {
	case b.BaseOffset() >= c.end:
		return b, nil
	case b.Control():
		return c.filterMarker(b)
	case b.Transactional():
		c.plainCopy = append(c.plainCopy[:0], b...)
		c.plainCopy.ClearTransactional()
		b = c.plainCopy
	}
	switch {
	case aborted || b.Count() == 0:
		return c.withoutRecords(b)
	case c.sawRecord && b.BaseOffset() >= c.latest.base && b.NextOffset() <= c.end:
		// The map has a bitmap of the superseded offsets in the dirty part. The batch need not be
		// decompressed if all of its records are superseded, or if none is and no tombstone may need a
		// delete horizon.
		superseded := c.latest.countObsolete(b.BaseOffset(), b.NextOffset())
		switch {
		case superseded == b.Count():
			return c.withoutRecords(b)
		case superseded == 0 && !c.sawTombstone:
			return b, nil
		}
	}
	err = codec.WithPayload(b, c.opts.MaxBatchBytes, func(payload []byte) (err error) {
		if err = c.classify(b, payload); err == nil {
			kept, err = c.rewrite(b, payload)
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("batch at offset %d: %w", b.BaseOffset(), err)
	}
	return kept, nil
}

// filterMarker treats a transaction marker as a tombstone, which gets a delete horizon and then expires. A
// marker that producer state depends on (KeepHeaders) is kept without a horizon.
func (c *Cleaner) filterMarker(b record.Batch) (record.Batch, error) {
	action := keepTombstone
	if _, needed := slices.BinarySearch(c.opts.KeepHeaders, b.BaseOffset()); needed {
		action = keep
	} else if c.tombstonesExpired(b) {
		assert.Reached("storage: transaction marker removed by compaction")
		action = remove
		c.purged = b.NextOffset()
	}
	c.actions = append(c.actions[:0], action)
	return c.rewrite(b, b.Payload())
}

// tombstonesExpired reports whether the tombstones of b may be removed: its delete horizon has passed, and it is
// below PurgeLimit and Tail.
func (c *Cleaner) tombstonesExpired(b record.Batch) bool {
	isPurgeable := b.NextOffset() <= min(c.opts.PurgeLimit, c.opts.Tail)
	return isPurgeable && b.DeleteHorizon() && max(b.BaseTimestamp(), c.opts.MinHorizon) <= c.opts.Now
}

// withoutRecords returns what remains of a batch that has lost all its records: a header without records if
// producer state depends on it, and otherwise nil.
func (c *Cleaner) withoutRecords(b record.Batch) (record.Batch, error) {
	if _, ok := slices.BinarySearch(c.opts.KeepHeaders, b.BaseOffset()); !ok || b.ProducerID() == record.NoProducer {
		return nil, nil
	}
	c.rewriter.Reset(b, record.NoTimestamp)
	return c.rewriter.Finish(codec.Compress)
}

// classify fills c.actions with the action for each record of b. payload is b's decompressed records.
func (c *Cleaner) classify(b record.Batch, payload []byte) error {
	base := b.BaseOffset()
	expired := c.tombstonesExpired(b)
	c.actions = c.actions[:0]
	defer c.lookUpPending()
	return record.Walk(payload, b.Count(), func(r record.Record) error {
		action := keep
		if r.Value == nil {
			action = keepTombstone
		}
		offset := base + record.Offset(r.OffsetDelta)
		switch {
		case offset >= c.end: // beyond the pass
		case action == keepTombstone && expired:
			action = remove
			c.purged = offset + 1
		case !c.sawRecord: // the dirty part has no records, so none is superseded
		case offset < c.latest.base:
			// The record precedes the dirty part, so the bitmap does not cover it. Look up its key.
			c.pendingKeys = append(c.pendingKeys, c.latest.hash(r.Key, uint32(len(c.actions))))
		case c.latest.covers(offset) && c.latest.isObsolete(offset):
			action = remove
		}
		c.actions = append(c.actions, action)
		if len(c.pendingKeys) == keysPerLookup {
			c.lookUpPending()
		}
		return nil
	})
}

// lookUpPending sets the action remove for the pending records whose keys occur again in the dirty
// part. During Filter, a pending slot's value is the index of the record's action.
func (c *Cleaner) lookUpPending() {
	c.latest.prefetch(c.pendingKeys)
	for _, key := range c.pendingKeys {
		if c.latest.find(key).value != 0 {
			c.actions[key.value] = remove
		}
	}
	c.pendingKeys = c.pendingKeys[:0]
}

// rewrite applies the actions to b. A batch that keeps a tombstone keeps its delete horizon, or gets
// one, unless it is in the tail. It returns b itself if nothing changes.
func (c *Cleaner) rewrite(b record.Batch, payload []byte) (record.Batch, error) {
	horizon := record.NoTimestamp
	// The greatest action is remove only if no record stays, and keepTombstone if any tombstone does. A
	// batch that extends beyond the pass gets no new horizon, because its last tombstones have not been
	// applied.
	strongest := slices.Max(c.actions)
	switch {
	case strongest == remove:
		return c.withoutRecords(b)
	case b.NextOffset() > c.opts.Tail: // an expired horizon would make compaction due again and again
	case strongest == keepTombstone && b.DeleteHorizon():
		horizon = max(b.BaseTimestamp(), c.opts.MinHorizon)
	case strongest == keepTombstone && b.NextOffset() <= c.end:
		horizon = c.opts.Horizon
		if c.opts.MinAgeMillis > 0 && b.MaxTimestamp() < maxDatedTimestamp {
			horizon = max(horizon, b.MaxTimestamp()+record.Timestamp(c.opts.MinAgeMillis))
		}
	}
	// Nothing changes if every record stays and the batch keeps its horizon, or has none.
	oldHorizon := record.NoTimestamp
	if b.DeleteHorizon() {
		oldHorizon = b.BaseTimestamp()
	}
	if !slices.Contains(c.actions, remove) && horizon == oldHorizon {
		return b, nil
	}
	c.rewriter.Reset(b, horizon)
	actions := c.actions
	err := record.Walk(payload, b.Count(), func(r record.Record) error {
		if actions[0] != remove {
			c.rewriter.Add(&r)
		}
		actions = actions[1:]
		return nil
	})
	if err != nil {
		return nil, err
	}
	return c.rewriter.Finish(codec.Compress)
}
