// Package search guides the simulator towards situations that it has rarely seen.
//
// A run reports features: coverage points and changes of state (see package coverage). For each feature, the
// Corpus keeps the run that reached it soonest. Runs are deterministic, so a plan that equals that run up to
// that moment reaches the feature again. (A plan lists a run's faults and its client operations, or turns, with
// their times.) Vary returns such a plan for a rare feature, with other faults from then on.
//
// Sources: Böhme, Pham and Roychoudhury, Coverage-based Greybox Fuzzing as Markov Chain (2016); Meng et al.,
// Greybox Fuzzing of Distributed Systems (2023).
package search

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/sim/kernel"
	"github.com/pawlbroker/pawl/sim/plan"
	"github.com/pawlbroker/pawl/sim/swarm"
)

const (
	// tournamentSize is the number of random features of which Vary takes the least explored.
	tournamentSize = 12
	// maxAddedFaults is the most faults that Vary adds to a plan.
	maxAddedFaults = 3
	// A varied run continues for minTail to maxTail after its feature.
	minTail, maxTail = 1500 * time.Millisecond, 4 * time.Second
)

// outages are the kinds of fault that Vary may aim at any node, for any time. The simulator chooses the
// targets of the others, because some may destroy data only on one node.
var outages = []swarm.Fault{swarm.Kill, swarm.Power, swarm.Pause, swarm.Isolate, swarm.HungDisk}

// Trail is the features of one run, each with its first occurrence. The zero value is empty.
type Trail struct {
	seen        map[string]bool
	occurrences []occurrence
}

type occurrence struct {
	name string
	at   time.Duration // since the load began
	node int64         // or 0
}

// Add records a feature. It is meant for sim.Options.Covered.
func (t *Trail) Add(feature string, at time.Duration, node int64) {
	if t.seen[feature] {
		return
	}
	if t.seen == nil {
		t.seen = map[string]bool{}
	}
	t.seen[feature] = true
	t.occurrences = append(t.occurrences, occurrence{feature, at, node})
}

// Corpus holds one run for each feature so far. Its choices depend only on its seed and on the runs added.
type Corpus struct {
	rng      *rand.Rand
	byName   map[string]*feature
	features []*feature // in the order of discovery
}

type feature struct {
	occurrence
	plan *plan.Plan // of the run in which it occurred soonest
	uses int        // the runs that have reached it, plus the times that Vary has chosen it
}

// NewCorpus returns an empty corpus.
func NewCorpus(seed uint64) *Corpus {
	return &Corpus{rng: kernel.Stream(seed, "search"), byName: map[string]*feature{}}
}

// Features returns the number of distinct features so far.
func (c *Corpus) Features() int { return len(c.features) }

// Add records a run that has passed, given the complete plan from its result.
func (c *Corpus) Add(p *plan.Plan, trail *Trail) {
	for _, o := range trail.occurrences {
		f := c.byName[o.name]
		if f == nil {
			f = &feature{occurrence: o, plan: p}
			c.byName[o.name] = f
			c.features = append(c.features, f)
		}
		if o.at < f.at {
			f.occurrence, f.plan = o, p
		}
		f.uses++
	}
}

// Vary returns a plan that reaches a rare feature and continues differently: it drops half of the later
// faults, adds some right after the feature, and ends a few seconds later. It returns false if the corpus
// is empty.
func (c *Corpus) Vary() (plan.Plan, bool) {
	if len(c.features) == 0 {
		return plan.Plan{}, false
	}
	f := c.rareFeature()
	f.uses++

	p := *f.plan
	end := min(f.at+kernel.Between(c.rng, minTail, maxTail), time.Duration(p.Config.DurationMillis)*time.Millisecond)
	p.Config.DurationMillis = max(end.Milliseconds(), 1)
	// Skip the long scripted scenarios after the load, which hardly depend on the variation.
	p.Config.Search.SkipPercent = 100
	p.Turns = slices.DeleteFunc(slices.Clone(p.Turns), func(t plan.Turn) bool { return t.At >= end })
	p.Faults = nil
	for _, fault := range f.plan.Faults {
		if fault.At <= f.at || fault.At < end && c.rng.IntN(2) == 0 {
			p.Faults = append(p.Faults, fault)
		}
	}
	p.Faults = append(p.Faults, c.drawFaults(&p.Config, f.occurrence)...)
	slices.SortStableFunc(p.Faults, func(a, b plan.Fault) int { return cmp.Compare(a.At, b.At) })
	return p, true
}

func (c *Corpus) rareFeature() *feature {
	rarest := c.features[c.rng.IntN(len(c.features))]
	for range tournamentSize - 1 {
		f := c.features[c.rng.IntN(len(c.features))]
		if f.uses < rarest.uses {
			rarest = f
		}
	}
	return rarest
}

// drawFaults draws faults to follow an occurrence, of the kinds that the run enables. Half of them are
// outages, which are often aimed at the occurrence's node.
func (c *Corpus) drawFaults(cfg *swarm.Config, after occurrence) (faults []plan.Fault) {
	var enabled, enabledOutages []swarm.Fault
	for kind := range swarm.Faults() {
		// Leave out the disabled kinds, and the two that are pauses in the faults.
		if cfg.IntervalMillis(kind) == 0 || kind == swarm.HealPeriod || kind == swarm.Absence {
			continue
		}
		enabled = append(enabled, kind)
		if slices.Contains(outages, kind) {
			enabledOutages = append(enabledOutages, kind)
		}
	}
	if len(enabled) == 0 {
		return nil
	}
	at := after.at
	for range 1 + c.rng.IntN(maxAddedFaults) {
		at += kernel.Skewed(c.rng, time.Microsecond, time.Second)
		// N selects the fault's random choices. On is its target node and For its duration; 0 leaves them random.
		fault := plan.Fault{Kind: enabled[c.rng.IntN(len(enabled))], N: uint64(c.rng.Uint32()), At: at}
		if len(enabledOutages) > 0 && c.rng.IntN(2) == 0 {
			fault.Kind = enabledOutages[c.rng.IntN(len(enabledOutages))]
			fault.For = kernel.Between(c.rng, 100*time.Millisecond, maxTail)
			if c.rng.IntN(2) == 0 {
				fault.On = after.node
			}
		}
		faults = append(faults, fault)
	}
	return faults
}
