package script

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/sim/internal/cluster"
)

// The member epochs that leave a group for good, and for a restart.
const (
	leaveEpoch       = -1
	staticLeaveEpoch = -2
)

type reconcilingMember struct {
	membership
	owned []int32
	since map[int32]int32 // the epoch in which it received each partition
}

// reconcilingModel is a consumer group (KIP-848), or a streams group (KIP-1071) with a task for each partition. It is
// stable between the steps of its script.
type reconcilingModel struct {
	*env
	groupType  string
	assignor   string
	partitions int32
	members    []*reconcilingMember
}

// reconcileMembers has members join, restart, leave, expire, miss responses and refuse to revoke, while their topic grows.
func reconcileMembers(e *env) {
	g := &reconcilingModel{
		env: e, groupType: pick(e.rng, "consumer", "streams"), assignor: pick(e.rng, "uniform", "range"), partitions: 2 + e.rng.Int32N(5),
	}
	prefix := "group." + g.groupType
	e.bootForClients(g.partitions,
		cluster.Setting(prefix+".max.size", maxMembers),
		cluster.Setting(prefix+".session.timeout.ms", sessionMillis),
		cluster.Setting(prefix+".heartbeat.interval.ms", 100),
		cluster.Setting("group.streams.initial.rebalance.delay.ms", 0))
	for range 18 {
		if len(g.members) < 2 || e.oneIn(4) {
			g.add()
		} else {
			pick(e.rng, g.rejoin, g.rejoin, g.leave, g.expire, g.grow)(pick(e.rng, g.members...))
		}
		e.maybeReload()
		g.converge()
		g.checkEpochs(pick(e.rng, g.members...))
		e.checkGroupInUse(g.groupType)
	}
	g.returnToClassic()
}

// heartbeat reports what a member owns, and returns its epoch and assignment.
func (g *reconcilingModel) heartbeat(m *reconcilingMember, epoch int32, want ...error) (newEpoch int32, assigned []int32) {
	if g.groupType == "streams" {
		return g.streamsHeartbeat(m, epoch, want...)
	}
	req := &kmsg.ConsumerGroupHeartbeatRequest{
		Group: group, MemberID: m.id, InstanceID: m.instance, MemberEpoch: epoch, RebalanceTimeoutMillis: rebalanceMillis,
		SubscribedTopicNames: []string{topic}, ServerAssignor: &g.assignor, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
	}
	if len(m.owned) > 0 {
		req.Topics = append(req.Topics, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: g.topicID(topic), Partitions: m.owned})
	}
	r := g.request(1, req, want...).(*kmsg.ConsumerGroupHeartbeatResponse)
	if r.Assignment != nil && len(r.Assignment.Topics) > 0 {
		assigned = r.Assignment.Topics[0].Partitions
	}
	return r.MemberEpoch, assigned
}

func (g *reconcilingModel) streamsHeartbeat(m *reconcilingMember, epoch int32, want ...error) (newEpoch int32, assigned []int32) {
	none := []kmsg.TaskIDs{}
	req := &kmsg.StreamsGroupHeartbeatRequest{
		Group: group, MemberID: m.id, InstanceID: m.instance, MemberEpoch: epoch, RebalanceTimeoutMillis: rebalanceMillis,
		ProcessID: cmp.Or(m.instance, &m.id), ActiveTasks: none, StandbyTasks: none, WarmupTasks: none,
	}
	if epoch == 0 {
		req.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{
			Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{SubtopologyID: "0", SourceTopics: []string{topic}}},
		}
	}
	if len(m.owned) > 0 {
		req.ActiveTasks = []kmsg.TaskIDs{{SubtopologyID: "0", Partitions: m.owned}}
	}
	r := g.request(1, req, want...).(*kmsg.StreamsGroupHeartbeatResponse)
	if r.ActiveTasks == nil {
		return r.MemberEpoch, m.owned
	}
	for _, tasks := range r.ActiveTasks {
		assigned = append(assigned, tasks.Partitions...)
	}
	return r.MemberEpoch, assigned
}

// step sends a heartbeat, which it repeats if the response is to be lost. The member takes its new partitions, and
// revokes the others unless it refuses. step returns those that it has refused to revoke.
func (g *reconcilingModel) step(m *reconcilingMember, refuses bool) (unrevoked []int32) {
	if g.oneIn(6) {
		g.heartbeat(m, m.epoch)
	}
	epoch, assigned := g.heartbeat(m, m.epoch)
	g.require(epoch >= max(m.epoch, 1), "a member's epoch decreases: from %d to %d", m.epoch, epoch)
	for _, p := range assigned {
		isOwned := slices.ContainsFunc(g.others(m), func(other *reconcilingMember) bool { return slices.Contains(other.owned, p) })
		g.require(!isOwned, "a partition is assigned before its revocation: %d", p)
		if !slices.Contains(m.owned, p) {
			m.since[p] = epoch
		}
	}
	if refuses {
		unrevoked = slices.DeleteFunc(slices.Clone(m.owned), func(p int32) bool { return slices.Contains(assigned, p) })
	}
	m.epoch, m.owned = epoch, slices.Concat(assigned, unrevoked)
	return unrevoked
}

func (g *reconcilingModel) others(m *reconcilingMember) []*reconcilingMember {
	return slices.DeleteFunc(slices.Clone(g.members), func(other *reconcilingMember) bool { return other == m })
}

func (g *reconcilingModel) stepAllBut(absent *reconcilingMember) {
	for _, m := range g.others(absent) {
		g.step(m, false)
	}
}

