package liveness

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/sim/client"
	"github.com/pawlbroker/pawl/storage/record"
)

// checkFetchDelays fetches the last batch of a partition, at its end or beyond it, with
// random byte limits. The response must be immediate if there is an error, if MinBytes are
// available, or if no more data would fit. Otherwise it must wait for MaxWaitMillis.
func (c *Customer) checkFetchDelays() {
	const wait = 500 * time.Millisecond
	rng := c.Kernel.Stream("waits")
	// size is that of each of the probe's batches. The limits lie around it. MinBytes is drawn from the
	// first five, and the maximums from all, so that they are often large.
	size := int32(len(c.produceRequest(c.partition(0), 0).Topics[0].Partitions[0].Records))
	limits := []int32{0, 1, size, size + 1, 1 << 20, 1 << 20, 1 << 20, 1 << 20}
	for range 4 {
		i := rng.IntN(len(c.ends))
		from := c.ends[i] + record.Offset(max(rng.IntN(4)-2, -1)) // the last record, the end, or one beyond
		req := c.fetchRequest(c.partition(i), from)
		partitionMaxBytes := &req.Topics[0].Partitions[0].PartitionMaxBytes
		req.MinBytes, req.MaxBytes, *partitionMaxBytes = limits[rng.IntN(5)], limits[rng.IntN(8)], limits[rng.IntN(8)]
		// Use either isolation level, and either no session (epoch -1) or a new one (epoch 0).
		req.MaxWaitMillis, req.IsolationLevel, req.SessionEpoch = int32(wait.Milliseconds()), int8(rng.IntN(2)), -int32(rng.IntN(2))
		availableBytes := int32(0)
		if from < c.ends[i] {
			availableBytes = size
		}
		// The fetch must wait if its offset is in range and the available bytes reach neither MinBytes
		// nor a maximum. A partition's first batch is returned even with a limit of 0, so that counts as
		// 1.
		delayed := from <= c.ends[i] && availableBytes < min(req.MinBytes, req.MaxBytes, max(*partitionMaxBytes, 1))
		var took time.Duration
		timed := func(req kmsg.Request, a client.Answer) {
			sentAt := c.Kernel.Now()
			c.leader(c.partition(i))(req, func(resp kmsg.Response, err error) {
				took = c.Kernel.Now().Sub(sentAt)
				a(resp, err)
			})
		}
		what := fmt.Sprintf("fetch %v from %d of %d, %d to %d bytes and %d of a partition", c.partition(i), from, c.ends[i], req.MinBytes, req.MaxBytes, *partitionMaxBytes)
		eventually(c, what, timed, req, func(r *kmsg.FetchResponse) error {
			if len(r.Topics) == 0 {
				return errorFor(r.ErrorCode)
			}
			got := &r.Topics[0].Partitions[0]
			switch {
			// The only expected error is OFFSET_OUT_OF_RANGE for a fetch beyond the end.
			case got.ErrorCode != 0 && (from <= c.ends[i] || got.ErrorCode != kerr.OffsetOutOfRange.Code):
				return errorFor(got.ErrorCode)
			case len(got.RecordBatches) != int(availableBytes):
				return notYet(len(got.RecordBatches), availableBytes)
			case delayed && availableBytes > 0 && c.MayRoll: // as in Kafka, a fetch from an older segment does not wait
			case delayed != (took > wait*4/5): // the margin allows for clock drift
				return notYet(took, fmt.Sprintf("delayed=%v", delayed))
			}
			return nil
		})
	}
}
