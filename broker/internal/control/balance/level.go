package balance

// This file is phases 2 and 4 of a plan, which even out the replicas and the preferred leaders per node. Both
// use one algorithm, level, on a different count. A unit is one of the things counted: a replica or a
// preferred leadership.
//
// level repeatedly moves a unit to a node that has at least two fewer than its source; between nodes that
// differ by one, a move would only exchange their counts. It first tries a direct move. That may be
// impossible, for example if the emptier node already has every partition of the fuller one. It then looks
// for a chain of moves through other nodes, each of which gains one unit and loses another.

import (
	"cmp"
	"slices"
)

// count is a per-node quantity to even out. It is implemented by replicaCount and leaderCount.
type count interface {
	// of returns the number of units that a node has.
	of(n *node) int
	// find returns a partition whose replica or leadership can move between two nodes, or nil.
	find(from, to *node) *partition
	// move moves one unit, using a partition that find returned.
	move(p *partition, from, to *node)
}

// level returns the stage that evens out k, one unit per call. The stage ends when no move helps, or when it
// has used up its steps (c.limit).
func (c *cluster) level(k count) stage {
	nodes, blocked := slices.Clone(c.eligible), map[[2]*node]bool{}
	return func() bool {
		c.spent += len(nodes)
		slices.SortStableFunc(nodes, func(a, b *node) int { return k.of(b) - k.of(a) })
		return (moveDirectly(k, nodes, blocked) || moveAlongPath(k, nodes)) && c.spent < c.limit
	}
}

// moveDirectly moves one unit from the fullest to the emptiest node possible. nodes are
// in descending order, and blocked remembers the pairs that failed.
func moveDirectly(k count, nodes []*node, blocked map[[2]*node]bool) bool {
	for _, from := range nodes {
		for _, to := range slices.Backward(nodes) {
			if k.of(from)-k.of(to) < 2 {
				break
			}
			if blocked[[2]*node{from, to}] {
				continue
			}
			if p := k.find(from, to); p != nil {
				k.move(p, from, to)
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
func moveAlongPath(k count, nodes []*node) bool {
	// previous maps each visited node to its predecessor on the path, and a source to itself.
	previous := map[*node]*node{}
	for _, source := range nodes {
		if previous[source] != nil || k.of(source)-k.of(nodes[len(nodes)-1]) < 2 {
			continue
		}
		previous[source] = source
		for queue := []*node{source}; len(queue) > 0; queue = queue[1:] {
			for _, to := range slices.Backward(nodes) {
				if previous[to] != nil || k.find(queue[0], to) == nil {
					continue
				}
				previous[to], queue = queue[0], append(queue, to)
				if k.of(source)-k.of(to) >= 2 {
					return augment(k, previous, to)
				}
			}
		}
	}
	return false
}

// augment makes the moves of the path that ends at to, last first, by following previous back to the
// source. It reports false if one move has made another impossible; the moves made until then remain.
func augment(k count, previous map[*node]*node, to *node) bool {
	for ; previous[to] != to; to = previous[to] {
		p := k.find(previous[to], to)
		if p == nil {
			return false
		}
		k.move(p, previous[to], to)
	}
	return true
}

// candidates is how many possible moves replicaCount compares.
const candidates = 64

// replicaCount is the count of replicas. Unless mayCopy is set, it only changes the destination of
// replicas that the plan copies anyway.
type replicaCount struct {
	*cluster
	mayCopy bool
}

func (replicaCount) of(n *node) int                    { return n.replicas }
func (replicaCount) move(p *partition, from, to *node) { p.move(from, to) }

// find compares the first possible moves, up to candidates of them. It prefers the one that adds the fewest
// copies to the plan (cost), then the one whose topic is most concentrated on from (skew), then the one
// whose size is closest to ideal (misfit).
func (k replicaCount) find(from, to *node) (best *partition) {
	// If every replica that moves between the two nodes had the ideal size, their bytes would become equal
	// along with their counts.
	ideal := (from.bytes - to.bytes) / int64(max(from.replicas-to.replicas, 1))
	misfit := func(p *partition) int64 { return max(p.Bytes-ideal, ideal-p.Bytes) }
	skew := func(p *partition) int { return int(from.byTopic[p.topic] - to.byTopic[p.topic]) }
	seen := 0
	for p := range k.scan(from) {
		if !k.mayCopy && p.cost(from, to) > 0 || !p.canMove(from, to) {
			continue
		}
		if best == nil || cmp.Or(p.cost(from, to)-best.cost(from, to), skew(best)-skew(p), cmp.Compare(misfit(p), misfit(best))) < 0 {
			best = p
		}
		if seen++; seen == candidates {
			break
		}
	}
	return best
}

// leaderCount is the count of preferred leaders. Unless all is set, it considers only partitions whose
// preferred leader changes anyway.
type leaderCount struct {
	*cluster
	all bool
}

func (leaderCount) of(n *node) int { return n.leaders }

func (k leaderCount) find(from, to *node) *partition {
	for p := range k.scan(from) {
		if p.replicas[0] == from && p.on(to) && (k.all || p.original[0] != from) {
			return p
		}
	}
	return nil
}

// move makes to the preferred leader, by exchanging the positions of the two nodes among the replicas.
func (leaderCount) move(p *partition, from, to *node) {
	i := slices.Index(p.replicas, to)
	p.replicas[0], p.replicas[i] = to, from
	from.leaders--
	to.leaders++
}
