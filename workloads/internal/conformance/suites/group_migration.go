package suites

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	d "github.com/pawlbroker/pawl/workloads/internal/conformance/differential"
)

const earlyDowngrade = "the group became classic before its classic member had reconciled"

func init() {
	register(d.Suite{Name: "group-migration", Weight: 2, Run: migrateGroup, Rules: []d.Rule{
		{Name: "downgrade", Field: "DescribeGroups.Groups.Members.MemberAssignment", When: inSituation(earlyDowngrade), Diverges: true},
		{Name: "downgrade", Field: "Heartbeat.ErrorCode", Kafka: "ILLEGAL_GENERATION", Pawl: "REBALANCE_IN_PROGRESS", When: inSituation(earlyDowngrade), Diverges: true},
	}})
}

// migrateGroup converts a classic group to the KIP-848 protocol, and back, while it has a member.
func migrateGroup(s *d.Sequence) {
	client := newGroupClient(s, s.Name("group"))
	topic := client.topics[0].Name
	classic := &classicGroup{groupClient: client, protocolType: d.Mostly(s, "consumer", "connect")}
	consumer := &consumerGroup{groupClient: client, assignor: new("range"), exists: true}
	old := &classicMember{protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: subscription(int16(s.IntN(4)), topic)}}}
	// Its id sorts after that of the classic member, which decides the range assignment.
	modern := &consumerMember{identity: identity{memberID: "member"}, topics: []string{topic}}
	s.Cleanup(func() {
		s.SendUncompared(&kmsg.LeaveGroupRequest{Group: client.group, MemberID: old.id})
		s.SendUncompared(&kmsg.ConsumerGroupHeartbeatRequest{Group: client.group, MemberID: modern.memberID, MemberEpoch: -1, RebalanceTimeoutMillis: -1})
	})
	rejoin := func() {
		req := classic.joinRequest(old)
		if old.id == "" {
			req.Version = min(req.Version, 3) // needs no second request
		}
		classic.joined(old, s.Start(req))
		sync := classic.syncRequest(classic.identity(old))
		assignment := kmsg.ConsumerMemberAssignment{Topics: []kmsg.ConsumerMemberAssignmentTopic{{Topic: topic, Partitions: []int32{0, 1, 2}}}}
		sync.GroupAssignment = []kmsg.SyncGroupRequestGroupAssignment{{MemberID: old.id, MemberAssignment: assignment.AppendTo(nil)}}
		s.Send(sync)
	}
	heartbeat := func() {
		req := consumer.heartbeatRequest(modern)
		req.SubscribedTopicNames, modern.topics = []string{topic}, []string{topic}
		consumer.send(modern, req)
	}
	rejoin()
	for range 3 {
		heartbeat()
		for range d.Pick(s, 2, 15, 15, 15) {
			d.Pick(s, rejoin, heartbeat, client.describeConsumer,
				func() { client.heartbeat(client.distort(classic.identity(old))) },
				func() { client.anyRequest(client.distort(d.Pick(s, classic.identity(old), modern.identity))) })()
		}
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
