package group

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/internal/coordination"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

func init() {
	register((*Shard).offsetFetch, coordination.Routing[*kmsg.OffsetFetchRequest, *kmsg.OffsetFetchResponse]{
		Key: func(r *kmsg.OffsetFetchRequest) (string, error) {
			if r.Version < 8 {
				return r.Group, nil
			}
			return r.Groups[0].Group, nil
		},
		Split: func(r *kmsg.OffsetFetchRequest) []*kmsg.OffsetFetchRequest {
			if r.Version < 8 {
				return []*kmsg.OffsetFetchRequest{r}
			}
			return coordination.SplitBy(r, func(r *kmsg.OffsetFetchRequest) *[]kmsg.OffsetFetchRequestGroup { return &r.Groups })
		},
		Merge:    func(whole, part *kmsg.OffsetFetchResponse) { whole.Groups = append(whole.Groups, part.Groups...) },
		MapError: replaceError(wire.ErrCoordinatorNotAvailable, wire.ErrNotCoordinator),
	})
}

// offsetFetch says what groups have committed. That there is no such group is no error:
// it has committed nothing.
func (s *Shard) offsetFetch(c wire.Caller, _ *wire.Request, body *kmsg.OffsetFetchRequest, at Moment, out *Out) {
	resp := body.ResponseKind().(*kmsg.OffsetFetchResponse)
	if body.Version < 8 {
		out.reply(c, s.fetchOne(body, resp, at))
		return
	}
	resp.Groups = make([]kmsg.OffsetFetchResponseGroup, len(body.Groups))
	for i := range body.Groups {
		resp.Groups[i] = s.fetchOffsets(body, &body.Groups[i], at)
	}
	out.reply(c, resp)
}

// fetchOne answers a request of before groups could be asked about together (KIP-709).
func (s *Shard) fetchOne(body *kmsg.OffsetFetchRequest, resp *kmsg.OffsetFetchResponse, at Moment) *kmsg.OffsetFetchResponse {
	ask := kmsg.NewOffsetFetchRequestGroup()
	ask.Group = body.Group
	if body.Topics != nil {
		ask.Topics = make([]kmsg.OffsetFetchRequestGroupTopic, len(body.Topics))
		for i, t := range body.Topics {
			ask.Topics[i].Topic, ask.Topics[i].Partitions = t.Topic, t.Partitions
		}
	}
	// Nobody says who asks, so that the group has no reason to refuse.
	g := s.fetchOffsets(body, &ask, at)
	resp.Topics = make([]kmsg.OffsetFetchResponseTopic, len(g.Topics))
	for i, t := range g.Topics {
		resp.Topics[i].Topic = t.Topic
		resp.Topics[i].Partitions = make([]kmsg.OffsetFetchResponseTopicPartition, len(t.Partitions))
		for j, p := range t.Partitions {
			resp.Topics[i].Partitions[j] = kmsg.OffsetFetchResponseTopicPartition(p)
		}
	}
	return resp
}

// fetchOffsets answers for one group.
func (s *Shard) fetchOffsets(body *kmsg.OffsetFetchRequest, ask *kmsg.OffsetFetchRequestGroup, at Moment) kmsg.OffsetFetchResponseGroup {
	g := kmsg.NewOffsetFetchResponseGroup()
	g.Group = ask.Group
	o := s.offsets[ask.Group]
	if err := s.kindOf(ask.Group).mayFetch(ask.MemberID, ask.MemberEpoch, at); err != nil {
		g.ErrorCode = wire.Code(err)
		return g
	}
	if ask.Topics == nil {
		g.Topics = s.fetchAll(o, body.RequireStable)
		if at := s.expiry(ask.Group); at != never {
			wire.SetTag(&g.UnknownTags, wire.TagExpiry, int64(at))
		}
		return g
	}
	byID := body.Version >= 10
	g.Topics = make([]kmsg.OffsetFetchResponseGroupTopic, len(ask.Topics))
	for i := range ask.Topics {
		a, answer := &ask.Topics[i], &g.Topics[i]
		answer.Topic, answer.TopicID = a.Topic, a.TopicID
		answer.Partitions = make([]kmsg.OffsetFetchResponseGroupTopicPartition, len(a.Partitions))
		t, err := s.topicOf(byID, a.TopicID, a.Topic)
		for j, index := range a.Partitions {
			answer.Partitions[j] = fetchOffset(o, t, index, body.RequireStable)
			if byID && t == nil {
				answer.Partitions[j].ErrorCode = wire.Code(err)
			}
		}
	}
	return g
}

// fetchAll is everything that a group has committed of topics that exist.
func (s *Shard) fetchAll(o *offsets, stable bool) []kmsg.OffsetFetchResponseGroupTopic {
	topics := []kmsg.OffsetFetchResponseGroupTopic{}
	if o == nil {
		return topics
	}
	for i := range o.topics {
		t, ok := s.image.Topic(o.topics[i].name)
		if !ok {
			continue
		}
		if n := len(topics); n == 0 || topics[n-1].Topic != t.Name {
			topics = append(topics, kmsg.OffsetFetchResponseGroupTopic{Topic: t.Name, TopicID: t.ID})
		}
		answer := &topics[len(topics)-1]
		for j := range o.topics[i].partitions {
			if c := &o.topics[i].partitions[j]; c.of(t) {
				answer.Partitions = append(answer.Partitions, fetchOffset(o, t, c.index, stable))
			}
		}
	}
	return slices.DeleteFunc(topics, func(t kmsg.OffsetFetchResponseGroupTopic) bool { return len(t.Partitions) == 0 })
}

// fetchOffset answers for one partition of a topic, which is nil if it does not exist:
// offset -1 if nothing is committed of it.
func fetchOffset(o *offsets, t *metadata.Topic, index int32, stable bool) kmsg.OffsetFetchResponseGroupTopicPartition {
	p := kmsg.NewOffsetFetchResponseGroupTopicPartition()
	p.Partition, p.Offset, p.Metadata = index, -1, new(string)
	if t == nil {
		return p
	}
	if stable && o.isUnstable(t.Name, index) {
		p.ErrorCode = wire.Code(wire.ErrUnstableOffset)
		return p
	}
	if c := o.get(t.Name, index); c != nil && c.of(t) {
		p.Offset, p.LeaderEpoch = int64(c.offset), int32(c.epoch)
		metadata := c.metadata
		p.Metadata = &metadata
	}
	return p
}
