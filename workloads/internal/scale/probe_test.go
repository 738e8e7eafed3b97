package scale

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/workloads/internal/testcluster"
)

const (
	probeTopic = "probe"
	probeEvery = 5 * time.Millisecond
)

// probe measures acks=all produce latency. It sends on a schedule and does not wait for
// acknowledgements, so a stall counts once for every record that it delays.
type probe struct {
	t    *testing.T
	stop func()

	mu        sync.Mutex
	latencies []time.Duration
	err       error
}

func startProbe(t *testing.T, c *testcluster.Cluster, partitions int) *probe {
	ctx, cancel := context.WithCancel(t.Context())
	p, client := &probe{t: t, stop: cancel}, c.Client(kgo.ProducerLinger(0))
	go func() {
		for i, tick := 0, time.Tick(probeEvery); ctx.Err() == nil; i++ {
			due := <-tick
			client.Produce(ctx, &kgo.Record{Topic: probeTopic, Partition: int32(i % partitions)}, func(_ *kgo.Record, err error) {
				p.mu.Lock()
				defer p.mu.Unlock()
				p.latencies, p.err = append(p.latencies, time.Since(due)), cmp.Or(p.err, err)
			})
		}
	}()
	return p
}

// take returns the latencies measured since the last call.
func (p *probe) take() (latencies []time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.err != nil {
		p.t.Fatal(p.err)
	}
	latencies, p.latencies = p.latencies, nil
	return latencies
}

// next returns at least n new latencies.
func (p *probe) next(n int) (latencies []time.Duration) {
	p.take()
	testcluster.Await(p.t, func() error {
		if latencies = append(latencies, p.take()...); len(latencies) < n {
			return fmt.Errorf("%d of %d records are acknowledged", len(latencies), n)
		}
		return nil
	})
	return latencies
}

func p99(latencies []time.Duration) time.Duration {
	if len(latencies) == 0 {
		return 0
	}
	return slices.Sorted(slices.Values(latencies))[len(latencies)*99/100].Round(10 * time.Microsecond)
}
