package replication

import (
	"maps"
	"math"
	"slices"

	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/client/boundary"
	"github.com/pawlbroker/pawl/storage/record"
)

// Issued checks that a producer id was not issued before.
func (c *clientChecker) Issued(id record.ProducerID, epoch record.ProducerEpoch) {
	if before, ok := c.producerIDs[id]; ok {
		c.Violate("producer ids are unique", "id %d was issued with epoch %d and again with %d", id, before, epoch)
	}
	c.producerIDs[id] = epoch
}

// Refused reports that a producer with correct sequence numbers received a sequence error.
func (c *clientChecker) Refused(p history.Partition, problem string) {
	*c.stats.refusals++
	// Once a producer has expired, a delayed retry can set its sequence back.
	if !c.excusesExpiry(c.logIDs[p], p) {
		c.Violate("in-order sequences are accepted", "%s: %s", p, problem)
	}
}

// Finish runs the checks that need the whole run: each producer's sequences are stored once
// and in order, and no two batches overlap.
func (c *clientChecker) Finish() {
	for _, p := range c.observedPartitions() {
		c.checkSequences(p, c.clientLogs[p])
	}
}

type producerKey struct {
	id    record.ProducerID
	epoch record.ProducerEpoch
}

func (c *clientChecker) noteRebuilt(p history.Partition) { c.clientLog(p).replicaRebuilt = true }

func (c *clientChecker) wasRebuilt(p history.Partition) bool { return c.clientLog(p).replicaRebuilt }

// ProducerStateMayBeLost reports whether the brokers may have lost the state of the producer that wrote
// an offset: the record may be deleted, and a replica was rebuilt from a later log start. A
// retried batch may then be stored twice.
func (c *clientChecker) ProducerStateMayBeLost(p history.Partition, offset record.Offset) bool {
	return c.clientLog(p).replicaRebuilt && offset < c.deletableOffset(p)
}

// checkSequences checks the batches that clients have observed of a partition: they do not overlap, and
// each producer's sequence numbers increase without repeats.
func (c *clientChecker) checkSequences(p history.Partition, observed *clientLog) {
	nextSequence := map[producerKey]record.Sequence{}
	lastEnd := map[producerKey]record.Offset{}
	end := record.Offset(0)
	gapless := true // every batch up to here was observed
	for _, base := range slices.Sorted(maps.Keys(observed.batches)) {
		batch := observed.batches[base]
		if base < end {
			c.Violate("batches do not overlap", "%s: a batch ends at %d, the next begins at %d", p, end, base)
		}
		gapless = gapless && base == end
		end = batch.next
		if batch.producer == record.NoProducer || batch.control {
			continue
		}

		key := producerKey{batch.producer, batch.epoch}
		want, known := nextSequence[key]
		if !known {
			want = boundary.FirstSequence(key.id, key.epoch)
		}
		// A sequence must not go back. It must not skip ahead either, but that can be judged only if no
		// batch so far went unobserved. Both are excused if the brokers may have lost or expired the
		// producer's state since its previous batch.
		stateLost := known && c.ProducerStateMayBeLost(p, lastEnd[key]-1)
		goesBack := (batch.sequence-want)&math.MaxInt32 > math.MaxInt32/2 // sequences wrap around
		outOfOrder := goesBack || gapless && batch.sequence != want
		if !stateLost && outOfOrder && !(known && c.cleanup.producerMayHaveExpired(p, lastEnd[key]-1, base)) {
			c.Violate("sequences are stored once, in order", "%s offset %d: producer %d epoch %d sequence %d, want %d (known %t)",
				p, base, key.id, key.epoch, batch.sequence, want, known)
		}
		nextSequence[key] = batch.sequence.Add(batch.count)
		lastEnd[key] = batch.next
	}
}
