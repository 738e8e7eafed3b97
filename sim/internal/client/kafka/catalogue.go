package kafka

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// PartitionNumbering gives each partition of any topic a single number, so that a group member's assignment
// can be a plain list of numbers. Topics get positions in the order in which they are first seen. A
// partition's number is its topic's position times numbersPerTopic, plus its index.
//
// The first topic has position 0, so its numbers equal its partition indexes. Members may be assigned
// partitions of any topic, but fetch and commit only those of the first.
type PartitionNumbering struct {
	TopicName func(id [16]byte) string // "" for a deleted topic
	topicIDs  [][16]byte               // by position
}

// numbersPerTopic exceeds the partitions of any topic.
const numbersPerTopic = 1 << 16

// NewPartitionNumbering returns a numbering that knows only its first topic.
func NewPartitionNumbering(firstTopic [16]byte, topicName func(id [16]byte) string) *PartitionNumbering {
	return &PartitionNumbering{TopicName: topicName, topicIDs: [][16]byte{firstTopic}}
}

// Number returns the number of a partition.
func (pn *PartitionNumbering) Number(topic [16]byte, index int32) int32 {
	position := slices.Index(pn.topicIDs, topic)
	if position < 0 {
		position = len(pn.topicIDs)
		pn.topicIDs = append(pn.topicIDs, topic)
	}
	return int32(position)*numbersPerTopic + index
}

// HeartbeatTopics converts sorted numbers to the owned partitions of a heartbeat.
func (pn *PartitionNumbering) HeartbeatTopics(numbers []int32) []kmsg.ConsumerGroupHeartbeatRequestTopic {
	topics := []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	for _, n := range numbers {
		id := pn.topicIDs[n/numbersPerTopic]
		if len(topics) == 0 || topics[len(topics)-1].TopicID != id {
			topics = append(topics, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: id})
		}
		last := &topics[len(topics)-1]
		last.Partitions = append(last.Partitions, n%numbersPerTopic)
	}
	return topics
}

// OfFirstTopic returns those of the sorted numbers that belong to the first topic.
func OfFirstTopic(numbers []int32) []int32 {
	n, _ := slices.BinarySearch(numbers, numbersPerTopic)
	return numbers[:n]
}
