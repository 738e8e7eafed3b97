package group

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// In a classic group it is the leader that notices when a topic has more partitions. One
// that was started anew cannot be told that it leads before version 9 of JoinGroup, so in
// Kafka nobody notices until something else makes the group rebalance (KAFKA-13435,
// KIP-814). Here the coordinator does.

// partitionsAdded looks after the groups whose leader may not know that it is one.
func (s *Shard) partitionsAdded(was metadata.Image, d metadata.Delta, at Moment, out *Out) {
	added := slices.ContainsFunc(d.Partitions, func(p *metadata.Partition) bool {
		_, old := was.Partition(p.Topic, p.Index)
		return !old
	})
	if !added {
		return
	}
	for _, id := range slices.Sorted(maps.Keys(s.classic)) {
		s.lookForGrowth(s.classic[id], at, out)
	}
}

// lookForGrowth looks after a group whose leader may not know that it is one.
func (s *Shard) lookForGrowth(g *classic, at Moment, out *Out) {
	if g.unaware {
		s.outgrown(g, at, out)
	}
}

// outgrown has a group rebalance if nobody has a partition that it subscribes to.
func (s *Shard) outgrown(g *classic, at Moment, out *Out) {
	if g.state == classicStable && g.leavesOut(s.image) {
		s.prepareRebalance(g, why{reason: "partitions added to a subscribed topic"}, at, out)
	}
}

// leavesOut reports whether nobody has some partition of the topics that members subscribe
// to.
func (g *classic) leavesOut(image metadata.Image) bool {
	given := map[string]int{}
	for _, m := range g.members {
		a := kmsg.NewConsumerMemberAssignment()
		if len(m.assignment) > 0 && a.ReadFrom(m.assignment) != nil {
			return false
		}
		for _, t := range a.Topics {
			given[t.Topic] += len(t.Partitions)
		}
	}
	for name := range g.topics { //pawl:unordered whether there is one
		if t, ok := image.Topic(name); ok && given[name] < int(t.Partitions) {
			return true
		}
	}
	return false
}
