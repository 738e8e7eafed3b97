package suites

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	d "github.com/pawlbroker/pawl/workloads/internal/conformance/differential"
)

// earlyDowngrade is a situation in which the brokers leave the classic member with different generations
// and partitions.
const earlyDowngrade = "the group became classic before its classic member had reconciled"

func init() {
	register(d.Suite{Name: "group-migration", Weight: 2, Run: migrateGroup, Rules: []d.Rule{
		{Name: "downgrade", Field: "DescribeGroups.Groups.Members.MemberAssignment", When: inSituation(earlyDowngrade), Diverges: true},
		{Name: "downgrade", Field: "Heartbeat.ErrorCode", Kafka: "ILLEGAL_GENERATION", Pawl: "REBALANCE_IN_PROGRESS", When: inSituation(earlyDowngrade), Diverges: true},
	}})
}

// migrateGroup converts a classic group to the KIP-848 protocol and back, three times, while it has a
// member. The member old uses the classic protocol and stays throughout. The member modern uses KIP-848:
// its join upgrades the group, and its departure downgrades it. classic and consumer build the requests of
// the two protocols for the same group.
func migrateGroup(s *d.Sequence) {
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
	// rejoin sends old's JoinGroup, and a SyncGroup that assigns it all three partitions.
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
		// Send random requests to the mixed group. After only two, it is probably still reconciling.
		// distort sometimes makes the sender's ids or epoch invalid, and anyRequest sends an offset,
		// describe or list request.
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
		s.Send(&kmsg.DescribeGroupsRequest{Groups: []string{client.group}})
		s.Send(&kmsg.HeartbeatRequest{Group: client.group, MemberID: old.id, Generation: classic.generation})
		s.Situation = ""
		rejoin()
	}
}
