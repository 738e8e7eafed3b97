package sharestate

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// Topic is the internal topic that holds the state of share partitions.
//
// A FindCoordinator request with key type 2 creates it, and a node may send that request to itself. The
// group coordinator does so before it initializes a share partition. No other caller needs to: without
// the topic, no share partition has state.
const Topic = metadata.ShareGroupState

// Key identifies a share partition: one partition of a topic, as one share group consumes it.
type Key struct {
	Group     string
	TopicID   metadata.TopicID
	Partition int32
}

// String returns the coordinator key, as FindCoordinator takes it.
func (k Key) String() string {
	return k.Group + ":" + k.TopicID.String() + ":" + strconv.Itoa(int(k.Partition))
}

// ParseKey is the inverse of Key.String. It splits at the last two colons, since the group id may contain
// others.
func ParseKey(text string) (Key, error) {
	rest, partitionText := cutLastField(text)
	group, topicText := cutLastField(rest)
	partition, partitionErr := strconv.ParseUint(partitionText, 10, 31)
	topic, topicErr := base64.RawURLEncoding.DecodeString(topicText)
	if strings.TrimSpace(group) == "" || partitionErr != nil || topicErr != nil || len(topic) != len(metadata.TopicID{}) {
		return Key{}, fmt.Errorf("%w: share coordinator key %.100q, want group:topicId:partition", metadata.ErrInvalidRequest, text)
	}
	return Key{group, metadata.TopicID(topic), int32(partition)}, nil
}

func cutLastField(text string) (rest, field string) {
	i := strings.LastIndexByte(text, ':')
	return text[:max(i, 0)], text[i+1:]
}

func compareKeys(a, b Key) int {
	return cmp.Or(cmp.Compare(a.Group, b.Group), slices.Compare(a.TopicID[:], b.TopicID[:]), cmp.Compare(a.Partition, b.Partition))
}

// StatePartition returns the partition of Topic that holds k, given that topic's partition count.
func (k Key) StatePartition(partitions int32) int32 {
	return metadata.GroupPartition(k.String(), partitions)
}

// Coordinator returns the share coordinator of k, which is the leader of its partition of Topic. It returns
// metadata.NoNode if the topic does not exist or the partition has no leader.
func (k Key) Coordinator(image metadata.Image) metadata.NodeID {
	if t, ok := image.Topic(Topic); ok {
		if p, ok := image.Partition(t.ID, k.StatePartition(t.Partitions)); ok {
			return p.Leader
		}
	}
	return metadata.NoNode
}
