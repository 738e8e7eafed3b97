package group

// This file handles ShareGroupHeartbeat (KIP-932). By its member epoch, a heartbeat is a join (0), a leave (-1),
// or a request to stay in the group and receive the assignment. It omits the fields that have not changed.

import (
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/internal/coordinators/coordination"
	"github.com/pawlbroker/pawl/broker/wire"
)

func init() {
	register((*Shard).shareGroupHeartbeat, coordination.Routing[*kmsg.ShareGroupHeartbeatRequest, *kmsg.ShareGroupHeartbeatResponse]{
		Key: func(r *kmsg.ShareGroupHeartbeatRequest) (string, error) { return r.GroupID, validateShareHeartbeat(r) },
	})
}

// validateShareHeartbeat makes the checks that do not depend on the group's state.
func validateShareHeartbeat(body *kmsg.ShareGroupHeartbeatRequest) error {
	switch {
	case strings.TrimSpace(body.MemberID) == "":
		return invalidRequest("the member id is empty")
	case strings.TrimSpace(body.GroupID) == "":
		return invalidRequest("the group id is empty")
	case body.RackID != nil && strings.TrimSpace(*body.RackID) == "":
		return invalidRequest("the rack is empty")
	case body.MemberEpoch < leaveEpoch:
		return invalidRequest(fmt.Sprintf("member epoch %d is below -1", body.MemberEpoch))
	case body.MemberEpoch == 0 && len(body.SubscribedTopicNames) == 0:
		return invalidRequest("SubscribedTopicNames is required when joining")
	case !fitsStringField(body.GroupID, body.MemberID):
		return wire.ErrInvalidName
	}
	return nil
}

// shareGroupHeartbeat proceeds in three steps, each after the records of the one before have been replayed. It
// updates the member's metadata, refreshes the group, and moves the member to its target assignment. Most
// heartbeats write nothing in any of them.
func (s *Shard) shareGroupHeartbeat(c wire.Caller, r *wire.Request, body *kmsg.ShareGroupHeartbeatRequest, at Moment, out *Out) {
	reject := func(err error) { out.reply(c, wire.ErrorResponse(body, err)) }
	old, err := s.admitShareMember(body)
	if err != nil {
		reject(err)
		return
	}
	id := strings.Clone(body.MemberID)
	resp := &kmsg.ShareGroupHeartbeatResponse{Version: body.Version, MemberID: &id, MemberEpoch: leaveEpoch}
	if body.MemberEpoch == leaveEpoch {
		s.share.byID[body.GroupID].removeMember(id, "member left", at, out)
		out.reply(c, resp)
		return
	}

	m, reason := old.afterHeartbeat(r, body)
	if m != old {
		records := []Record{shareKey{shareMemberKey, body.GroupID, id}.record(m.encode())}
		if !s.fitsBatch(records) {
			reject(invalidRequest("the subscription exceeds the maximum batch size"))
			return
		}
		out.Records = append(out.Records, records...)
	}
	out.afterReplay(func(at Moment, out *Out) {
		g := s.share.byID[body.GroupID]
		g.extendSession(id, at)
		// Both calls start a new group epoch with new target assignments if the members or their topics have changed.
		// They differ only in the cause that the rebalance history shows.
		if reason == "" {
			g.refreshTopics(at, out)
		} else {
			g.refresh(g.members[id].rebalanceCause(id, reason), at, out)
		}
		out.afterReplay(func(_ Moment, out *Out) {
			g.sendAssignment(id, body, resp, out)
			out.reply(c, resp)
		}, at)
	}, at)
}

