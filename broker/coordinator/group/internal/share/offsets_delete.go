package share

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/coordinator/coordination"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/partset"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/coordinator/sharestate"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// DeleteShareGroupOffsets (key 92) deletes a share group's state of whole topics.
//
//   - The group must exist and have no members, and no pending dead letters in the topics.
//   - A topic that does not exist, or of which the group has no state, is UNKNOWN_TOPIC_OR_PARTITION.
//   - After COORDINATOR_NOT_AVAILABLE, a deletion that has begun is completed in the background.

func init() {
	shard.Register((*Groups).deleteShareGroupOffsets, coordination.Routing[*kmsg.DeleteShareGroupOffsetsRequest, *kmsg.DeleteShareGroupOffsetsResponse]{
		Key: func(r *kmsg.DeleteShareGroupOffsetsRequest) (string, error) { return shard.RequireGroupID(r.GroupID) },
	})
}

func (gs *Groups) deleteShareGroupOffsets(c wire.Caller, _ *wire.Request, body *kmsg.DeleteShareGroupOffsetsRequest, at shard.EventTime, out *shard.Output) {
	r := gs.newAdminRequest(c, body.GroupID, body, at)
	r.discards = func(g *group) []sharestate.Key {
		named := map[metadata.TopicID]bool{}
		for _, t := range body.Topics {
			if id, err := g.topicWithState(t.Topic); err == nil {
				named[id] = true
			}
		}
		return g.partitionsOf(g.topics.idsWhere(func(id metadata.TopicID, _ topicState) bool { return named[id] })...)
	}
	r.submit(func(_ shard.EventTime, out *shard.Output) error {
		g, err := r.emptyGroup()
		if err != nil {
			return err
		}
		resp := &kmsg.DeleteShareGroupOffsetsResponse{Version: body.Version}
		var ids []metadata.TopicID
		for _, requested := range body.Topics {
			id, err := g.topicWithState(requested.Topic)
			if err == nil {
				ids = append(ids, id)
			}
			resp.Topics = append(resp.Topics, kmsg.DeleteShareGroupOffsetsResponseTopic{
				Topic: requested.Topic, TopicID: id, ErrorCode: wire.Code(err), ErrorMessage: wire.Message(err),
			})
		}
		if len(ids) == 0 {
			r.finish(resp, nil, out)
			return nil
		}
		slices.SortStableFunc(ids, partset.CompareTopics)
		g.deleteState(slices.Compact(ids), func(err error, _ shard.EventTime, out *shard.Output) { r.finish(resp, err, out) }, out)
		return nil
	}, at, out)
}

// topicWithState returns the id of a topic, or an error unless the group may have state of it.
func (g *group) topicWithState(name string) (metadata.TopicID, error) {
	t, ok := g.Shard.Image.Topic(name)
	if !ok {
		return metadata.TopicID{}, metadata.ErrUnknownTopic
	}
	if _, ok := g.topics[t.ID]; !ok {
		return metadata.TopicID{}, fmt.Errorf("%w: the group has no offsets of the topic", metadata.ErrUnknownTopic)
	}
	return t.ID, nil
}
