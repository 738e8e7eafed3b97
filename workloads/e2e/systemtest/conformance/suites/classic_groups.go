package suites

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	d "github.com/pawlbroker/pawl/workloads/e2e/systemtest/conformance/differential"
)

// This suite covers the classic group protocol: JoinGroup, SyncGroup, Heartbeat and LeaveGroup.
//
// A sequence plays all members of one group from a single goroutine. Each step changes the membership
// (addMember, rejoin or leave) and then completes the rebalance, so that both brokers are stable again
// before the next step. A JoinGroup or SyncGroup may block until the other members have sent theirs, so
// those are started without waiting, and their responses are compared afterwards. Between and during
// rebalances, the sequence probes the group with valid and invalid requests that leave the membership
// unchanged.

func init() {
	register(d.Suite{Name: "classic-groups", Weight: 12, Run: runClassicGroup, Rules: classicRules, Fields: map[string]d.Field{
		"JoinGroup.LeaderID": {Symbol: "MemberID"},
	}})
}

// Situations that classicRules match.
const (
	situationResubscribing = "a static member restarts with another subscription"
	situationPendingLeft   = "a client has left that had a member id but had not joined"
)

var classicRules = []d.Rule{
	{Name: "static-resubscription", Field: "JoinGroup.*", When: inSituation(situationResubscribing), Diverges: true},
	{Name: "pending-member-leaves", Field: "Heartbeat.ErrorCode", Kafka: "REBALANCE_IN_PROGRESS", Pawl: "NONE",
		When: inSituation(situationPendingLeft), Diverges: true},
}

const groupTimeoutMillis = 300_000 // longer than any sequence

// classicGroup drives up to three members through rebalances, and sends other requests in
// each state. The leader is members[0]. It leaves only if at most one member remains, because
// Kafka picks its successor by hash order.
//
// The embedded groupClient has the group id, the topics and the requests that all types of group share.
// Those requests take a memberIdentity: the member id, instance id and generation that the sender claims.
// groupClient.maybeInvalidate sometimes makes an identity invalid.
type classicGroup struct {
	*groupClient
	protocolType string
	members      []*classicMember
	generation   int32
	protocol     string
}

// classicMember is one member of a classicGroup. Its instanceID is nil unless it is a static member.
type classicMember struct {
	id         string
	instanceID *string
	protocols  []kmsg.JoinGroupRequestProtocol
}

// runClassicGroup makes 20 random changes to a group's membership, and probes the group before each.
func runClassicGroup(s *d.Sequence) {
	g := &classicGroup{groupClient: newGroupClient(s, s.Name("group")), protocolType: d.Pick(s, "consumer", "consumer", "connect")}
	s.Cleanup(func() {
		for _, m := range g.members {
			s.SendUncompared(&kmsg.LeaveGroupRequest{Group: g.group, MemberID: m.id})
		}
	})
	for range 20 {
		g.probe()
		size := len(g.members)
		switch {
		case s.Chance(20):
			g.joinInvalid()
		case size == 0 || (size < 3 && s.Chance(40)):
			g.addMember()
		case s.Chance(35):
			g.leave()
		default:
			g.rejoin()
		}
	}
	g.resubscribe()
}

// resubscribe restarts a static consumer, if there is one, with another topic. It must be the last step,
// because the brokers are known to differ on it.
func (g *classicGroup) resubscribe() {
	i := slices.IndexFunc(g.members, func(m *classicMember) bool { return m.instanceID != nil })
	if i < 0 || g.protocolType != "consumer" {
		return
	}
	m := g.members[i]
	m.protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: encodeSubscription(0, g.Name("missing"))}}
	req := g.joinRequest(m)
	req.MemberID = ""
	g.Situation = situationResubscribing
	g.join(m, req)
}

// encodeSubscription returns the JoinGroup metadata of a consumer of the topics, in the given version of the
// consumer protocol.
func encodeSubscription(version int16, topics ...string) []byte {
	return (&kmsg.ConsumerMemberMetadata{Version: version, Topics: topics, Generation: -1}).AppendTo(nil)
}

