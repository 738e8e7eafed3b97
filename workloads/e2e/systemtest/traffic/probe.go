package traffic

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

// ProbeTopic is the topic that a Probe writes to.
const ProbeTopic = "probe"

const probeEvery = 5 * time.Millisecond

// Probe measures acks=all produce latency. It sends on a schedule and does not wait for
// acknowledgements, so a stall counts once for every record that it delays.
type Probe struct {
	t    *testing.T
	stop func()

	mu        sync.Mutex
	latencies []time.Duration
	err       error
}

// StartProbe starts a probe of ProbeTopic, which must exist.
func StartProbe(t *testing.T, c *testcluster.Cluster, partitions int) *Probe {
	ctx, cancel := context.WithCancel(t.Context())
	p := &Probe{t: t, stop: cancel}
	go p.run(ctx, c.Client(kgo.ProducerLinger(0)), partitions)
	return p
}

// run produces to the partitions in turn until ctx ends.
func (p *Probe) run(ctx context.Context, client *kgo.Client, partitions int) {
	tick := time.Tick(probeEvery)
	for i := 0; ctx.Err() == nil; i++ {
		due := <-tick
		client.Produce(ctx, &kgo.Record{Topic: ProbeTopic, Partition: int32(i % partitions)}, func(_ *kgo.Record, err error) {
			p.mu.Lock()
			defer p.mu.Unlock()
			p.latencies = append(p.latencies, time.Since(due))
			p.err = cmp.Or(p.err, err)
		})
	}
}

// Stop stops sending.
func (p *Probe) Stop() { p.stop() }

// Take returns the latencies measured since the last call.
func (p *Probe) Take() (latencies []time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.err != nil {
		p.t.Fatal(p.err)
	}
	latencies, p.latencies = p.latencies, nil
	return latencies
}

// Next returns at least n new latencies.
func (p *Probe) Next(n int) (latencies []time.Duration) {
	p.Take()
	testcluster.Await(p.t, func() error {
		latencies = append(latencies, p.Take()...)
		if len(latencies) < n {
			return fmt.Errorf("%d of %d records are acknowledged", len(latencies), n)
		}
		return nil
	})
	return latencies
}

// P99 returns the 99th percentile, or 0 without latencies.
func P99(latencies []time.Duration) time.Duration {
	if len(latencies) == 0 {
		return 0
	}
	return slices.Sorted(slices.Values(latencies))[len(latencies)*99/100].Round(10 * time.Microsecond)
}
