package kafka

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Catalogue gives each partition of any topic a single number, so that a group member's assignment can be a
// plain list of numbers. Topics get positions in the order in which they are first seen. A partition's
// number is its topic's position times numbersPerTopic, plus its index.
//
// The first topic has position 0, so its numbers equal its partition indexes. Members may be assigned
// partitions of any topic, but fetch and commit only those of the first.
type Catalogue struct {
	TopicName func(id [16]byte) string // "" for a deleted topic
	topics    [][16]byte               // topic ids, by position
}

// numbersPerTopic exceeds the partitions of any topic.
const numbersPerTopic = 1 << 16

// NewCatalogue returns a catalogue with its first topic. name resolves topic ids.
func NewCatalogue(first [16]byte, name func(id [16]byte) string) *Catalogue {
	return &Catalogue{name, [][16]byte{first}}
}

// Number returns the number of a partition.
func (c *Catalogue) Number(topic [16]byte, index int32) int32 {
	i := slices.Index(c.topics, topic)
	if i < 0 {
		i = len(c.topics)
		c.topics = append(c.topics, topic)
	}
	return int32(i)*numbersPerTopic + index
}

// HeartbeatTopics converts sorted numbers to the owned partitions of a heartbeat.
func (c *Catalogue) HeartbeatTopics(numbers []int32) []kmsg.ConsumerGroupHeartbeatRequestTopic {
	topics := []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	for _, n := range numbers {
		id := c.topics[n/numbersPerTopic]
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
