package sharegroup

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/sim/internal/checker/share"
	"github.com/pawlbroker/pawl/sim/kernel"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// heldRecord is an offset that the consumer has acquired.
type heldRecord struct {
	partition storage.LogID
	offset    record.Offset
	isGap     bool // the response had no record at the offset, or a transaction marker
	isCorrupt bool // the response could not be decoded
}

// isPoison reports whether consumers always fail to process a record, so that it reaches the delivery limit.
func (r heldRecord) isPoison() bool { return r.offset%23 == 7 }

type acknowledgement struct {
	heldRecord
	kind share.AckType
}

func hasRenewal(acks []acknowledgement) bool {
	return slices.ContainsFunc(acks, func(a acknowledgement) bool { return a.kind == share.Renew })
}

// drawAcknowledgements randomly decides the outcome of the records that a simulated share consumer holds in a
// session. Those that it skips or renews remain held. With acceptsAll it skips none, and accepts even poison records.
func (c *consumer) drawAcknowledgements(s *session) (acks []acknowledgement) {
	// Most calls treat all records alike, which gives long ranges. The others decide each record by itself.
	usual := c.drawAckType()
	mixed := c.Rand.IntN(3) == 0
	skipPercent := pick(c.Rand, 0, 0, 0, 10, 50, 100)
	var remaining []heldRecord
	for _, r := range s.held {
		if !c.acceptsAll && kernel.Percent(c.Rand, skipPercent) {
			remaining = append(remaining, r)
			continue
		}
		kind := usual
		switch {
		case r.isGap:
			kind = share.Gap
		case r.isCorrupt:
			kind = share.Release
		case c.acceptsAll:
			kind = share.Accept
		case r.isPoison():
			kind = share.Release
		case mixed:
			kind = c.drawAckType()
		}
		if kind == share.Renew {
			remaining = append(remaining, r)
		}
		acks = append(acks, acknowledgement{r, kind})
	}
	s.held = remaining
	return acks
}

func (c *consumer) drawAckType() share.AckType {
	switch roll := c.Rand.IntN(20); {
	case roll < 3:
		return share.Release
	case roll < 5:
		return share.Reject
	case roll < 7:
		return share.Renew
	}
	return share.Accept
}

// batchesOf encodes the acknowledgements of one partition as a batch for each run of consecutive offsets. A batch
// has one type if all its offsets share it.
func batchesOf(acks []acknowledgement, partition storage.LogID) (batches []kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch) {
	for _, a := range acks {
		if a.partition != partition {
			continue
		}
		if len(batches) == 0 || batches[len(batches)-1].LastOffset+1 != int64(a.offset) {
			batches = append(batches, kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch{FirstOffset: int64(a.offset)})
		}
		b := &batches[len(batches)-1]
		b.LastOffset = int64(a.offset)
		b.AcknowledgeTypes = append(b.AcknowledgeTypes, int8(a.kind))
	}
	for i := range batches {
		if types := batches[i].AcknowledgeTypes; slices.Min(types) == slices.Max(types) {
			batches[i].AcknowledgeTypes = types[:1]
		}
	}
	return batches
}
