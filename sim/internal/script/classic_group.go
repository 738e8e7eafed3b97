package script

import (
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/sim/internal/cluster"
)

type classicMember struct {
	membership
	protocols  []string // by preference
	assignment []byte
}

func (m *classicMember) join() *kmsg.JoinGroupRequest {
	req := &kmsg.JoinGroupRequest{
		Group: group, MemberID: m.id, InstanceID: m.instance, ProtocolType: "consumer",
		SessionTimeoutMillis: sessionMillis, RebalanceTimeoutMillis: rebalanceMillis,
	}
	for _, name := range m.protocols {
		req.Protocols = append(req.Protocols, kmsg.JoinGroupRequestProtocol{Name: name, Metadata: subscription(name)})
	}
	return req
}

func subscription(protocol string) []byte {
	return (&kmsg.ConsumerMemberMetadata{Topics: []string{topic}, UserData: []byte(protocol)}).AppendTo(nil)
}

func assignmentOfAll(userData []byte) []byte {
	topics := []kmsg.ConsumerMemberAssignmentTopic{{Topic: topic, Partitions: []int32{0}}}
	return (&kmsg.ConsumerMemberAssignment{Topics: topics, UserData: userData}).AppendTo(nil)
}

func (m membership) heartbeat() kmsg.Request {
	return &kmsg.HeartbeatRequest{Group: group, MemberID: m.id, InstanceID: m.instance, Generation: m.epoch}
}

func (m membership) sync() *kmsg.SyncGroupRequest {
	return &kmsg.SyncGroupRequest{Version: 4, Group: group, MemberID: m.id, InstanceID: m.instance, Generation: m.epoch}
}

func (m membership) leave() kmsg.Request {
	return &kmsg.LeaveGroupRequest{Group: group, Members: []kmsg.LeaveGroupRequestMember{{MemberID: m.id, InstanceID: m.instance}}}
}

// classicModel is a group of the classic protocol, which is stable between the steps of its script.
type classicModel struct {
	*env
	members    []*classicMember
	leader     *classicMember
	generation int32
	protocol   string
}

// rebalanceClassic has members join, restart, leave, and miss each of the three deadlines.
func rebalanceClassic(e *env) {
	e.bootForClients(1, cluster.Setting("group.max.size", maxMembers))
	g := &classicModel{env: e, protocol: "a"}
	for range 18 {
		if len(g.members) < 2 || e.oneIn(4) {
			g.add()
		} else {
			pick(e.rng, g.rejoin, g.rejoin, g.leave, g.expire, g.withholdJoin, g.withholdSync)(pick(e.rng, g.members...))
		}
		g.maybeReload()
		g.heartbeats()
		m := pick(e.rng, g.members...)
		g.checkAssignment(m, e.request(1, m.sync()))
		g.checkRejected(membership{m.id, m.instance, m.epoch + pick[int32](e.rng, -1, 1)}, kerr.IllegalGeneration)
		e.checkGroupInUse("classic")
	}
}

// begin sends a request that may block on a connection of its own. The result awaits the response, which must have the given errors.
func (e *env) begin(req kmsg.Request) func(want ...error) kmsg.Response {
	response := e.send(e.connect(), 1, req)
	e.RunFor(10 * time.Millisecond)
	return func(want ...error) kmsg.Response { return e.requireErrors(response(), want...) }
}

// maybeReload also leaves the members only the selected protocol, since the group's record has no others.
func (g *classicModel) maybeReload() {
	if g.env.maybeReload() {
		for _, m := range g.members {
			m.protocols = []string{g.protocol}
		}
	}
}

func (g *classicModel) heartbeats() {
	for _, m := range g.members {
		g.request(1, m.heartbeat())
	}
}

func (g *classicModel) checkRejected(m membership, want error) {
	g.request(1, pick[kmsg.Request](g.rng, m.heartbeat(), m.sync()), want)
	g.commitAs(m, 0, want)
}

func (g *classicModel) checkAssignment(m *classicMember, resp kmsg.Response) {
	g.requireEqual("an assignment", resp.(*kmsg.SyncGroupResponse).MemberAssignment, m.assignment)
}

func (g *classicModel) others(m *classicMember) []*classicMember {
	return slices.DeleteFunc(slices.Clone(g.members), func(other *classicMember) bool { return other == m })
}

func (g *classicModel) add() {
	m := &classicMember{protocols: append(someOf(g.rng, "a", "b", "c"), g.protocol)}
	if g.oneIn(2) {
		m.instance = new(fmt.Sprint("instance-", g.generation))
	}
	if len(g.members) == maxMembers {
		g.request(1, m.join(), kerr.GroupMaxSizeReached)
		return
	}
	if len(g.members) > 0 {
		g.request(1, (&classicMember{protocols: []string{"unknown"}}).join(), kerr.InconsistentGroupProtocol)
	}
	if m.instance == nil {
		m.id = g.request(1, m.join(), kerr.MemberIDRequired).(*kmsg.JoinGroupResponse).MemberID
	}
	g.members = append(g.members, m)
	g.joinAll(m, func() {})
	g.syncAll()
}

