package share

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/coordinator/coordination"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/assignor"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/format"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/validate"
	"github.com/pawlbroker/pawl/broker/wire"
)

func init() {
	shard.Register((*Groups).shareGroupHeartbeat, coordination.Routing[*kmsg.ShareGroupHeartbeatRequest, *kmsg.ShareGroupHeartbeatResponse]{
		Key: func(r *kmsg.ShareGroupHeartbeatRequest) (string, error) { return r.GroupID, validateHeartbeat(r) },
	})
}

func validateHeartbeat(body *kmsg.ShareGroupHeartbeatRequest) error {
	common := validate.Heartbeat{Group: body.GroupID, Member: &body.MemberID, Rack: body.RackID, Epoch: body.MemberEpoch}
	switch err := common.Check(validate.LeaveEpoch); {
	case err != nil:
		return err
	case body.MemberEpoch == 0 && len(body.SubscribedTopicNames) == 0:
		return validate.InvalidRequest("SubscribedTopicNames is required when joining")
	case !format.FitsStringField(body.GroupID, body.MemberID):
		return wire.ErrInvalidName
	}
	return nil
}

// shareGroupHeartbeat proceeds in three steps, each after the records of the one before have been replayed. It
// updates the member's metadata, refreshes the group, and moves the member to its target assignment. Most
// heartbeats write nothing in any of them.
func (gs *Groups) shareGroupHeartbeat(c wire.Caller, r *wire.Request, body *kmsg.ShareGroupHeartbeatRequest, at shard.EventTime, out *shard.Output) {
	reject := func(err error) { out.Reply(c, wire.ErrorResponse(body, err)) }
	old, err := gs.admit(body)
	if err != nil {
		reject(err)
		return
	}
	id := strings.Clone(body.MemberID)
	resp := &kmsg.ShareGroupHeartbeatResponse{Version: body.Version, MemberID: &id, MemberEpoch: validate.LeaveEpoch}
	if body.MemberEpoch == validate.LeaveEpoch {
		g, who := gs.ByID[body.GroupID], old.identity(id)
		g.Log(out, slog.LevelInfo, "member left", who.Attrs()...)
		g.Expire([]string{id}, who.Cause("member left"), at, out)
		out.Reply(c, resp)
		return
	}

	m, reason := old.afterHeartbeat(r, body)
	if m != old {
		records := []shard.Record{shard.NewRecord(format.ShareMember, body.GroupID, id, m.encode())}
		if !gs.shard.FitsBatch(records) {
			reject(validate.InvalidRequest("the subscription exceeds the maximum batch size"))
			return
		}
		out.Records = append(out.Records, records...)
	}
	out.AfterReplay(func(at shard.EventTime, out *shard.Output) {
		g := gs.ByID[body.GroupID]
		g.extendSession(id, at)
		if reason == "" {
			g.refreshTopics(at, out)
		} else {
			g.refresh(g.members[id].identity(id).Cause(reason), at, out)
		}
		out.AfterReplay(func(_ shard.EventTime, out *shard.Output) {
			g.sendAssignment(id, body, resp, out)
			out.Reply(c, resp)
		}, at)
	}, at)
}

// admit checks a heartbeat against its group, and returns its member, or nil for a new one.
func (gs *Groups) admit(body *kmsg.ShareGroupHeartbeatRequest) (*member, error) {
	g, err := gs.find(body.GroupID)
	if err != nil {
		return nil, err
	}
	var m *member
	if g != nil {
		m = g.members[body.MemberID]
	}
	epoch := body.MemberEpoch
	switch {
	case g == nil && epoch == validate.LeaveEpoch:
		return nil, groupNotFound(body.GroupID)
	// This includes a group that has been deleted. Kafka then returns GROUP_ID_NOT_FOUND, which is fatal to clients,
	// whereas UNKNOWN_MEMBER_ID makes them rejoin.
	case m == nil && epoch != 0:
		return nil, fmt.Errorf("%w: %s", wire.ErrUnknownMember, body.MemberID)
	case m == nil && gs.changes[body.GroupID].needsEmptyGroup():
		return nil, fmt.Errorf("%w: the group's offsets are being altered or deleted", wire.ErrCoordinatorLoading)
	case m == nil && g != nil && int64(len(g.members)) >= gs.shard.Config.Broker.Int("group.share.max.size"):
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
func (m *member) afterHeartbeat(r *wire.Request, body *kmsg.ShareGroupHeartbeatRequest) (next *member, reason string) {
	next = &member{
		clientID:   r.ClientID,
		clientHost: shard.ClientHost(r),
		rack:       body.RackID,
		topicNames: format.SortedUnique(body.SubscribedTopicNames),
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
	case next.clientID != m.clientID || next.clientHost != m.clientHost || !format.EqualOptional(next.rack, m.rack):
		return next, ""
	}
	return m, ""
}

// sendAssignment moves a member to the group epoch and its target assignment, and fills in the response.
func (g *group) sendAssignment(id string, body *kmsg.ShareGroupHeartbeatRequest, resp *kmsg.ShareGroupHeartbeatResponse, out *shard.Output) {
	old := g.assignments[id]
	a := old
	if target := g.subscribedTarget(id); old.epoch != g.groupEpoch() || !target.Equal(old.partitions) {
		a = assignment{epoch: g.groupEpoch(), previousEpoch: old.epoch, partitions: target}
		g.Write(format.ShareAssignment, id, a.encode(), out)
	}
	resp.MemberEpoch = a.epoch
	resp.HeartbeatIntervalMillis = int32(g.DurationSetting("share.heartbeat.interval.ms").Milliseconds())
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

// subscribedTarget returns a member's target, without the topics that it has dropped while a refresh is deferred.
func (g *group) subscribedTarget(id string) assignor.Assignment {
	if g.deferred == nil {
		return g.targets[id]
	}
	return slices.DeleteFunc(slices.Clone(g.targets[id]), func(t assignor.TopicPartitions) bool {
		topic, exists := g.Shard.Image.LiveTopicByID(t.Topic)
		return !exists || !slices.Contains(g.members[id].topicNames, topic.Name)
	})
}
