package link

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/kclient/aborted"
	"github.com/pawlbroker/pawl/broker/kclient/logcopy"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/codec"
	"github.com/pawlbroker/pawl/storage/record"
)

// partitionCopy is one attempt to copy a partition, which lasts until its first error. It belongs to one task at a
// time, and makes no requests.
type partitionCopy struct {
	*pair
	led   *ledPartition
	queue logcopy.Queue // fetched, and not appended yet
	saved checkpoint    // pair.checkpoint as it is stored

	observedAt clock.Instant // when sourceStable was read; 0 before that
	// target is the oldest sample that the mirror had not reached when it was taken, and reached the newest that it has.
	target, reached sample

	compacted             bool
	deleteRetentionMillis int64 // the source's
	watched               watch
}

func pairsOf(copies []*partitionCopy) (pairs []*pair) {
	for _, c := range copies {
		pairs = append(pairs, c.pair)
	}
	return pairs
}

// begin positions the copy after checkHistory, and skips what the source has deleted.
func (c *partitionCopy) begin(now record.Timestamp) {
	cp := &c.checkpoint
	c.saved, c.queue = *cp, logcopy.NewQueue(c.end)
	switch from := c.fetchOffset(); {
	case c.version == 0:
		cp.First, cp.SkipTo, cp.Reached = c.sourceStart, c.sourceStart, sample{Time: now}
	case c.sourceStart > from:
		cp.SkipFrom, cp.SkipTo = c.copiedEnd(), c.sourceStart
		cp.Lost += int64(c.sourceStart - from)
		cp.MissedTombstones = cp.MissedTombstones || c.compacted && cp.SkipFrom > c.start
	}
	if cp.Reached.Offset <= c.end { // otherwise an unclean election has truncated the mirror
		c.reached = cp.Reached
	}
	c.setDeleteRetention(c.deleteRetentionMillis)
}

// setDeleteRetention lowers the samples' value and never raises it, since Kafka fixes a tombstone's deadline when it first
// cleans it (KIP-534).
func (c *partitionCopy) setDeleteRetention(millis int64) {
	c.deleteRetentionMillis = millis
	for _, s := range []*sample{&c.target, &c.reached, &c.checkpoint.Reached} {
		s.DeleteRetentionMillis = min(cmp.Or(s.DeleteRetentionMillis, millis), millis)
	}
}

// fetchOffset is beyond the queue while a skipped range is not filled yet. That waits for the next batch, which may
// begin within the range.
func (c *partitionCopy) fetchOffset() record.Offset { return max(c.queue.Next, c.checkpoint.SkipTo) }

func (c *partitionCopy) hasBacklog() bool { return c.fetchOffset() < c.sourceStable }

// add queues the committed batches of a response that has arrived now, with gaps for all other offsets.
func (c *partitionCopy) add(p *logcopy.Fetched, now record.Timestamp) error {
	source, err := logcopy.CompactionOf(p)
	if err = cmp.Or(fetchError(p), checkOffset(p.LastStableOffset), err); err != nil {
		return fmt.Errorf("offset %d: %w", c.fetchOffset(), err)
	}
	c.sourceStable, c.sourceEnd = record.Offset(p.LastStableOffset), record.Offset(p.HighWatermark)
	from, wasEmpty := c.fetchOffset(), c.checkpoint.Epoch == record.NoEpoch
	next, hasHoles, err := c.addBatches(p)
	if next > from {
		c.trackTombstones(source, from, wasEmpty, hasHoles, now)
		if hasHoles && !wasEmpty && source == (storage.Compaction{}) && !c.watched.covers(c.reached.Time, now) {
			c.checkpoint.Holes = max(c.checkpoint.Holes, next)
		}
		err = nil // the next fetch begins with the bad batch
	}
	if next == from && err == nil && c.hasBacklog() {
		if b, _, cutErr := record.Cut(p.RecordBatches); cutErr == nil && b.BaseOffset() >= c.sourceEnd {
			err = fmt.Errorf("offset %d: %w: base offset %d", from, record.ErrCorrupt, b.BaseOffset())
		}
	}
	if next > from || from == c.sourceEnd {
		c.queue.SkipTo(next)
	}
	return err
}

