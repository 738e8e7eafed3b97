package console

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// This file asks the brokers for the offsets and sizes of partition logs.

// Timestamps with a special meaning in ListOffsets.
const (
	latestTimestamp        = -1
	earliestTimestamp      = -2
	earliestLocalTimestamp = -4
)

// Kafka's isolation levels.
const (
	readUncommitted int8 = 0
	readCommitted   int8 = 1
)

// partitionOffsets maps partitions of the request's image to an offset. A partition whose leader did not return
// one is absent.
type partitionOffsets map[*metadata.Partition]int64

func (r *request) topicName(id metadata.TopicID) string {
	t, _ := r.image.TopicByID(id)
	return t.Name
}

func (r *request) partition(topic string, index int32) (*metadata.Partition, bool) {
	t, ok := r.image.Topic(topic)
	if !ok {
		return nil, false
	}
	return r.image.Partition(t.ID, index)
}

// listOffsets asks the leaders for the offsets at a timestamp. Failures become warnings of the request. The
// partitions of a topic should be adjacent, so that they share one topic entry; duplicates are skipped.
func listOffsets(r *request, partitions []*metadata.Partition, timestamp int64, isolation int8) partitionOffsets {
	requests := map[metadata.NodeID]*kmsg.ListOffsetsRequest{}
	seen := map[*metadata.Partition]bool{}
	for _, p := range partitions {
		name := r.topicName(p.Topic)
		if p.Leader == metadata.NoNode {
			r.warn("topic %s has partitions without a leader", name)
			continue
		}
		if seen[p] {
			continue
		}
		seen[p] = true
		req := requests[p.Leader]
		if req == nil {
			req = kmsg.NewPtrListOffsetsRequest()
			req.IsolationLevel = isolation
			requests[p.Leader] = req
		}
		if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != name {
			req.Topics = append(req.Topics, kmsg.ListOffsetsRequestTopic{Topic: name})
		}
		entry := kmsg.NewListOffsetsRequestTopicPartition()
		t := &req.Topics[len(req.Topics)-1]
		entry.Partition = p.Index
		entry.Timestamp = timestamp
		t.Partitions = append(t.Partitions, entry)
	}

	result := partitionOffsets{}
	for node, resp := range sendAll[*kmsg.ListOffsetsResponse](r, requests) {
		for _, t := range resp.Topics {
			for _, entry := range t.Partitions {
				if err := kerr.ErrorForCode(entry.ErrorCode); err != nil {
					r.warn("node %d did not list offsets of topic %s: %v", node, t.Topic, err)
				} else if p, ok := r.partition(t.Topic, entry.Partition); ok {
					result[p] = entry.Offset
				}
			}
		}
	}
	return result
}

// logBounds returns the log start offsets and high watermarks.
func logBounds(r *request, partitions []*metadata.Partition) (starts, ends partitionOffsets) {
	return listOffsets(r, partitions, earliestTimestamp, readUncommitted), listOffsets(r, partitions, latestTimestamp, readUncommitted)
}

type replica struct {
	partition *metadata.Partition
	node      metadata.NodeID
}

// replicaSizes returns the size in bytes of each replica of the partitions, leaving out the future replicas
// of moves between directories. As with DescribeLogDirs, a caller without DESCRIBE on the cluster gets
// none.
func replicaSizes(r *request, partitions []*metadata.Partition) map[replica]int64 {
	if len(partitions) == 0 || r.caller.RequireCluster(opDescribe) != nil {
		return nil
	}
	var topics []kmsg.DescribeLogDirsRequestTopic
	for i, p := range partitions {
		if i == 0 || partitions[i-1].Topic != p.Topic {
			topics = append(topics, kmsg.DescribeLogDirsRequestTopic{Topic: r.topicName(p.Topic)})
		}
		t := &topics[len(topics)-1]
		t.Partitions = append(t.Partitions, p.Index)
	}

	sizes := map[replica]int64{}
	newRequest := func() kmsg.Request { return &kmsg.DescribeLogDirsRequest{Topics: topics} }
	for node, resp := range broadcast[*kmsg.DescribeLogDirsResponse](r, newRequest) {
		for _, dir := range resp.Dirs {
			for _, t := range dir.Topics {
				for _, entry := range t.Partitions {
					if p, ok := r.partition(t.Topic, entry.Partition); ok && !entry.IsFuture {
						sizes[replica{p, node}] = entry.Size
					}
				}
			}
		}
	}
	return sizes
}
