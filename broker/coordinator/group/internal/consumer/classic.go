package consumer

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/classic"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/format"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/partset"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/reconcile"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/session"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/wire"
)

// A classic member of a consumer group sees its member epoch as the generation. The coordinator computes all
// assignments, so no member is a leader, and each rebalances on its own. Its Heartbeat tells it to rejoin
// whenever the group epoch advances, or it has partitions to revoke or receive. Its JoinGroup then does the
// work of a ConsumerGroupHeartbeat, and its SyncGroup returns the assignment.
//
// Source: KIP-848, "Upgrade/Downgrade".

// readSubscription decodes a classic consumer's subscription, which is the same in all its
// protocols.
func readSubscription(protocols []kmsg.JoinGroupRequestProtocol) (kmsg.ConsumerMemberMetadata, error) {
	sub := kmsg.NewConsumerMemberMetadata()
	if len(protocols) == 0 {
		return sub, wire.ErrInconsistentProtocol
	}
	if err := sub.ReadFrom(protocols[0].Metadata); err != nil {
		return sub, fmt.Errorf("%w: malformed subscription: %w", wire.ErrInconsistentProtocol, err)
	}
	if sub.Rack != nil && *sub.Rack == "" {
		sub.Rack = nil
	}
	return sub, nil
}

// supportsClassic reports whether one of the protocols is supported by every classic member
// other than except.
func (g *group) supportsClassic(protocols []kmsg.JoinGroupRequestProtocol, except string) bool {
	supportedByAll := func(p kmsg.JoinGroupRequestProtocol) bool {
		sameName := func(other kmsg.JoinGroupRequestProtocol) bool { return other.Name == p.Name }
		for _, m := range g.members {
			if m.classic != nil && m.id != except && !slices.ContainsFunc(m.classic.protocols, sameName) {
				return false
			}
		}
		return true
	}
	return slices.ContainsFunc(protocols, supportedByAll)
}

// classicAssignment encodes partitions as the assignment of a classic consumer.
func (gs *Groups) classicAssignment(m *member, partitions partset.Set) []byte {
	a := kmsg.NewConsumerMemberAssignment()
	// Use the version of the member's subscription, which its client can certainly decode.
	if sub, err := readSubscription(m.classic.protocols); err == nil {
		a.Version = max(0, sub.Version)
	}
	for _, t := range partitions {
		if topic, ok := gs.shard.Image.LiveTopicByID(t.Topic); ok {
			a.Topics = append(a.Topics, kmsg.ConsumerMemberAssignmentTopic{Topic: topic.Name, Partitions: t.Partitions})
		}
	}
	return a.AppendTo(nil)
}

var _ classic.Server = (*group)(nil)

// Join handles a JoinGroup for a consumer group. It responds at once, and the member
// fetches its assignment with SyncGroup.
func (g *group) Join(req classic.JoinRequest, out *shard.Output) {
	recordsBefore := len(out.Records)
	u := g.newMemberUpdate(req.At, out)
	if err := u.applyClassicJoin(req); err != nil {
		out.Records = out.Records[:recordsBefore]
		if !errors.Is(err, wire.ErrMemberIDRequired) {
			u.member.id = ""
		}
		req.Handle.RejectJoin(u.member.id, err, out)
		return
	}
	u.addToRebalanceHistory()
	// The member has rejoined, and must now send SyncGroup within its rebalance timeout.
	sess := g.sessions.Open(u.member.id)
	sess.JoinDeadline = clock.Never
	sess.SyncDeadline = u.shard.MemberDeadline(u.member.rebalanceTimeout(), req.At)
	g.renewDeadlines(&u.member, req.At)
	if u.replaced != nil && u.replaced.id != u.member.id {
		delete(g.sessions.ByMember, u.replaced.id)
	}
	// The static member that was replaced may have been the last one of the consumer protocol.
	if u.replaced != nil {
		g.scheduleDowngrade(req.At)
	}
	resp := &kmsg.JoinGroupResponse{Version: req.Version}
	resp.MemberID = u.member.id
	resp.Generation = u.member.Epoch
	resp.ProtocolType = new(classic.ConsumerProtocolType)
	resp.Protocol = new(strings.Clone(u.member.classic.protocols[0].Name))
	out.Reply(req.Handle.Caller, resp)
}

