package examples

import (
	"testing"

	"github.com/pawlbroker/pawl/cmd/pawl/pawltest"
)

// wantCaught tries seeds until finds reports a bug, and fails the test if none of ten does.
func wantCaught(t *testing.T, finds func(*testing.T, *pawltest.Cluster) bool, opts ...pawltest.Option) {
	caught := false
	for seed := uint64(1); seed <= 10 && !caught; seed++ {
		pawltest.Simulate(t, func(t *testing.T, cluster *pawltest.Cluster) { caught = finds(t, cluster) }, append(opts, pawltest.Seed(seed))...)
	}
	if !caught {
		t.Error("no seed has exposed the bug")
	}
}
