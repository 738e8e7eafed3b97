package serve

import (
	"runtime/debug"
	"testing"

	"github.com/pawlbroker/pawl/broker/server/standalone"
)

func TestSoftLimit(t *testing.T) {
	for _, c := range []struct{ requestMiB, cgroupMiB, liveMiB, wantMiB int64 }{
		{256, 0, 10, 768},
		{256, 4000, 10, 768},
		{100, 400, 10, 300},
		{256, 0, 1000, 1792},
		{256, 0, 2000, 4000},
		{256, 2000, 1000, 1500},
	} {
		if got := softLimit(c.requestMiB<<20, c.cgroupMiB<<20, c.liveMiB<<20); got != c.wantMiB<<20 {
			t.Errorf("%+v: got %d MiB", c, got>>20)
		}
	}
}

func TestGOMEMLIMITOverridesTheCgroup(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(-1))
	for value, want := range map[string]int64{"": 300 << 20, "1GiB": 1 << 30} {
		t.Setenv("GOMEMLIMIT", value)
		debug.SetMemoryLimit(1 << 30)
		limitMemory(options{cgroupLimitBytes: 400 << 20})
		if got := debug.SetMemoryLimit(-1); got != want {
			t.Errorf("GOMEMLIMIT=%s: the limit is %d, want %d", value, got, want)
		}
	}
}

func TestBallastFollowsAllocation(t *testing.T) {
	var b ballast
	if b.update(busyBytes - 1); b.memory != nil {
		t.Fatal("a quiet broker has a ballast")
	}
	b.update(2 * busyBytes)
	for range idleAfter / tuneInterval {
		if b.memory == nil {
			t.Fatal("no ballast shortly after the broker was busy")
		}
		b.update(2*busyBytes + ballastBytes)
	}
	if b.memory != nil {
		t.Fatal("the ballast outlasts the load")
	}
}

func TestGCPercent(t *testing.T) {
	for _, c := range []struct {
		scannableMiB, liveMiB uint64
		want                  int
	}{{0, 0, 100}, {3, 4, 100}, {8, 80, 50}, {8, 300, 25}, {868, 1000, 90}} {
		if got := gcPercent(c.scannableMiB<<20, c.liveMiB<<20); got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}

func TestBackgroundWorkCountsAsIdle(t *testing.T) {
	var before, after standalone.Status
	after.Disk.BytesWritten, after.Stats.FetchRequests, after.Stats.ScrubbedBytes = 100, 2, 1<<20
	if didWork(before, after) {
		t.Error("background work keeps the broker from releasing memory")
	}
	if after.Stats.ReplicatedBytes++; !didWork(before, after) {
		t.Error("a replicating follower counts as idle")
	}
}
