package search_test

import (
	"slices"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/sim/internal/search"
	"github.com/pawlbroker/pawl/sim/plan"
	"github.com/pawlbroker/pawl/sim/swarm"
)

// runWithFeature adds a run of ten seconds with a kill in each, and one feature.
func runWithFeature(corpus *search.Corpus, seed uint64, feature string, at time.Duration) *plan.Plan {
	p := &plan.Plan{Seed: seed, Config: swarm.Base(), Decided: true}
	p.Config.DurationMillis = 10_000
	p.Config.SetIntervalMillis(swarm.Kill, 1000)
	for n := range uint64(10) {
		p.Faults = append(p.Faults, plan.Fault{Kind: swarm.Kill, N: n, At: time.Duration(n) * time.Second, On: 1})
	}
	var trail search.Trail
	trail.Add(feature, at, 1)
	corpus.Add(p, &trail)
	return p
}

func TestVariationKeepsTheRunUpToItsFeature(t *testing.T) {
	corpus := search.NewCorpus(1)
	if _, ok := corpus.Vary(); ok {
		t.Fatal("an empty corpus has a variation")
	}
	runWithFeature(corpus, 1, "election", 8*time.Second)
	soonest := runWithFeature(corpus, 2, "election", 2500*time.Millisecond)
	for range 50 {
		p, _ := corpus.Vary()
		if err := p.Validate(); err != nil || p.Seed != soonest.Seed || !slices.Equal(p.Faults[:3], soonest.Faults[:3]) {
			t.Fatalf("the variation does not begin as the soonest run does (%v):\n%s", err, p.String())
		}
		isAdded := func(f plan.Fault) bool { return !slices.Contains(soonest.Faults, f) }
		isOtherKind := func(f plan.Fault) bool { return f.Kind != swarm.Kill }
		if !slices.ContainsFunc(p.Faults, isAdded) || slices.ContainsFunc(p.Faults, isOtherKind) {
			t.Fatalf("want added faults, all of an enabled kind:\n%s", p.String())
		}
	}
}

func TestRareFeaturesAreVariedFirst(t *testing.T) {
	corpus := search.NewCorpus(1)
	for range 100 {
		runWithFeature(corpus, 1, "common", time.Second)
	}
	runWithFeature(corpus, 2, "rare", time.Second)
	for range 20 {
		if p, _ := corpus.Vary(); p.Seed != 2 {
			t.Fatal("the common feature was chosen")
		}
	}
}
