package swarm

import (
	"slices"
	"testing"
	"time"
)

// features returns the workloads of a run, except those that every small run has.
func features(c *Config) (names []string) {
	for _, w := range drawnWorkloads {
		if w.runs(c) && w.name != "appendlog" && w.name != "tail" {
			names = append(names, w.name)
		}
	}
	return names
}

func TestSmallRunsCoverPairsOfFeaturesAndFaults(t *testing.T) {
	faults, _ := ParseFaults("all")
	names, pairs, scenarios := map[string]bool{}, map[[2]string]bool{}, map[Scenario]int{}
	for seed := range uint64(20_000) {
		c := Options{Size: Small}.draw(seed, faults)
		scenarios[c.Scenario]++
		// The drill has a cluster of its own.
		has := slices.DeleteFunc(features(&c), func(name string) bool { return name == "mistakes" })
		for _, f := range faults {
			if c.IntervalMillis(f) > 0 {
				has = append(has, f.String())
			}
		}
		for _, a := range has {
			names[a] = true
			for _, b := range has {
				pairs[[2]string{a, b}] = true
			}
		}
	}
	// A few of the rarest pairs may be missing by chance.
	all := len(faults) + len(drawnWorkloads) - 4 // without appendlog, tail, mistakes and link
	t.Logf("%d of %d ordered pairs; scenarios: %v", len(pairs), all*all, scenarios)
	if len(names) != all || len(pairs) < all*all*98/100 {
		t.Errorf("%d of %d workloads and faults occur, in %d ordered pairs", len(names), all, len(pairs))
	}
	for s := NoScenario; int(s) < len(scenarioSpecs); s++ {
		if scenarios[s] < 20 {
			t.Errorf("%d runs have the scenario %s", scenarios[s], s)
		}
	}
}

func TestChoicesTakeEffectInEverySize(t *testing.T) {
	for _, size := range []Size{Small, Long, Full} {
		for s := range Scenario(len(scenarioSpecs)) {
			for seed := range uint64(5) {
				o := Options{Size: size, Duration: 7 * time.Second, Faults: "pause,wipe", ForceFaults: true, Set: "txn_protocol=1 scenario=" + s.String()}
				c := mustConfig(t, o, seed)
				ready := c.Scenario == s && c.Nodes >= s.spec().minNodes && !c.changedBy(c.prepareScenario)
				if !ready || c.DurationMillis != 7000 || c.Faults[Pause] == 0 || c.Faults[Wipe] == 0 || c.Transactions.Writers == 0 {
					t.Fatalf("seed %d with %+v: %s", seed, o, c)
				}
				if parsed, err := Parse(c.String()); err != nil || parsed != c {
					t.Fatalf("%s: %v", c, err)
				}
			}
		}
	}
}

func TestFewDefaultRunsHaveALinkAndItChangesNothingElse(t *testing.T) {
	faults, _ := ParseFaults("all")
	links := 0
	for seed := range uint64(1000) {
		c := Options{}.draw(seed, faults)
		if c.Link.LoadMillis > 0 {
			links++
			c.Link = Link{}
		}
		if sized := (Options{Size: Options{}.SizeOf(seed)}).draw(seed, faults); c != sized {
			t.Fatalf("seed %d: %s", seed, c.differences(sized))
		}
	}
	if links < 10 || links > 50 {
		t.Errorf("%d of 1000 runs have a link", links)
	}
}
