package share

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/coordinator/coordination"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/coordinator/sharestate"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/broker/wire/api"
)

// DescribeShareGroupOffsets (key 90) reads the start offsets of share partitions from their share coordinators.
//
//   - A null topic list asks for all initialized partitions: those in which the group is known to have state.
//   - An unknown group, topic or partition is no error. Like a partition that was never fetched, it has offset -1.
//   - The lag is the number of offsets from the start offset to the high watermark that are not finished. It is
//     -1 if the partition's leader does not report its high watermark.
//
// Version 1 adds the lag (KIP-1226).

type (
	describeOffsetsRequest  = kmsg.DescribeShareGroupOffsetsRequest
	describeOffsetsResponse = kmsg.DescribeShareGroupOffsetsResponse
)

func init() {
	shard.Register((*Groups).describeShareGroupOffsets, coordination.Routing[*describeOffsetsRequest, *describeOffsetsResponse]{
		Key: func(r *describeOffsetsRequest) (string, error) { return r.Groups[0].GroupID, nil },
		Split: func(r *describeOffsetsRequest) []*describeOffsetsRequest {
			return coordination.SplitBy(r, func(r *describeOffsetsRequest) *[]kmsg.DescribeShareGroupOffsetsRequestGroup { return &r.Groups })
		},
		Merge: func(whole, part *describeOffsetsResponse) { whole.Groups = append(whole.Groups, part.Groups...) },
	})
}

// offsetsQuery is a DescribeShareGroupOffsets request for one group. It first reads the summary of each share
// partition: its start offset, and how many offsets from there on are finished (DeliveryCompleteCount, or -1 if
// unknown). It then reads the high watermarks of the partitions that have a start offset.
type offsetsQuery struct {
	*adminRequest
	resp           *describeOffsetsResponse
	summaries      stateResults // from the share coordinators
	highWatermarks map[sharestate.Key]int64
	pendingCalls   int // the ListOffsets requests in flight
}

func (gs *Groups) describeShareGroupOffsets(c wire.Caller, _ *wire.Request, body *describeOffsetsRequest, at shard.EventTime, out *shard.Output) {
	requested := &body.Groups[0]
	q := &offsetsQuery{
		adminRequest:   gs.newAdminRequest(c, requested.GroupID, body, at),
		highWatermarks: map[sharestate.Key]int64{},
	}
	q.resp = &describeOffsetsResponse{Version: body.Version, Groups: []kmsg.DescribeShareGroupOffsetsResponseGroup{{GroupID: q.group}}}
	keys := q.listPartitions(requested.Topics)
	call := &stateCall{groups: gs, group: q.group, keys: keys, request: sharestate.SummaryRequest}
	call.done = func(summaries stateResults, _ shard.EventTime, out *shard.Output) {
		q.summaries = summaries
		if q.resp.Version >= 1 {
			q.readHighWatermarks(keys, out)
		}
		q.respondIfComplete(out)
	}
	call.start(at, out)
}

// listPartitions adds the requested partitions to the response, without offsets. It returns those that may
// have state.
func (q *offsetsQuery) listPartitions(requested []kmsg.DescribeShareGroupOffsetsRequestGroupTopic) (keys []sharestate.Key) {
	image := q.groups.shard.Image
	var topics topicStates
	if g := q.groups.ByID[q.group]; g != nil {
		topics = g.topics
	}
	if requested == nil {
		for _, id := range topics.ids() {
			if t, exists := image.LiveTopicByID(id); exists && len(topics[id].initialized) > 0 {
				requested = append(requested, kmsg.DescribeShareGroupOffsetsRequestGroupTopic{
					Topic:      t.Name,
					Partitions: topics[id].initialized,
				})
			}
		}
	}
	seen := map[sharestate.Key]bool{}
	for _, named := range requested {
		result := kmsg.DescribeShareGroupOffsetsResponseGroupTopic{Topic: named.Topic}
		t, exists := image.Topic(named.Topic)
		if exists {
			result.TopicID = t.ID
		}
		topic, listed := topics[result.TopicID]
		for _, index := range named.Partitions {
			result.Partitions = append(result.Partitions, kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition{
				Partition: index, StartOffset: -1, Lag: -1,
			})
			k := sharestate.Key{Group: q.group, TopicID: result.TopicID, Partition: index}
			mayHaveState := listed && !topic.deleting && shard.ValidPartition(t, index)
			if mayHaveState && !seen[k] {
				seen[k] = true
				keys = append(keys, k)
			}
		}
		q.resp.Groups[0].Topics = append(q.resp.Groups[0].Topics, result)
	}
	return keys
}

