package group

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/internal/coordination"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

func init() {
	register((*Shard).offsetDelete, coordination.Routing[*kmsg.OffsetDeleteRequest, *kmsg.OffsetDeleteResponse]{
		Key: func(r *kmsg.OffsetDeleteRequest) (string, error) { return nonEmpty(r.Group) },
	})
}

// offsetDelete deletes what a group has committed of topics that none of its members
// subscribes to.
//
// Source: KIP-496.
func (s *Shard) offsetDelete(c wire.Caller, _ *wire.Request, body *kmsg.OffsetDeleteRequest, at Moment, out *Out) {
	resp := body.ResponseKind().(*kmsg.OffsetDeleteResponse)
	k := s.kindOf(body.Group)
	if err := mayDelete(k); err != nil {
		resp.ErrorCode = wire.Code(err)
		out.reply(c, resp)
		return
	}
	resp.Topics = make([]kmsg.OffsetDeleteResponseTopic, len(body.Topics))
	for i := range body.Topics {
		ask, answer := &body.Topics[i], &resp.Topics[i]
		answer.Topic = ask.Topic
		answer.Partitions = make([]kmsg.OffsetDeleteResponseTopicPartition, len(ask.Partitions))
		t, _ := s.image.Topic(ask.Topic)
		subscribed := k.subscribes(ask.Topic)
		for j, p := range ask.Partitions {
			answer.Partitions[j].Partition = p.Partition
			answer.Partitions[j].ErrorCode = wire.Code(s.deleteOffset(body.Group, t, p.Partition, subscribed, out))
		}
	}
	out.reply(c, resp)
}

// mayDelete reports why a group's offsets may not be deleted, whatever their topic.
func mayDelete(k kind) error {
	switch {
	case !k.exists():
		return wire.ErrGroupNotFound
	case k.hasMembers() && !k.tellsTopics():
		return wire.ErrNonEmptyGroup
	}
	return nil
}

// deleteOffset appends the tombstone of one partition's offset if there is any.
func (s *Shard) deleteOffset(group string, t *metadata.Topic, index int32, subscribed bool, out *Out) error {
	switch {
	case !validPartition(t, index):
		return metadata.ErrUnknownTopic
	case subscribed:
		return wire.ErrSubscribed
	}
	o := s.offsets[group]
	if o.get(t.Name, index) != nil || o.isUnstable(t.Name, index) {
		out.Records = append(out.Records, Record{Key: encodeOffsetKey(offsetOf{group, t.Name, index})})
	}
	return nil
}
