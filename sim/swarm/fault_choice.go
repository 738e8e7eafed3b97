package swarm

import (
	"slices"

	"github.com/pawlbroker/pawl/sim/kernel"
)

// failoverFaults make another process take over. Most focused runs have one.
var failoverFaults = []Fault{Kill, Kill, Power, Power, Power, Restart, Restart, Isolate, Isolate, Pause, Partition, Blackout}

// faultChoice is the faults of a focused run.
type faultChoice struct {
	frequent   []Fault
	occasional []Fault  // half as frequent
	points     []Fault  // a combination of perturbation points
	diverges   bool     // the frequent ones make logs diverge
	workloads  []string // those without which the faults matter little
}

func (c faultChoice) all() []Fault { return slices.Concat(c.frequent, c.occasional, c.points) }

// chooseFaults returns some of the allowed faults. If those are many, it adds the seed's group to one or two others.
func (o Options) chooseFaults(seed uint64, nodes int64, allowed []Fault) (c faultChoice) {
	if points, workloads := drawPerturbation(seed, nodes, allowed); len(points) > 0 {
		c.points, c.workloads = points, workloads
	}
	rng := kernel.Stream(seed, "swarm faults")
	count := pick(rng, 0, 1, 1, 1, 2, 2, 2, 2, 2, 3, 3, 3, 3, 3, 3, 3)
	if len(allowed) >= faultGroups && (count > 0 || nodes > 1) {
		c.occasional, count = dealFaults(seed, allowed), pick(rng, 0, 1, 1, 1, 1, 2)
	}
	if len(c.points) > 0 && rng.IntN(2) == 0 {
		count = 0 // a crash would repair most of what the points cause
	}
	candidates := slices.DeleteFunc(slices.Clone(allowed), func(f Fault) bool { return perturbs(f) || needsPeers(f) && nodes == 1 })
	failovers := slices.DeleteFunc(slices.Clone(failoverFaults), func(f Fault) bool { return !slices.Contains(candidates, f) })
	for i := range min(int(count), len(candidates)) {
		next := oneOf(rng, candidates...)
		if i == 0 && len(failovers) > 0 && rng.IntN(4) > 0 {
			next = oneOf(rng, failovers...)
		}
		c.frequent = append(c.frequent, next)
		candidates = slices.DeleteFunc(candidates, func(f Fault) bool { return f == next })
	}
	if diverging := drawDivergenceFaults(seed, o.SizeOf(seed), nodes, allowed); diverging != nil {
		c.frequent, c.diverges = diverging, true
		if rng.IntN(2) == 0 { // its elections and moves need no timeout
			c.workloads = append(c.workloads, "operator")
		}
	}
	if slices.ContainsFunc(c.all(), needsStore) {
		c.workloads = append(c.workloads, "tiering")
	}
	return c
}