// readHighWatermarks sends one ListOffsets to each leader of a partition that has a start offset.
func (q *offsetsQuery) readHighWatermarks(keys []sharestate.Key, out *shard.Output) {
	const consumerReplicaID, latestTimestamp = -1, -1
	image := q.groups.shard.Image
	requests := map[metadata.NodeID]*kmsg.ListOffsetsRequest{}
	for _, k := range keys {
		p, exists := image.Partition(k.TopicID, k.Partition)
		hasLeader := exists && p.Leader != metadata.NoNode
		summary := q.summaries[k]
		hasStartOffset := summary.Err == nil && summary.StartOffset >= 0
		if !hasLeader || !hasStartOffset {
			continue
		}
		req := requests[p.Leader]
		if req == nil {
			req = &kmsg.ListOffsetsRequest{Version: api.Lookup(kmsg.ListOffsets.Int16()).Peer.Version, ReplicaID: consumerReplicaID}
			requests[p.Leader] = req
		}
		t, _ := image.TopicByID(k.TopicID)
		latest := kmsg.ListOffsetsRequestTopicPartition{Partition: k.Partition, CurrentLeaderEpoch: -1, Timestamp: latestTimestamp}
		req.Topics = append(req.Topics, kmsg.ListOffsetsRequestTopic{
			Topic:      t.Name,
			Partitions: []kmsg.ListOffsetsRequestTopicPartition{latest},
		})
	}
	for _, leader := range slices.Sorted(maps.Keys(requests)) {
		q.pendingCalls++
		out.Call(leader, requests[leader], q.handleHighWatermarks)
	}
}

// handleHighWatermarks takes one leader's ListOffsets response. A failure only leaves the lag unknown.
func (q *offsetsQuery) handleHighWatermarks(resp kmsg.Response, _ error, _ shard.EventTime, out *shard.Output) {
	if list, ok := resp.(*kmsg.ListOffsetsResponse); ok {
		for _, named := range list.Topics {
			t, exists := q.groups.shard.Image.Topic(named.Topic)
			for _, p := range named.Partitions {
				if exists && p.ErrorCode == wire.CodeNone {
					q.highWatermarks[sharestate.Key{Group: q.group, TopicID: t.ID, Partition: p.Partition}] = p.Offset
				}
			}
		}
	}
	q.pendingCalls--
	q.respondIfComplete(out)
}

// respondIfComplete fills in the offsets and lags and responds, unless a ListOffsets is still in flight.
func (q *offsetsQuery) respondIfComplete(out *shard.Output) {
	if q.pendingCalls > 0 {
		return
	}
	for _, t := range q.resp.Groups[0].Topics {
		for i := range t.Partitions {
			p := &t.Partitions[i]
			k := sharestate.Key{Group: q.group, TopicID: t.TopicID, Partition: p.Partition}
			summary, ok := q.summaries[k]
			p.ErrorCode, p.ErrorMessage = wire.Code(summary.Err), wire.Message(summary.Err)
			if !ok || summary.Err != nil {
				continue
			}
			p.StartOffset, p.LeaderEpoch = int64(summary.StartOffset), int32(summary.LeaderEpoch)
			if end, ok := q.highWatermarks[k]; ok && summary.DeliveryCompleteCount >= 0 {
				p.Lag = max(end-p.StartOffset-int64(summary.DeliveryCompleteCount), 0)
			}
		}
	}
	q.respond(q.resp, nil, out)
}
