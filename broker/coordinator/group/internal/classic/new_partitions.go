package classic

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/metadata"
)

// In a classic group, the leader notices new partitions and starts a rebalance. Before
// JoinGroup version 9, a static leader that restarts cannot be told that it leads, so in Kafka
// new partitions stay unassigned until some other rebalance (KAFKA-13435, KIP-814). Here the
// coordinator starts the rebalance instead.

// TopicsChanged implements shard.TopicWatcher.
func (gs *Groups) TopicsChanged(id string, at shard.EventTime, out *shard.Output) {
	if g := gs.ByID[id]; g != nil {
		g.checkForNewPartitions(at, out)
	}
}

// checkForNewPartitions looks for unassigned partitions on behalf of a leader that may not know
// that it leads.
func (g *Group) checkForNewPartitions(at shard.EventTime, out *shard.Output) {
	if g.leaderActsAsFollower {
		at.Budget.Spend(len(g.members))
		g.rebalanceIfUnassigned(at, out)
	}
}

// rebalanceIfUnassigned starts a rebalance of a stable group that has unassigned partitions.
func (g *Group) rebalanceIfUnassigned(at shard.EventTime, out *shard.Output) {
	if g.state == stateStable && g.hasUnassignedPartitions(g.Shard.Image) {
		g.prepareRebalance(rebalanceCause{reason: "partitions added to a subscribed topic"}, at, out)
	}
}

// hasUnassignedPartitions reports whether a subscribed topic has more partitions than are
// assigned. It returns false if an assignment cannot be decoded.
func (g *Group) hasUnassignedPartitions(image metadata.Image) bool {
	assigned := map[string]int{}
	for _, m := range g.members {
		a := kmsg.NewConsumerMemberAssignment()
		if len(m.Assignment) > 0 && a.ReadFrom(m.Assignment) != nil {
			return false
		}
		for _, t := range a.Topics {
			assigned[t.Topic] += len(t.Partitions)
		}
	}
	for name := range g.subscribedTopics { //pawl:unordered any match suffices
		if t, ok := image.Topic(name); ok && assigned[name] < int(t.Partitions) {
			return true
		}
	}
	return false
}
