package workload

import (
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/sim/internal/checker/ownership"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/client/member"
	"github.com/pawlbroker/pawl/sim/internal/client/txn"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/swarm"
)

// GroupID is the id of the consumer group.
const GroupID = "members"

// Group is a consumer group whose members stall, crash, leave and return.
type Group struct {
	Members []*member.Member
	// Numbering numbers the partitions that members can own.
	Numbering *kafka.PartitionNumbering
	// TopicsRequested and TopicsCreated count the calls of AddTopic, and their completions.
	TopicsRequested, TopicsCreated int

	set       *Set
	ownership *ownership.Checker // checks that a partition has one owner at a time
}

// consumerGroup is the workload that runs a Group.
func consumerGroup(s *Set) hooks {
	run := &s.Config
	if run.Members == 0 {
		return hooks{}
	}
	s.Group = &Group{set: s}
	return hooks{settings: s.groupSettings(), prepare: s.setGroupConfigs, start: s.Group.start, count: s.Group.addCounts}
}

// groupSettings returns the broker settings that group members need.
func (s *Set) groupSettings() []metadata.Config {
	session := s.Config.MemberSessionMillis
	if s.usesGroupConfigs() {
		// Make the broker default too short, so that members are expelled if the group config is
		// ignored.
		session /= 3
	}
	return s.GroupSettings(session)
}

// usesGroupConfigs reports whether KIP-848 groups get their timing from group configs rather than from the
// brokers' defaults.
func (s *Set) usesGroupConfigs() bool {
	run := &s.Config
	return run.Members > 0 && run.GroupProtocol() != swarm.ClassicProtocol && run.MemberSessionMillis > 1
}

// setGroupConfigs sets the group configs before the members start.
func (s *Set) setGroupConfigs() {
	if !s.usesGroupConfigs() {
		return
	}
	session := s.Config.MemberSessionMillis
	sessionKey := SettingKey{kmsg.ConfigResourceTypeGroupConfig, "consumer.session.timeout.ms"}
	heartbeatKey := SettingKey{kmsg.ConfigResourceTypeGroupConfig, "consumer.heartbeat.interval.ms"}
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	for _, group := range []string{GroupID, txn.Group} {
		settingTarget{sessionKey, group}.addTo(req, fmt.Sprint(session))
		settingTarget{heartbeatKey, group}.addTo(req, fmt.Sprint(cluster.HeartbeatMillis(session)))
	}
	if s.command(req) {
		s.Count("group configs set")
		s.AwaitConvergence()
	}
}

// start starts the members. Some are static, and two of those may share an instance id.
func (g *Group) start() {
	s := g.set
	run := &s.Config
	g.ownership = ownership.New(s.Check.Violate, s.Exempt.ExcusesStale)

	mainTopic, _ := s.Check.Newest().Topic(cluster.MainTopic)
	g.Numbering = kafka.NewPartitionNumbering(mainTopic.ID, func(id [16]byte) string {
		if t, ok := s.Check.Newest().TopicByID(id); ok {
			return nameAtCreation(t.Name)
		}
		return ""
	})

	rng := s.Kernel.Stream("members")
	choices := g.subscriptions()
	cooperative := rng.IntN(2) == 0
	lastStatic := rng.IntN(3)      // unless it is 0, the members up to this index are static
	duplicates := rng.IntN(2) == 0 // the first two static members share an instance id
	for i, name := range numberedNames("member", run.Members) {
		cfg := member.Config{
			Group:             GroupID,
			Topic:             cluster.MainTopic,
			Partitions:        s.MainPartitions,
			Numbering:         g.Numbering,
			Subscriptions:     choices,
			Cooperative:       cooperative,
			ConsumerProtocol:  run.GroupProtocol() == swarm.ConsumerProtocol || run.GroupProtocol() == swarm.MixedProtocols && rng.IntN(2) == 0,
			StartsOver:        run.Clients.MembersStartOver == 1,
			Redraws:           run.Clients.Redraw == 1,
			MixedProtocols:    run.GroupProtocol() == swarm.MixedProtocols,
			SessionTimeout:    cluster.Millis(run.MemberSessionMillis),
			RebalanceTimeout:  cluster.Millis(run.MemberRebalanceMillis),
			HeartbeatInterval: cluster.Millis(cluster.HeartbeatMillis(run.MemberSessionMillis)),
		}
		switch {
		case lastStatic > 0 && duplicates && i < 2:
			cfg.InstanceID, cfg.SharesInstanceID = "twin", true
		case lastStatic > 0 && i <= lastStatic:
			cfg.InstanceID = fmt.Sprintf("static-%d", i)
		}
		// Each member has its own host. The lower host numbers belong to the hosts that other clients share, and to
		// the clients that keep changing the voters of the metadata quorum.
		sharedHosts, voterChurnHosts := int(run.Sessions), run.VoterChurners()
		host := sharedHosts + voterChurnHosts + i
		// JoinGroup and SyncGroup can block for a whole rebalance, so there is a second set of
		// connections with a longer timeout.
		conns := s.connect(host, memberConnections+2*i, cfg.SessionTimeout)
		joinConns := s.connect(host, memberConnections+2*i+1, cfg.RebalanceTimeout+2*time.Second)
		g.Members = append(g.Members, member.New(s.Kernel, conns, joinConns, s.schedule.ForClient(name), i, cfg, g.ownership))
	}
}