// joinAll runs the join phase, which first starts. It calls whileWaiting when all members have sent their requests.
func (g *classicModel) joinAll(first *classicMember, whileWaiting func()) {
	responses := map[*classicMember]func(...error) kmsg.Response{first: g.begin(first.join())}
	for _, m := range g.others(first) {
		g.request(1, m.heartbeat(), kerr.RebalanceInProgress)
		g.commitAs(m.membership, 0, nil)
		responses[m] = g.begin(m.join())
	}
	whileWaiting()
	g.generation++
	g.leader = nil
	start := g.Kernel.Now()
	for _, m := range g.members {
		r := responses[m]().(*kmsg.JoinGroupResponse)
		m.id, m.epoch = r.MemberID, r.Generation
		g.requireEqual("the generation", m.epoch, g.generation)
		g.require(slices.Contains(m.protocols, *r.Protocol), "a member does not support the group's protocol")
		if r.LeaderID == m.id {
			g.leader, g.protocol = m, *r.Protocol
			g.requireEqual("the number of members", len(r.Members), len(g.members))
			g.requireEqual("a subscription", pick(g.rng, r.Members...).ProtocolMetadata, subscription(*r.Protocol))
		}
	}
	g.require(g.leader != nil && g.Kernel.Now().Sub(start) < 4*commitTime, "the join phase ends late or without a leader")
	g.commitAs(first.membership, 0, kerr.RebalanceInProgress)
}

// syncAll runs the sync phase. The leader omits some members, which must get no assignment.
func (g *classicModel) syncAll() {
	var assignments []kmsg.SyncGroupRequestGroupAssignment
	for _, m := range g.members {
		m.assignment = nil
		if m == g.leader || !g.oneIn(4) {
			m.assignment = assignmentOfAll(fmt.Append(nil, g.rng.Uint32()))
			assignments = append(assignments, kmsg.SyncGroupRequestGroupAssignment{MemberID: m.id, MemberAssignment: m.assignment})
		}
	}
	responses := make([]func(...error) kmsg.Response, len(g.members))
	for _, i := range g.rng.Perm(len(g.members)) {
		req := g.members[i].sync()
		if g.members[i] == g.leader {
			req.GroupAssignment = assignments
		}
		responses[i] = g.begin(req)
	}
	for i, m := range g.members {
		g.checkAssignment(m, responses[i]())
	}
}

// rejoin restarts a static member, or repeats the join of a dynamic one. Only that of a dynamic leader starts a rebalance.
func (g *classicModel) rejoin(m *classicMember) {
	if m.instance == nil && m == g.leader {
		g.joinAll(m, func() {})
		g.syncAll()
		return
	}
	old := *m
	if m.instance != nil {
		m.id = ""
	}
	r := g.request(1, m.join()).(*kmsg.JoinGroupResponse)
	m.id = r.MemberID
	g.requireEqual("the generation and SkipAssignment", []any{r.Generation, r.SkipAssignment}, []any{g.generation, m == g.leader})
	if m.instance != nil {
		g.maybeReload()
		g.checkRejected(old.membership, kerr.FencedInstanceID)
		g.rejects(pick[kmsg.Request](g.rng, old.join(), old.leave()), kerr.FencedInstanceID, kerr.GroupMaxSizeReached)
	}
}

// rebalanceWithout continues after the coordinator has removed a member.
func (g *classicModel) rebalanceWithout(m *classicMember) {
	g.members = g.others(m)
	g.checkRejected(m.membership, kerr.UnknownMemberID)
	g.joinAll(pick(g.rng, g.members...), func() {})
	g.syncAll()
}

func (g *classicModel) leave(m *classicMember) {
	leaving := m.membership
	if m.instance != nil && g.oneIn(2) {
		leaving.id = "" // as an administrator sends it
	}
	g.request(1, leaving.leave())
	g.rebalanceWithout(m)
}

func (g *classicModel) expire(m *classicMember) {
	g.members = g.others(m)
	g.maybeReload()
	g.untilMemberTimeout(sessionMillis, g.heartbeats)
	g.rebalanceWithout(m)
}

// withholdJoin has a dynamic follower send only heartbeats during a rebalance.
func (g *classicModel) withholdJoin(m *classicMember) {
	if m.instance != nil || m == g.leader {
		return
	}
	g.members = g.others(m)
	g.joinAll(g.leader, func() {
		g.untilMemberTimeout(rebalanceMillis, func() { g.request(1, m.heartbeat(), kerr.RebalanceInProgress) })
	})
	g.syncAll()
	g.checkRejected(m.membership, kerr.UnknownMemberID)
}

// withholdSync has the leader send only heartbeats after its join. The members that wait for it must stay.
func (g *classicModel) withholdSync(*classicMember) {
	g.joinAll(g.leader, func() {})
	var responses []func(...error) kmsg.Response
	for _, m := range g.others(g.leader) {
		responses = append(responses, g.begin(m.sync()))
	}
	g.untilMemberTimeout(rebalanceMillis, func() { g.request(1, g.leader.heartbeat()) })
	g.rebalanceWithout(g.leader)
	for _, response := range responses {
		response(kerr.RebalanceInProgress)
	}
}
