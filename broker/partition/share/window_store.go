package share

// This file converts a window from and to the state batches that the share coordinator stores.
//
// A window is the leader's delivery state of one share partition. It is a list of spans, each a range of offsets with
// the same status. The window numbers the changes that must be stored. A span's version is the number of its last such
// change, or 0 once the coordinator has stored that.

import (
	"math"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/storage/record"
)

type (
	readBatch  = kmsg.ReadShareGroupStateResponseTopicPartitionStateBatch
	writeBatch = kmsg.WriteShareGroupStateRequestTopicPartitionStateBatch
)

// loadWindow returns the window of a stored state. start is negative if the group has no start offset yet. The batches
// are ascending and disjoint, and may begin below start. The offsets between them count as never delivered.
func loadWindow(start record.Offset, batches []readBatch, cfg *groupConfig) window {
	w := window{start: start}
	if start < 0 {
		return w
	}
	var spans []span
	pos := start
	for i := range batches {
		b := &batches[i]
		// The last offset and the delivery count are clamped so that adding one cannot overflow.
		last := record.Offset(min(b.LastOffset, math.MaxInt64-1))
		s := span{from: max(record.Offset(b.FirstOffset), pos), to: last + 1}
		if s.from >= s.to {
			continue
		}
		s.deliveries = min(max(b.DeliveryCount, 0), math.MaxInt16-1)
		switch state := recordState(b.DeliveryState); state {
		case acknowledged, archived:
			s.state = state
		case archiving:
			// A record is archiving because it was rejected or has exhausted its delivery attempts. The cause is not
			// stored, so a record that was rejected at its last attempt is taken for exhausted.
			s.state, s.exhausted = state, s.deliveries >= cfg.deliveryLimit
		default:
			// The records are available. The size of their last delivery, which is halved for records that keep
			// failing, is not stored. Assume that the whole span was delivered together.
			s.deliverySize = int32(min(s.len(), math.MaxInt32))
		}
		spans = append(spans, s)
		pos = s.to
	}
	w.overwrite(spans)
	return w
}

// unstored returns every change that is not known to be stored, including those of writes in flight. A write of these
// batches and the start offset therefore does not depend on the success of any other.
func (w *window) unstored() (batches []writeBatch) {
	for _, s := range w.spans {
		if s.version == 0 {
			continue
		}
		if s.state == acquired { // acquisitions are not stored, so write the release that preceded this one
			s.state = available
			s.deliveries--
		}
		b := writeBatch{FirstOffset: int64(s.from), LastOffset: int64(s.to - 1), DeliveryState: int8(s.state), DeliveryCount: s.deliveries}
		if n := len(batches); n > 0 {
			last := &batches[n-1]
			if last.LastOffset+1 == b.FirstOffset && last.DeliveryState == b.DeliveryState && last.DeliveryCount == b.DeliveryCount {
				last.LastOffset = b.LastOffset
				continue
			}
		}
		batches = append(batches, b)
	}
	return batches
}

// markStored records that the changes up to version are stored.
func (w *window) markStored(version uint64) {
	w.storedVersion = max(w.storedVersion, version)
	spans := w.spans[:0]
	for _, s := range w.spans {
		if s.version <= version {
			s.version = 0
		}
		spans = appendSpan(spans, s)
	}
	w.spans = spans
}
