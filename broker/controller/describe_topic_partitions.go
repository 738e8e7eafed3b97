package controller

import (
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// DescribeTopicPartitions
//
// Behavior:
//   - Topics are sorted by name and deduplicated, whatever the order of the request
//     (KIP-966). An empty list means all topics.
//   - The page size, in partitions, is the lower of max.request.partition.size.limit
//     and the request's limit, but at least one. If more remain, NextCursor points
//     at the next page.
//   - If the cursor's topic is not among the requested ones, or its partition is
//     negative, every requested topic gets INVALID_REQUEST.
//   - Partitions include their eligible leader replicas (ELR) and last known ELR.
//     Offline replicas are reported as in Metadata.

func init() { handleView((*View).DescribeTopicPartitions) }

// DescribeTopicPartitions handles a DescribeTopicPartitions request.
func (v *View) DescribeTopicPartitions(req *kmsg.DescribeTopicPartitionsRequest) *kmsg.DescribeTopicPartitionsResponse {
	resp := kmsg.NewPtrDescribeTopicPartitionsResponse()
	resp.Version = req.Version
	resp.Topics = []kmsg.DescribeTopicPartitionsResponseTopic{}
	names, firstPartition, err := v.topicsFromCursor(req)
	if err != nil {
		for i := range req.Topics {
			resp.Topics = append(resp.Topics, topicErrorEntry(req.Topics[i].Topic, err))
		}
		return resp
	}
	// remaining is how many more partitions fit on the page. firstPartition is where to start in the current
	// topic, which is 0 except in the cursor's topic.
	remaining := max(1, min(int32(v.Config.Int("max.request.partition.size.limit")), req.ResponsePartitionLimit))
	for _, name := range names {
		if remaining == 0 {
			resp.NextCursor = newCursor(name, 0)
			break
		}
		t, err := v.findTopic(metadataKey{byName: true, name: name})
		if err != nil {
			missing := topicErrorEntry(name, err)
			missing.IsInternal, missing.AuthorizedOperations = metadata.IsInternal(name), topicOperations
			resp.Topics = append(resp.Topics, missing)
			firstPartition = 0 // the cursor's topic may have been deleted since the previous page
			continue
		}
		entry := v.describeTopic(t, firstPartition, remaining)
		resp.Topics = append(resp.Topics, entry)
		n := int32(len(entry.Partitions))
		remaining -= n
		if next := firstPartition + n; next < t.Partitions {
			resp.NextCursor = newCursor(name, next)
			break
		}
		firstPartition = 0
	}
	return resp
}

// topicsFromCursor returns the sorted names of the requested topics, starting at the cursor,
// and the partition at which to start in the first of them.
func (v *View) topicsFromCursor(req *kmsg.DescribeTopicPartitionsRequest) (names []string, firstPartition int32, err error) {
	allTopics := len(req.Topics) == 0
	if allTopics {
		for t := range v.Image.Topics() {
			names = append(names, t.Name)
		}
	} else {
		for i := range req.Topics {
			names = append(names, req.Topics[i].Topic)
		}
		slices.Sort(names)
		names = slices.Compact(names)
	}
	c := req.Cursor
	if c == nil {
		return names, 0, nil
	}
	i, found := slices.BinarySearchFunc(names, c.Topic, strings.Compare)
	switch {
	case c.Partition < 0:
		return nil, 0, fmt.Errorf("%w: the cursor is at partition %d", metadata.ErrInvalidRequest, c.Partition)
	case !found && !allTopics:
		return nil, 0, fmt.Errorf("%w: the cursor is at %q, which is not among the requested topics", metadata.ErrInvalidRequest, c.Topic)
	case found:
		firstPartition = c.Partition
	}
	return names[i:], firstPartition, nil
}

// describeTopic describes at most limit partitions of a topic.
func (v *View) describeTopic(t *metadata.Topic, firstPartition, limit int32) kmsg.DescribeTopicPartitionsResponseTopic {
	entry := kmsg.NewDescribeTopicPartitionsResponseTopic()
	entry.Topic, entry.TopicID, entry.IsInternal = &t.Name, t.ID, metadata.IsInternal(t.Name)
	entry.AuthorizedOperations = topicOperations // the bit set of all operations on a topic
	entry.Partitions = []kmsg.DescribeTopicPartitionsResponseTopicPartition{}
	for index := firstPartition; index < t.Partitions && index-firstPartition < limit; index++ {
		p, _ := v.Image.Partition(t.ID, index)
		partition := kmsg.NewDescribeTopicPartitionsResponseTopicPartition()
		partition.Partition = index
		partition.LeaderID, partition.LeaderEpoch = int32(v.listedLeader(p)), int32(p.LeaderEpoch)
		partition.Replicas, partition.ISR = toInt32s(p.Replicas), toInt32s(p.ISR)
		partition.EligibleLeaderReplicas, partition.LastKnownELR = toInt32s(p.ELR), toInt32s(p.LastKnownELR)
		partition.OfflineReplicas = toInt32s(v.offlineReplicas(p))
		entry.Partitions = append(entry.Partitions, partition)
	}
	return entry
}

// topicErrorEntry returns the response entry of a topic that has an error.
func topicErrorEntry(name string, err error) kmsg.DescribeTopicPartitionsResponseTopic {
	entry := kmsg.NewDescribeTopicPartitionsResponseTopic()
	entry.ErrorCode, entry.Topic = wire.Code(err), &name
	entry.Partitions = []kmsg.DescribeTopicPartitionsResponseTopicPartition{}
	return entry
}

func newCursor(topic string, partition int32) *kmsg.DescribeTopicPartitionsResponseNextCursor {
	c := kmsg.NewDescribeTopicPartitionsResponseNextCursor()
	c.Topic, c.Partition = topic, partition
	return &c
}
