package share

import (
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/sim/internal/checker/cleanup"
	"github.com/pawlbroker/pawl/storage/codec"
	"github.com/pawlbroker/pawl/storage/record"
)

// CheckDelivery checks the batches of a ShareFetch response against the offsets that it has acquired for the consumer.
// It returns the sorted offsets of the records that an application would see. intact is false if the batches are
// corrupt or an acquired offset is not committed.
//
// An acquired offset without a record in the response is a gap, which the consumer skips. maySkip allows that only for
// a transaction marker, an aborted record under read_committed, or a record that the log may have removed.
func (c *Checker) CheckDelivery(key Key, got *kmsg.ShareFetchResponseTopicPartition) (delivered []record.Offset, intact bool) {
	p := c.partition(key)
	present, intact := c.decodeBatches(p, got.Records)
	if !intact {
		return nil, false
	}
	for _, acquired := range got.AcquiredRecords {
		for offset := record.Offset(acquired.FirstOffset); offset <= record.Offset(acquired.LastOffset); offset++ {
			r := p.committed(offset)
			_, isPresent := slices.BinarySearch(present, offset)
			switch {
			case r == nil:
				c.host.Violate(CheckDelivered, "an uncommitted offset is acquired: %v, offset %d", p, offset)
				return nil, false
			case !isPresent && !p.maySkip(r):
				c.host.Violate(CheckGaps, "a record looks like a gap: %v, offset %d of the acquired [%d, %d]",
					p, offset, acquired.FirstOffset, acquired.LastOffset)
			case !isPresent:
				c.host.Count("gap delivered")
			case !p.group.everReadUncommitted && r.State != cleanup.Visible:
				c.host.Violate(CheckIsolation, "a record is delivered before or without its commit: %v, offset %d", p, offset)
			default:
				delivered = append(delivered, offset)
			}
		}
	}
	return delivered, true
}

// decodeBatches verifies batches against the model of their partition, and returns the offsets of their records, without
// transaction markers.
func (c *Checker) decodeBatches(p *partition, data []byte) (present []record.Offset, intact bool) {
	reject := func(problem any) ([]record.Offset, bool) {
		if !c.host.MayBeCorrupt() {
			c.host.Violate(CheckDelivered, "a batch is not a committed one: %v: %v", p, problem)
		}
		return nil, false
	}
	for len(data) > 0 {
		b, rest, err := record.Cut(data)
		if err != nil {
			return reject(err)
		}
		data = rest
		stored, failure := p.log.Verify(b)
		if failure != nil {
			return reject(failure.Text)
		}
		// Originals are the appended batches from which b derives, possibly by compaction. They must be the committed
		// ones, and not others that a deposed leader has appended at the same offsets.
		last := stored.Originals[len(stored.Originals)-1]
		if r := &last.Records[0]; p.committed(r.Offset) != r {
			return reject("it is above the high watermark or was truncated")
		}
		if b.Control() || b.Count() == 0 {
			continue
		}
		for e, err := range codec.Records(b, math.MaxInt32) {
			if err != nil {
				return reject(err)
			}
			if len(present) > 0 && e.Offset <= present[len(present)-1] {
				return reject("it is out of order")
			}
			present = append(present, e.Offset)
		}
	}
	return present, true
}
