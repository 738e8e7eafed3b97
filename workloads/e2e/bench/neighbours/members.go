//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/server/franz"
)

const (
	heartbeatInterval    = time.Second
	membersPerTopic      = 20
	subscribedPartitions = 100 // of each topic
)

// member is the state of one member of the neighbour's group.
type member struct {
	id         string
	topics     []string
	epoch      int32 // or the generation; 0 until it has joined
	partitions int   // that it is assigned
}

// A protocol returns the function that sends a member's next heartbeat or joins it, and returns Kafka's error code.
type protocol func(*member) func(*conn) (code int16, err error)

func (r *row) subscribedTopics() []string { return topicNames(0, max(r.size/membersPerTopic, 1)) }

func (r *row) createSubscribedTopics(ctx context.Context) error {
	return r.createTopics(ctx, r.subscribedTopics(), subscribedPartitions, 1)
}

// joining returns a burst in which all members join at once. It ends when they are at one epoch and have all partitions.
// The members go on until ctx ends.
func joining(p protocol) func(*row, context.Context) error {
	return func(r *row, ctx context.Context) error {
		topics := r.subscribedTopics()
		var mu sync.Mutex
		latest, lastErr := make([]member, r.size), error(nil)
		for i := range latest {
			m := member{id: fmt.Sprintf("member-%015d", i), topics: topics}
			go r.runMember(ctx, p(&m), func(err error) {
				mu.Lock()
				defer mu.Unlock()
				if latest[i] = m; err != nil && ctx.Err() == nil {
					lastErr = err
				}
			})
		}
		return retry(ctx, pollInterval, func() error {
			mu.Lock()
			defer mu.Unlock()
			settled, partitions := 0, 0
			for _, m := range latest {
				if m.epoch > 0 && m.epoch == latest[0].epoch {
					settled++
					partitions += m.partitions
				}
			}
			if settled < r.size || partitions < len(topics)*subscribedPartitions {
				return errors.Join(fmt.Errorf("%d members are at one epoch, with %d partitions", settled, partitions), lastErr)
			}
			return nil
		})
	}
}

// runMember calls heartbeat at intervals, and report after each. After an error it looks for the coordinator again.
func (r *row) runMember(ctx context.Context, heartbeat func(*conn) (int16, error), report func(error)) {
	session := func() error {
		addrs, err := r.coordinators(ctx, groupCoordinator, neighbourID)
		if err != nil {
			return err
		}
		c, err := dial(ctx, addrs[0], neighbourID)
		if err != nil {
			return err
		}
		defer c.close()
		for {
			if code, err := heartbeat(c); code != 0 || err != nil {
				return errors.Join(kerr.ErrorForCode(code), err)
			}
			if report(nil); franz.Sleep(ctx, heartbeatInterval) != nil {
				return nil
			}
		}
	}
	for report(session()); franz.Sleep(ctx, heartbeatInterval) == nil; {
		report(session())
	}
}

// advance takes the result of a heartbeat, and reports whether it has succeeded.
func (m *member) advance(code int16, epoch int32) bool {
	switch code {
	case 0:
		m.epoch = epoch
	case kerr.FencedMemberEpoch.Code, kerr.UnknownMemberID.Code:
		m.epoch, m.partitions = 0, 0
	}
	return code == 0
}

