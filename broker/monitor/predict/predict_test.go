package predict

import (
	"math"
	"slices"
	"testing"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
)

func TestSlowDisk(t *testing.T) {
	for name, c := range map[string]struct {
		windows             int
		micros, load, peers int64
		want                bool
	}{
		"slow":                       {100, 16_000, mib, 100, true},
		"slow without peers":         {100, 16_000, mib, 0, true},
		"slow at a new, lower load":  {100, 16_000, mib / 8, 100, true},
		"still slow after a day":     {1440, 16_000, mib, 100, true},
		"accepted after a month":     {43_200, 16_000, mib, 100, false},
		"explained by a higher load": {100, 16_000, 16 * mib, 100, false},
		"shared with the peers":      {100, 16_000, mib, 700, false},
		"brief stall":                {3, 900_000, mib, 100, false},
	} {
		t.Run(name, func(t *testing.T) {
			n := newTestNode(1)
			n.commit(60, 2000, mib)
			n.in.Peers = []Summary{{Node: 2, Disk: c.peers}, {Node: 3, Disk: c.peers}}
			n.commit(c.windows, c.micros, c.load)
			n.expect(t, SlowDisk, c.want)
			n.commit(100, 2000, mib)
			n.expect(t, SlowDisk, false)
		})
	}
}

func TestBaselineAndWarningSurviveRestarts(t *testing.T) {
	n := newTestNode(1)
	n.commit(60, 2000, mib)
	n = n.restart(t)
	n.commit(100, 16_000, mib)
	want := []Evidence{{"latency", "16.00 ms"}, {"expected at this load", "2.01 ms"}, {"load", "1.0 MiB/s"}, {"peers", "none to compare with"}}
	if w := n.warnings(); len(w) != 1 || !slices.Equal(w[0].Evidence, want) {
		t.Fatalf("warnings: %+v", w)
	}
	n = n.restart(t)
	n.run(maxUnmeasuredWindows, func() {})
	n.expect(t, SlowDisk, true)
	n.run(100, func() {})
	n.expect(t, SlowDisk, false)
}

func TestSlowLinkIsReportedOnce(t *testing.T) {
	for name, c := range map[string]struct {
		slow               func(a, b int) bool
		reporter, degraded int
	}{
		"one node":      {func(a, b int) bool { return a == 2 || b == 2 }, 2, 2},
		"one link":      {func(a, b int) bool { return a+b == 3 }, 1, -1},
		"whole network": {func(a, b int) bool { return true }, -1, -1},
	} {
		t.Run(name, func(t *testing.T) {
			nodes := []*testNode{newTestNode(0), newTestNode(1), newTestNode(2)}
			for w := range int64(160) {
				for a, n := range nodes {
					n.in.Pings, n.in.Peers = nil, nil
					for _, b := range []int{(a + 1) % 3, (a + 2) % 3} {
						ping := Ping{Node: metadata.NodeID(b), Count: w, SumMicros: 1000 * w}
						if c.slow(a, b) {
							ping.SumMicros += 9000 * max(w-60, 0)
						}
						n.in.Pings, n.in.Peers = append(n.in.Pings, ping), append(n.in.Peers, nodes[b].Summary())
					}
					n.run(1, func() {})
				}
			}
			for i, n := range nodes {
				if n.expect(t, SlowLink, i == c.reporter); n.Degraded() != (i == c.degraded) {
					t.Errorf("node %d: degraded = %t", i, n.Degraded())
				}
			}
		})
	}
}

func TestDiskForecastFollowsRetention(t *testing.T) {
	for name, c := range map[string]struct{ millis, bytes, want int64 }{
		"unlimited":               {-1, -1, 50},
		"largest limits":          {math.MaxInt64, math.MaxInt64, 50},
		"time limit fits":         {930 * minuteMillis, -1, Never},
		"time limit is too long":  {1000 * minuteMillis, -1, 50},
		"size limit fits":         {-1, 930 * mib, Never},
		"last segment is too big": {-1, 945 * mib, 50},
	} {
		t.Run(name, func(t *testing.T) {
			n := newTestNode(1)
			n.sample.Disk = telemetry.Disk{TotalBytes: 1000 * mib, FreeBytes: 1000 * mib, ReserveBytes: 50 * mib}
			n.run(900, n.addLog(c.millis, c.bytes))
			restarted := n.restart(t)
			restarted.sample = n.sample
			restarted.run(1, func() {})
			for _, n := range []*testNode{n, restarted} {
				if n.expect(t, DiskFull, c.want != Never); n.Scores()[DiskFull] != c.want {
					t.Errorf("full in %d windows, want %d", n.Scores()[DiskFull], c.want)
				}
			}
		})
	}
}

func TestDiskForecastIncludesOtherFiles(t *testing.T) {
	n := newTestNode(1)
	n.sample.Disk = telemetry.Disk{TotalBytes: 1000 * mib, FreeBytes: 150 * mib}
	n.run(100, func() { n.sample.Disk.FreeBytes -= mib })
	if w := n.warnings(); len(w) != 1 || w[0].ETAMillis != 50*minuteMillis || w[0].Cause != "the disk of node 1 will be full in about 50 min" {
		t.Fatalf("warnings: %+v", w)
	}
}