// nameAtCreation undoes the renaming of a topic by the trash, which may happen while an assignment is in flight.
func nameAtCreation(name string) string {
	return strings.TrimSuffix(metadata.OriginalName(name), undeletedSuffix)
}

// subscriptions creates extra topics and returns the subscriptions that KIP-848 members choose from, or nil
// if all use the main topic. The first argument of Subscribe is a regular expression, and the others are
// topic names. Some expressions also match topics of other workloads, and "choice-" must match none.
func (g *Group) subscriptions() []member.Subscription {
	const main = cluster.MainTopic
	run := &g.set.Config
	if run.GroupProtocol() != swarm.ConsumerProtocol || run.MemberTopics == 0 {
		return nil
	}
	for range run.MemberTopics {
		g.AddTopic()
	}
	return []member.Subscription{
		member.Subscribe("", main),
		member.Subscribe("", main, "choice-0"),
		member.Subscribe("", "choice-1", "choice-0"),
		member.Subscribe("choice-.*"),
		member.Subscribe(".*-[01]", main),
		member.Subscribe("choice-", main),
		member.Subscribe(cluster.MainTopic + "|choice-[12]"),
	}
}

// AddTopic begins to create another topic that members may subscribe to. Successive topics have 1, 4, 2, 5
// and 3 partitions, except that the first may be large.
func (g *Group) AddTopic() {
	s := g.set
	partitions := 1 + (3*g.TopicsRequested)%5
	if g.TopicsRequested == 0 && s.Kernel.Stream("large topic").IntN(3) == 0 {
		partitions = 50
	}
	topic := s.NewTopic(fmt.Sprint("choice-", g.TopicsRequested), partitions)
	kafka.CreateTopic(s.Kernel, s.Shared[0], topic, func() { g.TopicsCreated++ })
	g.TopicsRequested++
}

// stopMisbehaving makes all members behave correctly from now on. It also ends the second of two processes
// with one instance id.
func (g *Group) stopMisbehaving() {
	seenShared := false
	for _, m := range g.Members {
		exit := seenShared && m.SharesInstance()
		m.StopMisbehaving(exit)
		seenShared = seenShared || m.SharesInstance()
	}
}

// ResumeStalled makes the members that have stalled after JoinGroup send their SyncGroup. They could otherwise stay
// stalled forever, because a new coordinator that has loaded their generation never times them out. It does nothing
// while another member is still rebalancing, and so may be waiting for them.
func (g *Group) ResumeStalled() {
	for _, m := range g.Members {
		if _, _, settled := m.Assignment(); !settled && !m.Stalled() {
			return
		}
	}
	for _, m := range g.Members {
		if m.Stalled() {
			m.Resume()
		}
	}
}

func (g *Group) addCounts(counts map[string]int64) {
	for _, m := range g.Members {
		addCounts(counts, "", m.Done)
	}
	counts["member: partition given"] = g.ownership.Given
	counts["member: commit accepted"] = g.ownership.Committed
	counts["member: commit refused"] = g.ownership.Refused
}
