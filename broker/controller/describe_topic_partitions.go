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
	names, from, err := v.topicsFromCursor(req)
	if err != nil {
		for i := range req.Topics {
			resp.Topics = append(resp.Topics, undescribed(req.Topics[i].Topic, err))
		}
		return resp
	}
	// remaining is how many more partitions fit on the page. from is the first partition to describe in the
	// current topic, which is 0 except in the cursor's topic.
	remaining := max(1, min(int32(v.Config.Int("max.request.partition.size.limit")), req.ResponsePartitionLimit))
	for _, name := range names {
		if remaining == 0 {
			resp.NextCursor = cursor(name, 0)
			break
		}
		t, err := v.findTopic(metadataKey{byName: true, name: name})
		if err != nil {
			missing := undescribed(name, err)
			missing.IsInternal, missing.AuthorizedOperations = metadata.IsInternal(name), topicOperations
			resp.Topics = append(resp.Topics, missing)
			from = 0 // the cursor's topic may have been deleted since the previous page
			continue
		}
		dt := v.describeTopic(t, from, remaining)
		resp.Topics = append(resp.Topics, dt)
		n := int32(len(dt.Partitions))
		remaining -= n
		if next := from + n; next < t.Partitions {
			resp.NextCursor = cursor(name, next)
			break
		}
		from = 0
	}
	return resp
}

// topicsFromCursor returns the sorted names of the requested topics, starting at the cursor,
// and the partition at which to start in the first of them.
func (v *View) topicsFromCursor(req *kmsg.DescribeTopicPartitionsRequest) (names []string, from int32, err error) {
	all := len(req.Topics) == 0
	if all {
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
	case !found && !all:
		return nil, 0, fmt.Errorf("%w: the cursor is at %q, which is not among the requested topics", metadata.ErrInvalidRequest, c.Topic)
	case found:
		from = c.Partition
	}
	return names[i:], from, nil
}

// describeTopic describes at most limit partitions of a topic.
func (v *View) describeTopic(t *metadata.Topic, from, limit int32) kmsg.DescribeTopicPartitionsResponseTopic {
	dt := kmsg.NewDescribeTopicPartitionsResponseTopic()
	dt.Topic, dt.TopicID, dt.IsInternal = &t.Name, t.ID, metadata.IsInternal(t.Name)
	dt.AuthorizedOperations = topicOperations
	dt.Partitions = []kmsg.DescribeTopicPartitionsResponseTopicPartition{}
	for index := from; index < t.Partitions && index-from < limit; index++ {
		p, _ := v.Image.Partition(t.ID, index)
		dp := kmsg.NewDescribeTopicPartitionsResponseTopicPartition()
		dp.Partition = index
		dp.LeaderID, dp.LeaderEpoch = int32(v.leader(p)), int32(p.LeaderEpoch)
		dp.Replicas, dp.ISR = nodes(p.Replicas), nodes(p.ISR)
		dp.EligibleLeaderReplicas, dp.LastKnownELR = nodes(p.ELR), nodes(p.LastKnownELR)
		dp.OfflineReplicas = nodes(v.offline(p))
		dt.Partitions = append(dt.Partitions, dp)
	}
	return dt
}

// undescribed returns the response entry of a topic that has an error.
func undescribed(name string, err error) kmsg.DescribeTopicPartitionsResponseTopic {
	dt := kmsg.NewDescribeTopicPartitionsResponseTopic()
	dt.ErrorCode, dt.Topic = wire.Code(err), &name
	dt.Partitions = []kmsg.DescribeTopicPartitionsResponseTopicPartition{}
	return dt
}

func cursor(topic string, partition int32) *kmsg.DescribeTopicPartitionsResponseNextCursor {
	c := kmsg.NewDescribeTopicPartitionsResponseNextCursor()
	c.Topic, c.Partition = topic, partition
	return &c
}
