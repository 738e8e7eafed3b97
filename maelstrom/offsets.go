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

// This file implements Maelstrom's commit_offsets and list_committed_offsets with Kafka's consumer groups.
//
// In Maelstrom, any node may commit an offset for a key, and the committed offset should never decrease. In a
// Kafka group, the last commit wins even if it is lower. So each node commits to a group of its own, in which
// it is the only member, and sends only offsets that are higher than the group's. A key's committed offset is
// the greatest in any node's group.
//
// A commit that timed out could still arrive after a later one and lower the offset. To prevent that, the
// node joins its group again after any failed commit. It is a static member (KIP-345), so the coordinator
// then rejects requests with its previous member id.
//
// Maelstrom commits the last processed offset of a key. Kafka commits the next offset to read, in the key's
// topic. service.commit and service.listCommitted convert between the two, and the other functions use
// Kafka's form.

// committer lets one commit run at a time, and keeps the node's group membership between commits.
type committer struct {
	lock       chan struct{} // a semaphore of size one that guards membership
	membership *membership   // nil if the node must join
}

// membership is this node's state as a member of its group.
type membership struct {
	coordinator metadata.NodeID
	memberID    string
	generation  int32
	committed   map[string]int64 // always current, since the group has no other member
}

// groupOf returns the name of a node's consumer group.
func groupOf(node string) string { return "clients-of-" + node }

// mergeMax raises each offset in known to at least that in offsets.
func mergeMax(known, offsets map[string]int64) {
	for topic, offset := range offsets {
		known[topic] = max(known[topic], offset)
	}
}

// commit durably records the last processed offset of each key, which it converts to Kafka's
// convention by adding 1. It retries until ctx ends. An error matches errUnknown, since a failed
// attempt may still take effect.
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
		if !backOff(ctx) {
			return fmt.Errorf("%w: commit: %v", errUnknown, err)
		}
	}
}

// commitOnce makes one attempt to commit the offsets that exceed the group's current ones. It
// joins the group first if necessary.
func (s *service) commitOnce(ctx context.Context, offsets map[string]int64) error {
	c := &s.committer
	select {
	case c.lock <- struct{}{}:
		defer func() { <-c.lock }()
	case <-ctx.Done():
		return ctx.Err()
	}
	// Cancelling an attempt at the client's deadline would force another join. On a slow network, a join
	// takes longer than the next client waits, so that client would fail too. The attempt therefore gets
	// extra time: twice the latency allowance.
	if deadline, ok := ctx.Deadline(); ok && s.cluster.latencyAllowance > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(context.WithoutCancel(ctx), deadline.Add(2*s.cluster.latencyAllowance))
		defer cancel()
	}
	if c.membership == nil {
		joined, err := s.joinGroup(ctx)
		if err != nil {
			return err
		}
		c.membership = joined
	}
	higher := maps.Clone(offsets)
	maps.DeleteFunc(higher, func(topic string, offset int64) bool { return offset <= c.membership.committed[topic] })
	if len(higher) == 0 {
		return nil
	}
	if err := s.commitAs(ctx, c.membership, higher); err != nil {
		c.membership = nil // the next attempt rejoins, which fences this commit
		return err
	}
	mergeMax(c.membership.committed, higher)
	return nil
}

