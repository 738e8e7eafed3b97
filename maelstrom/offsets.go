package maelstrom

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// progress is how far the clients of this node have come. A consumer group keeps
// it, of which the node is the only member. Others have groups of their own, and
// what counts is the greatest offset in any of them.
//
// In a group what was committed last counts. So that this is never an old commit
// that comes late, a node that does not know what became of one joins again: who
// it was before is fenced then (KIP-345).
//
// Offsets are Kafka's, by topic: of the record that comes next.
type progress struct {
	turn chan struct{} // holds one token: whoever has put it in may use seat
	seat *seat         // nil before the node has joined
}

// seat is what a member of a group has to know.
type seat struct {
	coordinator metadata.NodeID
	member      string
	generation  int32
	committed   map[string]int64 // all that is, since nobody else commits
}

// groupOf is the group of a node's clients.
func groupOf(node string) string { return "clients-of-" + node }

// raise takes note of offsets up to which somebody has come.
func raise(known, offsets map[string]int64) {
	for topic, offset := range offsets {
		known[topic] = max(known[topic], offset)
	}
}

// commit makes durable that a client has processed messages up to some offsets. It
// is never sure that a commit was refused.
func (s *service) commit(ctx context.Context, offsets map[string]int64) error {
	next := map[string]int64{}
	for key, offset := range offsets {
		next[topicOf(key)] = offset + 1
	}
	for {
		err := s.commitOnce(ctx, next)
		if err == nil {
			return nil
		}
		if !wait(ctx) {
			return fmt.Errorf("%w: commit: %v", errUnknown, err)
		}
	}
}

func (s *service) commitOnce(ctx context.Context, offsets map[string]int64) error {
	p := &s.progress
	select {
	case p.turn <- struct{}{}:
		defer func() { <-p.turn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	// Giving up with the client would force another join, which on a slow network takes
	// longer than the next client waits.
	if deadline, ok := ctx.Deadline(); ok && s.slack > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(context.WithoutCancel(ctx), deadline.Add(2*s.slack))
		defer cancel()
	}
	if p.seat == nil {
		seat, err := s.join(ctx)
		if err != nil {
			return err
		}
		p.seat = seat
	}
	news := maps.Clone(offsets)
	maps.DeleteFunc(news, func(topic string, offset int64) bool { return offset <= p.seat.committed[topic] })
	if len(news) == 0 {
		return nil
	}
	if err := s.commitAs(ctx, p.seat, news); err != nil {
		p.seat = nil
		return err
	}
	raise(p.seat.committed, news)
	return nil
}

func (s *service) commitAs(ctx context.Context, as *seat, offsets map[string]int64) error {
	topics := slices.Sorted(maps.Keys(offsets))
	if _, err := s.leaders(ctx, topics); err != nil { // nothing is committed of what is not there
		return err
	}
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group, req.InstanceID, req.MemberID, req.Generation = s.group, &s.group, as.member, as.generation
	for _, topic := range topics {
		p := kmsg.NewOffsetCommitRequestTopicPartition()
		p.Offset = offsets[topic]
		t := kmsg.NewOffsetCommitRequestTopic()
		t.Topic, t.Partitions = topic, []kmsg.OffsetCommitRequestTopicPartition{p}
		req.Topics = append(req.Topics, t)
	}
	resp, err := try[*kmsg.OffsetCommitResponse](ctx, s, as.coordinator, req)
	if err != nil {
		return err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
				return fmt.Errorf("%s: %w", t.Topic, err)
			}
		}
	}
	return nil
}