func TestDiskForecastIgnoresACopiedFile(t *testing.T) {
	n := newTestNode(1)
	n.sample.Disk = telemetry.Disk{TotalBytes: 1000 * mib, FreeBytes: 900 * mib}
	n.run(100, func() {})
	n.sample.Disk.FreeBytes = 50 * mib
	n.run(100, func() { n.expect(t, DiskFull, false) })
}

func TestExpiryFollowsTheWriteHistory(t *testing.T) {
	var h writeHistory
	for i := range int64(301) {
		h.add(10 + 20*(i/201)) // the load tripled 100 windows ago
	}
	m := logModel{size: 4000, rate: 30 * fixedPointOne, oldestAge: 200, maxAge: 200, maxSize: -1, history: &h}
	if got := m.sizeAt(50); got != 5000 {
		t.Errorf("size %d, want 5000", got)
	}
}

func TestRetentionLoss(t *testing.T) {
	for name, c := range map[string]struct{ millis, bytes, consumed, want int64 }{
		"stalled, by time":   {330 * minuteMillis, -1, 0, 31},
		"stalled, by size":   {-1, 330 * mib, 0, 31},
		"half speed":         {-1, 600 * mib, 500, 901},
		"keeping up":         {330 * minuteMillis, -1, 1000, Never},
		"infinite retention": {-1, -1, 0, Never},
	} {
		t.Run(name, func(t *testing.T) {
			n := newTestNode(1)
			write := n.addLog(c.millis, c.bytes)
			n.in.Commits = []Commit{{Group: "billing", Topic: "orders"}, {Group: "billing", Topic: "deleted"}}
			n.run(300, func() {
				write()
				n.in.Commits[0].Offset += c.consumed
			})
			if n.expect(t, RetentionLoss, c.want < 60); n.Scores()[RetentionLoss] != c.want {
				t.Errorf("loss in %d windows, want %d", n.Scores()[RetentionLoss], c.want)
			}
			n.in.Commits = nil
			if n.run(100, write); len(n.lag.groups)+len(n.lag.positions) > 0 {
				t.Error("a deleted group is still tracked")
			}
		})
	}
}

func TestIncidents(t *testing.T) {
	n := newTestNode(1)
	n.sample.Disk.IOErrors = 500
	n.Crashed()
	n.run(30, func() {})
	n.expect(t, IOErrors, false)
	n.expect(t, Restarts, false)
	for range 8 {
		n = n.restart(t)
		n.Crashed()
		n.sample.Disk.IOErrors++
		n.run(10, func() {})
	}
	n.expect(t, IOErrors, true)
	n.expect(t, Restarts, true)
	if n.run(2*1440, func() {}); n.Degraded() {
		t.Errorf("degraded after two quiet days: %+v", n.warnings())
	}
}

func TestStateIsBounded(t *testing.T) {
	n := newTestNode(1)
	for range 2 * historyPoints * historyStepWindows {
		n.space.history.add(maxValue)
	}
	for i := range 2 * maxSavedLogs {
		n.space.ensureLogRate(logKey(maxValue - i)).rate = rate{maxValue, maxValue, slowTimeConstant}
		if l := n.links.ensureLink(metadata.NodeID(i)); l != nil {
			for class := range l.baseline {
				l.baseline[class].micros, l.baseline[class].count = maxValue, baselineTimeConstant
			}
		}
	}
	if state, _ := n.restart(t).MarshalBinary(); len(state) > 64<<10 {
		t.Errorf("the state has %d bytes", len(state))
	}
}

// FuzzState checks that any state and any measurement lead to a state that can be restored.
func FuzzState(f *testing.F) {
	n := newTestNode(1)
	n.commit(60, 2000, mib)
	state, _ := n.MarshalBinary()
	f.Add(state, int64(1000), int64(math.MaxInt64))
	f.Add(state[:9], int64(math.MinInt64), int64(1))
	f.Fuzz(func(t *testing.T, state []byte, a, b int64) {
		n := newTestNode(1)
		if err := n.UnmarshalBinary(state); err != nil && len(n.Forecasts()) > 0 {
			t.Fatal("a rejected state was applied")
		}
		write := n.addLog(a, b)
		n.sample.Disk.TotalBytes, n.sample.Partitions[0].OldestMillis = 1<<40, b
		n.in.Commits, n.in.Peers = []Commit{{Topic: "orders", Offset: a}}, []Summary{{2, a, b}, {3, b, a}}
		for i := range int64(2 * warmupWindows) {
			write()
			n.in.Pings = []Ping{{2, i, i * a}}
			n.commit(1, a, b)
		}
		n.Forecasts()
		n.restart(t)
	})
}

func BenchmarkObserve10000Partitions(b *testing.B) {
	n := newTestNode(1)
	n.sample.Disk = telemetry.Disk{TotalBytes: 1 << 50, FreeBytes: 1 << 50}
	for i := range int32(10_000) {
		n.sample.Partitions = append(n.sample.Partitions, telemetry.Partition{Index: i, RetentionMillis: 1e9, RetentionBytes: -1})
	}
	for b.Loop() {
		n.run(1, func() {
			for i := range n.sample.Partitions {
				n.sample.Partitions[i].AppendedBytes += mib
			}
		})
	}
}
