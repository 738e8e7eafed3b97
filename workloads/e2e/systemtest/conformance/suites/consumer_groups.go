package suites

import (
	"cmp"
	"fmt"
	"math"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	d "github.com/pawlbroker/pawl/workloads/e2e/systemtest/conformance/differential"
)

// This suite covers ConsumerGroupHeartbeat (KIP-848). A sequence plays all members of one group, and at
// each step picks a member and a request at random. heartbeatRequest builds a valid heartbeat from the
// member's state, sendUnusual changes one of its fields, and send updates the member from Kafka's response,
// as a real consumer would.

// Member epochs with a special meaning in a heartbeat.
const (
	joinEpoch        = 0
	leaveEpoch       = -1
	staticLeaveEpoch = -2 // a static member leaves temporarily
)

func init() {
	register(d.Suite{Name: "consumer-groups", Weight: 10, Run: runConsumerGroup, Rules: consumerRules})
}

// A situation names a state of the group that a rule cannot infer from the request. send sets it.
const (
	situationMissingGroup = "the group does not exist"
	situationStaticRejoin = "a static member that has not left joins with its own member id"
)

// consumerRules lists the known differences between Kafka's responses and pawl's. After one with Diverges, the brokers'
// states differ, so the sequence ends.
var consumerRules = []d.Rule{
	{Name: "heartbeat-without-group", Field: "ConsumerGroupHeartbeat.ErrorCode", Kafka: "GROUP_ID_NOT_FOUND", Pawl: "UNKNOWN_MEMBER_ID",
		When: inSituation(situationMissingGroup)},
	{Name: "previous-epoch", Field: "ConsumerGroupHeartbeat.ErrorCode", Kafka: "FENCED_MEMBER_EPOCH", Pawl: "NONE",
		When: hasPreviousEpoch, Diverges: true},
	{Name: "static-rejoin", Field: "ConsumerGroupHeartbeat.ErrorCode", Kafka: "UNRELEASED_INSTANCE_ID",
		When: inSituation(situationStaticRejoin), Diverges: true},
}

// hasPreviousEpoch selects a heartbeat that is one epoch behind and lists its partitions.
func hasPreviousEpoch(diff d.Difference) bool {
	req := diff.Request.(*kmsg.ConsumerGroupHeartbeatRequest)
	resp := diff.PawlResponse.(*kmsg.ConsumerGroupHeartbeatResponse)
	return req.Topics != nil && req.MemberEpoch > 0 && req.MemberEpoch+1 == resp.MemberEpoch
}

// consumerGroup drives the members of a KIP-848 group. A group of more than one member uses the range
// assignor, because the uniform assignor may pick any balanced assignment.
//
// The embedded groupClient has the group id, the topics and the requests that all types of group share.
type consumerGroup struct {
	*groupClient
	members  []*consumerMember
	assignor *string
	// exists is set while the coordinator has the group.
	exists bool
}

// consumerMember is one member of a consumerGroup. Its memberIdentity is the member id, instance id and member
// epoch that it sends, and topics is its subscription. An epoch of 0 or less means that its next heartbeat
// joins.
type consumerMember struct {
	memberIdentity
	topics []string
	// inGroup is set while the coordinator has the member and the member has not left.
	inGroup bool
	// assigned is the last assignment that the member received.
	assigned []kmsg.ConsumerGroupHeartbeatRequestTopic
}

// runConsumerGroup sends 150 random requests for a group of one to three members.
func runConsumerGroup(s *d.Sequence) {
	g := &consumerGroup{groupClient: newGroupClient(s, s.Name("group")), assignor: d.Pick(s, nil, new("uniform"))}
	size := 1 + s.IntN(3)
	if size > 1 {
		g.assignor = new("range")
	}
	for i := range size {
		m := &consumerMember{memberIdentity: memberIdentity{memberID: fmt.Sprint("member-", i)}, topics: g.randomSubscription()}
		if s.Chance(30) {
			m.instanceID = new(fmt.Sprint("static-", i))
		}
		g.members = append(g.members, m)
	}
	// In version 0, the coordinator chooses an id for a member that joins without one.
	if size == 1 && s.Chance(50) {
		g.members[0].memberID = ""
	}
	s.Cleanup(func() {
		for _, m := range g.members {
			s.SendUncompared(&kmsg.ConsumerGroupHeartbeatRequest{
				Group:                  g.group,
				MemberID:               m.memberID,
				MemberEpoch:            leaveEpoch,
				RebalanceTimeoutMillis: -1,
			})
		}
	})
	if s.Chance(50) {
		// Send a heartbeat before the group exists.
		g.send(g.members[0], &kmsg.ConsumerGroupHeartbeatRequest{
			Group:                  g.group,
			MemberID:               "unknown",
			MemberEpoch:            1,
			RebalanceTimeoutMillis: -1,
		})
	}
	for range 150 {
		m := d.Pick(s, g.members...)
		roll := s.IntN(100)
		switch {
		case roll < 35:
			g.send(m, g.heartbeatRequest(m))
		case roll < 50:
			g.sendUnusual(m)
		case roll < 55:
			g.leave(m)
		case roll < 56:
			g.addPartition()
		case roll < 58:
			g.deleteGroups()
			// The deletion may have failed or named another group, so ask Kafka.
			g.exists = g.isConsumerGroup(g.group)
		case roll < 61:
			// This is a Heartbeat of the classic protocol.
			g.heartbeat(g.maybeInvalidate(m.memberIdentity))
		case roll < 70:
			g.describeConsumer()
		default:
			g.sendNonMembershipRequest(g.maybeInvalidate(m.memberIdentity))
		}
	}
}

