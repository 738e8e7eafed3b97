package balance

// This file is the model that the stages of a plan work on. It starts as the current placement. The stages
// change it through addReplica, removeReplica and moveReplica, which keep the totals of the nodes up to date.
// Its final state is the plan.

import (
	"fmt"
	"iter"
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// cluster is the placement while it is being planned.
type cluster struct {
	eligible   []*node // the nodes that may take replicas
	partitions []*partition
	steps      int   // steps so far; one step examines one replica or node
	stepLimit  int   // the value of steps at which the current balancing stage ends
	err        error // why the plan is impossible
}

// node is a Node with its totals under the planned placement.
type node struct {
	Node
	rack            int // the rack's number, from intern
	replicas        int
	leaders         int // the partitions whose preferred leader it is
	bytes           int64
	replicasByTopic []int32      // replica counts, by partition.topic
	partitions      []*partition // every partition that it has or had; scanMovable skips those that have left
	scanCursor      int          // where the next scan of partitions begins
}

// partition is a Partition with its planned replicas.
type partition struct {
	*Partition
	topic    int     // the topic's number, from intern
	original []*node // the replicas before the plan
	replicas []*node // the replicas under the plan so far
	pinned   bool    // it is not moved for balance, because it is offline or on a down or draining node
}

func newCluster(nodes []Node, partitions []Partition) *cluster {
	c := &cluster{}
	topics := map[string]int{}
	racks := map[string]int{}
	for i := range partitions {
		c.partitions = append(c.partitions, &partition{Partition: &partitions[i], topic: intern(topics, partitions[i].Topic)})
	}
	byID := make(map[metadata.NodeID]*node, len(nodes))
	for _, given := range nodes {
		n := &node{Node: given, rack: intern(racks, given.Rack), replicasByTopic: make([]int32, len(topics))}
		byID[n.ID] = n
		if n.State == Eligible {
			c.eligible = append(c.eligible, n)
		}
	}
	for _, p := range c.partitions {
		p.original = make([]*node, len(p.Replicas))
		p.replicas = make([]*node, 0, len(p.Replicas))
		for i, id := range p.Replicas {
			p.original[i] = byID[id]
			p.addReplica(byID[id])
		}
	}
	return c
}

// intern returns the number of a name, and assigns the next one, from 0, to a new name.
func intern(numbers map[string]int, name string) int {
	if _, ok := numbers[name]; !ok {
		numbers[name] = len(numbers)
	}
	return numbers[name]
}

// scanMovable visits the partitions that have a replica on a node and are not pinned. It resumes where the last
// scan of that node stopped, so that callers that stop early do not see the same partitions every time.
// Every entry that it examines counts as a step.
func (c *cluster) scanMovable(n *node) iter.Seq[*partition] {
	return func(yield func(*partition) bool) {
		for range n.partitions {
			c.steps++
			n.scanCursor = (n.scanCursor + 1) % len(n.partitions)
			p := n.partitions[n.scanCursor]
			if p.pinned || !p.hasReplicaOn(n) {
				continue
			}
			if !yield(p) {
				return
			}
		}
	}
}

func (p *partition) String() string { return fmt.Sprintf("%s/%d", p.Topic, p.Index) }

func (p *partition) hasReplicaOn(n *node) bool { return slices.Contains(p.replicas, n) }

// copiesTo is 1 if a replica on n has to be copied there, and otherwise 0.
func (p *partition) copiesTo(n *node) int { return boolToInt(!slices.Contains(p.original, n)) }

// moveCost is how many copies of the partition's data a move adds to the plan: -1, 0 or 1. It is 0 if the move
// only redirects a planned copy, and -1 if it returns such a copy to an original node.
func (p *partition) moveCost(from, to *node) int { return p.copiesTo(to) - p.copiesTo(from) }

func (p *partition) addReplica(n *node) {
	p.replicas = append(p.replicas, n)
	n.partitions = append(n.partitions, p)
	p.updateTotals(n, 1)
}

func (p *partition) removeReplica(n *node) {
	p.replicas = slices.DeleteFunc(p.replicas, func(r *node) bool { return r == n })
	p.updateTotals(n, -1)
}

func (p *partition) moveReplica(from, to *node) {
	p.removeReplica(from)
	p.addReplica(to)
}

// updateTotals updates a node's totals for a replica that is added (sign 1) or removed (sign -1). Only a new
// copy changes FreeBytes. An original replica that leaves frees no space for the plan, because moves
// complete in any order.
func (p *partition) updateTotals(n *node, sign int) {
	n.replicas += sign
	n.replicasByTopic[p.topic] += int32(sign)
	n.bytes += int64(sign) * p.Bytes
	n.FreeBytes -= int64(sign*p.copiesTo(n)) * p.Bytes
}

// fitsOn reports whether n has space for a replica. A node that had one before the plan needs none.
func (p *partition) fitsOn(n *node) bool { return p.Bytes < n.FreeBytes || p.copiesTo(n) == 0 }

// replicasInRackOf counts the replicas in a node's rack.
func (p *partition) replicasInRackOf(n *node) (count int) {
	for _, r := range p.replicas {
		if r.rack == n.rack {
			count++
		}
	}
	return count
}

// lacksStore is 1 if a replica on n could not serve the uploaded records, and otherwise 0.
func (p *partition) lacksStore(n *node) int { return boolToInt(p.Tiered && n.NoStore) }

// canMove reports whether p's replica may move between two nodes. The destination must have space, and no
// replica of p yet. The move must not crowd p into fewer racks: it either stays within a rack, or goes to a
// rack with fewer of p's replicas. Nor may it cost a replica the object store.
func (p *partition) canMove(from, to *node) bool {
	return !p.hasReplicaOn(to) && p.fitsOn(to) && p.lacksStore(to) <= p.lacksStore(from) &&
		(from.rack == to.rack || p.replicasInRackOf(to) < p.replicasInRackOf(from))
}

// chooseLeader puts the replicas in order. The first is the preferred leader, and is counted in its node's
// total.
func (p *partition) chooseLeader() {
	p.restoreOrder()
	p.replicas[0].leaders++
}

// restoreOrder puts the remaining original replicas back in their original order, and each new replica in
// the position of one that left. Further new replicas go last. The preferred leader therefore changes only
// if its replica has left.
func (p *partition) restoreOrder() {
	if slices.Equal(p.replicas, p.original) {
		return
	}
	added := slices.DeleteFunc(slices.Clone(p.replicas), func(n *node) bool { return p.copiesTo(n) == 0 })
	var ordered []*node
	for _, n := range p.original {
		if p.hasReplicaOn(n) {
			ordered = append(ordered, n)
		} else if len(added) > 0 {
			ordered = append(ordered, added[0])
			added = added[1:]
		}
	}
	p.replicas = append(ordered, added...)
}

// boolToInt returns 1 for true and 0 for false.
func boolToInt(b bool) int {
	if b {
		return 1
	}
	return 0
}