// applyClassicJoin validates a JoinGroup and appends the records that add or update its member. After an
// error, the caller must discard those records. With ErrMemberIDRequired, u.member has the new id.
func (u *memberUpdate) applyClassicJoin(req classic.JoinRequest) error {
	g := u.group
	id := req.MemberID
	if strings.EqualFold(u.shard.Config.ConsumerMigration, "disabled") && g.numClassicMembers == 0 {
		return wire.ErrInconsistentProtocol
	}
	if !g.acceptsMember(u.shard.Config.ConsumerMaxSize, id, req.InstanceID) {
		return wire.ErrGroupFull
	}
	if req.ProtocolType != classic.ConsumerProtocolType || len(req.Protocols) == 0 || !g.supportsClassic(req.Protocols, id) {
		return wire.ErrInconsistentProtocol
	}
	if id == "" {
		id = req.NewMemberID(u.shard)
		u.member.id = id
		// A dynamic member must join again with its new id (KIP-394). The id is not stored, so
		// resolveClassicMember accepts an unknown id as that of a new member.
		if req.Version >= 4 && req.InstanceID == nil {
			return wire.ErrMemberIDRequired
		}
	}

	sub, err := readSubscription(req.Protocols)
	if err != nil {
		return err
	}
	if err := u.resolveClassicMember(req, id, sub); err != nil {
		return err
	}
	u.applyJoin(req, sub)

	const ownedKnown = true // a JoinGroup always lists the owned partitions
	if err := u.generateRecords(u.group.groups.ownedPartitions(sub), ownedKnown); err != nil {
		return err
	}
	if !u.shard.FitsBatch(u.out.Records) {
		// The update may have marked the topics and regular expressions as checked. Its records will be discarded,
		// so the next request must check them again.
		g.topicsStale, g.regexesStale = true, true
		return wire.ErrUnknown
	}
	return nil
}

// resolveClassicMember selects the existing, new or replaced member that a JoinGroup is from, or returns the
// error that rejects it. id is the request's member id, or a new one if the request has none.
func (u *memberUpdate) resolveClassicMember(req classic.JoinRequest, id string, sub kmsg.ConsumerMemberMetadata) error {
	g := u.group
	m := g.membersByID[id]
	hasMemberID := req.MemberID != ""
	if req.InstanceID == nil {
		if m == nil && hasMemberID && len(sub.OwnedPartitions) > 0 {
			// The client has not noticed that its session expired. A new member owns nothing.
			return wire.ErrUnknownMember
		}
		u.setMember(m, id)
		return nil
	}
	// A request with a member id must be from the holder of the instance id. One without is from a restarted
	// client, which replaces the holder.
	holder := g.membersByID[g.staticMemberIDs[*req.InstanceID]]
	switch {
	case hasMemberID && holder == nil:
		return wire.ErrUnknownMember
	case hasMemberID && holder.id != id:
		return wire.ErrFencedInstance
	case !hasMemberID && holder != nil:
		u.replaceStaticMember(holder, id)
	default:
		u.setMember(m, id)
	}
	return nil
}

func (u *memberUpdate) applyJoin(req classic.JoinRequest, sub kmsg.ConsumerMemberMetadata) {
	m := &u.member
	m.instance = cmp.Or(req.InstanceID, m.instance)
	m.rack = cmp.Or(sub.Rack, m.rack)
	m.rebalanceTimeoutMillis = req.RebalanceTimeoutMillis
	if req.Version == 0 {
		m.rebalanceTimeoutMillis = req.SessionTimeoutMillis
	}
	m.topicNames = format.SortedUnique(sub.Topics)
	m.regex = ""
	m.clientID, m.clientHost = req.ClientID, req.ClientHost
	m.classic = &classicMetadata{sessionTimeoutMillis: req.SessionTimeoutMillis, protocols: classic.CloneProtocols(req.Protocols)}
}

// ownedPartitions returns the partitions of existing topics that a classic consumer reports.
func (gs *Groups) ownedPartitions(sub kmsg.ConsumerMemberMetadata) (owned []kmsg.ConsumerGroupHeartbeatRequestTopic) {
	for _, t := range sub.OwnedPartitions {
		if topic, ok := gs.shard.Image.Topic(t.Topic); ok {
			owned = append(owned, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: topic.ID, Partitions: t.Partitions})
		}
	}
	return owned
}

// validateClassicMember returns the classic member with the given ids, or an error if it is
// unknown or fenced.
func (g *group) validateClassicMember(id string, instance *string) (*member, error) {
	m, err := g.findMember(id, instance)
	if err == nil && m.classic == nil {
		return nil, wire.ErrUnknownMember
	}
	return m, err
}

// findMember is validateClassicMember for a member of either protocol.
func (g *group) findMember(id string, instance *string) (*member, error) {
	m := g.membersByID[id]
	if instance != nil {
		m = g.membersByID[g.staticMemberIDs[*instance]]
		switch {
		case m == nil:
			return nil, wire.ErrUnknownMember
		case m.id != id:
			return nil, wire.ErrFencedInstance
		}
	}
	if m == nil {
		return nil, wire.ErrUnknownMember
	}
	return m, nil
}

// expectRejoin gives a member its rebalance timeout to rejoin, unless that deadline is already
// set.
func (g *group) expectRejoin(sess *session.Session[revocation], m *member, at shard.EventTime) {
	if sess.JoinDeadline == clock.Never {
		sess.JoinDeadline = g.Shard.MemberDeadline(m.rebalanceTimeout(), at)
		sess.Schedule(at)
	}
}

