package suites

import (
	"math"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	d "github.com/pawlbroker/pawl/workloads/e2e/systemtest/conformance/differential"
)

// This suite covers topic administration: creation, deletion, metadata, elections and reassignments.
//
// It has no assertions: its Sequence sends each random request to both Kafka and pawl, and compares the responses.
// d.Mostly returns its first value nine times in ten and otherwise one of the others, and Chance takes a percentage.
// Name adds a prefix that keeps a topic apart from those of other sequences.

func init() {
	register(d.Suite{Name: "topics", Weight: 10, Run: administerTopics, Rules: topicRules})
}

// topicRules excuse the known differences, whose reasons docs/reference/compatibility.md gives by name. Diverges ends the
// sequence, because the brokers' states then differ. diff.Keys[0] is the topic whose entry differs.
var topicRules = []d.Rule{
	{Name: "auto-creation", Field: "Metadata.Topics.ErrorCode", Kafka: "UNKNOWN_TOPIC_OR_PARTITION", Pawl: "NONE",
		When: func(diff d.Difference) bool {
			req := diff.Request.(*kmsg.MetadataRequest)
			return req.Version < 4 || req.AllowAutoTopicCreation
		}},
	{Name: "names-beside-ids", Field: "Metadata.Topics", Kafka: d.Absent, When: mixesNamesAndIDs},
	{Name: "partition-limit", Field: "CreateTopics.Topics*", When: exceedsPartitionLimit, Diverges: true},
	{Name: "colliding-topics", Field: "CreateTopics.Topics.ErrorCode", Pawl: "INVALID_TOPIC_EXCEPTION",
		When: createsCollidingTopics, Diverges: true},
	{Name: "internal-partitions", Field: "CreatePartitions.Topics.ErrorCode", Kafka: "NONE", Pawl: "INVALID_PARTITIONS",
		When: func(diff d.Difference) bool {
			return diff.Keys[0] == "__consumer_offsets" || diff.Keys[0] == "__transaction_state"
		}},
	{Name: "kafka-internal-error", Field: "DescribeTopicPartitions.*", When: func(diff d.Difference) bool {
		hasEmptyName := func(t kmsg.DescribeTopicPartitionsRequestTopic) bool { return t.Topic == "" }
		return slices.ContainsFunc(diff.Request.(*kmsg.DescribeTopicPartitionsRequest).Topics, hasEmptyName) && isInternalError(diff)
	}},
	{Name: "kafka-internal-error", Field: "Metadata.*", When: func(diff d.Difference) bool {
		hasNoNameOrID := func(t kmsg.MetadataRequestTopic) bool { return t.Topic == nil && t.TopicID == [16]byte{} }
		return slices.ContainsFunc(diff.Request.(*kmsg.MetadataRequest).Topics, hasNoNameOrID) && isInternalError(diff)
	}},
}

// isInternalError reports whether Kafka's response has UNKNOWN_SERVER_ERROR.
func isInternalError(diff d.Difference) bool {
	return strings.Contains(d.Format(diff.KafkaResponse), "ErrorCode=UNKNOWN_SERVER_ERROR")
}

// mixesNamesAndIDs matches a Metadata request that asks for some topics by id and for others without one.
func mixesNamesAndIDs(diff d.Difference) bool {
	topics := diff.Request.(*kmsg.MetadataRequest).Topics
	return slices.ContainsFunc(topics, func(t kmsg.MetadataRequestTopic) bool { return t.TopicID != [16]byte{} }) &&
		slices.ContainsFunc(topics, func(t kmsg.MetadataRequestTopic) bool { return t.TopicID == [16]byte{} })
}

func exceedsPartitionLimit(diff d.Difference) bool {
	return slices.ContainsFunc(diff.Request.(*kmsg.CreateTopicsRequest).Topics, func(t kmsg.CreateTopicsRequestTopic) bool {
		return t.NumPartitions > 10_000
	})
}