// converge requires an even assignment after three rounds: to learn of a revocation, to confirm it, and to receive.
func (g *reconcilingModel) converge() {
	for range 3 {
		g.stepAllBut(nil)
	}
	total, share := 0, int(g.partitions)/len(g.members)
	for _, m := range g.members {
		total += len(m.owned)
		g.requireEqual("the epoch of a stable member", m.epoch, g.members[0].epoch)
		g.require(len(m.owned) == share || len(m.owned) == share+1, "the assignment is uneven: %v of %d", m.owned, g.partitions)
	}
	g.requireEqual("the number of assigned partitions", total, g.partitions)
}

func (g *reconcilingModel) newMember(instance *string) *reconcilingMember {
	return &reconcilingMember{membership: membership{id: fmt.Sprint(g.rng.Uint64()), instance: instance}, since: map[int32]int32{}}
}

// add adds a member. Another may refuse to revoke for it, and must then be removed after its rebalance timeout.
func (g *reconcilingModel) add() {
	m := g.newMember(pick(g.rng, nil, new(fmt.Sprint(g.rng.Uint64()))))
	if len(g.members) == maxMembers {
		g.heartbeat(m, 0, kerr.GroupMaxSizeReached)
		return
	}
	g.members = append(g.members, m)
	g.step(m, false)
	slow := g.members[0]
	if unrevoked := g.step(slow, g.oneIn(2)); len(unrevoked) > 0 {
		g.commitAs(slow.membership, unrevoked[0], nil)
		g.maybeReload()
		g.untilMemberTimeout(rebalanceMillis, func() {
			g.step(slow, true)
			g.stepAllBut(slow)
		})
		g.checkRemoved(slow)
	}
}

func (g *reconcilingModel) checkRemoved(m *reconcilingMember) {
	g.members = g.others(m)
	g.maybeReload()
	g.heartbeat(m, m.epoch, kerr.UnknownMemberID)
	g.commitAs(m.membership, 0, kerr.UnknownMemberID)
}

func (g *reconcilingModel) leave(m *reconcilingMember) {
	g.heartbeat(m, leaveEpoch)
	g.checkRemoved(m)
}

// expire lets the session of a member expire. A static one may have announced a restart.
func (g *reconcilingModel) expire(m *reconcilingMember) {
	if m.instance != nil && g.oneIn(2) {
		g.heartbeat(m, staticLeaveEpoch)
	}
	g.maybeReload()
	g.untilMemberTimeout(sessionMillis, func() { g.stepAllBut(m) })
	g.checkRemoved(m)
}

// rejoin has a member join again, a static one under a new id. It must get the same epoch and partitions.
func (g *reconcilingModel) rejoin(m *reconcilingMember) {
	old := *m
	m.owned = nil
	if m.instance != nil {
		*m = *g.newMember(m.instance) // it may commit with any earlier epoch
		g.heartbeat(m, 0, kerr.UnreleasedInstanceID)
		g.heartbeat(&old, staticLeaveEpoch)
		g.maybeReload()
	}
	m.epoch, m.owned = g.heartbeat(m, 0)
	g.requireEqual("the epoch and partitions of a returning member", []any{m.epoch, m.owned}, []any{old.epoch, old.owned})
	if m.instance != nil {
		g.maybeReload()
		g.heartbeat(&old, pick(g.rng, old.epoch, leaveEpoch, staticLeaveEpoch), kerr.FencedInstanceID)
	}
}

func (g *reconcilingModel) grow(*reconcilingMember) {
	g.partitions++
	topics := []kmsg.CreatePartitionsRequestTopic{{Topic: topic, Count: g.partitions}}
	g.request(1, &kmsg.CreatePartitionsRequest{TimeoutMillis: timeoutMillis, Topics: topics})
}

// checkEpochs sends other epochs than the member's. An earlier one may commit what the member has owned since (KIP-1251).
func (g *reconcilingModel) checkEpochs(m *reconcilingMember) {
	g.heartbeat(m, m.epoch+1, kerr.FencedMemberEpoch)
	p, claim := g.rng.Int32N(g.partitions), m.membership
	claim.epoch = max(1, pick(g.rng, m.epoch, m.since[p])+pick[int32](g.rng, -1, 0, 1))
	ownedSince := slices.Contains(m.owned, p) && m.since[p] <= claim.epoch && claim.epoch < m.epoch
	g.commitAs(claim, p, errorIf(claim.epoch != m.epoch && !ownedSince, kerr.StaleMemberEpoch))
	if !slices.Contains(m.owned, p) && m.epoch > 1 {
		zombie := &reconcilingMember{membership: m.membership, owned: []int32{p}}
		g.heartbeat(zombie, m.epoch-1, kerr.FencedMemberEpoch)
	}
}

// returnToClassic restarts the last member with the classic protocol, and a consumer then with its own again. The group
// must change its type and keep its offset.
func (g *reconcilingModel) returnToClassic() {
	last := g.members[0]
	g.commitAs(last.membership, 0, nil)
	offset := g.committedOffset(firstPartition)
	for _, m := range g.members {
		if m == last && m.instance != nil && g.groupType == "consumer" {
			g.heartbeat(m, staticLeaveEpoch)
		} else {
			g.heartbeat(m, leaveEpoch)
		}
	}
	successor := classicMember{membership: membership{instance: cmp.Or(last.instance, &last.id)}, protocols: []string{"range"}}
	g.request(1, successor.join())
	g.checkListed("classic")
	g.maybeReload()
	if g.groupType == "consumer" {
		g.heartbeat(g.newMember(successor.instance), 0)
		g.checkListed("consumer")
	}
	g.requireEqual("the committed offset", g.committedOffset(firstPartition), offset)
}
