package backup

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/kclient/logcopy"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/internal/objstore"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// This file copies one partition to the store, much as a follower would: it fetches from the leader, buffers the
// batches, and stores each full buffer as an object, a chunk. A partition is copied first to catch up, and then up to
// the cut, the consistent set of end offsets that the backup describes (cut.go).
//
// The leader's log may change meanwhile. If that makes the copy wrong, the copy is discarded. If it only puts the cut
// out of reach, the copy is kept. Both give a retriable error, after which Create takes a new cut.
//
// To reveal compaction, each Fetch response has three offsets of the leader's log (storage.Compaction). Below Clean,
// compaction is complete. Below Purged, tombstones may be missing. Up to Reach, it has looked for newer values of keys.

const (
	fetchWaitMillis = 500
	// A chunk is rewritten with the batches that follow it if it has less than 1/smallChunkDivisor of the full size.
	// That bounds the number of chunks by the size of the data, however often backups are made.
	smallChunkDivisor = 32
)

// copyTarget is how far a partition is to be copied.
type copyTarget struct {
	kclient.Route
	end listedOffset // a high watermark
	// atCut says that end belongs to the cut, so that the copy must end exactly there.
	atCut  bool
	start  record.Offset // the log start offset; set unless atCut
	stable record.Offset // the last stable offset of the cut; set if atCut
}

// copier extends the copy of one partition.
type copier struct {
	*creation
	target copyTarget
	// The offsets and transactions of copy already count the batches in buffer, but copy.Chunks does not. So copy is
	// published to the creation only when buffer is empty.
	copy   Partition
	buffer []byte
	chunk  Chunk // describes buffer
}

// run copies up to the target. What it has fetched before an error is kept.
func (c *copier) run() error {
	err := c.copyToTarget()
	if !objstore.StoreFailed(err) {
		err = cmp.Or(c.flush(), err)
	}
	if errors.Is(err, kerr.KafkaStorageError) {
		err = fmt.Errorf("node %d cannot read offset %d; see pawl cluster health: %w", c.target.Leader, c.copy.End, err)
	}
	return wrapf(err, "partition %s", c.target.Route)
}

func (c *copier) copyToTarget() error {
	end := c.target.end
	if c.copy.End > end.offset {
		return c.discard(errDiverged)
	}
	if !c.target.atCut {
		if c.isEmpty() { // offsets that were only skipped are not checked for divergence
			c.copy.End = c.copy.Start
		}
		if c.target.start < c.copy.Start { // deleted records are back, as after a cold restore
			c.copy = Partition{}
		}
		c.advanceStart(c.target.start)
	}
	if c.isUnchecked() && c.copy.LastCRC != 0 { // the CRC is 0 if the last batch has no records
		if err := c.checkLastBatch(); err != nil {
			return err
		}
	}
	if c.isUnchecked() {
		if err := c.readOutcomes(); err != nil {
			return err
		}
	}
	// Even a complete copy needs one fetch, which checks its last epoch for divergence.
	for c.copy.End < end.offset || c.isUnchecked() {
		if err := c.fetch(); err != nil {
			return err
		}
	}
	if c.target.atCut && slices.ContainsFunc(c.copy.Open, c.isDecided) {
		return c.lostMarker()
	}
	return nil
}

var (
	errDiverged          = transient("records that were already copied have been replaced, as by an unclean election")
	errMissedTombstones  = transient("compaction has removed tombstones before they were copied; raise delete.retention.ms or --rate")
	errCompactedAfterCut = transient("compaction has passed the cut before the records below it were copied; raise min.compaction.lag.ms or --rate")
	errDeletedAfterCut   = transient("records below the cut were deleted before they were copied; raise the retention or --rate")
)

func (c *copier) isEmpty() bool { return len(c.copy.Chunks) == 0 && len(c.buffer) == 0 }

// isUnchecked reports whether the copy has yet to be compared with the log of the target's leader epoch.
func (c *copier) isUnchecked() bool {
	return !c.isEmpty() && (c.copy.checkedIn == nil || *c.copy.checkedIn != c.target.end.epoch)
}

// discard empties the copy, so that the next attempt begins at the log start. It returns the reason.
func (c *copier) discard(reason error) error {
	c.copy, c.buffer = Partition{}, nil
	return reason
}

// advanceStart drops what the partition has deleted.
func (c *copier) advanceStart(start record.Offset) {
	if start >= c.copy.End {
		c.copy, c.buffer = Partition{Start: start, End: start}, nil
		return
	}
	c.copy.Start = max(c.copy.Start, start)
	for len(c.copy.Chunks) > 0 && c.copy.Chunks[0].Next <= start {
		c.copy.Chunks = c.copy.Chunks[1:]
	}
}