// createsCollidingTopics matches a topic if the same request creates another whose name differs only in '.'
// and '_'. Kafka treats such names as colliding.
func createsCollidingTopics(diff d.Difference) bool {
	name := diff.Keys[0]
	return slices.ContainsFunc(diff.Request.(*kmsg.CreateTopicsRequest).Topics, func(t kmsg.CreateTopicsRequestTopic) bool {
		return t.Topic != name && strings.ReplaceAll(t.Topic, ".", "_") == strings.ReplaceAll(name, ".", "_")
	})
}

const adminTimeoutMillis = 60_000

// topicAdmin creates, changes, describes and deletes a few topics.
type topicAdmin struct {
	*d.Sequence
	// ids has the ids of the sequence's topics, including deleted ones, and an unknown one.
	ids [][16]byte
}

func administerTopics(s *d.Sequence) {
	a := &topicAdmin{s, [][16]byte{{0xab}, s.CreateTopic("a", 2).ID, s.CreateTopic("b", 3).ID}}
	for range 100 {
		send := d.Pick(s, a.create, a.create, a.delete, a.addPartitions, a.metadata, a.metadata, a.metadata,
			a.describePartitions, a.describePartitions, a.elect, a.reassign, a.listReassignments)
		send()
	}
}

// send sends a request, one time in five with a random field mutated. It never mutates the timeout or
// the fields in except.
func (a *topicAdmin) send(req kmsg.Request, except ...string) kmsg.Response {
	if a.Chance(20) {
		a.Mutate(req, append(except, "TimeoutMillis")...)
	}
	return a.Send(req)
}

// randomName returns a name that is usually valid, and may collide with another.
func (a *topicAdmin) randomName() string {
	s := a.Sequence
	// A topic name may have at most 249 characters.
	longest := s.Name(strings.Repeat("x", 249))[:249]
	return d.Mostly(s, s.Name(d.Pick(s, "a", "a", "b", "b", "c.d", "c_d")), "", ".", "..", s.Name("é"), s.Name("a b"), longest, longest+"x")
}

func (a *topicAdmin) randomID() [16]byte { return d.Pick(a.Sequence, a.ids...) }

func (a *topicAdmin) randomPartition() int32 { return d.Mostly(a.Sequence, a.Int32N(2), 2, 99, -1) }

// randomReplicas usually returns the only valid assignment, and otherwise one that is null, empty or invalid.
func (a *topicAdmin) randomReplicas() []int32 {
	return d.Mostly(a.Sequence, []int32{nodeID}, nil, []int32{}, []int32{2}, []int32{-1}, []int32{nodeID, nodeID}, []int32{nodeID, 2})
}

func (a *topicAdmin) create() {
	s := a.Sequence
	req := d.New[kmsg.CreateTopicsRequest](s)
	req.ValidateOnly = s.Chance(40)
	req.Topics = d.RandomSlice(s, 1, 2, func() kmsg.CreateTopicsRequestTopic {
		topic := kmsg.CreateTopicsRequestTopic{
			Topic:             d.Mostly(s, a.randomName(), a.randomName(), "__cluster_metadata", "__consumer_offsets"),
			NumPartitions:     d.Mostly(s, d.Pick[int32](s, 1, 2, -1), 0, 0, -2, -2, math.MaxInt32),
			ReplicationFactor: d.Mostly(s, d.Pick[int16](s, 1, -1), 0, 2, -2, math.MaxInt16),
		}
		if s.Chance(30) {
			// Assign the replicas explicitly. That is valid only if both counts are -1.
			topic.NumPartitions = d.Mostly[int32](s, -1, 1)
			topic.ReplicationFactor = d.Mostly[int16](s, -1, 1)
			for i := range 1 + s.Int32N(2) {
				topic.ReplicaAssignment = append(topic.ReplicaAssignment,
					kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: d.Mostly(s, i, 0, i+1, -1), Replicas: a.randomReplicas()})
			}
		}
		topic.Configs = d.RandomSlice(s, 0, 1, func() kmsg.CreateTopicsRequestTopicConfig {
			return kmsg.CreateTopicsRequestTopicConfig{
				Name:  d.Mostly(s, "retention.ms", "unknown"),
				Value: d.Mostly(s, new("86400000"), nil, new("soon")),
			}
		})
		return topic
	})
	resp := a.send(req).(*kmsg.CreateTopicsResponse)
	for _, topic := range resp.Topics {
		if topic.TopicID != [16]byte{} && !req.ValidateOnly {
			a.ids = append(a.ids, topic.TopicID)
		}
	}
}

