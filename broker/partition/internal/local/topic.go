package local

import (
	"strconv"
	"strings"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
)

// Topic is a topic with its local replicas.
type Topic struct {
	ID         metadata.TopicID
	Name       string
	Config     metadata.TopicConfig
	Partitions []*Partition // by index; nil where this node has no replica
	OpenCount  int          // how many are not nil
	Traffic    telemetry.Traffic

	// The partitions that leader.replication.throttled.replicas and its follower counterpart list for this
	// broker.
	LeaderThrottled, FollowerThrottled ThrottledSet
	InTrash                            bool // hidden from clients
}

// ClientName returns the name under which a request in progress has found the topic.
func (tp *Topic) ClientName() string {
	if tp.InTrash {
		return metadata.OriginalName(tp.Name)
	}
	return tp.Name
}

// ThrottledSet is the partitions of a topic that are throttled on this broker.
type ThrottledSet struct {
	all     bool
	indexes map[int32]bool
}

// Has reports whether a partition is throttled.
func (s ThrottledSet) Has(index int32) bool { return s.all || s.indexes[index] }

// parseThrottled reads a validated list of partition:broker pairs, or "*" for all. It keeps the partitions
// whose broker is self.
func parseThrottled(list string, self metadata.NodeID) ThrottledSet {
	if list == "" || list == "*" {
		return ThrottledSet{all: list == "*"}
	}
	s := ThrottledSet{indexes: map[int32]bool{}}
	for pair := range strings.SplitSeq(list, ",") {
		partition, broker, _ := strings.Cut(strings.TrimSpace(pair), ":")
		index, _ := strconv.Atoi(partition)
		if node, _ := strconv.Atoi(broker); node == int(self) {
			s.indexes[int32(index)] = true
		}
	}
	return s
}

// ParseThrottles must follow each change of Config.
func (tp *Topic) ParseThrottles(self metadata.NodeID) {
	tp.LeaderThrottled = parseThrottled(tp.Config.LeaderThrottledReplicas, self)
	tp.FollowerThrottled = parseThrottled(tp.Config.FollowerThrottledReplicas, self)
}
