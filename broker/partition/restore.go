package partition

// A topic with pawl.restore.pending accepts only the appends of a restore, so that no other write takes the offsets of
// the restored records.
//
//   - Such an append is a Produce with the flag backupwire.Restore. Its batches keep their offsets, timestamps and
//     codec, whatever the topic's settings.
//   - It is OFFSET_OUT_OF_RANGE unless it begins at the log end offset, so a retry cannot duplicate records.
//   - Any other Produce is POLICY_VIOLATION, and so is a restore to any other topic.

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/internal/local"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

var (
	errRestoring    = fmt.Errorf("%w: the topic is being restored; finish pawl backup restore", metadata.ErrPolicyViolation)
	errNotRestoring = fmt.Errorf("%w: the topic is not being restored", metadata.ErrPolicyViolation)
)

// appendRestored appends the batches of a restore or a link, or returns the error with which the caller must fail the slot.
func (h *produceHandler) appendRestored(p *local.Partition, slot produceSlot, batches []record.Batch, fromLink bool, at EventTime, out *Output) error {
	const internal = false
	if err := cmp.Or(checkWritable(p, slot.request.acks), h.table.disk.checkProduce(p, internal)); err != nil {
		return err
	}
	if !p.Topic.Config.Restoring && !fromLink {
		return errNotRestoring
	}
	if base, end := batches[0].BaseOffset(), p.Replica.LogEnd(); base != end {
		assert.Reached("partition: restored batches do not continue the log")
		return fmt.Errorf("%w: restored batches begin at %d, and the log ends at %d", storage.ErrOutOfRange, base, end)
	}
	// A backup of a compacted topic has batches with fewer records than offsets. Reads, repairs and compaction expect
	// those only below the log's Compaction.Reach, so the append must raise it.
	lacksRecords := func(b record.Batch) bool { return b.Count() <= b.LastOffsetDelta() }
	var source storage.Compaction
	if slices.ContainsFunc(batches, lacksRecords) {
		source.Reach = batches[len(batches)-1].NextOffset()
		if cold, epoch := p.EnsureCold(), p.Replica.Epoch(); cold.GapsIn == nil || *cold.GapsIn != epoch {
			cold.GapsIn, cold.ReachWithoutGaps = &epoch, max(expectedCompaction(p).Reach, h.table.cleaner.PassLimit(p))
		}
	}
	w := appendWaiter{slot: slot}
	write := h.table.writer.assign(p, batches, source, w, at)
	h.table.writer.submit(p, write, w, out)
	return nil
}

// reachWithoutGaps returns the log's Compaction.Reach, less what this leader's appends of gaps have added. A backup needs
// that, since those replace no earlier record. It is positive if Reach is, by which a link knows that its source is pawl.
func reachWithoutGaps(p *local.Partition) record.Offset {
	reach, cold := p.View.Compaction().Reach, p.Cold
	if cold == nil || cold.GapsIn == nil || *cold.GapsIn != p.Replica.Epoch() || cold.Repairing {
		return reach
	}
	return min(reach, max(cold.ReachWithoutGaps, 1))
}

// skipsMarker reports whether a transaction marker is acknowledged without being appended. A producer that was
// started too early aborts its transaction, and that marker must not take the offset of a copied record.
func skipsMarker(p *local.Partition, marker record.Batch) bool {
	return (p.Topic.Config.Restoring || p.Topic.Config.Mirrored) && !p.Producers.Status(marker.ProducerID()).Open
}