func (a *topicAdmin) delete() {
	s := a.Sequence
	req := d.New[kmsg.DeleteTopicsRequest](s)
	// Favor version 6, which uses Topics and can delete by id. Earlier versions use TopicNames.
	req.Version = d.Pick(s, req.Version, s.Version(kmsg.DeleteTopics, 6))
	req.TopicNames = d.RandomSlice(s, 1, 2, a.randomName)
	req.Topics = d.RandomSlice(s, 1, 3, func() kmsg.DeleteTopicsRequestTopic {
		byName := kmsg.DeleteTopicsRequestTopic{Topic: new(a.randomName())}
		byID := kmsg.DeleteTopicsRequestTopic{TopicID: a.randomID()}
		byNeither := kmsg.DeleteTopicsRequestTopic{}
		byBoth := kmsg.DeleteTopicsRequestTopic{Topic: byName.Topic, TopicID: byID.TopicID}
		return d.Mostly(s, d.Pick(s, byName, byID), byNeither, byBoth)
	})
	a.send(req)
}

func (a *topicAdmin) addPartitions() {
	s := a.Sequence
	req := d.New[kmsg.CreatePartitionsRequest](s)
	req.ValidateOnly = s.Chance(40)
	req.Topics = d.RandomSlice(s, 1, 2, func() kmsg.CreatePartitionsRequestTopic {
		topic := kmsg.CreatePartitionsRequestTopic{Topic: a.randomName(), Count: d.Mostly(s, 2+s.Int32N(3), 0, -1)}
		if s.Chance(40) {
			topic.Assignment = d.RandomSlice(s, 0, 2, func() kmsg.CreatePartitionsRequestTopicAssignment {
				return kmsg.CreatePartitionsRequestTopicAssignment{Replicas: a.randomReplicas()}
			})
		}
		return topic
	})
	// Internal topics are shared by all sequences, so a change to one is only validated, and the request is
	// not mutated.
	if req.ValidateOnly && s.Chance(10) {
		req.Topics = []kmsg.CreatePartitionsRequestTopic{{
			Topic: d.Pick(s, "__consumer_offsets", "__transaction_state", "__cluster_metadata"),
			Count: 2,
		}}
		s.Send(req)
		return
	}
	a.send(req, "Count") // Kafka runs out of memory on a huge count
}

// metadata sends a Metadata request for topics by name or by id, or for all topics. Before version 4, a
// request always allows automatic creation.
func (a *topicAdmin) metadata() {
	s := a.Sequence
	req := d.New[kmsg.MetadataRequest](s)
	req.AllowAutoTopicCreation = req.Version < 4 || s.Chance(15)
	req.IncludeClusterAuthorizedOperations = s.Chance(50)
	req.IncludeTopicAuthorizedOperations = s.Chance(50)
	if s.Chance(95) {
		byID := req.Version >= 10 && !req.AllowAutoTopicCreation && s.Chance(40)
		req.Topics = d.RandomSlice(s, 0, 3, func() kmsg.MetadataRequestTopic {
			topic := kmsg.MetadataRequestTopic{Topic: new(d.Mostly(s, a.randomName(), "__consumer_offsets", "__transaction_state"))}
			if byID && s.Chance(90) {
				topic.TopicID = d.Mostly(s, a.randomID(), [16]byte{})
				topic.Topic = d.Mostly(s, nil, topic.Topic)
			}
			return topic
		})
	}
	if req.AllowAutoTopicCreation && a.mayCollide(req.Topics) {
		return
	}
	resp := s.Send(req).(*kmsg.MetadataResponse)
	for _, topic := range resp.Topics {
		// Remember the ids of this sequence's topics, which may have been created automatically.
		isOwn := !topic.IsInternal && topic.Topic != nil && strings.HasPrefix(*topic.Topic, s.Name(""))
		if isOwn && topic.TopicID != [16]byte{} {
			a.ids = append(a.ids, topic.TopicID)
		}
		// Kafka creates the topic in the background. Wait for it, so that the next request finds both
		// brokers in the same state.
		if req.AllowAutoTopicCreation && topic.ErrorCode == kerr.UnknownTopicOrPartition.Code {
			s.Await(&kmsg.MetadataRequest{Version: 4, Topics: []kmsg.MetadataRequestTopic{{Topic: topic.Topic}}}, func(resp kmsg.Response) bool {
				return resp.(*kmsg.MetadataResponse).Topics[0].ErrorCode == 0
			})
			s.AwaitMetadata()
		}
	}
}

