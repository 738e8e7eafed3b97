package standalone

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
)

// Sample takes the node's measurements on its event loop, in slices between which the node serves. It fails if ctx ends
// or the node has stopped.
func (b *Broker) Sample(ctx context.Context, detail telemetry.Detail) (telemetry.Sample, error) {
	var s telemetry.Sample
	var nextSlice func() (telemetry.Sample, bool)
	for done := false; !done; {
		err := b.host.Inspect(ctx, func() {
			if nextSlice == nil {
				nextSlice = b.node.SampleInSlices(detail)
			}
			s, done = nextSlice()
			s.Host.LoopIdle, s.Host.Steps = b.host.IdleTime(), b.host.StepDurations()
		})
		if err != nil {
			return telemetry.Sample{}, fmt.Errorf("sample node %d: %w", b.node.self, err)
		}
	}
	s.Host.Syncs = b.syncs.snapshot()
	s.Host.WrittenBytes = b.dirs.ioCounts().BytesWritten
	return s, nil
}

// syncMeter collects the sync latencies of all I/O goroutines.
type syncMeter struct {
	mu        sync.Mutex
	latencies telemetry.Histogram
}

func (m *syncMeter) observe(d time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.latencies.Observe(d)
}

func (m *syncMeter) snapshot() telemetry.Histogram {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.latencies
}
