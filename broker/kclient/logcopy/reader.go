package logcopy

import (
	"cmp"
	"fmt"
	"math"
	"time"

	"github.com/pawlbroker/pawl/broker/kclient"
)

const (
	// fetchGoal is how long a full response should take. The line is idle for a round trip after each, and a failure
	// loses all of one.
	fetchGoal = 2 * time.Second

	firstFetchBytes = 64 << 10
	minFetchBytes   = 16 << 10
)

// Reader fetches from one cluster, in sizes that suit the line to each broker and within a rate. Tasks may share it if
// their clients have the same Runtime.
type Reader struct {
	BytesPerSecond int64 // of records; 0 is unlimited

	// Runtime.Lock guards the remaining fields.

	throttle Throttle
	sizes    map[int32]int64 // by node id
}

// Limit returns the size to which Fetch now lowers the MaxBytes of a request to a broker.
func (r *Reader) Limit(c *kclient.Client, node int32) int32 {
	c.Runtime.Lock()
	defer c.Runtime.Unlock()
	return int32(min(cmp.Or(r.sizes[node], firstFetchBytes), cmp.Or(r.BytesPerSecond, math.MaxInt32), math.MaxInt32))
}

// Fetch is like the function Fetch, but wait also covers the reader's rate. If a connection breaks, Fetch asks again at once
// for less. It gives up within seconds, so a caller need not fear that the broker's log was replaced in between.
func (r *Reader) Fetch(c *kclient.Client, options FetchOptions, positions ...Position) (fetched []*Fetched, wait time.Duration, err error) {
	const maxAttempts = 4
	for attempt, began := 1, c.Runtime.Now(); ; attempt++ {
		fetched, wait, err = r.fetchOnce(c, options, positions...)
		if err == nil || !kclient.Retriable(err) || attempt == maxAttempts || c.Runtime.Now().Sub(began) > 2*fetchGoal {
			return fetched, wait, err
		}
	}
}

func (r *Reader) fetchOnce(c *kclient.Client, options FetchOptions, positions ...Position) (fetched []*Fetched, wait time.Duration, err error) {
	node := positions[0].Leader
	options.MaxBytes = min(options.MaxBytes, r.Limit(c, node))
	options.PartitionMaxBytes = min(options.PartitionMaxBytes, options.MaxBytes)
	began := c.Runtime.Now()
	fetched, wait, err = Fetch(c, options, positions...)
	now, bytes := c.Runtime.Now(), recordBytes(fetched)
	c.Runtime.Lock()
	defer c.Runtime.Unlock()
	if r.sizes == nil {
		r.sizes = map[int32]int64{}
	}
	r.sizes[node] = nextSize(cmp.Or(r.sizes[node], firstFetchBytes), bytes, now.Sub(began), err != nil)
	return fetched, max(wait, r.throttle.Add(now, bytes, r.BytesPerSecond)), err
}

// nextSize adapts a size to a response. A small and timely one changes nothing, since it may have waited for records.
func nextSize(size, bytes int64, elapsed time.Duration, failed bool) int64 {
	withinGoal := bytes * int64(fetchGoal) / max(int64(elapsed), 1)
	if failed || elapsed > fetchGoal {
		return max(min(size, withinGoal), size/4, minFetchBytes)
	}
	return max(size, min(withinGoal, 2*bytes+minFetchBytes))
}

// Read fetches one partition, waits as Fetch requires, and repeats a throttled request. With options.MinBytes, a result
// without an error code or a diverging epoch has records: Read asks again for about patience, because a leader returns
// none while it loads them from tiered storage.
func (r *Reader) Read(c *kclient.Client, options FetchOptions, at Position, patience time.Duration) (*Fetched, error) {
	for {
		began := c.Runtime.Now()
		fetched, wait, err := r.Fetch(c, options, at)
		elapsed := c.Runtime.Now().Sub(began)
		if err = cmp.Or(err, c.Runtime.Sleep(wait)); err != nil {
			return nil, err
		}
		switch p := fetched[0]; {
		case p == nil && wait > 0:
			continue
		case p == nil:
			return nil, kclient.ErrIncomplete
		case len(p.RecordBatches) > 0 || options.MinBytes == 0 || p.ErrorCode != 0 || p.DivergingEpoch.Epoch >= 0:
			return p, nil
		}
		if patience -= elapsed + kclient.MinBackoff; patience < 0 {
			return nil, kclient.Transient(fmt.Errorf("the leader returns no records at offset %d", at.Offset))
		}
		if err := c.Runtime.Sleep(kclient.MinBackoff); err != nil {
			return nil, err
		}
	}
}
