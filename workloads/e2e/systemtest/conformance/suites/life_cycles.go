package suites

import (
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	d "github.com/pawlbroker/pawl/workloads/e2e/systemtest/conformance/differential"
)

// This suite grows, deletes and recreates a topic under a group. Every sequence does so for each type of group, once
// with a member that stays, and once with one that is away during each change.

func init() {
	register(d.Suite{Name: "life-cycles", Weight: 2, Run: runLifeCycles, Rules: lifeCycleRules})
}

const situationIdleGrowth = "a topic has grown while its share group had no members"

var lifeCycleRules = []d.Rule{
	{Name: "share-added-partition", Field: "DescribeShareGroupOffsets.Groups.Topics.Partitions", Kafka: d.Absent,
		When: inSituation(situationIdleGrowth)},
	// This is the last step of a sequence.
	{Name: "streams-removed-task", Field: "StreamsGroupHeartbeat.ErrorCode", Kafka: "INVALID_REQUEST", Pawl: "NONE", Diverges: true,
		When: func(diff d.Difference) bool {
			message := diff.KafkaResponse.(*kmsg.StreamsGroupHeartbeatResponse).ErrorMessage
			return message != nil && strings.Contains(*message, "Number of tasks for this subtopology")
		}},
}

// lifeCycleMember is the only member of a group of one type.
type lifeCycleMember interface {
	// consume joins if necessary, takes the assignment, and makes progress in every partition.
	consume()
	leave()
	// describe compares the group and its offsets.
	describe()
}

// lifeCycle is a group, its topic and the identity of its member.
type lifeCycle struct {
	*d.Sequence
	group string
	topic d.Topic // without partitions while it is deleted
	memberIdentity
}

func runLifeCycles(s *d.Sequence) {
	for i, newMember := range []func(*lifeCycle) lifeCycleMember{
		func(c *lifeCycle) lifeCycleMember { return classicLifeCycle{c} },
		newConsumerLifeCycle,
		func(c *lifeCycle) lifeCycleMember { return shareLifeCycle{c} },
		func(c *lifeCycle) lifeCycleMember { return &streamsLifeCycle{lifeCycle: c} },
	} {
		for _, stays := range []bool{false, true} {
			name := fmt.Sprint(i, "-", stays)
			c := &lifeCycle{Sequence: s, group: s.Name(name), topic: createLog(s, name, 1+s.Int32N(2))}
			c.run(newMember(c), name, stays)
		}
	}
}

func (c *lifeCycle) run(m lifeCycleMember, topicSuffix string, stays bool) {
	recreate := func() { c.topic = createLog(c.Sequence, topicSuffix, 2) }
	shrink := func() {
		c.deleteTopic()
		c.topic = createLog(c.Sequence, topicSuffix, 1)
	}
	defer c.Send(&kmsg.DeleteGroupsRequest{Groups: []string{c.group}})
	defer m.leave()
	c.produce()
	m.consume()
	for _, change := range []func(){c.grow, c.deleteTopic, recreate, shrink} {
		if !stays {
			m.leave()
		}
		change()
		c.produce()
		if !stays {
			m.describe()
		}
		c.Situation = ""
		m.consume()
		m.describe()
	}
}

func (c *lifeCycle) grow() {
	c.topic.Partitions += 1 + c.Int32N(2)
	c.Send(&kmsg.CreatePartitionsRequest{
		TimeoutMillis: adminTimeoutMillis, Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: c.topic.Name, Count: c.topic.Partitions}},
	})
	c.Situation = situationIdleGrowth
}

func (c *lifeCycle) deleteTopic() {
	c.topic.Partitions = 0
	c.Send(&kmsg.DeleteTopicsRequest{Version: 5, TimeoutMillis: adminTimeoutMillis, TopicNames: []string{c.topic.Name}})
}

// produce writes a batch to every partition.
func (c *lifeCycle) produce() {
	// Kafka's coordinators get a change after its metadata cache, but before the next change.
	c.AwaitMetadata()
	for index := range c.topic.Partitions {
		req := &kmsg.ProduceRequest{Version: 9, Acks: -1, TimeoutMillis: adminTimeoutMillis}
		sendBatches(c.Sequence, req, batchTarget{c.topic, index, newTestBatch(c.Sequence)})
	}
}

func (c *lifeCycle) fetchOffsets() { c.Send(&kmsg.OffsetFetchRequest{Version: 7, Group: c.group}) }

