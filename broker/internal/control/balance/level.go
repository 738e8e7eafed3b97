package balance

import (
	"cmp"
	"slices"
)

// A count is a per-node quantity that moves one unit at a time.
type count interface {
	of(n *node) int
	// find returns a partition that can carry a unit between two nodes, or nil.
	find(from, to *node) *partition
	move(p *partition, from, to *node)
}

// level moves units until no node can pass one to a node that has at least two fewer,
// directly or through other nodes.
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

// moveAlongPath moves one unit along a shortest augmenting path. A node that a fuller
// source has reached in vain is not searched again.
func moveAlongPath(k count, nodes []*node) bool {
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

// augment makes the moves of a path, last first. It fails if one rules out another.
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

// replicaCount is the number of replicas. Without mayCopy it only redirects copies.
type replicaCount struct {
	*cluster
	mayCopy bool
}

func (replicaCount) of(n *node) int                    { return n.replicas }
func (replicaCount) move(p *partition, from, to *node) { p.move(from, to) }

// find prefers moves that cost nothing, then those that spread a topic, then the size
// that evens out bytes along with the counts.
func (k replicaCount) find(from, to *node) (best *partition) {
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

// leaderCount is the number of preferred leaders. Without all it considers only
// partitions whose preferred leader changes anyway.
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

func (leaderCount) move(p *partition, from, to *node) {
	i := slices.Index(p.replicas, to)
	p.replicas[0], p.replicas[i] = to, from
	from.leaders--
	to.leaders++
}