// randomProtocols returns one or two protocols for a member, sometimes with metadata that is not a
// subscription. The first is always "range", so that the coordinator's vote on the protocol has no ties.
func (g *classicGroup) randomProtocols() []kmsg.JoinGroupRequestProtocol {
	s := g.Sequence
	metadata := d.Mostly(s, encodeSubscription(int16(s.IntN(4)), d.Pick(s, g.topics...).Name), nil, []byte("opaque"))
	protocols := []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: metadata}, {Name: "sticky", Metadata: metadata}}
	return protocols[:1+s.IntN(2)]
}

// joinRequest returns a valid JoinGroup for m. A static member needs version 5 or later.
func (g *classicGroup) joinRequest(m *classicMember) *kmsg.JoinGroupRequest {
	req := d.New[kmsg.JoinGroupRequest](g.Sequence)
	if m.instanceID != nil {
		req.Version = g.Version(kmsg.JoinGroup, 5)
	}
	req.Group = g.group
	req.MemberID = m.id
	req.InstanceID = m.instanceID
	req.ProtocolType = g.protocolType
	req.Protocols = m.protocols
	req.SessionTimeoutMillis = d.Mostly[int32](g.Sequence, groupTimeoutMillis, 1_800_000)
	req.RebalanceTimeoutMillis = groupTimeoutMillis
	req.Reason = d.Pick(g.Sequence, nil, new(""), new("a reason"))
	return req
}

// joinInvalid sends a JoinGroup with one or two invalid fields.
func (g *classicGroup) joinInvalid() {
	s := g.Sequence
	req := g.joinRequest(&classicMember{protocols: g.randomProtocols()})
	for range 1 + s.IntN(2) {
		switch s.IntN(7) {
		case 0:
			req.Group = ""
		case 1:
			// By default the valid range is 6000 to 1,800,000.
			req.SessionTimeoutMillis = d.Pick[int32](s, 5999, 1_800_001, 0, -1)
		case 2:
			req.MemberID = "unknown"
			req.InstanceID = d.Pick(s, nil, new("static-0"), new("unknown"))
		case 3:
			req.Protocols = nil
		case 4:
			req.ProtocolType = ""
		default:
			// Make the protocols incompatible with those of the members. An empty group would accept any,
			// so it gets an empty protocol type.
			if len(g.members) == 0 {
				req.ProtocolType = ""
			} else if s.Chance(50) {
				req.ProtocolType = "other"
			} else {
				req.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "other"}}
			}
		}
	}
	s.Send(req)
	// Kafka may have created the group for the rejected request, while pawl has not.
	if len(g.members) == 0 {
		g.deleteIfUnused(g.group)
	}
}

// addMember joins a new member. Occasionally a dynamic member leaves instead, after it has received
// its id.
func (g *classicGroup) addMember() {
	m := &classicMember{protocols: g.randomProtocols()}
	instanceID := fmt.Sprint("static-", g.IntN(3))
	// The member is sometimes static, unless another member has the instance id.
	hasInstanceID := func(other *classicMember) bool { return other.instanceID != nil && *other.instanceID == instanceID }
	if g.Chance(40) && !slices.ContainsFunc(g.members, hasInstanceID) {
		m.instanceID = &instanceID
	}
	req := g.joinRequest(m)
	if req.Version >= 4 && m.instanceID == nil {
		// The first JoinGroup only returns a member id, with MEMBER_ID_REQUIRED (KIP-394).
		m.id = g.Send(req).(*kmsg.JoinGroupResponse).MemberID
		if g.Chance(10) {
			g.leaveBeforeJoining(m)
			return
		}
		req.MemberID = m.id
	}
	g.members = append(g.members, m)
	g.join(m, req)
}

// leaveBeforeJoining sends requests as a client that has a member id but has not joined, and then leaves.
func (g *classicGroup) leaveBeforeJoining(m *classicMember) {
	pending := memberIdentity{memberID: m.id, epoch: g.generation}
	g.heartbeat(pending)
	g.commit(pending)
	g.describe()
	g.Send(g.leaveRequest(m))
	g.deleteIfUnused(g.group)
	if len(g.members) > 0 {
		g.Situation = situationPendingLeft
		g.Send(&kmsg.HeartbeatRequest{Group: g.group, MemberID: g.members[0].id, Generation: g.generation})
		g.Situation = ""
	}
}