// commit compares the offsets, and then commits in every partition and in one that does not exist.
func (c *lifeCycle) commit() {
	c.fetchOffsets()
	t := kmsg.OffsetCommitRequestTopic{Topic: c.topic.Name}
	for index := range c.topic.Partitions + 1 {
		t.Partitions = append(t.Partitions, kmsg.OffsetCommitRequestTopicPartition{Partition: index, Offset: c.Int64N(100)})
	}
	c.Send(&kmsg.OffsetCommitRequest{
		Version: 9, Group: c.group, MemberID: c.memberID, Generation: c.epoch, Topics: []kmsg.OffsetCommitRequestTopic{t},
	})
}

type classicLifeCycle struct{ *lifeCycle }

func (c classicLifeCycle) consume() {
	if c.memberID != "" {
		c.Send(&kmsg.HeartbeatRequest{Group: c.group, MemberID: c.memberID, Generation: c.epoch})
	}
	subscription := kmsg.ConsumerMemberMetadata{Topics: []string{c.topic.Name}}
	joined := c.Send(&kmsg.JoinGroupRequest{
		Version: 3, Group: c.group, MemberID: c.memberID, SessionTimeoutMillis: groupTimeoutMillis, RebalanceTimeoutMillis: groupTimeoutMillis,
		ProtocolType: "consumer", Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: subscription.AppendTo(nil)}},
	}).(*kmsg.JoinGroupResponse)
	c.memberID, c.epoch = joined.MemberID, joined.Generation
	assignment := kmsg.ConsumerMemberAssignment{Topics: []kmsg.ConsumerMemberAssignmentTopic{{Topic: c.topic.Name}}}
	for index := range c.topic.Partitions {
		assignment.Topics[0].Partitions = append(assignment.Topics[0].Partitions, index)
	}
	c.Send(&kmsg.SyncGroupRequest{
		Group: c.group, MemberID: c.memberID, Generation: c.epoch,
		GroupAssignment: []kmsg.SyncGroupRequestGroupAssignment{{MemberID: c.memberID, MemberAssignment: assignment.AppendTo(nil)}},
	})
	c.commit()
}

func (c classicLifeCycle) leave() {
	c.Send(&kmsg.LeaveGroupRequest{Group: c.group, MemberID: c.memberID})
	c.memberID = ""
}

func (c classicLifeCycle) describe() {
	c.Send(&kmsg.DescribeGroupsRequest{Groups: []string{c.group}})
	c.fetchOffsets()
}

// reconcilingHeartbeats is enough to revoke an assignment, to receive the next, and to acknowledge that.
const reconcilingHeartbeats = 3

type consumerLifeCycle struct {
	*lifeCycle
	owned []kmsg.ConsumerGroupHeartbeatRequestTopic
}

func newConsumerLifeCycle(c *lifeCycle) lifeCycleMember {
	g := consumerGroup{groupClient: &groupClient{Sequence: c.Sequence, group: c.group, topics: []d.Topic{c.topic}}}
	g.createEmpty()
	return &consumerLifeCycle{lifeCycle: c}
}

func (c *consumerLifeCycle) heartbeat(epoch int32) {
	c.memberID = "member"
	req := &kmsg.ConsumerGroupHeartbeatRequest{
		Version: 1, Group: c.group, MemberID: c.memberID, MemberEpoch: epoch, RebalanceTimeoutMillis: -1,
	}
	if epoch == joinEpoch {
		c.owned = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		req.RebalanceTimeoutMillis, req.SubscribedTopicNames = groupTimeoutMillis, []string{c.topic.Name}
	}
	req.Topics = c.owned
	resp := c.Send(req).(*kmsg.ConsumerGroupHeartbeatResponse)
	c.epoch = max(resp.MemberEpoch, joinEpoch)
	if resp.Assignment != nil {
		c.owned = c.owned[:0]
		for _, t := range resp.Assignment.Topics {
			c.owned = append(c.owned, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: t.TopicID, Partitions: t.Partitions})
		}
	}
}

func (c *consumerLifeCycle) consume() {
	for range reconcilingHeartbeats {
		c.heartbeat(c.epoch)
	}
	c.commit()
}

func (c *consumerLifeCycle) leave() { c.heartbeat(leaveEpoch) }

func (c *consumerLifeCycle) describe() {
	c.Send(&kmsg.ConsumerGroupDescribeRequest{Groups: []string{c.group}})
	c.fetchOffsets()
}

type streamsLifeCycle struct {
	*lifeCycle
	active []kmsg.TaskIDs
}