// classicMember has the leader count the partitions as its own, and send an assignment of a realistic size.
func classicMember(m *member) func(*conn) (int16, error) {
	m.id = ""
	subscription := (&kmsg.ConsumerMemberMetadata{Topics: m.topics}).AppendTo(nil)
	join := func(c *conn) (int16, error) {
		m.epoch, m.partitions = 0, 0
		joined, err := call[*kmsg.JoinGroupResponse](c, &kmsg.JoinGroupRequest{
			Version: 7, Group: neighbourID, MemberID: m.id, SessionTimeoutMillis: 45_000, RebalanceTimeoutMillis: 60_000, ProtocolType: "consumer",
			Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: subscription}},
		})
		if err != nil {
			return 0, err
		}
		if m.id = joined.MemberID; joined.ErrorCode != 0 {
			return joined.ErrorCode, nil
		}
		req := &kmsg.SyncGroupRequest{Version: 4, Group: neighbourID, MemberID: m.id, Generation: joined.Generation}
		assignments := make([]kmsg.ConsumerMemberAssignment, len(joined.Members))
		for i := 0; len(assignments) > 0 && i < len(m.topics)*subscribedPartitions; i++ {
			a := &assignments[i%len(assignments)]
			a.Topics = append(a.Topics, kmsg.ConsumerMemberAssignmentTopic{
				Topic: m.topics[i/subscribedPartitions], Partitions: []int32{int32(i % subscribedPartitions)},
			})
			m.partitions++
		}
		for i, other := range joined.Members {
			req.GroupAssignment = append(req.GroupAssignment,
				kmsg.SyncGroupRequestGroupAssignment{MemberID: other.MemberID, MemberAssignment: assignments[i].AppendTo(nil)})
		}
		synced, err := call[*kmsg.SyncGroupResponse](c, req)
		if err != nil {
			return 0, err
		}
		m.advance(synced.ErrorCode, joined.Generation)
		return synced.ErrorCode, nil
	}
	return func(c *conn) (code int16, err error) {
		if m.epoch == 0 {
			code, err = join(c)
		} else {
			req := &kmsg.HeartbeatRequest{Version: 4, Group: neighbourID, MemberID: m.id, Generation: m.epoch}
			resp, err := call[*kmsg.HeartbeatResponse](c, req)
			if err != nil {
				return 0, err
			}
			if code = resp.ErrorCode; code == kerr.UnknownMemberID.Code || code == kerr.IllegalGeneration.Code {
				m.epoch = 0
			}
		}
		for err == nil && (code == kerr.MemberIDRequired.Code || code == kerr.RebalanceInProgress.Code) {
			code, err = join(c)
		}
		return code, err
	}
}

func consumerMember(m *member) func(*conn) (int16, error) {
	var owned []kmsg.ConsumerGroupHeartbeatRequestTopic
	return func(c *conn) (int16, error) {
		req := &kmsg.ConsumerGroupHeartbeatRequest{Version: 1, Group: neighbourID, MemberID: m.id, MemberEpoch: m.epoch, RebalanceTimeoutMillis: -1}
		if m.epoch == 0 {
			owned = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
			req.RebalanceTimeoutMillis, req.SubscribedTopicNames = 60_000, m.topics
		}
		req.Topics = owned
		resp, err := call[*kmsg.ConsumerGroupHeartbeatResponse](c, req)
		if err != nil {
			return 0, err
		}
		if m.advance(resp.ErrorCode, resp.MemberEpoch) && resp.Assignment != nil {
			owned, m.partitions = owned[:0], 0
			for _, t := range resp.Assignment.Topics {
				owned = append(owned, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: t.TopicID, Partitions: t.Partitions})
				m.partitions += len(t.Partitions)
			}
		}
		return resp.ErrorCode, nil
	}
}

func shareMember(m *member) func(*conn) (int16, error) {
	return func(c *conn) (int16, error) {
		req := &kmsg.ShareGroupHeartbeatRequest{Version: 1, GroupID: neighbourID, MemberID: m.id, MemberEpoch: m.epoch}
		if m.epoch == 0 {
			req.SubscribedTopicNames = m.topics
		}
		resp, err := call[*kmsg.ShareGroupHeartbeatResponse](c, req)
		if err != nil {
			return 0, err
		}
		if m.advance(resp.ErrorCode, resp.MemberEpoch) && resp.Assignment != nil {
			m.partitions = 0
			for _, t := range resp.Assignment.TopicPartitions {
				m.partitions += len(t.Partitions)
			}
		}
		return resp.ErrorCode, nil
	}
}

// streamsMember has a subtopology for each topic, and so a task for each partition.
func streamsMember(m *member) func(*conn) (int16, error) {
	topology := &kmsg.StreamsGroupHeartbeatRequestTopology{}
	for _, topic := range m.topics {
		topology.Subtopologies = append(topology.Subtopologies,
			kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{SubtopologyID: topic, SourceTopics: []string{topic}})
	}
	none := []kmsg.TaskIDs{}
	active := none
	return func(c *conn) (int16, error) {
		req := &kmsg.StreamsGroupHeartbeatRequest{Group: neighbourID, MemberID: m.id, MemberEpoch: m.epoch, RebalanceTimeoutMillis: -1}
		if m.epoch == 0 {
			active = none
			req.RebalanceTimeoutMillis, req.Topology, req.ProcessID = 60_000, topology, &m.id
		}
		req.ActiveTasks, req.StandbyTasks, req.WarmupTasks = active, none, none
		resp, err := call[*kmsg.StreamsGroupHeartbeatResponse](c, req)
		if err != nil {
			return 0, err
		}
		if m.advance(resp.ErrorCode, resp.MemberEpoch) && resp.ActiveTasks != nil {
			active, m.partitions = resp.ActiveTasks, 0
			for _, t := range active {
				m.partitions += len(t.Partitions)
			}
		}
		return resp.ErrorCode, nil
	}
}