// admitShareMember checks a heartbeat against its group, and returns its member, or nil for a new one.
func (s *Shard) admitShareMember(body *kmsg.ShareGroupHeartbeatRequest) (*shareMember, error) {
	g, err := s.findShareGroup(body.GroupID)
	if err != nil {
		return nil, err
	}
	var m *shareMember
	if g != nil {
		m = g.members[body.MemberID]
	}
	epoch := body.MemberEpoch
	switch {
	case g == nil && epoch == leaveEpoch:
		return nil, shareGroupNotFound(body.GroupID)
	// This includes a group that has been deleted. Kafka then returns GROUP_ID_NOT_FOUND, which is fatal to clients,
	// whereas UNKNOWN_MEMBER_ID makes them rejoin.
	case m == nil && epoch != 0:
		return nil, fmt.Errorf("%w: %s", wire.ErrUnknownMember, body.MemberID)
	case m == nil && s.share.changes[body.GroupID].needsEmptyGroup():
		return nil, fmt.Errorf("%w: the group's offsets are being altered or deleted", wire.ErrCoordinatorLoading)
	case m == nil && g != nil && int64(len(g.members)) >= s.cfg.Broker.Int("group.share.max.size"):
		return nil, fmt.Errorf("%w: %d members", wire.ErrGroupFull, len(g.members))
	case epoch <= 0: // a member that was fenced joins again under its id
		return m, nil
	}
	// The previous epoch is accepted, because the response with the current one may have been lost.
	if a := g.assignments[body.MemberID]; epoch != a.epoch && epoch != a.previousEpoch {
		return nil, fmt.Errorf("%w: the member's epoch is %d, and the coordinator's %d", wire.ErrFencedMemberEpoch, epoch, a.epoch)
	}
	return m, nil
}

// afterHeartbeat returns the member with the fields that a heartbeat sets, which is m itself if they are
// unchanged. m is nil for a new member. reason, if not empty, is why the group may need a new epoch.
func (m *shareMember) afterHeartbeat(r *wire.Request, body *kmsg.ShareGroupHeartbeatRequest) (next *shareMember, reason string) {
	next = &shareMember{
		clientID:   r.ClientID,
		clientHost: clientHost(r),
		rack:       body.RackID,
		topicNames: sortedUnique(body.SubscribedTopicNames),
	}
	if m == nil {
		return next, "member joined"
	}
	if body.RackID == nil {
		next.rack = m.rack
	}
	if body.SubscribedTopicNames == nil {
		next.topicNames = m.topicNames
	}
	switch {
	case !slices.Equal(next.topicNames, m.topicNames):
		return next, "subscription changed"
	case next.clientID != m.clientID || next.clientHost != m.clientHost || !equalOptional(next.rack, m.rack):
		return next, ""
	}
	return m, ""
}

// sendAssignment moves a member to the group epoch and its target assignment, and fills in the response.
func (g *shareGroup) sendAssignment(id string, body *kmsg.ShareGroupHeartbeatRequest, resp *kmsg.ShareGroupHeartbeatResponse, out *Out) {
	old := g.assignments[id]
	a := old
	if old.epoch != g.groupEpoch() {
		a = shareAssignment{epoch: g.groupEpoch(), previousEpoch: old.epoch, partitions: g.targets[id]}
		out.Records = append(out.Records, shareKey{shareAssignmentKey, g.id, id}.record(a.encode()))
	}
	resp.MemberEpoch = a.epoch
	resp.HeartbeatIntervalMillis = int32(g.shard.shareDuration(g.id, "share.heartbeat.interval.ms").Milliseconds())
	// A client sends its subscription when it joins, and after an error that may have made it miss a response.
	mayHaveMissedResponse := body.SubscribedTopicNames != nil || body.MemberEpoch != old.epoch
	if !mayHaveMissedResponse && a.partitions.Equal(old.partitions) {
		return
	}
	resp.Assignment = &kmsg.ShareGroupHeartbeatResponseAssignment{}
	for _, t := range a.partitions {
		topic := kmsg.ShareGroupHeartbeatResponseAssignmentTopicPartition{TopicID: t.Topic, Partitions: t.Partitions}
		resp.Assignment.TopicPartitions = append(resp.Assignment.TopicPartitions, topic)
	}
}