// rejoin joins a member again, perhaps with other protocols, or as a restarted static member.
func (g *classicGroup) rejoin() {
	m := d.Pick(g.Sequence, g.members...)
	req, oldIdentity := g.joinRequest(m), g.identity(m)
	if m.instanceID != nil && g.Chance(60) {
		// A restarted static member has forgotten its member id.
		req.MemberID = ""
	}
	// A restarted consumer keeps its subscription here. resubscribe covers the other case.
	if g.Chance(40) && (req.MemberID != "" || g.protocolType != "consumer") {
		m.protocols = g.randomProtocols()
		req.Protocols = m.protocols
	}
	g.join(m, req)
	// The old identity is stale if the join changed the generation or the member id.
	g.heartbeat(oldIdentity)
}

// join sends a member's JoinGroup and completes the rebalance that it may start.
func (g *classicGroup) join(m *classicMember, req *kmsg.JoinGroupRequest) {
	call := g.Start(req)
	g.Situation = situationRebalancing
	// If the join has started a rebalance, its response is delayed until the other members have rejoined.
	// Blocks detects that by polling the group's state.
	if len(g.members) > 1 && call.Blocks(&kmsg.DescribeGroupsRequest{Groups: []string{g.group}}, isPreparingRebalance) {
		g.rebalance(map[*classicMember]*d.Call{m: call})
		return
	}
	g.awaitJoin(m, call)
	g.sync()
}

func isPreparingRebalance(resp kmsg.Response) bool {
	return resp.(*kmsg.DescribeGroupsResponse).Groups[0].State == "PreparingRebalance"
}

// rebalance completes a rebalance that has started. calls has the JoinGroup requests that are already in
// flight. Every other member first sends requests with its old generation, and then rejoins.
func (g *classicGroup) rebalance(calls map[*classicMember]*d.Call) {
	g.Situation = situationRebalancing
	for _, m := range g.members {
		if calls[m] == nil {
			g.probeAs(g.identity(m))
			g.Send(g.syncRequest(g.identity(m)))
		}
	}
	for _, m := range g.members {
		if calls[m] == nil {
			calls[m] = g.Start(g.joinRequest(m))
		}
	}
	for _, m := range slices.Backward(g.members) { // the leader's response names the others
		g.awaitJoin(m, calls[m])
	}
	g.sync()
}

// awaitJoin waits for a JoinGroup response and records the member id, generation and protocol.
func (g *classicGroup) awaitJoin(m *classicMember, call *d.Call) {
	resp := call.Wait().(*kmsg.JoinGroupResponse)
	if resp.ErrorCode != 0 {
		g.Fatalf("a valid JoinGroup failed: %s", d.Format(resp))
	}
	m.id = resp.MemberID
	g.generation = resp.Generation
	g.protocol = *resp.Protocol
}

func (g *classicGroup) identity(m *classicMember) memberIdentity {
	return memberIdentity{m.id, m.instanceID, g.generation}
}

func (g *classicGroup) syncRequest(id memberIdentity) *kmsg.SyncGroupRequest {
	req := d.New[kmsg.SyncGroupRequest](g.Sequence)
	req.Group = g.group
	req.MemberID = id.memberID
	req.InstanceID = id.instanceID
	req.Generation = id.epoch
	req.ProtocolType = new(g.protocolType)
	req.Protocol = new(g.protocol)
	return req
}

