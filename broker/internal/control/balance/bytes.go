package balance

// This file is phase 3 of a plan, which evens out the bytes per node. It does so by swaps: a heavy node gives
// a large replica to a light node, and takes a smaller one in return. That preserves the replica counts,
// which phase 2 has evened out.
//
// The gap of two nodes is the difference of their bytes. tryNext searches for a pair of nodes whose gap
// exceeds a tolerance, and swap chooses the two replicas that narrow it most. Each of the two moves has a
// cost of -1, 0 or 1 copies (partition.cost), and the cost of the swap is their sum. Cheap swaps are tried
// first.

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
	// freeTolerancePercent applies to swaps that add no copy.
	freeTolerancePercent = 2
)

// evenBytes returns the stage that makes the swaps. Unless mayCopy is set, it makes only those that add no
// copy to the plan.
func (c *cluster) evenBytes(mayCopy bool) stage {
	var total, replicas int64
	for _, n := range c.eligible {
		total, replicas = total+n.bytes, replicas+int64(n.replicas)
	}
	if total == 0 {
		return func() bool { return false }
	}
	// percent is one percent of the mean bytes per node.
	percent := total / int64(len(c.eligible)) / 100
	s := &swapper{cluster: c, tolerance: percent * freeTolerancePercent, meanReplica: total / replicas}
	if mayCopy {
		// A swap moves two replicas, so it adds at most two copies.
		s.tolerance, s.minCost, s.maxCost = max(percent*tolerancePercent, toleranceBytes), 1, 2
	}
	s.restart(s.minCost)
	return s.tryNext
}

// swapper is the state of the search for swaps. A round of the search pairs each node, heaviest first, with
// the lighter nodes, lightest first, and allows swaps up to one cost. If a round finds no swap, the next
// allows a higher cost. After every swap the search starts over from minCost.
type swapper struct {
	*cluster
	tolerance        int64
	meanReplica      int64 // the mean size of a replica, in bytes
	minCost, maxCost int   // copies that one swap may add

	// The position of the search.
	cost         int     // the highest cost that is allowed in this round
	nodes        []*node // by descending bytes
	heavy, light int     // indexes in nodes
}

// restart sorts the nodes again, and begins a round of swaps of at most the given cost.
func (s *swapper) restart(cost int) {
	s.nodes = slices.Clone(s.eligible)
	slices.SortStableFunc(s.nodes, func(a, b *node) int { return cmp.Compare(b.bytes, a.bytes) })
	s.cost, s.heavy, s.light = cost, 0, len(s.nodes)-1
}

// tryNext is a stage that tries one pair of nodes.
func (s *swapper) tryNext() (more bool) {
	switch {
	// The stage ends when it has used up its steps, or the last round has found no swap.
	case s.spent >= s.limit, s.heavy == len(s.nodes) && s.cost == s.maxCost:
		return false
	case s.heavy == len(s.nodes): // no swap is possible at this cost
		s.restart(s.cost + 1)
	case s.nodes[s.heavy].bytes-s.nodes[s.light].bytes <= s.tolerance:
		// The remaining partners of this heavy node are even closer to it, so go on to the next.
		s.heavy, s.light = s.heavy+1, len(s.nodes)-1
	case s.swap(s.nodes[s.heavy], s.nodes[s.light], s.cost): // makes the swap if it finds one
		s.restart(s.minCost)
	default:
		s.light--
	}
	return true
}

// sortSteps is the work of sorting or searching for one replica, in the steps that cluster.spent counts.
const sortSteps = 8

// swap exchanges the pair of replicas that best evens out the bytes of two nodes, at a cost of at most
// maxCost. It reports false if no pair narrows the gap enough.
func (s *swapper) swap(heavy, light *node, maxCost int) bool {
	s.spent += sortSteps * (heavy.replicas + light.replicas)
	// List the replicas that the light node could give in return, by cost and then by size. byCost[0] has
	// those whose move costs -1, byCost[1] those that cost 0, and byCost[2] those that cost 1.
	var byCost [3][]*partition
	for p := range s.scan(light) {
		if i := p.cost(light, heavy) + 1; p.canMove(light, heavy) {
			byCost[i] = append(byCost[i], p)
		}
	}
	for _, list := range byCost {
		slices.SortStableFunc(list, func(a, b *partition) int { return cmp.Compare(a.Bytes, b.Bytes) })
	}
	gap := heavy.bytes - light.bytes
	// The gain of a swap is half the amount by which it narrows the gap. To exclude swaps that achieve
	// little, it must exceed a tenth of the gap or half a mean replica, whichever is less.
	bestGain := min(gap/10, s.meanReplica/2)
	var large, small *partition
	// For each replica p that the heavy node could give, find its best partner q on the light node.
	for p := range s.scan(heavy) {
		if !p.canMove(heavy, light) {
			continue
		}
		// Search only the lists whose cost, added to that of moving p, is at most maxCost.
		for _, list := range byCost[:min(maxCost-p.cost(heavy, light)+2, len(byCost))] {
			// The ideal partner is smaller than p by half the gap. Try the two replicas nearest to that
			// size.
			i, _ := slices.BinarySearchFunc(list, p.Bytes-gap/2, func(q *partition, size int64) int { return cmp.Compare(q.Bytes, size) })
			for _, q := range list[max(i-1, 0):min(i+1, len(list))] {
				// The swap shifts p.Bytes-q.Bytes to the light node. Beyond half the gap it overshoots, and
				// the gain falls again.
				if gain := min(p.Bytes-q.Bytes, gap-(p.Bytes-q.Bytes)); gain > bestGain {
					large, small, bestGain = p, q, gain
				}
			}
		}
	}
	if large == nil {
		return false
	}
	large.move(heavy, light)
	small.move(light, heavy)
	return true
}
