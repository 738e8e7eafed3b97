package share

// This file converts a window from and to the state batches of the share coordinator.

import (
	"math"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/storage/record"
)

type (
	readBatch  = kmsg.ReadShareGroupStateResponseTopicPartitionStateBatch
	writeBatch = kmsg.WriteShareGroupStateRequestTopicPartitionStateBatch
)

// loadWindow returns the window of a stored state, whose batches are ascending and disjoint. They may begin below
// start, and the offsets between them were never released or finished.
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
			// The cause is not stored. A record that is rejected at its last attempt is taken for exhausted.
			s.state, s.exhausted = state, s.deliveries >= cfg.deliveryLimit
		default:
			s.deliverySize = int32(min(s.len(), math.MaxInt32))
		}
		spans = append(spans, s)
		pos = s.to
	}
	w.overwrite(spans)
	return w
}

// unstored returns every change that is not known to be stored. A write of them and of the start offset therefore
// does not depend on any other write in flight.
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