// join makes this process the one member of the node's group, in place of any that
// was it before.
func (s *service) join(ctx context.Context) (*seat, error) {
	coordinators, err := s.coordinators(ctx, []string{s.group})
	if err != nil {
		return nil, err
	}
	as := &seat{coordinator: coordinators[s.group]}
	req := kmsg.NewPtrJoinGroupRequest()
	req.Group, req.InstanceID, req.ProtocolType = s.group, &s.group, "maelstrom"
	req.SessionTimeoutMillis, req.RebalanceTimeoutMillis = int32((30 * time.Minute).Milliseconds()), int32(s.tryTime.Milliseconds())
	protocol := kmsg.NewJoinGroupRequestProtocol()
	protocol.Name = "alone"
	req.Protocols = append(req.Protocols, protocol)
	joined, err := try[*kmsg.JoinGroupResponse](ctx, s, as.coordinator, req)
	if err == nil {
		err = kerr.ErrorForCode(joined.ErrorCode)
	}
	if err != nil {
		return nil, fmt.Errorf("join: %w", err)
	}
	as.member, as.generation = joined.MemberID, joined.Generation

	sync := kmsg.NewPtrSyncGroupRequest()
	sync.Group, sync.InstanceID, sync.MemberID, sync.Generation = s.group, &s.group, as.member, as.generation
	sync.ProtocolType, sync.Protocol = &req.ProtocolType, &protocol.Name
	synced, err := try[*kmsg.SyncGroupResponse](ctx, s, as.coordinator, sync)
	if err == nil {
		err = kerr.ErrorForCode(synced.ErrorCode)
	}
	if err != nil {
		return nil, fmt.Errorf("sync: %w", err)
	}
	as.committed, err = s.committed(ctx, as.coordinator, []string{s.group}, nil)
	return as, err
}

// list returns the committed offsets of those keys that have one: all that was
// acknowledged before, on any node. An error matches errUnavailable.
func (s *service) list(ctx context.Context, keys []string) (map[string]int64, error) {
	topics := make([]string, len(keys))
	for i, key := range keys {
		topics[i] = topicOf(key)
	}
	for {
		found, err := s.listOnce(ctx, topics)
		if err == nil {
			offsets := map[string]int64{}
			for i, topic := range topics {
				if next, ok := found[topic]; ok {
					offsets[keys[i]] = next - 1
				}
			}
			return offsets, nil
		}
		if !wait(ctx) {
			return nil, fmt.Errorf("%w: list: %v", errUnavailable, err)
		}
	}
}

func (s *service) listOnce(ctx context.Context, topics []string) (map[string]int64, error) {
	coordinators, err := s.coordinators(ctx, s.groups)
	if err != nil {
		return nil, err
	}
	of := map[metadata.NodeID][]string{}
	for _, group := range s.groups {
		of[coordinators[group]] = append(of[coordinators[group]], group)
	}
	found := map[string]int64{}
	for _, node := range slices.Sorted(maps.Keys(of)) {
		offsets, err := s.committed(ctx, node, of[node], topics)
		if err != nil {
			return nil, err
		}
		raise(found, offsets)
	}
	return found, nil
}

// committed asks a coordinator for the greatest offsets that any of its groups has
// committed of topics, or of all topics if they are nil.
func (s *service) committed(ctx context.Context, coordinator metadata.NodeID, groups, topics []string) (map[string]int64, error) {
	req := kmsg.NewPtrOffsetFetchRequest()
	for _, group := range groups {
		g := kmsg.NewOffsetFetchRequestGroup()
		g.Group = group
		for _, topic := range topics {
			t := kmsg.NewOffsetFetchRequestGroupTopic()
			t.Topic, t.Partitions = topic, []int32{0}
			g.Topics = append(g.Topics, t)
		}
		req.Groups = append(req.Groups, g)
	}
	resp, err := try[*kmsg.OffsetFetchResponse](ctx, s, coordinator, req)
	if err != nil {
		return nil, err
	}
	found := map[string]int64{}
	for _, g := range resp.Groups {
		if err := kerr.ErrorForCode(g.ErrorCode); err != nil {
			return nil, fmt.Errorf("offsets of %s: %w", g.Group, err)
		}
		for _, t := range g.Topics {
			for _, p := range t.Partitions {
				if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
					return nil, fmt.Errorf("offset of %s: %w", t.Topic, err)
				}
				if p.Offset >= 0 {
					raise(found, map[string]int64{t.Topic: p.Offset})
				}
			}
		}
	}
	return found, nil
}

// coordinators are who coordinates each of some groups, as this node knows it.
func (s *service) coordinators(ctx context.Context, groups []string) (map[string]metadata.NodeID, error) {
	req := kmsg.NewPtrFindCoordinatorRequest()
	req.CoordinatorKeys = groups
	resp, err := try[*kmsg.FindCoordinatorResponse](ctx, s, s.self, req)
	if err != nil {
		return nil, err
	}
	found := map[string]metadata.NodeID{}
	for _, c := range resp.Coordinators {
		if err := kerr.ErrorForCode(c.ErrorCode); err != nil {
			return nil, fmt.Errorf("coordinator of %s: %w", c.Key, err)
		}
		found[c.Key] = metadata.NodeID(c.NodeID)
	}
	return found, nil
}
