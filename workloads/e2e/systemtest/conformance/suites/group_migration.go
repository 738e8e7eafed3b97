package suites

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	d "github.com/pawlbroker/pawl/workloads/e2e/systemtest/conformance/differential"
)

// This suite tests the online migration of a group between the classic protocol and KIP-848. The group has
// two members. The classic member stays throughout. The KIP-848 member's join upgrades the group to a consumer
// group, and its departure downgrades the group again.
//
// After the classic member has joined, a sequence repeats this cycle three times:
//   - The KIP-848 member joins, which upgrades the group.
//   - Both members send random requests, while the coordinator moves partitions between them.
//   - The KIP-848 member leaves, which downgrades the group.
//   - The brokers' views of the classic group are compared, and the classic member rejoins.

// situationEarlyDowngrade is the situation in which the KIP-848 member leaves while partitions are still being moved.
// Kafka and pawl are then known to give the classic member different generations and partitions.
const situationEarlyDowngrade = "the group became classic before its classic member had reconciled"

func init() {
	register(d.Suite{Name: "group-migration", Weight: 2, Run: migrateGroup, Rules: []d.Rule{
		{Name: "downgrade", Field: "DescribeGroups.Groups.Members.MemberAssignment",
			When: inSituation(situationEarlyDowngrade), Diverges: true},
		{Name: "downgrade", Field: "Heartbeat.ErrorCode", Kafka: "ILLEGAL_GENERATION", Pawl: "REBALANCE_IN_PROGRESS",
			When: inSituation(situationEarlyDowngrade), Diverges: true},
	}})
}

// migrateGroup runs one sequence.
func migrateGroup(s *d.Sequence) {
	// Three request builders address the same group. client has the group id, the topics and the requests
	// that do not depend on the protocol. classic builds the requests of oldMember, and consumer those of
	// newMember.
	client := newGroupClient(s, s.Name("group"))
	topic := client.topics[0].Name
	classic := &classicGroup{groupClient: client, protocolType: d.Mostly(s, "consumer", "connect")}
	consumer := &consumerGroup{groupClient: client, assignor: new("range"), exists: true}
	oldMember := &classicMember{
		protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: encodeSubscription(int16(s.IntN(4)), topic)}},
	}
	// The range assignor orders members by id. This id sorts after the one that either broker generates for
	// the classic member, so both compute the same assignment.
	newMember := &consumerMember{memberIdentity: memberIdentity{memberID: "member"}, topics: []string{topic}}
	s.Cleanup(func() {
		s.SendUncompared(&kmsg.LeaveGroupRequest{Group: client.group, MemberID: oldMember.id})
		s.SendUncompared(&kmsg.ConsumerGroupHeartbeatRequest{
			Group:                  client.group,
			MemberID:               newMember.memberID,
			MemberEpoch:            leaveEpoch,
			RebalanceTimeoutMillis: -1,
		})
	})

	// rejoin sends oldMember's JoinGroup, and a SyncGroup that assigns it all three partitions of the topic.
	rejoin := func() {
		req := classic.joinRequest(oldMember)
		if oldMember.id == "" {
			req.Version = min(req.Version, 3) // later versions first return MEMBER_ID_REQUIRED
		}
		classic.awaitJoin(oldMember, s.Start(req))
		sync := classic.syncRequest(classic.identity(oldMember))
		assignment := kmsg.ConsumerMemberAssignment{
			Topics: []kmsg.ConsumerMemberAssignmentTopic{{Topic: topic, Partitions: []int32{0, 1, 2}}},
		}
		sync.GroupAssignment = []kmsg.SyncGroupRequestGroupAssignment{{MemberID: oldMember.id, MemberAssignment: assignment.AppendTo(nil)}}
		s.Send(sync)
	}
	// heartbeat sends newMember's heartbeat, which joins if necessary. It undoes the random change of
	// subscription that heartbeatRequest may make.
	heartbeat := func() {
		req := consumer.heartbeatRequest(newMember)
		req.SubscribedTopicNames = []string{topic}
		newMember.topics = []string{topic}
		consumer.send(newMember, req)
	}
	classicHeartbeat := func() { client.heartbeat(client.maybeInvalidate(classic.identity(oldMember))) }
	otherRequest := func() {
		sender := d.Pick(s, classic.identity(oldMember), newMember.memberIdentity)
		client.sendNonMembershipRequest(client.maybeInvalidate(sender))
	}

	rejoin()
	for range 3 {
		heartbeat()
		// Run 15 random actions, or sometimes only two, which probably leaves the group reconciling.
		for range d.Pick(s, 2, 15, 15, 15) {
			action := d.Pick(s, rejoin, heartbeat, client.describeConsumer, classicHeartbeat, otherRequest)
			action()
		}
		// Note the group's state, and then downgrade it by making newMember leave.
		described := s.Send(&kmsg.ConsumerGroupDescribeRequest{Groups: []string{client.group}}).(*kmsg.ConsumerGroupDescribeResponse).Groups[0]
		consumer.send(newMember, &kmsg.ConsumerGroupHeartbeatRequest{
			Group:                  client.group,
			MemberID:               newMember.memberID,
			MemberEpoch:            leaveEpoch,
			RebalanceTimeoutMillis: -1,
		})
		if described.State == "Reconciling" {
			s.Situation = situationEarlyDowngrade
		}
		// Compare the downgraded group, and the response to oldMember's next heartbeat.
		s.Send(&kmsg.DescribeGroupsRequest{Groups: []string{client.group}})
		s.Send(&kmsg.HeartbeatRequest{Group: client.group, MemberID: oldMember.id, Generation: classic.generation})
		s.Situation = ""
		rejoin()
	}
}