// randomSubscription returns one or both of the topics. Occasionally the list is empty, repeats a topic or
// names a missing one.
func (g *consumerGroup) randomSubscription() []string {
	a, b := g.topics[0].Name, g.topics[1].Name
	usual := d.Pick(g.Sequence, []string{a}, []string{b}, []string{a, b})
	return d.Mostly(g.Sequence, usual, []string{}, []string{b, a, b}, []string{a, g.Name("missing")})
}

// addPartition adds a partition to a topic, unless the group's current epoch has no assignment yet. In
// that case pawl would reuse the epoch for the new partition, while Kafka would start another.
func (g *consumerGroup) addPartition() {
	described, _ := g.SendUncompared(&kmsg.ConsumerGroupDescribeRequest{Groups: []string{g.group}})
	if group := described.(*kmsg.ConsumerGroupDescribeResponse).Groups[0]; group.Epoch != group.AssignmentEpoch {
		return
	}
	topic := &g.topics[g.IntN(len(g.topics))]
	topic.Partitions++
	g.Send(&kmsg.CreatePartitionsRequest{
		TimeoutMillis: adminTimeoutMillis,
		Topics:        []kmsg.CreatePartitionsRequestTopic{{Topic: topic.Name, Count: topic.Partitions}},
	})
}

// heartbeatRequest returns a valid heartbeat, which joins if the member has no epoch. It sometimes changes
// m's subscription.
func (g *consumerGroup) heartbeatRequest(m *consumerMember) *kmsg.ConsumerGroupHeartbeatRequest {
	req := d.New[kmsg.ConsumerGroupHeartbeatRequest](g.Sequence)
	req.Group = g.group
	req.MemberID = m.memberID
	req.MemberEpoch = max(m.epoch, joinEpoch)
	if g.Chance(10) {
		m.topics = g.randomSubscription()
		req.SubscribedTopicNames = m.topics
	}
	if m.epoch <= 0 && len(m.topics) == 0 && len(g.members) > 1 {
		// Kafka may assume that a member joining without topics has the others' subscription,
		// and then assigns nothing to anyone.
		m.topics = []string{g.topics[0].Name}
	}
	// A join must have all fields and own no partitions. Other heartbeats may omit unchanged fields.
	if m.epoch <= 0 || g.Chance(20) {
		req.InstanceID = m.instanceID
		req.RebalanceTimeoutMillis = groupTimeoutMillis
		req.SubscribedTopicNames = m.topics
		req.ServerAssignor = g.assignor
		req.RackID = d.Mostly(g.Sequence, nil, new("rack"))
		req.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	}
	// Acknowledge the last assignment: always in a heartbeat with all fields, and usually in others.
	if m.epoch > 0 && (req.Topics != nil || g.Chance(70)) {
		req.Topics = append([]kmsg.ConsumerGroupHeartbeatRequestTopic{}, m.assigned...)
	}
	return req
}