// mayCollide reports whether the topics include "c.d" or "c_d". Those names collide, so their
// automatic creation can fail without any response showing it.
func (a *topicAdmin) mayCollide(topics []kmsg.MetadataRequestTopic) bool {
	return slices.ContainsFunc(topics, func(t kmsg.MetadataRequestTopic) bool {
		return t.Topic != nil && strings.HasPrefix(*t.Topic, a.Name("c"))
	})
}

func (a *topicAdmin) describePartitions() {
	s := a.Sequence
	req := d.New[kmsg.DescribeTopicPartitionsRequest](s)
	req.Topics = d.RandomSlice(s, 0, 3, func() kmsg.DescribeTopicPartitionsRequestTopic {
		return kmsg.DescribeTopicPartitionsRequestTopic{Topic: d.Mostly(s, a.randomName(), "__consumer_offsets")}
	})
	if len(req.Topics) > 0 { // pages of all topics would depend on other sequences
		req.ResponsePartitionLimit = d.Pick[int32](s, 1, 2, 3, 5, 2000, 0, -1, math.MaxInt32)
		if s.Chance(40) {
			req.Cursor = &kmsg.DescribeTopicPartitionsRequestCursor{
				Topic:     d.Mostly(s, d.Pick(s, req.Topics...).Topic, a.randomName()),
				Partition: a.randomPartition(),
			}
		}
	}
	s.Send(req)
}

func (a *topicAdmin) elect() {
	s := a.Sequence
	req := d.New[kmsg.ElectLeadersRequest](s)
	// Type 0 is a preferred election and 1 an unclean one. The others are invalid.
	req.ElectionType = d.Mostly(s, d.Pick[int8](s, 0, 1), 2, -1)
	if s.Chance(90) {
		req.Topics = d.RandomSlice(s, 0, 2, func() kmsg.ElectLeadersRequestTopic {
			return kmsg.ElectLeadersRequestTopic{Topic: a.randomName(), Partitions: d.RandomSlice(s, 0, 3, a.randomPartition)}
		})
	}
	a.send(req)
}

func (a *topicAdmin) reassign() {
	s := a.Sequence
	req := d.New[kmsg.AlterPartitionAssignmentsRequest](s)
	req.AllowReplicationFactorChange = s.Chance(50)
	req.Topics = d.RandomSlice(s, 1, 2, func() kmsg.AlterPartitionAssignmentsRequestTopic {
		return kmsg.AlterPartitionAssignmentsRequestTopic{
			Topic: a.randomName(),
			Partitions: d.RandomSlice(s, 0, 2, func() kmsg.AlterPartitionAssignmentsRequestTopicPartition {
				return kmsg.AlterPartitionAssignmentsRequestTopicPartition{Partition: a.randomPartition(), Replicas: a.randomReplicas()}
			}),
		}
	})
	a.send(req)
}

func (a *topicAdmin) listReassignments() {
	s := a.Sequence
	req := d.New[kmsg.ListPartitionReassignmentsRequest](s)
	if s.Chance(70) {
		req.Topics = d.RandomSlice(s, 0, 2, func() kmsg.ListPartitionReassignmentsRequestTopic {
			return kmsg.ListPartitionReassignmentsRequestTopic{Topic: a.randomName(), Partitions: d.RandomSlice(s, 0, 3, a.randomPartition)}
		})
	}
	a.send(req)
}
