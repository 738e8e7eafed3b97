package client

import (
	"time"

	"github.com/pawlbroker/pawl/sim/internal/checker/ownership"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/client/member"
	"github.com/pawlbroker/pawl/sim/internal/client/schedule"
	"github.com/pawlbroker/pawl/sim/kernel"
)

// This file exports the simulated consumer. Every function forwards to sim/internal/client/member.
//
// A Member joins a group, reads and commits. To test the coordinator, it also misbehaves at random: it stalls
// beyond its session timeout, crashes, leaves and returns. So one Member stands for a series of consumer
// processes. Its methods let a scenario inspect it, or trigger such an event on purpose.

// Member is a consumer in a group.
type Member member.Member

// NewMember starts a member. It needs two sets of connections, which nothing else may use: rebalanceCluster
// is for JoinGroup and SyncGroup, whose responses take long, and cluster for all other requests. turns
// schedules its actions, and number distinguishes it from the run's other members. The member reports its
// assignments to checker, which checks partition ownership.
func NewMember(k *kernel.Kernel, cluster, rebalanceCluster *Cluster, turns *Turns, number int, cfg MemberConfig, checker *ownership.Checker) *Member {
	return (*Member)(member.New(k, (*kafka.Cluster)(cluster), (*kafka.Cluster)(rebalanceCluster), (*schedule.Turns)(turns), number, cfg.internal(), checker))
}

// StopMisbehaving stops the member's deliberate stalls, crashes and departures. If exit is set, its process
// also exits permanently.
func (m *Member) StopMisbehaving(exit bool) { (*member.Member)(m).StopMisbehaving(exit) }

// Assignment returns the member's generation, its partitions as numbered by MemberConfig.Catalogue, and
// whether it has finished rebalancing.
func (m *Member) Assignment() (generation int32, owned []int32, settled bool) {
	return (*member.Member)(m).Assignment()
}

// Ended reports whether the member is gone for good.
func (m *Member) Ended() bool { return (*member.Member)(m).Ended() }

// Describe formats the member's state.
func (m *Member) Describe() string { return (*member.Member)(m).Describe() }

// Happen implements kernel.Handler.
func (m *Member) Happen(what kernel.EventType, arg uint64) { (*member.Member)(m).Happen(what, arg) }

// Stalled reports whether the member is stalled before SyncGroup.
func (m *Member) Stalled() bool { return (*member.Member)(m).Stalled() }

// Resume makes a stalled member send SyncGroup.
func (m *Member) Resume() { (*member.Member)(m).Resume() }

// Rejoin makes a dynamic member leave and rejoin, and reports whether it does.
func (m *Member) Rejoin() bool { return (*member.Member)(m).Rejoin() }

// Revive restarts a member after End.
func (m *Member) Revive() { (*member.Member)(m).Revive() }

// Restart restarts a static member, and reports whether it does.
func (m *Member) Restart() bool { return (*member.Member)(m).Restart() }

// DropPattern removes the regular expression from the member's subscription, and reports whether there was one.
func (m *Member) DropPattern() bool { return (*member.Member)(m).DropPattern() }

// StopConsuming stops fetches and commits.
func (m *Member) StopConsuming() { (*member.Member)(m).StopConsuming() }

// End makes the member leave for good.
func (m *Member) End() { (*member.Member)(m).LeaveForGood() }

// ID returns the member id.
func (m *Member) ID() string { return (*member.Member)(m).ID() }

// Coordinator returns the cached coordinator, or -1.
func (m *Member) Coordinator() int { return (*member.Member)(m).Coordinator() }

// Metadata returns, as text, the metadata that the member has sent to the coordinator.
func (m *Member) Metadata() string { return (*member.Member)(m).Metadata() }

// Assignor returns the preferred assignor under KIP-848, or "".
func (m *Member) Assignor() string { return (*member.Member)(m).Assignor() }

// Subscription returns the subscription.
func (m *Member) Subscription() Subscription { return Subscription((*member.Member)(m).Subscription()) }

// Committed returns a partition's committed offset, if the member is certain of it.
func (m *Member) Committed(partition int32) (offset int64, ok bool) {
	return (*member.Member)(m).Committed(partition)
}

// Instance returns the group instance id, or "".
func (m *Member) Instance() string { return (*member.Member)(m).Instance() }

// Static reports whether the member has an instance id.
func (m *Member) Static() bool { return (*member.Member)(m).IsStatic() }

// SharesInstance reports whether another process has the same instance id.
func (m *Member) SharesInstance() bool { return (*member.Member)(m).SharesInstance() }

// Subscription is a list of topics and, under KIP-848, a pattern that must match a whole name.
type Subscription member.Subscription

// To reports whether the subscription includes a topic.
func (s Subscription) To(topic string) bool { return member.Subscription(s).Includes(topic) }

// String implements fmt.Stringer.
func (s Subscription) String() string { return member.Subscription(s).String() }

// Subscribe returns a subscription.
func Subscribe(regex string, names ...string) Subscription {
	return Subscription(member.Subscribe(regex, names...))
}

// MemberConfig configures a Member.
type MemberConfig struct {
	Group, Topic string
	Partitions   func() int     // current size of the topic
	Catalogue    *Catalogue     // Topic is its first topic
	Choices      []Subscription // subscriptions to draw from under KIP-848; only Topic if empty
	Instance     string         // of a static member, or empty
	Consumer     bool           // use the consumer protocol (KIP-848) instead of the classic one
	Cooperative  bool           // in the classic protocol, keep partitions during a rebalance
	Twin         bool           // another process has the same instance id
	Mixed        bool           // the group has members of both protocols
	Session      time.Duration  // the session timeout
	Rebalance    time.Duration  // the rebalance timeout
}

func (c MemberConfig) internal() member.Config {
	var choices []member.Subscription
	for _, s := range c.Choices {
		choices = append(choices, member.Subscription(s))
	}
	return member.Config{
		Group: c.Group, Topic: c.Topic, Partitions: c.Partitions, Numbering: (*kafka.PartitionNumbering)(c.Catalogue), Subscriptions: choices,
		InstanceID: c.Instance, ConsumerProtocol: c.Consumer, Cooperative: c.Cooperative, SharesInstanceID: c.Twin, MixedProtocols: c.Mixed,
		SessionTimeout: c.Session, RebalanceTimeout: c.Rebalance,
	}
}
