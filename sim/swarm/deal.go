package swarm

import (
	"cmp"
	"slices"

	"github.com/pawlbroker/pawl/sim/kernel"
)

// This file draws without replacement across consecutive seeds, so that a short sweep misses few pairs. A block of
// seeds splits the faults into groups, and gives each group several runs. Those runs share out all values of each other
// dimension, in an order that is independent of the rest.

const (
	faultGroups  = 18
	runsPerGroup = 8
	blockSeeds   = faultGroups * runsPerGroup
)

// deal returns a seed's share of the values of a dimension. It is not empty if there are runsPerGroup values or more.
func deal[T any](seed uint64, dimension string, values ...T) (share []T) {
	order := kernel.Stream(seed/blockSeeds, "swarm deal "+dimension, seed%faultGroups).Perm(len(values))
	for i := int(seed / faultGroups % runsPerGroup); i < len(order); i += runsPerGroup {
		share = append(share, values[order[i]])
	}
	return share
}

// dealFaults returns a seed's group of faults. Those that need a store or restrict the run's other settings are kept
// together, so that most runs have none.
func dealFaults(seed uint64, allowed []Fault) []Fault {
	class := func(f Fault) int { return slices.Index([]bool{f.Destroys(), needsStore(f)}, true) }
	faults, rng := slices.Clone(allowed), kernel.Stream(seed/blockSeeds, "swarm deal faults")
	rng.Shuffle(len(faults), func(i, j int) { faults[i], faults[j] = faults[j], faults[i] })
	slices.SortStableFunc(faults, func(a, b Fault) int { return cmp.Compare(class(a), class(b)) })
	group := rng.Perm(faultGroups)[seed%faultGroups]
	return faults[group*len(faults)/faultGroups : (group+1)*len(faults)/faultGroups]
}
