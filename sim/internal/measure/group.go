package measure

import (
	"fmt"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/sim/internal/checker/ownership"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/client/member"
	"github.com/pawlbroker/pawl/sim/internal/client/schedule"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/plan"
	"github.com/pawlbroker/pawl/sim/swarm"
)

// membershipInterval is the time between two changes of the group: a member leaves, then it returns, then the
// next one leaves.
const membershipInterval = 3 * time.Second

// group is a consumer group in a rolling restart. It measures for how long partitions have no owner. A run
// without consumers has a nil group, on which startRestarts and sample do nothing.
type group struct {
	*cluster.Cluster
	members []*member.Member
	stats   GroupMeasurements

	owned       []bool // by partition, at sampledAt
	interrupted []bool // by partition: it has lacked an owner since the latest change
	sampledAt   clock.Instant
}

// newGroup creates the members. They are the simulator's ordinary group members, set up to do nothing but join
// and leave.
func newGroup(r *run) *group {
	cfg := &r.Config
	g := &group{Cluster: r.Cluster, owned: make([]bool, cfg.Partitions), interrupted: make([]bool, cfg.Partitions)}
	topic, _ := r.Check.Newest().Topic(cluster.MainTopic)
	numbering := kafka.NewPartitionNumbering(topic.ID, func([16]byte) string { return cluster.MainTopic })
	checker := ownership.New(r.Check.Violate, r.Exempt.ExcusesStale)
	// turns schedules the members' actions. Its plan is an empty one, because the run's plan does not list them.
	turns := schedule.New(r.Kernel, &plan.Plan{})
	for i := range int(cfg.Load.Consumers) {
		// MemberKind is 0 for the classic protocol, 1 for that of KIP-848, and 2 for a mix.
		mc := member.Config{
			Group: "measured", Topic: cluster.MainTopic, Partitions: func() int { return len(g.owned) }, Numbering: numbering,
			ConsumerProtocol: cfg.GroupProtocol() == swarm.ConsumerProtocol || cfg.GroupProtocol() == swarm.MixedProtocols && i%2 == 0,
			MixedProtocols:   cfg.GroupProtocol() == swarm.MixedProtocols,
			Cooperative:      cfg.Load.Cooperative > 0,
			SessionTimeout:   cluster.Millis(cfg.MemberSessionMillis), RebalanceTimeout: cluster.Millis(cfg.MemberRebalanceMillis),
		}
		conns := r.connect(memberConnections+2*i, mc.SessionTimeout)
		joinConns := r.connect(memberConnections+2*i+1, mc.RebalanceTimeout+2*time.Second)
		m := member.New(r.Kernel, conns, joinConns, turns.ForClient(fmt.Sprint("member-", i)), i, mc, checker)
		const exit = false
		m.StopMisbehaving(exit)
		m.StopConsuming()
		m.UseDefaultAssignor()
		g.members = append(g.members, m)
	}
	return g
}

// stable reports whether all members are in the same generation and every partition has an owner.
// If the generations agree, it also updates g.owned and g.sampledAt.
func (g *group) stable() bool {
	first, _, _ := g.members[0].Assignment()
	for _, m := range g.members {
		if generation, _, settled := m.Assignment(); !settled || generation != first {
			return false
		}
	}
	g.readOwners()
	return !slices.Contains(g.owned, false)
}

func (g *group) readOwners() {
	clear(g.owned)
	for _, m := range g.members {
		_, owned, _ := m.Assignment()
		for _, p := range owned {
			g.owned[p] = true
		}
	}
	g.sampledAt = g.Kernel.Now()
}

// startRestarts schedules the changes of the group. The last has a whole interval to complete.
func (g *group) startRestarts(duration time.Duration) {
	if g == nil {
		return
	}
	for n := 0; time.Duration(n+1)*membershipInterval <= duration; n++ {
		m := g.members[n/2%len(g.members)]
		schedule.After(g.Kernel, time.Duration(n)*membershipInterval, func() {
			g.stats.Changes++
			clear(g.interrupted)
			if n%2 == 0 {
				m.LeaveForGood() // it stays away until Revive
			} else {
				m.Revive()
			}
		})
	}
}

// sample adds the time since the previous call to the statistics of the partitions that had no owner then, and
// reads the owners again. It must be called after every event under load.
func (g *group) sample() {
	if g == nil {
		return
	}
	elapsed := g.Kernel.Now().Sub(g.sampledAt)
	for p, owned := range g.owned {
		if owned {
			continue
		}
		g.stats.Unowned += elapsed
		if !g.interrupted[p] {
			g.interrupted[p] = true
			g.stats.Interruptions++
		}
	}
	if !slices.Contains(g.owned, true) {
		g.stats.Stopped += elapsed
	}
	g.readOwners()
}
