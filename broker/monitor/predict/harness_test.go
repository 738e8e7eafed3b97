package predict

import (
	"slices"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
)

const (
	mib          = 1 << 20
	minuteMillis = 60_000
)

// testNode feeds a Predictor one window at a time.
type testNode struct {
	*Predictor
	sample telemetry.Sample
	in     Input
}

func newTestNode(id metadata.NodeID) *testNode {
	n := &testNode{Predictor: New(Config{Node: id, Window: time.Minute, Thresholds: DefaultThresholds()})}
	n.in.Sample, n.sample.WallMillis = &n.sample, 1e12
	return n
}

// run calls update before each of a number of windows.
func (n *testNode) run(windows int, update func()) {
	for range windows {
		n.sample.Uptime += time.Minute
		n.sample.WallMillis += minuteMillis
		update()
		n.Observe(n.in)
	}
}

func (n *testNode) commit(windows int, micros, bytesPerSecond int64) {
	n.run(windows, func() {
		n.sample.Disk.Commits.Count += 100
		n.sample.Disk.Commits.SumMicros += 100 * micros
		n.sample.Disk.AppendBytes += 60 * bytesPerSecond
	})
}

func (n *testNode) restart(t testing.TB) *testNode {
	t.Helper()
	state, _ := n.MarshalBinary()
	next := newTestNode(n.cfg.Node)
	if err := next.UnmarshalBinary(state); err != nil {
		t.Fatal(err)
	}
	return next
}

func (n *testNode) warnings() []Forecast {
	return slices.DeleteFunc(n.Forecasts(), func(f Forecast) bool { return !f.Firing })
}

func (n *testNode) expect(t *testing.T, kind Kind, firing bool) {
	t.Helper()
	described := false
	for _, w := range n.warnings() {
		described = described || w.Kind == kind && w.Cause != "" && w.NextStep != "" && len(w.Evidence) > 0
	}
	if n.Firing(kind) != firing || described != firing {
		t.Fatalf("node %d: %v firing = %t, want %t: %+v", n.cfg.Node, kind, n.Firing(kind), firing, n.Forecasts())
	}
}

// addLog adds a log and returns a function that appends 1 MiB in 1,000 records to it.
func (n *testNode) addLog(retentionMillis, retentionBytes int64) (write func()) {
	n.sample.Partitions = []telemetry.Partition{{
		Topic: "orders", Leader: true, OldestMillis: n.sample.WallMillis,
		RetentionMillis: retentionMillis, RetentionBytes: retentionBytes, SegmentBytes: 10 * mib,
	}}
	p := &n.sample.Partitions[0]
	return func() {
		p.SizeBytes, p.AppendedBytes, p.HighWatermark, p.NewestMillis = p.SizeBytes+mib, p.AppendedBytes+mib, p.HighWatermark+1000, n.sample.WallMillis
		n.sample.Disk.FreeBytes -= mib
	}
}
