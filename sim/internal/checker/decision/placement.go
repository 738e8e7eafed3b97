package decision

import (
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// This file checks where the controller places new partitions. An entry is one entry of the metadata log, with the
// images before and after it. A change is the entry's effect on one partition, whose new state is next.

// checkPlacement checks the partitions that the entry creates.
func (e *entry) checkPlacement() {
	for _, p := range e.delta.Partitions {
		if _, existed := e.before.Partition(p.Topic, p.Index); existed {
			continue
		}
		topic, _ := e.after.TopicByID(p.Topic)
		c := change{entry: e, topic: topic, old: p, next: p}
		c.checkInitialState()
		// Replicas that a client has assigned explicitly need not be spread.
		if !e.requests.assigned(topic.Name, p.Replicas) {
			c.checkSpread()
		}
	}
}

// checkInitialState checks that a new partition has every active replica in sync, and is led by the first of them
// whose disk is not full, or by the very first if all are.
func (c change) checkInitialState() {
	p := c.next
	active := slices.DeleteFunc(slices.Clone(p.Replicas), func(node metadata.NodeID) bool { return !isActive(c.after, node) })
	if len(active) == 0 || !isSameSet(active, p.ISR) {
		c.fail("a new partition starts with its active replicas", "the ISR differs", p.Leader)
		return
	}
	if leader := active[max(0, slices.IndexFunc(active, c.hasSpace))]; leader != p.Leader {
		c.fail("a new partition starts with its active replicas", "the first with space does not lead", leader)
	}
	if len(p.ISR) < c.after.EffectiveMinISR(p) && !isSameSet(p.ELR, minus(p.Replicas, p.ISR)) {
		c.fail("the ELR has exactly the complete replicas", "the other replicas of a new partition are not eligible", p.Leader)
	}
}

func (e *entry) hasSpace(node metadata.NodeID) bool {
	b, ok := e.after.Broker(node)
	return ok && !b.DiskFull
}

// candidates returns the brokers on which the controller may place a partition with that many replicas. Those with a
// full disk count only if there are too few others.
func (e *entry) candidates(replicas int) nodes {
	var all, withSpace nodes
	usable := 0
	for b := range e.after.Brokers() {
		if b.InShutdown || !e.after.AcceptsReplicas(b.Node) {
			continue
		}
		all = append(all, b.Node)
		if !b.DiskFull {
			withSpace = append(withSpace, b.Node)
		}
		if !b.DiskFull && !b.Fenced {
			usable++
		}
	}
	if usable >= replicas {
		return withSpace
	}
	return all
}

// checkSpread checks the replicas that the controller has chosen for a new partition. They must be candidates, and
// span as many racks as possible. The preferred leader must be an unfenced broker that leads the fewest of the
// topic's partitions so far. No follower may have been chosen over a better broker of its rack.
func (c change) checkSpread() {
	const check = "new replicas are spread over racks and brokers"
	p := c.next
	candidates := c.candidates(len(p.Replicas))
	for _, node := range minus(p.Replicas, candidates) {
		c.fail(check, "the broker is cordoned, shutting down or full", node)
		return
	}
	if countRacks(c.after, p.Replicas) < min(len(p.Replicas), countRacks(c.after, candidates)) {
		c.fail(check, "more racks are available", p.Replicas[0])
	}
	if isFenced(c.after, p.Replicas[0]) {
		c.fail(check, "the preferred leader is fenced", p.Replicas[0])
	}

	leaders, replicas := c.loadOfEarlierPartitions()
	for _, other := range candidates {
		if isFenced(c.after, other) {
			continue
		}
		if leaders[other] < leaders[p.Replicas[0]] {
			c.fail(check, "another broker leads fewer partitions of the topic", other)
		}
		if slices.Contains(p.Replicas, other) {
			continue
		}
		// Exchanging a follower for another broker of its rack leaves the racks as they are.
		for _, follower := range p.Replicas[1:] {
			isBetter := isFenced(c.after, follower) || c.hasSpace(other) && replicas[other] < replicas[follower]
			if isBetter && countRacks(c.after, nodes{follower, other}) == 1 {
				c.fail(check, "another broker of the rack is a better follower", other)
			}
		}
	}
}

// loadOfEarlierPartitions counts the preferred leaderships and the replicas of each broker in the topic's partitions
// with a lower index. A partition that is being reassigned counts with its target replicas.
func (c change) loadOfEarlierPartitions() (leaders, replicas map[metadata.NodeID]int) {
	leaders, replicas = map[metadata.NodeID]int{}, map[metadata.NodeID]int{}
	for p := range c.after.Partitions(c.topic.ID) {
		if p.Index >= c.next.Index {
			break
		}
		leaders[target(p)[0]]++
		for _, node := range target(p) {
			replicas[node]++
		}
	}
	return leaders, replicas
}

func countRacks(image metadata.Image, replicas nodes) int {
	racks := map[string]bool{}
	for _, node := range replicas {
		if b, ok := image.Broker(node); ok {
			racks[b.Rack] = true
		}
	}
	return len(racks)
}
