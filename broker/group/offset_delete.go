package group

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/internal/coordinators/coordination"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

func init() {
	register((*Shard).offsetDelete, coordination.Routing[*kmsg.OffsetDeleteRequest, *kmsg.OffsetDeleteResponse]{
		Key: func(r *kmsg.OffsetDeleteRequest) (string, error) { return requireGroupID(r.Group) },
	})
}

// offsetDelete deletes a group's offsets, except those of topics that a member subscribes to.
//
// Source: KIP-496.
func (s *Shard) offsetDelete(c wire.Caller, _ *wire.Request, body *kmsg.OffsetDeleteRequest, at Moment, out *Out) {
	resp := body.ResponseKind().(*kmsg.OffsetDeleteResponse)
	g := s.lookupOrSimple(body.Group)
	if err := validateOffsetDelete(g); err != nil {
		resp.ErrorCode = wire.Code(err)
		out.reply(c, resp)
		return
	}
	resp.Topics = make([]kmsg.OffsetDeleteResponseTopic, len(body.Topics))
	for i := range body.Topics {
		req, result := &body.Topics[i], &resp.Topics[i]
		result.Topic = req.Topic
		result.Partitions = make([]kmsg.OffsetDeleteResponseTopicPartition, len(req.Partitions))
		t, _ := s.image.Topic(req.Topic)
		subscribed := g.subscribes(req.Topic)
		for j, p := range req.Partitions {
			result.Partitions[j].Partition = p.Partition
			err := s.deleteOffset(body.Group, t, p.Partition, subscribed, out)
			result.Partitions[j].ErrorCode = wire.Code(err)
		}
	}
	out.reply(c, resp)
}

// validateOffsetDelete makes the checks that apply to the whole group.
func validateOffsetDelete(g anyGroup) error {
	switch {
	// A simpleGroup stands for an id without a group, which exists only if it has offsets.
	case g == simpleGroup{exists: false}:
		return wire.ErrGroupNotFound
	case g.summary().typeName == typeShare:
		return wire.ErrGroupNotFound
	// The members are not consumers, so the coordinator cannot tell which topics they use.
	case g.hasMembers() && !g.usesConsumerProtocol():
		return wire.ErrNonEmptyGroup
	}
	return nil
}

// deleteOffset appends the tombstone of one partition's offset, if it has a committed offset or one that is
// pending in a transaction. t is nil for an unknown topic.
func (s *Shard) deleteOffset(group string, t *metadata.Topic, index int32, subscribed bool, out *Out) error {
	switch {
	case !validPartition(t, index):
		return metadata.ErrUnknownTopic
	case subscribed:
		return wire.ErrSubscribed
	}
	offsets := s.offsets[group]
	if offsets.get(t.Name, index) != nil || offsets.hasPendingOffset(t.Name, index) {
		out.Records = append(out.Records, Record{Key: encodeOffsetKey(offsetKey{group, t.Name, index})})
	}
	return nil
}
