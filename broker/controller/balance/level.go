package balance

// This file has two of the phases that build a rebalancing plan: one evens out the replicas per node, and the other the
// preferred leaders. Both use one algorithm, equalize, on a different count. A unit is one of the things counted: a
// replica or a preferred leadership. Moves change only the planner's model of the cluster.
//
// equalize repeatedly moves a unit to a node that has at least two fewer than its source; between nodes that
// differ by one, a move would only exchange their counts. It first tries a direct move. That may be
// impossible, for example if the emptier node already has every partition of the fuller one. It then looks
// for a chain of moves through other nodes, each of which gains one unit and loses another.

import (
	"cmp"
	"slices"
)

// nodeCounter is a per-node quantity to even out. It is implemented by replicaCount and leaderCount.
type nodeCounter interface {
	// unitsOn returns the number of units that a node has.
	unitsOn(n *node) int
	// findMovable returns a partition whose replica or leadership can move between two nodes, or nil.
	findMovable(from, to *node) *partition
	// moveUnit moves one unit, using a partition that findMovable returned.
	moveUnit(p *partition, from, to *node)
}

// equalize returns a stage, a function that the planner calls until it returns false. Each call moves one unit. The
// stage ends when no move helps, or when c.steps, the number of nodes and replicas examined, reaches its limit.
func (c *cluster) equalize(counter nodeCounter) stage {
	nodes := slices.Clone(c.eligible)
	blocked := map[[2]*node]bool{}
	return func() bool {
		c.steps += len(nodes)
		slices.SortStableFunc(nodes, func(a, b *node) int { return counter.unitsOn(b) - counter.unitsOn(a) })
		moved := moveDirectly(counter, nodes, blocked)
		if !moved {
			moved = moveAlongPath(counter, nodes)
		}
		return moved && c.steps < c.stepLimit
	}
}

// moveDirectly moves one unit from the fullest to the emptiest node possible. nodes are
// in descending order, and blocked remembers the pairs that failed.
func moveDirectly(counter nodeCounter, nodes []*node, blocked map[[2]*node]bool) bool {
	for _, from := range nodes {
		for _, to := range slices.Backward(nodes) {
			if counter.unitsOn(from)-counter.unitsOn(to) < 2 {
				break
			}
			if blocked[[2]*node{from, to}] {
				continue
			}
			if p := counter.findMovable(from, to); p != nil {
				counter.moveUnit(p, from, to)
				return true
			}
			blocked[[2]*node{from, to}] = true
		}
	}
	return false
}

// moveAlongPath moves one unit through a chain of nodes, and reports whether it did. nodes are in descending
// order. Starting at the fullest node, it searches breadth-first for a node with at least two units fewer. If
// there is none, it tries the next source. It skips the nodes that an earlier search has visited, since
// nothing that they lead to was empty enough even for a fuller source.
func moveAlongPath(counter nodeCounter, nodes []*node) bool {
	// previous maps each visited node to its predecessor on the path, and a source to itself.
	previous := map[*node]*node{}
	for _, source := range nodes {
		if previous[source] != nil || counter.unitsOn(source)-counter.unitsOn(nodes[len(nodes)-1]) < 2 {
			continue
		}
		previous[source] = source
		for queue := []*node{source}; len(queue) > 0; queue = queue[1:] {
			from := queue[0]
			for _, to := range slices.Backward(nodes) {
				if previous[to] != nil || counter.findMovable(from, to) == nil {
					continue
				}
				previous[to] = from
				queue = append(queue, to)
				if counter.unitsOn(source)-counter.unitsOn(to) >= 2 {
					return applyPath(counter, previous, to)
				}
			}
		}
	}
	return false
}

// applyPath makes the moves of the path that ends at to, last first, by following previous back to the
// source. It reports false if one move has made another impossible; the moves made until then remain.
func applyPath(counter nodeCounter, previous map[*node]*node, to *node) bool {
	for ; previous[to] != to; to = previous[to] {
		p := counter.findMovable(previous[to], to)
		if p == nil {
			return false
		}
		counter.moveUnit(p, previous[to], to)
	}
	return true
}

// maxCandidates is how many possible moves replicaCount compares.
const maxCandidates = 64

// replicaCount is the count of replicas. Unless mayCopy is set, it only changes the destination of
// replicas that the plan copies anyway.
type replicaCount struct {
	*cluster
	mayCopy bool
}

func (replicaCount) unitsOn(n *node) int                   { return n.replicas }
func (replicaCount) moveUnit(p *partition, from, to *node) { p.moveReplica(from, to) }

// findMovable compares the first maxCandidates possible moves. It prefers the one that adds the fewest copies to the
// plan, then the one whose topic is most concentrated on from, then the one whose size is closest to ideal.
func (c replicaCount) findMovable(from, to *node) (best *partition) {
	// If every replica that moves between the two nodes had the ideal size, their bytes would become equal
	// along with their counts.
	ideal := (from.bytes - to.bytes) / int64(max(from.replicas-to.replicas, 1))
	sizeError := func(p *partition) int64 { return max(p.Bytes-ideal, ideal-p.Bytes) }
	skew := func(p *partition) int { return int(from.replicasByTopic[p.topic] - to.replicasByTopic[p.topic]) }
	compare := func(a, b *partition) int {
		return cmp.Or(
			a.moveCost(from, to)-b.moveCost(from, to),
			skew(b)-skew(a),
			cmp.Compare(sizeError(a), sizeError(b)),
		)
	}

	compared := 0
	for p := range c.scanMovable(from) {
		addsCopy := p.moveCost(from, to) > 0
		if (addsCopy && !c.mayCopy) || !p.canMove(from, to) {
			continue
		}
		if best == nil || compare(p, best) < 0 {
			best = p
		}
		compared++
		if compared == maxCandidates {
			break
		}
	}
	return best
}

// leaderCount is the count of preferred leaders. Unless anyPartition is set, it considers only partitions
// whose preferred leader changes anyway.
type leaderCount struct {
	*cluster
	anyPartition bool
}

func (leaderCount) unitsOn(n *node) int { return n.leaders }

func (c leaderCount) findMovable(from, to *node) *partition {
	for p := range c.scanMovable(from) {
		if p.replicas[0] == from && p.hasReplicaOn(to) && (c.anyPartition || p.original[0] != from) {
			return p
		}
	}
	return nil
}

// moveUnit makes to the preferred leader, by exchanging the positions of the two nodes among the replicas.
func (leaderCount) moveUnit(p *partition, from, to *node) {
	i := slices.Index(p.replicas, to)
	p.replicas[0], p.replicas[i] = to, from
	from.leaders--
	to.leaders++
}