// addBatches returns the offset after the last good batch, and whether compaction has removed records before it.
func (c *partitionCopy) addBatches(p *logcopy.Fetched) (next record.Offset, hasHoles bool, _ error) {
	next = c.fetchOffset()
	filter := aborted.NewFilter(p.AbortedTransactions)
	for b, err := range logcopy.Batches(p) {
		if errors.Is(err, record.ErrMagic) {
			err = fmt.Errorf("%w; a link needs format 2, which Kafka writes since 0.11", err)
		} else if err == nil && b.LeaderEpoch() > c.source.epoch { // the CRC does not cover it
			err = fmt.Errorf("%w: leader epoch %d", record.ErrCorrupt, b.LeaderEpoch())
		}
		if err != nil {
			return next, hasHoles, fmt.Errorf("offset %d: %w", next, err)
		}
		switch skip := filter.ShouldSkip(b) || b.Count() == 0; {
		case b.NextOffset() <= next || b.NextOffset() > c.sourceStable:
			continue
		case !skip && b.BaseOffset() < c.queue.Next:
			return next, hasHoles, &divergence{b.BaseOffset(), "a batch of the source spans the end of the mirror"}
		case !skip:
			if err := c.enqueue(b); err != nil {
				return next, hasHoles, fmt.Errorf("offset %d: %w", next, err)
			}
		}
		hasHoles = hasHoles || b.BaseOffset() > next || b.Count() <= b.LastOffsetDelta()
		next, c.checkpoint.Epoch = b.NextOffset(), max(c.checkpoint.Epoch, b.LeaderEpoch())
	}
	return next, hasHoles, nil
}

// enqueue adds a batch without the records that the source has deleted, which it still serves as part of that batch.
func (c *partitionCopy) enqueue(b record.Batch) (err error) {
	logcopy.ClearDeleteHorizon(b) // the mirror may still have the values that the source has removed
	if start := c.checkpoint.SkipTo; b.BaseOffset() < start {
		var rest record.Rewriter
		rest.Reset(b, record.NoTimestamp)
		for entry, err := range codec.Records(b, maxDecompressedBytes) {
			if err != nil {
				return err
			}
			if entry.Offset >= start {
				rest.Add(&entry.Record)
			}
		}
		if b, err = rest.Finish(codec.Compress); err != nil || b.Count() == 0 {
			return err
		}
	}
	c.queue.Add(b)
	return nil
}

// trackTombstones notes whether the batches from an offset on may lack a tombstone for a value that the mirror has.
// Pawl tells how far it has purged them. Kafka keeps one for delete.retention.ms after it has become stable.
func (c *partitionCopy) trackTombstones(source storage.Compaction, from record.Offset, wasEmpty, hasHoles bool, now record.Timestamp) {
	own := storage.Compaction{Clean: c.checkpoint.Clean}
	missed := own.MissesTombstones(source, from)
	if source == (storage.Compaction{}) {
		missed = hasHoles && int64(now-c.reached.Time) >= c.reached.DeleteRetentionMillis
	}
	if missed && !wasEmpty {
		c.checkpoint.MissedTombstones = true
	}
	c.checkpoint.Clean = own.Extended(source, from, from, wasEmpty).Clean
}

// observe notes that sourceStable is from a fetch that was sent and has arrived at the given times.
func (c *partitionCopy) observe(sent record.Timestamp, arrived clock.Instant) {
	c.observedAt = arrived
	if c.end >= c.target.Offset {
		c.target = sample{c.sourceStable, sent, c.deleteRetentionMillis}
	}
	c.advanceEnd(c.end)
}

// minSampleMillis is the least time between checkpoints that only renew checkpoint.Reached.
const minSampleMillis = 60_000

// advanceEnd notes that the mirror's records are committed up to end.
func (c *partitionCopy) advanceEnd(end record.Offset) {
	if c.end = end; end < c.target.Offset {
		return
	}
	c.reached = c.target
	if c.compacted && int64(c.reached.Time-c.checkpoint.Reached.Time) > max(c.checkpoint.Reached.DeleteRetentionMillis/4, minSampleMillis) {
		c.checkpoint.Reached = c.reached
	}
}

// publish needs Env.Lock.
func (c *partitionCopy) publish() {
	if l := c.led; c.err == nil && c.observedAt != 0 {
		c.setDeleteRetention(cmp.Or(l.deleteRetentionMillis, c.deleteRetentionMillis))
		l.last, l.observedAt, c.watched = *c.pair, c.observedAt, l.watched
		if c.end >= min(l.goal, c.sourceEnd) {
			l.caughtUpAt, l.goal, l.goalAt = max(l.caughtUpAt, l.goalAt), c.sourceEnd, c.observedAt
		}
		if c.queue.Empty() {
			l.err, l.backoff = nil, 0
		}
	}
}