// request fetches from an offset. A result without an error or divergence has records if the offset is below the target.
func (c *copier) request(offset record.Offset, maxBytes int64, lastEpoch record.LeaderEpoch) (*logcopy.Fetched, error) {
	// With the target's leader epoch, all responses come from the log that the target describes.
	position := logcopy.Position{Route: c.target.Route, Offset: offset, LeaderEpoch: c.target.end.epoch, LastEpoch: lastEpoch}
	options := logcopy.FetchOptions{PartitionMaxBytes: int32(maxBytes)}
	options.MaxBytes, options.MaxWait = int32(maxBytes), fetchWaitMillis*time.Millisecond
	if offset < c.target.end.offset {
		options.MinBytes = 1
	}
	return c.reader.Read(c.client.Client, options, position, c.env.RetryFor/4)
}

// checkLastBatch discards the copy unless the log still has the copy's last batch. Leader epochs miss a divergence if
// the records are only in tiered storage, or if the cluster's data directories were restored from a cold backup.
func (c *copier) checkLastBatch() error {
	const oneBatch = 1
	p, err := c.request(c.copy.End-1, oneBatch, record.NoEpoch)
	if err != nil {
		return err
	}
	// The next fetch handles a log that no longer has the offset.
	if err := kerr.ErrorForCode(p.ErrorCode); err != nil && !errors.Is(err, kerr.OffsetOutOfRange) {
		return err
	}
	source, _ := logcopy.CompactionOf(p)
	// Compaction changes the CRC. The copy of a compacted topic is of this history (see adopt), so its epochs suffice.
	mayBeRewritten := max(source.Reach, source.Clean) >= c.copy.End && c.settings[c.target.Topic].hasPolicy("compact")
	if p.ErrorCode != 0 || mayBeRewritten {
		return nil
	}
	b, _, err := record.Cut(p.RecordBatches)
	if err != nil {
		return transient("batch at offset %d: %w", c.copy.End-1, err)
	}
	if b.NextOffset() != c.copy.End || b.CRC() != c.copy.LastCRC {
		return c.discard(errDiverged)
	}
	return c.meter.throttle(int64(len(b)))
}

// fetch extends the copy by one response, or adjusts it if the leader has deleted or replaced records.
func (c *copier) fetch() error {
	lastEpoch := c.copy.LastEpoch
	if c.isEmpty() {
		lastEpoch = record.NoEpoch
	}
	p, err := c.request(c.copy.End, c.options.ChunkBytes/4, lastEpoch)
	if err != nil {
		return err
	}
	err = kerr.ErrorForCode(p.ErrorCode)
	outOfRange := errors.Is(err, kerr.OffsetOutOfRange)
	switch {
	case outOfRange && record.Offset(p.LogStartOffset) > c.copy.End:
		assert.Reached("backup: retention overtakes the copy")
		c.advanceStart(record.Offset(p.LogStartOffset))
		if c.target.atCut {
			return errDeletedAfterCut
		}
		return nil
	case outOfRange || err == nil && p.DivergingEpoch.Epoch >= 0:
		return c.discard(errDiverged)
	case err != nil:
		return err
	}
	c.copy.checkedIn = new(c.target.end.epoch)
	if c.copy.End >= c.target.end.offset {
		return nil
	}
	return c.addFetched(p)
}

// trackCompaction returns an error if the leader's compaction has made a response inconsistent with the copy or the
// cut. Otherwise it updates the copy's compaction state.
func (c *copier) trackCompaction(p *logcopy.Fetched) error {
	source, err := logcopy.CompactionOf(p)
	if err != nil {
		return err
	}
	own := storage.Compaction{Clean: c.copy.Clean}
	from := c.copy.End
	wasEmpty := c.isEmpty()
	switch {
	case !wasEmpty && own.MissesTombstones(source, from):
		assert.Reached("backup: copy begins again after purged tombstones")
		return c.discard(errMissedTombstones)
	case c.target.atCut && source.Reach > max(c.target.stable, from):
		if source.Clean == 0 && !c.mayCompact() { // some of a cluster link's gap batches raise Reach too
			break
		}
		// Compaction has looked beyond the cut, and may have removed a value in favor of one that the backup lacks.
		assert.Reached("backup: compaction passes the cut")
		return errCompactedAfterCut
	}
	// The copy is clean only as far as both it and the leader's log are.
	c.copy.Clean = own.Extended(source, from, from, wasEmpty).Clean
	return nil
}

// mayCompact reports false only if the topic was not compacted before the cut, and is not now on its leader.
func (c *copier) mayCompact() bool {
	topic, leader := c.target.Topic, client{Client: c.client.Client, node: c.target.Leader}
	if c.settings[topic].hasPolicy("compact") {
		return true
	}
	settings, err := leader.describeSettings(kmsg.ConfigResourceTypeTopic, []string{topic})
	return err != nil || settings[topic].hasPolicy("compact")
}

func (c *copier) reachedCut() bool { return c.target.atCut && c.copy.End >= c.target.end.offset }