// sync sends every member's SyncGroup. The followers' requests are started first, and complete once the
// leader has sent the assignments. Those sometimes omit a member, repeat one or name an unknown one.
func (g *classicGroup) sync() {
	s := g.Sequence
	if s.Chance(50) {
		g.probeAs(g.identity(d.Pick(s, g.members...)))
	}
	leader := g.syncRequest(g.identity(g.members[0]))
	var followers []*d.Call
	for i, m := range g.members {
		if i > 0 {
			followers = append(followers, s.Start(g.syncRequest(g.identity(m))))
		}
		if s.Chance(90) {
			leader.GroupAssignment = append(leader.GroupAssignment, kmsg.SyncGroupRequestGroupAssignment{
				MemberID:         d.Mostly(s, m.id, "unknown", g.members[0].id),
				MemberAssignment: d.Mostly(s, fmt.Append(nil, "assignment ", s.IntN(100)), nil),
			})
		}
	}
	// When a static leader rejoins, pawl rebalances if the decoded assignments leave a partition
	// unassigned. An opaque assignment turns that check off, so that the brokers agree.
	if m := g.members[0]; m.instanceID != nil {
		leader.GroupAssignment = append(leader.GroupAssignment, kmsg.SyncGroupRequestGroupAssignment{
			MemberID: m.id, MemberAssignment: []byte("opaque"),
		})
	}
	s.Send(leader)
	s.Situation = ""
	for _, call := range followers {
		call.Wait()
	}
}

// leaveRequest returns a LeaveGroup for m. It sets both MemberID, for versions 0 to 2, and Members, for
// later ones. Members may identify a static member by its instance id alone, and sometimes has a second
// entry that is a duplicate or invalid.
func (g *classicGroup) leaveRequest(m *classicMember) *kmsg.LeaveGroupRequest {
	s := g.Sequence
	req := d.New[kmsg.LeaveGroupRequest](s)
	req.Group = g.group
	req.MemberID = m.id
	req.Members = []kmsg.LeaveGroupRequestMember{{
		MemberID:   m.id,
		InstanceID: d.Pick(s, m.instanceID, nil),
		Reason:     d.Pick(s, nil, new("a reason")),
	}}
	if req.Members[0].InstanceID != nil && s.Chance(50) {
		req.Members[0].MemberID = ""
	}
	if s.Chance(20) {
		unknown := kmsg.LeaveGroupRequestMember{InstanceID: new("unknown")}
		req.Members = append(req.Members, d.Pick(s, req.Members[0], kmsg.LeaveGroupRequestMember{}, unknown))
	}
	return req
}

// leave removes a random member and completes the rebalance of the others.
func (g *classicGroup) leave() {
	i := g.IntN(len(g.members))
	// Keep the leader while its successor would be unpredictable.
	if i == 0 && len(g.members) > 2 {
		i = 1
	}
	g.Send(g.leaveRequest(g.members[i]))
	g.members = slices.Delete(g.members, i, i+1)
	if len(g.members) > 0 {
		g.rebalance(map[*classicMember]*d.Call{})
	}
}

// probe sends requests to a stable or empty group.
func (g *classicGroup) probe() {
	s := g.Sequence
	id := memberIdentity{"unknown", nil, g.generation}
	if len(g.members) > 0 {
		id = g.identity(d.Pick(s, g.members...))
	}
	g.probeAs(id)
	req := g.syncRequest(g.maybeInvalidate(id))
	req.Group = d.Mostly(s, g.group, "", s.Name("missing"))
	req.ProtocolType = d.Mostly(s, req.ProtocolType, nil, new("other"))
	req.Protocol = d.Mostly(s, req.Protocol, nil, new("other"))
	s.Send(req)
	if s.Chance(30) {
		req := g.leaveRequest(&classicMember{id: "unknown"})
		req.Group = d.Mostly(s, g.group, "", s.Name("missing"))
		req.Members[0].InstanceID = d.Pick(s, nil, id.instanceID)
		req.Members = req.Members[:d.Mostly(s, len(req.Members), 0)]
		s.Send(req)
	}
}

// probeAs sends a heartbeat and another group request as id, which it sometimes makes invalid.
func (g *classicGroup) probeAs(id memberIdentity) {
	g.heartbeat(g.maybeInvalidate(id))
	g.sendNonMembershipRequest(g.maybeInvalidate(id))
	if g.Chance(10) {
		g.deleteGroups()
	}
}

func (g *groupClient) heartbeat(id memberIdentity) {
	req := d.New[kmsg.HeartbeatRequest](g.Sequence)
	req.Group = d.Mostly(g.Sequence, g.group, "", g.Name("missing"))
	req.MemberID = id.memberID
	req.InstanceID = id.instanceID
	req.Generation = id.epoch
	g.Send(req)
}
