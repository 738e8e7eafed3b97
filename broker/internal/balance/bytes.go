package balance

import (
	"cmp"
	"slices"
)

const (
	// Replicas are copied for the sake of bytes only between nodes that differ by more
	// than tolerancePercent of the mean and by more than toleranceBytes. Otherwise every
	// rebalance of a cluster in use would move something.
	tolerancePercent = 20
	toleranceBytes   = 64 << 20
	// freeTolerancePercent applies to swaps that add no copy.
	freeTolerancePercent = 2
)

// evenBytes swaps large replicas for small ones, which leaves the counts unchanged.
func (c *cluster) evenBytes(mayCopy bool) {
	var total, replicas int64
	for _, n := range c.eligible {
		total, replicas = total+n.bytes, replicas+int64(n.replicas)
	}
	if total == 0 {
		return
	}
	percent := total / int64(len(c.eligible)) / 100
	free := swapper{cluster: c, tolerance: percent * freeTolerancePercent, meanReplica: total / replicas}
	paid := free
	paid.tolerance = max(percent*tolerancePercent, toleranceBytes)
	c.steps = maxSteps
	for free.swapAny(0) {
	}
	c.steps = maxSteps
	for mayCopy && (paid.swapAny(1) || paid.swapAny(2)) {
	}
}

// swapper exchanges replicas between nodes that differ by more than tolerance bytes.
type swapper struct {
	*cluster
	tolerance   int64
	meanReplica int64
}

// swapAny makes one swap that adds at most maxCost copies, if there is one.
func (s swapper) swapAny(maxCost int) bool {
	nodes := slices.Clone(s.eligible)
	slices.SortStableFunc(nodes, func(a, b *node) int { return cmp.Compare(b.bytes, a.bytes) })
	for _, heavy := range nodes {
		for _, light := range slices.Backward(nodes) {
			if heavy.bytes-light.bytes <= s.tolerance || s.steps <= 0 {
				break
			}
			if s.swap(heavy, light, maxCost) {
				return true
			}
		}
	}
	return false
}

// sortSteps is the cost of sorting or searching for one replica, in steps.
const sortSteps = 8

// swap makes the swap that brings two nodes closest, unless it gains too little.
func (s swapper) swap(heavy, light *node, maxCost int) bool {
	s.steps -= sortSteps * (heavy.replicas + light.replicas)
	var byCost [3][]*partition // the light node's replicas, at their cost plus 1
	for p := range s.scan(light) {
		if i := p.cost(light, heavy) + 1; p.canMove(light, heavy) {
			byCost[i] = append(byCost[i], p)
		}
	}
	for _, list := range byCost {
		slices.SortStableFunc(list, func(a, b *partition) int { return cmp.Compare(a.Bytes, b.Bytes) })
	}
	gap := heavy.bytes - light.bytes
	bestGain := min(gap/10, s.meanReplica/2)
	var large, small *partition
	for p := range s.scan(heavy) {
		if !p.canMove(heavy, light) {
			continue
		}
		for _, list := range byCost[:min(maxCost-p.cost(heavy, light)+2, len(byCost))] {
			i, _ := slices.BinarySearchFunc(list, p.Bytes-gap/2, func(q *partition, size int64) int { return cmp.Compare(q.Bytes, size) })
			for _, q := range list[max(i-1, 0):min(i+1, len(list))] {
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