func (g *group) Sync(handle classic.ResponseHandle, body *kmsg.SyncGroupRequest, at shard.EventTime, out *shard.Output) {
	m, err := g.validateClassicMember(body.MemberID, body.InstanceID)
	switch {
	case err != nil:
	case body.Version >= 5 && (body.ProtocolType == nil || body.Protocol == nil):
		err = wire.ErrInconsistentProtocol
	case body.Generation != m.Epoch:
		err = wire.ErrIllegalGeneration
	case body.ProtocolType != nil && *body.ProtocolType != classic.ConsumerProtocolType:
		err = wire.ErrInconsistentProtocol
	case body.Protocol != nil && *body.Protocol != m.classic.protocols[0].Name:
		err = wire.ErrInconsistentProtocol
	case m.Epoch == g.targetEpoch && g.awaitsInterval(at): // rejoining would not get it a newer assignment
	case g.epoch > m.Epoch && m.State != reconcile.Unrevoked:
		// A member that must revoke partitions is exempt: it needs its assignment to do so, and
		// then rejoins.
		err = wire.ErrRebalanceInProgress
		g.expectRejoin(g.sessions.Open(m.id), m, at)
	}
	if err != nil {
		handle.RejectSync(err, out)
		return
	}
	sess := g.sessions.Open(m.id)
	sess.SyncDeadline = clock.Never
	sess.Renew(g.sessionTimeout(m), at)
	resp := &kmsg.SyncGroupResponse{Version: handle.Version}
	resp.ProtocolType = new(classic.ConsumerProtocolType)
	resp.Protocol = new(m.classic.protocols[0].Name)
	resp.MemberAssignment = g.groups.classicAssignment(m, m.Assigned)
	out.Reply(handle.Caller, resp)
}

// Heartbeat handles a Heartbeat for a consumer group. It tells the member to rejoin in four cases:
//
//   - The group epoch has advanced.
//   - The member must revoke partitions (Unrevoked).
//   - It waits for partitions (Unreleased), and their previous owners have released them.
//   - The subscribed topics have changed. A Heartbeat writes no records, so the JoinGroup starts the new epoch.
func (g *group) Heartbeat(body *kmsg.HeartbeatRequest, at shard.EventTime) error {
	m, err := g.validateClassicMember(body.MemberID, body.InstanceID)
	switch {
	case err != nil:
		return err
	case body.Generation != m.Epoch:
		return wire.ErrIllegalGeneration
	}
	sess := g.sessions.Open(m.id)
	sess.Renew(g.sessionTimeout(m), at)
	mustRejoin := m.Epoch < g.epoch ||
		m.State == reconcile.Unrevoked ||
		(m.State == reconcile.Unreleased && g.targetReleased(m)) ||
		g.subscribedTopicsChanged(m, at)
	if mustRejoin {
		g.expectRejoin(sess, m, at)
		return wire.ErrRebalanceInProgress
	}
	sess.JoinDeadline = clock.Never // any earlier reason to rejoin is gone
	return nil
}

// subscribedTopicsChanged reports whether the subscribed topics differ from those of the group epoch. If they do
// not, it clears topicsStale. m is any member.
func (g *group) subscribedTopicsChanged(m *member, at shard.EventTime) bool {
	g.noteImageChanges()
	if g.topicsStale {
		u := g.newMemberUpdate(at, nil)
		u.setMember(m, m.id)
		g.topicsStale = u.subscribedTopics().hash() != g.topicsHash
	}
	return g.topicsStale
}

// targetReleased reports whether other members have released all the partitions that m is
// waiting for.
func (g *group) targetReleased(m *member) bool {
	released := true
	m.Assigned.MergeWithTarget(g.targetAssignments[m.id], func(p partset.Partition, _ int32, isAssigned, inTarget bool) {
		if inTarget && !isAssigned && g.owner(p) != "" {
			released = false
		}
	})
	return released
}

func (g *group) Leave(members []kmsg.LeaveGroupRequestMember, at shard.EventTime, out *shard.Output) []kmsg.LeaveGroupResponseMember {
	results := make([]kmsg.LeaveGroupResponseMember, len(members))
	var removed []*member
	for i := range members {
		entry := &members[i]
		results[i] = kmsg.LeaveGroupResponseMember{MemberID: entry.MemberID, InstanceID: entry.InstanceID}
		id := entry.MemberID
		if entry.InstanceID != nil && id == "" { // an administrator gives only the instance id
			id = g.staticMemberIDs[*entry.InstanceID]
		}
		m, err := g.findMember(id, entry.InstanceID) // an administrator removes members of either protocol
		if err == nil && slices.Contains(removed, m) {
			err = wire.ErrUnknownMember
		}
		if err != nil {
			results[i].ErrorCode = wire.Code(err)
			continue
		}
		g.Log(out, slog.LevelInfo, "member left", slog.String("member", m.id), slog.String("client_reason", classic.TruncateReason(entry.Reason)))
		removed = append(removed, m)
		cause := m.identity().Cause("member left")
		cause.Said = classic.TruncateReason(entry.Reason)
		g.AddRebalance(cause, g.epoch, at)
	}
	if len(removed) > 0 {
		g.fenceMembers(removed, at, out)
	}
	return results
}