// commitAs sends one OffsetCommit as the given group member.
func (s *service) commitAs(ctx context.Context, member *membership, offsets map[string]int64) error {
	topics := slices.Sorted(maps.Keys(offsets))
	// The coordinator rejects offsets for unknown topics. findLeaders is called because it creates any
	// missing topic.
	if _, err := s.findLeaders(ctx, topics); err != nil {
		return err
	}
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group, req.InstanceID = s.group, &s.group
	req.MemberID, req.Generation = member.memberID, member.generation
	for _, topic := range topics {
		p := kmsg.NewOffsetCommitRequestTopicPartition()
		p.Offset = offsets[topic]
		t := kmsg.NewOffsetCommitRequestTopic()
		t.Topic, t.Partitions = topic, []kmsg.OffsetCommitRequestTopicPartition{p}
		req.Topics = append(req.Topics, t)
	}
	resp, err := sendRequest[*kmsg.OffsetCommitResponse](ctx, s, member.coordinator, req)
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

// joinGroup makes this process the only member of the node's group, and loads the group's offsets. It
// joins as a static member whose instance id is the group's name, so the coordinator fences the
// previous member with that id.
func (s *service) joinGroup(ctx context.Context) (*membership, error) {
	coordinators, err := s.findCoordinators(ctx, []string{s.group})
	if err != nil {
		return nil, err
	}
	m := &membership{coordinator: coordinators[s.group]}
	req := kmsg.NewPtrJoinGroupRequest()
	req.Group, req.InstanceID = s.group, &s.group
	req.ProtocolType = "maelstrom"
	const sessionTimeout = 30 * time.Minute // long, because the node sends no heartbeats
	req.SessionTimeoutMillis = int32(sessionTimeout.Milliseconds())
	req.RebalanceTimeoutMillis = int32(s.attemptTimeout.Milliseconds())
	protocol := kmsg.NewJoinGroupRequestProtocol()
	protocol.Name = "alone"
	req.Protocols = append(req.Protocols, protocol)
	joined, err := sendRequest[*kmsg.JoinGroupResponse](ctx, s, m.coordinator, req)
	if err == nil {
		err = kerr.ErrorForCode(joined.ErrorCode)
	}
	if err != nil {
		return nil, fmt.Errorf("join: %w", err)
	}
	m.memberID, m.generation = joined.MemberID, joined.Generation

	sync := kmsg.NewPtrSyncGroupRequest()
	sync.Group, sync.InstanceID = s.group, &s.group
	sync.MemberID, sync.Generation = m.memberID, m.generation
	sync.ProtocolType, sync.Protocol = &req.ProtocolType, &protocol.Name
	synced, err := sendRequest[*kmsg.SyncGroupResponse](ctx, s, m.coordinator, sync)
	if err == nil {
		err = kerr.ErrorForCode(synced.ErrorCode)
	}
	if err != nil {
		return nil, fmt.Errorf("sync: %w", err)
	}
	m.committed, err = s.fetchCommitted(ctx, m.coordinator, []string{s.group}, nil)
	return m, err
}

// listCommitted returns the last processed offset of each key that has a commit, which is one below Kafka's
// committed offset. It reflects every commit that any node acknowledged before the call. An error
// matches errUnavailable.
func (s *service) listCommitted(ctx context.Context, keys []string) (map[string]int64, error) {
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
		if !backOff(ctx) {
			return nil, fmt.Errorf("%w: list: %v", errUnavailable, err)
		}
	}
}

// listOnce makes one attempt to fetch each topic's greatest committed offset in the groups of all
// nodes.
func (s *service) listOnce(ctx context.Context, topics []string) (map[string]int64, error) {
	coordinators, err := s.findCoordinators(ctx, s.groups)
	if err != nil {
		return nil, err
	}
	groupsByCoordinator := map[metadata.NodeID][]string{}
	for _, group := range s.groups {
		groupsByCoordinator[coordinators[group]] = append(groupsByCoordinator[coordinators[group]], group)
	}
	found := map[string]int64{}
	for _, node := range slices.Sorted(maps.Keys(groupsByCoordinator)) {
		offsets, err := s.fetchCommitted(ctx, node, groupsByCoordinator[node], topics)
		if err != nil {
			return nil, err
		}
		mergeMax(found, offsets)
	}
	return found, nil
}

// fetchCommitted returns the greatest offset of each topic among groups that share a
// coordinator. Nil topics means all.
func (s *service) fetchCommitted(ctx context.Context, coordinator metadata.NodeID, groups, topics []string) (map[string]int64, error) {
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
	resp, err := sendRequest[*kmsg.OffsetFetchResponse](ctx, s, coordinator, req)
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
					mergeMax(found, map[string]int64{t.Topic: p.Offset})
				}
			}
		}
	}
	return found, nil
}

// findCoordinators returns each group's coordinator.
func (s *service) findCoordinators(ctx context.Context, groups []string) (map[string]metadata.NodeID, error) {
	req := kmsg.NewPtrFindCoordinatorRequest()
	req.CoordinatorKeys = groups
	resp, err := sendRequest[*kmsg.FindCoordinatorResponse](ctx, s, anyBroker, req)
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
