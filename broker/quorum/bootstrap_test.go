package quorum

import (
	"hash/fnv"
	"testing"
	"time"
)

// Despite crashes, lost messages and a minority of lost disks during the bootstrap, exactly
// one quorum gets a leader, and all nodes end up in it.
func TestBootstrapFormsOneQuorum(t *testing.T) {
	seeds := uint64(150)
	if testing.Short() {
		seeds = 60
	}
	twice, wipes := 0, 0
	for seed := range seeds {
		h := fnv.New64a()
		w := newWorld(t, seed, plan{voters: 2 + int(seed%4), others: int(seed % 2), storm: true}, h)
		w.advance(time.Duration(1+seed%6) * time.Second)
		w.settle()
		if t.Failed() {
			t.Fatalf("seed %d", seed)
		}
		if len(w.quorums) > 1 {
			twice++
		}
		wipes += w.wipes
	}
	t.Logf("%d disks lost; in %d of %d runs a quorum was founded anew", wipes, twice, seeds)
	if twice == 0 {
		t.Fatal("the seeds do not try a foundation that fails")
	}
}