// sendUnusual sends a heartbeat with one invalid or unusual field.
func (g *consumerGroup) sendUnusual(m *consumerMember) {
	s := g.Sequence
	req := g.heartbeatRequest(m)
	switch s.IntN(9) {
	case 0:
		req.Group = d.Pick(s, "", " ")
	case 1:
		req.MemberEpoch = d.Pick(s, m.epoch-1, m.epoch+1, -3, math.MaxInt32)
	case 2:
		req.MemberID = d.Pick(s, "", " ", "unknown")
		req.MemberEpoch = d.Pick[int32](s, 1, leaveEpoch, staticLeaveEpoch)
	case 3:
		req.InstanceID = d.Pick(s, new(""), new(" "))
	case 4:
		req.RackID = d.Pick(s, new(""), new(" "))
	case 5:
		req.ServerAssignor = d.Pick(s, new(""), new("unknown"))
	case 6:
		req.SubscribedTopicRegex = d.Pick(s, new("("), new("a(?=b)"), new(""))
	case 7:
		req.Topics = d.Pick(s, nil, []kmsg.ConsumerGroupHeartbeatRequestTopic{{
			TopicID: d.Pick(s, g.topics...).ID, Partitions: []int32{0, 99},
		}})
	case 8:
		req.RebalanceTimeoutMillis = d.Pick[int32](s, -1, groupTimeoutMillis)
		req.SubscribedTopicNames = nil
	}
	// The changed epoch may have turned the heartbeat into a join, which should name the group's assignor.
	if req.MemberEpoch == joinEpoch && m.instanceID == nil {
		req.ServerAssignor = cmp.Or(req.ServerAssignor, g.assignor)
	}
	g.send(m, req)
}

// leave sends a heartbeat that leaves the group, for good or temporarily, sometimes with a wrong instance
// id.
func (g *consumerGroup) leave(m *consumerMember) {
	req := d.New[kmsg.ConsumerGroupHeartbeatRequest](g.Sequence)
	req.Group = g.group
	req.MemberID = m.memberID
	req.MemberEpoch = d.Pick[int32](g.Sequence, leaveEpoch, staticLeaveEpoch)
	req.InstanceID = d.Mostly(g.Sequence, m.instanceID, nil, new("unknown"))
	g.send(m, req)
	if m.instanceID != nil && !m.inGroup && m.memberID != "" && g.Chance(70) {
		// The static member restarts, and will join with a new member id.
		m.memberID += "r"
	}
}

// createEmpty creates an empty group, through a member that joins without topics and leaves at once.
func (g *consumerGroup) createEmpty() {
	req := d.New[kmsg.ConsumerGroupHeartbeatRequest](g.Sequence)
	req.Group = g.group
	req.MemberID = "creator"
	req.RebalanceTimeoutMillis = groupTimeoutMillis
	req.SubscribedTopicNames = []string{}
	req.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	g.Send(req)
	req.MemberEpoch = leaveEpoch
	g.Send(req)
	g.exists = true
}

// send sends a heartbeat and updates m from the response. For a heartbeat on which the brokers are
// known to differ, it either avoids the difference or sets the situation that its rule matches.
func (g *consumerGroup) send(m *consumerMember, req *kmsg.ConsumerGroupHeartbeatRequest) {
	joins := req.MemberEpoch == joinEpoch
	switch {
	case !g.exists && joins:
		if g.Chance(20) {
			g.createEmpty()
		}
	case !g.exists:
		g.Situation = situationMissingGroup
	case joins && m.inGroup && req.InstanceID != nil && g.Chance(60):
		// Kafka rejects the join of a static member that is still in the group, so leave first.
		g.Send(&kmsg.ConsumerGroupHeartbeatRequest{
			Group:                  g.group,
			MemberID:               m.memberID,
			InstanceID:             m.instanceID,
			MemberEpoch:            staticLeaveEpoch,
			RebalanceTimeoutMillis: -1,
		})
		m.inGroup = false
	case joins && m.inGroup && req.InstanceID != nil:
		g.Situation = situationStaticRejoin
	}
	defer func() { g.Situation = "" }()
	resp := g.Send(req).(*kmsg.ConsumerGroupHeartbeatResponse)
	switch resp.ErrorCode {
	case kerr.FencedMemberEpoch.Code, kerr.UnknownMemberID.Code, kerr.GroupIDNotFound.Code:
		// The member must join again, unless the error was for a deliberately wrong member id.
		if req.MemberID == m.memberID {
			m.epoch = joinEpoch
		}
	case 0:
		if resp.MemberID != nil {
			m.memberID = *resp.MemberID
		}
		m.epoch = resp.MemberEpoch
		m.inGroup = m.epoch > 0
		g.exists = true
		if resp.Assignment != nil {
			m.assigned = nil
			for _, topic := range resp.Assignment.Topics {
				m.assigned = append(m.assigned, kmsg.ConsumerGroupHeartbeatRequestTopic{
					TopicID: topic.TopicID, Partitions: topic.Partitions,
				})
			}
		}
	}
}