func (c *streamsLifeCycle) heartbeat(epoch int32) {
	c.memberID = "member"
	req := &kmsg.StreamsGroupHeartbeatRequest{
		Group: c.group, MemberID: c.memberID, MemberEpoch: epoch, RebalanceTimeoutMillis: -1, EndpointInformationEpoch: -1,
		StandbyTasks: []kmsg.TaskIDs{}, WarmupTasks: []kmsg.TaskIDs{},
	}
	if epoch == joinEpoch {
		c.active = []kmsg.TaskIDs{}
		req.RebalanceTimeoutMillis, req.ProcessID = groupTimeoutMillis, new("process")
		req.Topology = &streamsTopology{Subtopologies: []subtopology{{SubtopologyID: "0", SourceTopics: []string{c.topic.Name}}}}
	}
	req.ActiveTasks = c.active
	resp := c.Send(req).(*kmsg.StreamsGroupHeartbeatResponse)
	c.epoch = max(resp.MemberEpoch, joinEpoch)
	if resp.ActiveTasks != nil {
		c.active = resp.ActiveTasks
	}
}

func (c *streamsLifeCycle) consume() {
	for range reconcilingHeartbeats {
		c.heartbeat(c.epoch)
	}
	c.commit()
}

func (c *streamsLifeCycle) leave() { c.heartbeat(leaveEpoch) }

func (c *streamsLifeCycle) describe() {
	c.Send(&kmsg.StreamsGroupDescribeRequest{Groups: []string{c.group}})
	c.fetchOffsets()
}

// shareLifeCycle compares no epochs. Both brokers initialize partitions in the background, so those depend on timing.
type shareLifeCycle struct{ *lifeCycle }

func (c shareLifeCycle) consume() {
	join := &kmsg.ShareGroupHeartbeatRequest{Version: 1, GroupID: c.group, MemberID: "member", SubscribedTopicNames: []string{c.topic.Name}}
	ids := [][16]byte{c.topic.ID, d.ForPawl(c.Sequence, "TopicID", c.topic.ID)}
	c.Await(join, func(resp kmsg.Response) bool {
		a := resp.(*kmsg.ShareGroupHeartbeatResponse).Assignment
		if a == nil || len(a.TopicPartitions) == 0 {
			return a != nil && c.topic.Partitions == 0
		}
		t := a.TopicPartitions[0]
		return len(a.TopicPartitions) == 1 && slices.Contains(ids, t.TopicID) && len(t.Partitions) == int(c.topic.Partitions)
	})
	for _, t := range c.startOffsets().Groups[0].Topics {
		slices.SortFunc(t.Partitions, func(a, b kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition) int {
			return int(a.Partition - b.Partition)
		})
		for _, p := range t.Partitions {
			if p.Lag > 0 {
				c.acceptAll(p.Partition)
			}
		}
	}
}

// acceptAll fetches a partition's records in a session of its own, and accepts them.
func (c shareLifeCycle) acceptAll(partition int32) {
	fetched := c.Send(&kmsg.ShareFetchRequest{
		Version: 1, GroupID: &c.group, MemberID: new("member"), MaxWaitMillis: 30_000, MinBytes: 1, MaxBytes: 1 << 20,
		MaxRecords: allRecords, BatchSize: allRecords,
		Topics: []kmsg.ShareFetchRequestTopic{{TopicID: c.topic.ID, Partitions: []kmsg.ShareFetchRequestTopicPartition{{Partition: partition}}}},
	}).(*kmsg.ShareFetchResponse)
	accepted := kmsg.ShareAcknowledgeRequestTopicPartition{Partition: partition}
	for _, t := range fetched.Topics {
		for _, r := range t.Partitions[0].AcquiredRecords {
			accepted.AcknowledgementBatches = append(accepted.AcknowledgementBatches,
				acknowledgement{FirstOffset: r.FirstOffset, LastOffset: r.LastOffset, AcknowledgeTypes: []int8{ackAccept}})
		}
	}
	c.Send(&kmsg.ShareAcknowledgeRequest{
		Version: 1, GroupID: &c.group, MemberID: new("member"), ShareSessionEpoch: closeSessionEpoch,
		Topics: []kmsg.ShareAcknowledgeRequestTopic{{TopicID: c.topic.ID, Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{accepted}}},
	})
}

func (c shareLifeCycle) leave() {
	c.Send(&kmsg.ShareGroupHeartbeatRequest{Version: 1, GroupID: c.group, MemberID: "member", MemberEpoch: leaveEpoch})
}

func (c shareLifeCycle) describe() { c.startOffsets() }

func (c shareLifeCycle) startOffsets() *kmsg.DescribeShareGroupOffsetsResponse {
	req := &kmsg.DescribeShareGroupOffsetsRequest{Version: 1, Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: c.group}}}
	return c.Send(req).(*kmsg.DescribeShareGroupOffsetsResponse)
}
