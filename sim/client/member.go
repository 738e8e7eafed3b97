package client

import (
	"time"

	"github.com/pawlbroker/pawl/sim/internal/checker/ownership"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/client/member"
	"github.com/pawlbroker/pawl/sim/internal/client/schedule"
	"github.com/pawlbroker/pawl/sim/kernel"
)

// This file exports the simulated consumer. Every function forwards to sim/internal/client/member, whose
// method names are more descriptive.
//
// A Member joins a group, reads and commits. To test the coordinator, it also misbehaves at random: it stalls
// beyond its session timeout, crashes, leaves and returns. So one Member stands for a series of consumer
// processes. Its methods let a scenario inspect it, or trigger such an event on purpose.

// Member is a consumer in a group.
type Member member.Member

// NewMember starts a member. It needs two sets of connections, which nothing else may use: slow is for
// JoinGroup and SyncGroup, whose responses take long, and fast for all other requests. turns schedules its
// actions. It reports its assignments to judge, the checker of partition ownership.
func NewMember(k *kernel.Kernel, fast, slow *Cluster, turns *Turns, number int, cfg MemberConfig, judge *ownership.Judge) *Member {
	return (*Member)(member.New(k, (*kafka.Cluster)(fast), (*kafka.Cluster)(slow), (*schedule.Turns)(turns), number, cfg.internal(), judge))
}

// Calm stops the member's deliberate stalls, crashes and departures. If end is set, its process
// also exits permanently.
func (m *Member) Calm(end bool) { (*member.Member)(m).StopMisbehaving(end) }

// Has returns the member's generation and assignment, and whether it has finished rebalancing.
func (m *Member) Has() (generation int32, owned []int32, settled bool) {
	return (*member.Member)(m).Assignment()
}

// Ended reports whether the member is gone for good.
func (m *Member) Ended() bool { return (*member.Member)(m).Ended() }

// Describe formats the member's state.
func (m *Member) Describe() string { return (*member.Member)(m).Describe() }

// Happen implements kernel.Handler.
func (m *Member) Happen(what kernel.What, arg uint64) { (*member.Member)(m).Happen(what, arg) }

// Dawdles reports whether the member is stalled before SyncGroup.
func (m *Member) Dawdles() bool { return (*member.Member)(m).Stalled() }

// Wake makes a stalled member send SyncGroup.
func (m *Member) Wake() { (*member.Member)(m).Resume() }

// Again makes a dynamic member leave and rejoin, and reports whether it does.
func (m *Member) Again() bool { return (*member.Member)(m).Rejoin() }

// Back restarts a member after End.
func (m *Member) Back() { (*member.Member)(m).Revive() }

// Restart restarts a static member, and reports whether it does.
func (m *Member) Restart() bool { return (*member.Member)(m).Restart() }

// Simplify removes the regular expression from the member's subscription, and reports whether there was one.
func (m *Member) Simplify() bool { return (*member.Member)(m).DropPattern() }

// Hush stops fetches and commits.
func (m *Member) Hush() { (*member.Member)(m).StopConsuming() }

// End makes the member leave for good.
func (m *Member) End() { (*member.Member)(m).End() }

// ID returns the member id.
func (m *Member) ID() string { return (*member.Member)(m).ID() }

// Coordinator returns the cached coordinator, or -1.
func (m *Member) Coordinator() int { return (*member.Member)(m).Coordinator() }

// Says returns, as text, the metadata that the member has sent to the coordinator.
func (m *Member) Says() string { return (*member.Member)(m).Metadata() }

// Assignor returns the preferred assignor under KIP-848, or "".
func (m *Member) Assignor() string { return (*member.Member)(m).Assignor() }

// Wants returns the subscription.
func (m *Member) Wants() Subscription { return Subscription((*member.Member)(m).Subscription()) }

// Committed returns a partition's committed offset, if the member is certain of it.
func (m *Member) Committed(partition int32) (offset int64, ok bool) {
	return (*member.Member)(m).Committed(partition)
}

// Instance returns the group instance id, or "".
func (m *Member) Instance() string { return (*member.Member)(m).Instance() }

// Static reports whether the member has an instance id.
func (m *Member) Static() bool { return (*member.Member)(m).Static() }

// Twin reports whether another process has the same instance id.
func (m *Member) Twin() bool { return (*member.Member)(m).SharesInstance() }

// Subscription is a list of topics and, under KIP-848, a pattern that must match a whole name.
type Subscription member.Subscription

// To reports whether the subscription includes a topic.
func (s Subscription) To(topic string) bool { return member.Subscription(s).To(topic) }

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
	Consumer     bool           // KIP-848
	Cooperative  bool           // classic protocol only
	Twin         bool           // another process has the same instance id
	Mixed        bool           // the group has members of both protocols
	Session      time.Duration
	Rebalance    time.Duration
}

func (c MemberConfig) internal() member.Config {
	var choices []member.Subscription
	for _, s := range c.Choices {
		choices = append(choices, member.Subscription(s))
	}
	return member.Config{
		Group: c.Group, Topic: c.Topic, Partitions: c.Partitions, Catalogue: (*kafka.Catalogue)(c.Catalogue), Choices: choices,
		Instance: c.Instance, Consumer: c.Consumer, Cooperative: c.Cooperative, Twin: c.Twin, Mixed: c.Mixed,
		Session: c.Session, Rebalance: c.Rebalance,
	}
}