// addFetched adds the batches of a response, up to the cut, and stores the buffer if it is full.
func (c *copier) addFetched(p *logcopy.Fetched) error {
	if err := c.trackCompaction(p); err != nil {
		return err
	}
	from := c.copy.End
	bytes, aborted := 0, abortListOf(p)
	for batch, err := range logcopy.Batches(p) {
		if c.reachedCut() {
			break
		}
		// Pawl leaves a hole only before the first batch of a response, where it has skipped empty ones.
		if err == nil && bytes > 0 && batch.BaseOffset() != c.copy.End {
			err = fmt.Errorf("%w: base offset %d", record.ErrCorrupt, batch.BaseOffset())
		}
		if err != nil {
			return transient("batch after offset %d: %w", c.copy.End, err)
		}
		if c.target.atCut && batch.BaseOffset() >= c.target.end.offset {
			// The leader has skipped gaps up to the cut. A log that has the batch's epoch has those too.
			c.copy.End, c.copy.LastEpoch, c.copy.LastCRC = c.target.end.offset, batch.LeaderEpoch(), 0
			break
		}
		if err := c.addWithOutcome(batch, aborted); err != nil {
			return err
		}
		bytes += len(batch)
	}
	if c.copy.End == from {
		return transient("the leader returns no whole batch at offset %d", from)
	}
	if int64(len(c.buffer)) >= c.options.ChunkBytes {
		if err := c.flush(); err != nil {
			return err
		}
	}
	return c.meter.add(int64(c.copy.End-from), int64(bytes))
}

// add adds a batch to the buffer. One without records only advances the copy.
func (c *copier) add(b record.Batch) error {
	switch {
	case b.NextOffset() <= c.copy.End:
		return nil
	case c.target.atCut && b.NextOffset() > c.target.end.offset:
		return errCompactedAfterCut
	case b.Count() == 0:
		c.copy.End, c.copy.LastEpoch, c.copy.LastCRC = b.NextOffset(), b.LeaderEpoch(), 0
		return nil
	case b.BaseOffset() < c.copy.End && !c.isEmpty(): // only the log start offset can be within a batch
		return c.discard(errDiverged)
	}
	if len(c.buffer) == 0 {
		if err := c.beginChunk(b.BaseOffset()); err != nil {
			return err
		}
	}
	c.buffer = append(c.buffer, b...)
	c.chunk.Next = b.NextOffset()
	if t := b.MaxTimestamp(); t > 0 && (c.chunk.OldestMillis == 0 || t < c.chunk.OldestMillis) {
		c.chunk.OldestMillis = t
	}
	c.trackTransaction(b)
	c.copy.End, c.copy.LastEpoch, c.copy.LastCRC = b.NextOffset(), b.LeaderEpoch(), b.CRC()
	return nil
}

// trackTransaction updates copy.Open, the transactions without a marker so far. If a transaction that began in an
// earlier chunk is aborted, it adds that to chunk.Aborted.
func (c *copier) trackTransaction(b record.Batch) {
	if !b.Transactional() {
		return
	}
	i := slices.IndexFunc(c.copy.Open, func(t Transaction) bool { return t.Producer == b.ProducerID() })
	marker, isMarker := b.Marker()
	switch {
	case !b.Control() && i < 0:
		c.copy.Open = append(c.copy.Open, Transaction{Producer: b.ProducerID(), First: b.BaseOffset()})
	case isMarker && i >= 0:
		if t := c.copy.Open[i]; !marker.Commit && t.First < c.chunk.Base {
			assert.Reached("backup: aborted transaction spans chunks")
			t.Marker = b.BaseOffset()
			c.chunk.Aborted = append(c.chunk.Aborted, t)
		}
		c.copy.Open = slices.Delete(c.copy.Open, i, i+1)
	}
}

// beginChunk begins a chunk at an offset, or loads the last one into the buffer if that is small.
func (c *copier) beginChunk(base record.Offset) error {
	c.chunk = Chunk{Base: base}
	n := len(c.copy.Chunks)
	if n == 0 || c.copy.Chunks[n-1].Bytes >= c.options.ChunkBytes/smallChunkDivisor {
		return nil
	}
	last := c.copy.Chunks[n-1]
	data, err := c.repository.getChunk(last)
	if isUnreadable(err) {
		c.env.Warn(fmt.Sprintf("%v; copying partition %s again", err, c.target.Route))
		return c.discard(kclient.Transient(err))
	}
	if err != nil {
		return err
	}
	c.copy.Chunks = c.copy.Chunks[:n-1]
	c.buffer, c.chunk = data, last
	c.chunk.Aborted = slices.Clone(last.Aborted)
	return nil
}

// flush stores the buffer as a chunk, and publishes the copy.
func (c *copier) flush() error {
	if len(c.buffer) > 0 {
		c.chunk.Key = c.newChunkKey(c.target.Route)
		c.chunk.Bytes = int64(len(c.buffer))
		c.chunk.SHA256 = checksum(c.buffer)
		if err := c.repository.put(c.chunk.Key, c.buffer); err != nil {
			return err
		}
		c.copy.Chunks = append(c.copy.Chunks, c.chunk)
		c.buffer = nil // a request that has timed out may still read it
	}
	return c.publish(c.target.Route, c.copy)
}
