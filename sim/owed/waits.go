package owed

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/sim/client"
	"github.com/pawlbroker/pawl/storage/record"
)

// seeWaits fetches the last batch of partitions, or what comes after it or cannot come, with limits of
// all kinds. If there is an error, as much as is waited for, or no room for more, the answer comes at
// once, else when the time is up.
func (c *Customer) seeWaits() {
	const wait = 500 * time.Millisecond
	rng := c.Kernel.Stream("waits")
	size := int32(len(c.produce(c.part(0), 0).Topics[0].Partitions[0].Records))
	limits := []int32{0, 1, size, size + 1, 1 << 20, 1 << 20, 1 << 20, 1 << 20}
	for range 4 {
		i := rng.IntN(len(c.ends))
		from := c.ends[i] + record.Offset(max(rng.IntN(4)-2, -1))
		req := c.fetch(c.part(i), from)
		each := &req.Topics[0].Partitions[0].PartitionMaxBytes
		req.MinBytes, req.MaxBytes, *each = limits[rng.IntN(5)], limits[rng.IntN(8)], limits[rng.IntN(8)]
		req.MaxWaitMillis, req.IsolationLevel, req.SessionEpoch = int32(wait.Milliseconds()), int8(rng.IntN(2)), -int32(rng.IntN(2))
		there := int32(0)
		if from < c.ends[i] {
			there = size
		}
		waits := from <= c.ends[i] && there < min(req.MinBytes, req.MaxBytes, max(*each, 1))
		var took time.Duration
		timed := func(req kmsg.Request, a client.Answer) {
			asked := c.Kernel.Now()
			c.leader(c.part(i))(req, func(resp kmsg.Response, err error) {
				took = c.Kernel.Now().Sub(asked)
				a(resp, err)
			})
		}
		what := fmt.Sprintf("fetch %v from %d of %d, %d to %d bytes and %d of a partition", c.part(i), from, c.ends[i], req.MinBytes, req.MaxBytes, *each)
		want(c, what, timed, req, func(r *kmsg.FetchResponse) error {
			if len(r.Topics) == 0 {
				return code(r.ErrorCode)
			}
			got := &r.Topics[0].Partitions[0]
			switch {
			case got.ErrorCode != 0 && (from <= c.ends[i] || got.ErrorCode != kerr.OffsetOutOfRange.Code):
				return code(got.ErrorCode)
			case len(got.RecordBatches) != int(there):
				return notYet(len(got.RecordBatches), there)
			case waits != (took > wait*4/5): // by any clock
				return notYet(took, fmt.Sprintf("delayed=%v", waits))
			}
			return nil
		})
	}
}
