package sim_test

import (
	"slices"
	"testing"

	"github.com/pawlbroker/pawl/sim/swarm"
)

// These tests are in this package because it registers the faults that have only a name.

func TestAFewHundredSeedsCoverMostLegalPairs(t *testing.T) {
	_, legal := new(swarm.Pairs).Coverage()
	for _, first := range []uint64{1, 1000, 100_000, 7_654_321} {
		var pairs swarm.Pairs
		for seed := first; seed < first+300; seed++ {
			cfg, _, err := swarm.Options{Faults: "all"}.Config(seed)
			if err != nil {
				t.Fatal(err)
			}
			pairs.Add(cfg)
		}
		covered, missing := pairs.Coverage()
		t.Logf("from seed %d: %d of %d pairs", first, covered, len(legal))
		if covered+len(missing) != len(legal) {
			t.Errorf("from seed %d: %d pairs occur that are not legal", first, covered+len(missing)-len(legal))
		}
		if 100*covered < 95*len(legal) {
			t.Errorf("from seed %d: too many pairs are missing: %q", first, missing)
		}
	}
}

func TestOnlyLegalPairsThatNoRunHadAreMissing(t *testing.T) {
	cfg, err := swarm.Parse("nodes=5 replication=5 txn_writers=1")
	if err != nil {
		t.Fatal(err)
	}
	var pairs swarm.Pairs
	pairs.Add(cfg)
	_, missing := pairs.Coverage()
	for pair, want := range map[string]bool{
		"replication=5 with workload=transactions":  false,
		"replication=4 with workload=transactions":  true,
		"pawl.flush=os with cleanup.policy=compact": true,
		"nodes=3 with replication=5":                false,
		"nodes=1 with fault=isolate":                false,
	} {
		if got := slices.Contains(missing, pair); got != want {
			t.Errorf("%s is missing: %t", pair, got)
		}
	}
}
