package offsets

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/coordinator/coordination"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

func init() {
	shard.Register((*Store).offsetDelete, coordination.Routing[*kmsg.OffsetDeleteRequest, *kmsg.OffsetDeleteResponse]{
		Key: func(r *kmsg.OffsetDeleteRequest) (string, error) { return shard.RequireGroupID(r.Group) },
	})
}

// offsetDelete deletes a group's offsets, except those of topics that a member subscribes to.
//
// Source: KIP-496.
func (s *Store) offsetDelete(c wire.Caller, _ *wire.Request, body *kmsg.OffsetDeleteRequest, at shard.EventTime, out *shard.Output) {
	resp := body.ResponseKind().(*kmsg.OffsetDeleteResponse)
	g := s.shard.LookupOrSimple(body.Group)
	if err := validateOffsetDelete(g); err != nil {
		resp.ErrorCode = wire.Code(err)
		out.Reply(c, resp)
		return
	}
	resp.Topics = make([]kmsg.OffsetDeleteResponseTopic, len(body.Topics))
	for i := range body.Topics {
		req, result := &body.Topics[i], &resp.Topics[i]
		result.Topic = req.Topic
		result.Partitions = make([]kmsg.OffsetDeleteResponseTopicPartition, len(req.Partitions))
		t, _ := s.shard.Image.Topic(req.Topic)
		subscribed := g.Subscribes(req.Topic)
		for j, p := range req.Partitions {
			result.Partitions[j].Partition = p.Partition
			err := s.deleteOffset(body.Group, t, p.Partition, subscribed, out)
			result.Partitions[j].ErrorCode = wire.Code(err)
		}
	}
	out.Reply(c, resp)
}

func validateOffsetDelete(g shard.Group) error {
	switch {
	case g == shard.SimpleGroup{Exists: false}:
		return wire.ErrGroupNotFound
	case g.Summary().TypeName == shard.TypeShare:
		return wire.ErrGroupNotFound
	// The members are not consumers, so the coordinator cannot tell which topics they use.
	case g.HasMembers() && !g.UsesConsumerProtocol():
		return wire.ErrNonEmptyGroup
	}
	return nil
}

// deleteOffset appends the tombstone of one partition's offset, if it has a committed offset or one that is
// pending in a transaction. t is nil for an unknown topic.
func (s *Store) deleteOffset(group string, t *metadata.Topic, index int32, subscribed bool, out *shard.Output) error {
	switch {
	case !shard.ValidPartition(t, index):
		return metadata.ErrUnknownTopic
	case subscribed:
		return wire.ErrSubscribed
	}
	offsets := s.byGroup[group]
	if offsets.get(t.Name, index) != nil || offsets.hasPendingOffset(t.Name, index) {
		out.Records = append(out.Records, shard.Record{Key: encodeOffsetKey(offsetKey{group, t.Name, index})})
	}
	return nil
}
