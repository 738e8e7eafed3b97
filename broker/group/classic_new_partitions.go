package group

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// In a classic group, the leader notices new partitions and starts a rebalance. Before
// JoinGroup version 9, a static leader that restarts cannot be told that it leads, so in Kafka
// new partitions stay unassigned until some other rebalance (KAFKA-13435, KIP-814). Here the
// coordinator starts the rebalance instead.

// imageChanged checks the groups with an unaware leader if d adds any partition.
func (t *classicGroups) imageChanged(_ *Shard, was metadata.Image, d metadata.Delta, at Moment, out *Out) {
	added := slices.ContainsFunc(d.Partitions, func(p *metadata.Partition) bool {
		_, old := was.Partition(p.Topic, p.Index)
		return !old
	})
	if !added {
		return
	}
	for _, id := range slices.Sorted(maps.Keys(*t)) {
		(*t)[id].checkUnawareLeader(at, out)
	}
}

// checkUnawareLeader looks for unassigned partitions on behalf of a leader that may not know
// that it leads.
func (g *classic) checkUnawareLeader(at Moment, out *Out) {
	if g.leaderUnaware {
		g.rebalanceIfUnassigned(at, out)
	}
}

// rebalanceIfUnassigned starts a rebalance of a stable group that has unassigned partitions.
func (g *classic) rebalanceIfUnassigned(at Moment, out *Out) {
	if g.state == classicStable && g.hasUnassignedPartitions(g.shard.image) {
		g.prepareRebalance(rebalanceCause{reason: "partitions added to a subscribed topic"}, at, out)
	}
}

// hasUnassignedPartitions reports whether a subscribed topic has more partitions than are
// assigned. It returns false if an assignment cannot be decoded.
func (g *classic) hasUnassignedPartitions(image metadata.Image) bool {
	assigned := map[string]int{}
	for _, m := range g.members {
		a := kmsg.NewConsumerMemberAssignment()
		if len(m.assignment) > 0 && a.ReadFrom(m.assignment) != nil {
			return false
		}
		for _, t := range a.Topics {
			assigned[t.Topic] += len(t.Partitions)
		}
	}
	for name := range g.topics { //pawl:unordered any match suffices
		if t, ok := image.Topic(name); ok && assigned[name] < int(t.Partitions) {
			return true
		}
	}
	return false
}
