package suites

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	d "github.com/pawlbroker/pawl/workloads/internal/conformance/differential"
)

// This suite tests the online migration of a group between the classic protocol and KIP-848. The group has
// two members. One (old) uses the classic protocol and stays throughout. The other (modern) uses KIP-848:
// its join upgrades the group to a consumer group, and its departure downgrades the group again.
//
// After old has joined, a sequence repeats this cycle three times:
//   - modern joins, which upgrades the group.
//   - Both members send random requests, while the coordinator moves partitions between them.
//   - modern leaves, which downgrades the group.
//   - The brokers' views of the classic group are compared, and old rejoins.

// earlyDowngrade is the situation in which modern leaves while partitions are still being moved. Kafka and
// pawl are then known to leave old with different generations and partitions.
const earlyDowngrade = "the group became classic before its classic member had reconciled"

func init() {
	register(d.Suite{Name: "group-migration", Weight: 2, Run: migrateGroup, Rules: []d.Rule{
		{Name: "downgrade", Field: "DescribeGroups.Groups.Members.MemberAssignment", When: inSituation(earlyDowngrade), Diverges: true},
		{Name: "downgrade", Field: "Heartbeat.ErrorCode", Kafka: "ILLEGAL_GENERATION", Pawl: "REBALANCE_IN_PROGRESS", When: inSituation(earlyDowngrade), Diverges: true},
	}})
}

// migrateGroup runs one sequence.
func migrateGroup(s *d.Sequence) {
	// Three request builders address the same group. client has the group id, the topics and the requests
	// that do not depend on the protocol. classic builds the requests of old, and consumer those of modern.
	client := newGroupClient(s, s.Name("group"))
	topic := client.topics[0].Name
	classic := &classicGroup{groupClient: client, protocolType: d.Mostly(s, "consumer", "connect")}
	consumer := &consumerGroup{groupClient: client, assignor: new("range"), exists: true}
	old := &classicMember{protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: subscription(int16(s.IntN(4)), topic)}}}
	// The range assignor orders members by id. This id sorts after the one that either broker generates for
	// the classic member, so both compute the same assignment.
	modern := &consumerMember{identity: identity{memberID: "member"}, topics: []string{topic}}
	s.Cleanup(func() {
		s.SendUncompared(&kmsg.LeaveGroupRequest{Group: client.group, MemberID: old.id})
		s.SendUncompared(&kmsg.ConsumerGroupHeartbeatRequest{Group: client.group, MemberID: modern.memberID, MemberEpoch: -1, RebalanceTimeoutMillis: -1})
	})
	// rejoin sends old's JoinGroup, and a SyncGroup that assigns it all three partitions of the topic.
	rejoin := func() {
		req := classic.joinRequest(old)
		if old.id == "" {
			req.Version = min(req.Version, 3) // later versions first return MEMBER_ID_REQUIRED
		}
		classic.joined(old, s.Start(req))
		sync := classic.syncRequest(classic.identity(old))
		assignment := kmsg.ConsumerMemberAssignment{Topics: []kmsg.ConsumerMemberAssignmentTopic{{Topic: topic, Partitions: []int32{0, 1, 2}}}}
		sync.GroupAssignment = []kmsg.SyncGroupRequestGroupAssignment{{MemberID: old.id, MemberAssignment: assignment.AppendTo(nil)}}
		s.Send(sync)
	}
	// heartbeat sends modern's heartbeat, which joins if necessary. It undoes the random change of
	// subscription that heartbeatRequest may make.
	heartbeat := func() {
		req := consumer.heartbeatRequest(modern)
		req.SubscribedTopicNames, modern.topics = []string{topic}, []string{topic}
		consumer.send(modern, req)
	}
	rejoin()
	for range 3 {
		heartbeat()
		// Run 15 random actions, or sometimes only two, which probably leaves the group reconciling. An
		// action is a rejoin of old, a heartbeat of modern, a ConsumerGroupDescribe, a classic heartbeat of
		// old, or an offset, describe or list request of either member (anyRequest). distort sometimes
		// makes the sender's ids or epoch invalid.
		for range d.Pick(s, 2, 15, 15, 15) {
			d.Pick(s, rejoin, heartbeat, client.describeConsumer,
				func() { client.heartbeat(client.distort(classic.identity(old))) },
				func() { client.anyRequest(client.distort(d.Pick(s, classic.identity(old), modern.identity))) })()
		}
		// Note the group's state, and then downgrade it: epoch -1 makes modern leave.
		described := s.Send(&kmsg.ConsumerGroupDescribeRequest{Groups: []string{client.group}}).(*kmsg.ConsumerGroupDescribeResponse).Groups[0]
		consumer.send(modern, &kmsg.ConsumerGroupHeartbeatRequest{Group: client.group, MemberID: modern.memberID, MemberEpoch: -1, RebalanceTimeoutMillis: -1})
		if described.State == "Reconciling" {
			s.Situation = earlyDowngrade
		}
		// Compare the downgraded group, and what old's next heartbeat is told.
		s.Send(&kmsg.DescribeGroupsRequest{Groups: []string{client.group}})
		s.Send(&kmsg.HeartbeatRequest{Group: client.group, MemberID: old.id, Generation: classic.generation})
		s.Situation = ""
		rejoin()
	}
}
