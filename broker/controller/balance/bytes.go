package balance

// This file is phase 3 of a plan, which evens out the bytes per node. It does so by swaps: a heavy node gives
// a large replica to a light node, and takes a smaller one in return. That preserves the replica counts,
// which phase 2 has evened out.
//
// The gap of two nodes is the difference of their bytes. tryNextPair searches for a pair of nodes whose gap
// exceeds a tolerance, and trySwap chooses the two replicas that narrow it most. Each of the two moves has a
// cost, the number of data copies that it adds to the plan: normally 1, but 0 if it redirects a copy that is already
// planned, and -1 if it undoes one. The cost of the swap is their sum. Cheap swaps are tried first.

import (
	"cmp"
	"slices"
)

const (
	// Replicas are copied for the sake of bytes only between nodes that differ by more than
	// tolerancePercent of the mean bytes per node, and by more than toleranceBytes. Otherwise every
	// rebalance of a cluster in use would move something.
	tolerancePercent = 20
	toleranceBytes   = 64 << 20
	// noCopyTolerancePercent applies to swaps that add no copy.
	noCopyTolerancePercent = 2
)

// balanceBytes returns the stage that makes the swaps: a function that the planner calls until it returns false. Unless
// mayCopy is set, it makes only the swaps that add no copy to the plan.
func (c *cluster) balanceBytes(mayCopy bool) stage {
	var totalBytes, replicas int64
	for _, n := range c.eligible {
		totalBytes += n.bytes
		replicas += int64(n.replicas)
	}
	if totalBytes == 0 {
		return func() bool { return false }
	}
	onePercent := totalBytes / int64(len(c.eligible)) / 100 // of the mean bytes per node
	s := &swapper{cluster: c, minGapBytes: onePercent * noCopyTolerancePercent, meanReplicaBytes: totalBytes / replicas}
	if mayCopy {
		s.minGapBytes = max(onePercent*tolerancePercent, toleranceBytes)
		s.minCost = 1
		s.maxCost = 2 // a swap moves two replicas
	}
	s.restart(s.minCost)
	return s.tryNextPair
}

// swapper is the state of the search for swaps. A round of the search pairs each node, heaviest first, with
// the lighter nodes, lightest first, and allows swaps up to one cost. If a round finds no swap, the next
// allows a higher cost. After every swap the search starts over from minCost.
type swapper struct {
	*cluster
	minGapBytes      int64
	meanReplicaBytes int64 // the mean size of a replica, in bytes
	minCost, maxCost int   // copies that one swap may add

	// The position of the search.
	roundMaxCost int     // the highest cost that is allowed in this round
	nodes        []*node // by descending bytes
	heavy, light int     // indexes in nodes
}

// restart sorts the nodes again, and begins a round of swaps of at most the given cost.
func (s *swapper) restart(cost int) {
	s.nodes = slices.Clone(s.eligible)
	slices.SortStableFunc(s.nodes, func(a, b *node) int { return cmp.Compare(b.bytes, a.bytes) })
	s.roundMaxCost = cost
	s.heavy = 0
	s.light = len(s.nodes) - 1
}

// tryNextPair is a stage that tries one pair of nodes.
func (s *swapper) tryNextPair() (more bool) {
	roundOver := s.heavy == len(s.nodes)
	if s.steps >= s.stepLimit || (roundOver && s.roundMaxCost == s.maxCost) {
		return false
	}
	if roundOver { // no swap is possible at this cost
		s.restart(s.roundMaxCost + 1)
		return true
	}

	heavy, light := s.nodes[s.heavy], s.nodes[s.light]
	if heavy.bytes-light.bytes <= s.minGapBytes {
		// The remaining partners of this heavy node are even closer to it, so go on to the next.
		s.heavy++
		s.light = len(s.nodes) - 1
		return true
	}
	swapped := s.trySwap(heavy, light, s.roundMaxCost)
	if swapped {
		s.restart(s.minCost)
	} else {
		s.light--
	}
	return true
}

// stepsPerSortedReplica is the work of sorting or searching for one replica, in the steps that cluster.steps counts.
const stepsPerSortedReplica = 8

// trySwap exchanges the pair of replicas that best evens out the bytes of two nodes, at a cost of at most
// maxCost. It reports false if no pair narrows the gap enough.
func (s *swapper) trySwap(heavy, light *node, maxCost int) bool {
	s.steps += stepsPerSortedReplica * (heavy.replicas + light.replicas)
	// List the replicas that the light node could give in return, by cost and then by size. byCost[0] has
	// those whose move costs -1, byCost[1] those that cost 0, and byCost[2] those that cost 1.
	var byCost [3][]*partition
	for p := range s.scanMovable(light) {
		if p.canMove(light, heavy) {
			i := p.moveCost(light, heavy) + 1
			byCost[i] = append(byCost[i], p)
		}
	}
	for _, list := range byCost {
		slices.SortStableFunc(list, func(a, b *partition) int { return cmp.Compare(a.Bytes, b.Bytes) })
	}

	gap := heavy.bytes - light.bytes
	// The gain of a swap is half the amount by which it narrows the gap. To exclude swaps that achieve
	// little, it must exceed a tenth of the gap or half a mean replica, whichever is less.
	bestGain := min(gap/10, s.meanReplicaBytes/2)
	var large, small *partition
	// For each replica p that the heavy node could give, find its best partner q on the light node.
	for p := range s.scanMovable(heavy) {
		if !p.canMove(heavy, light) {
			continue
		}
		// Search only the lists whose cost, added to that of moving p, is at most maxCost.
		maxReturnCost := maxCost - p.moveCost(heavy, light)
		lastList := min(maxReturnCost+1, len(byCost)-1)
		for _, list := range byCost[:lastList+1] {
			// The ideal partner is smaller than p by half the gap. Try the two replicas nearest to that
			// size.
			i, _ := slices.BinarySearchFunc(list, p.Bytes-gap/2, func(q *partition, size int64) int { return cmp.Compare(q.Bytes, size) })
			for _, q := range list[max(i-1, 0):min(i+1, len(list))] {
				shifted := p.Bytes - q.Bytes      // to the light node
				gain := min(shifted, gap-shifted) // beyond half the gap the swap overshoots
				if gain > bestGain {
					large, small, bestGain = p, q, gain
				}
			}
		}
	}
	if large == nil {
		return false
	}
	large.moveReplica(heavy, light)
	small.moveReplica(light, heavy)
	return true
}
