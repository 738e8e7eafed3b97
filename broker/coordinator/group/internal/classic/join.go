package classic

import (
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/coordinator/coordination"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/format"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/wire"
)

// JoinRequest is a JoinGroup request with its caller and time of arrival.
type JoinRequest struct {
	*kmsg.JoinGroupRequest
	Handle               ResponseHandle
	ClientID, ClientHost string
	At                   shard.EventTime
}

func init() {
	shard.Register((*Groups).joinGroup, coordination.Routing[*kmsg.JoinGroupRequest, *kmsg.JoinGroupResponse]{
		Key: func(r *kmsg.JoinGroupRequest) (string, error) { return shard.RequireGroupID(r.Group) },
	})
}

// joinGroup passes a JoinGroup to the classic or consumer group with its id, or to a new classic group.
// removeIfUnused removes a group that the request leaves without members and without a record.
func (gs *Groups) joinGroup(c wire.Caller, r *wire.Request, body *kmsg.JoinGroupRequest, at shard.EventTime, out *shard.Output) {
	req := JoinRequest{
		JoinGroupRequest: body,
		Handle:           ResponseHandle{Caller: c, Version: body.Version, waiting: true},
		ClientID:         r.ClientID,
		ClientHost:       shard.ClientHost(r),
		At:               at,
	}
	req.Protocols = uniqueProtocols(req.Protocols)
	if err := gs.validateJoin(req); err != nil {
		req.Handle.RejectJoin(body.MemberID, err, out)
		return
	}
	switch g := gs.shard.Lookup(body.Group).(type) {
	case *Group:
		g.Join(req, out)
		g.removeIfUnused()
		return
	case nil: // no group has the id
	default:
		if server, ok := g.(Server); ok && g.HasMembers() {
			server.Join(req, out)
			return
		}
		// A new classic group replaces an empty consumer or streams group, so that an application can switch back.
		if g.HasMembers() || g.Summary().TypeName == shard.TypeShare {
			req.Handle.RejectJoin(body.MemberID, wire.ErrInconsistentProtocol, out)
			return
		}
	}
	// The group is new, so it cannot know a member id.
	if body.MemberID != "" {
		req.Handle.RejectJoin(body.MemberID, wire.ErrUnknownMember, out)
		return
	}
	g := newGroup(gs, body.Group)
	g.serving = true // replay of the group's records must not overwrite its state
	g.Join(req, out)
	g.removeIfUnused()
}

func (gs *Groups) validateJoin(req JoinRequest) error {
	if req.Group == "" || !format.FitsStringField(req.Group) {
		return wire.ErrInvalidGroupID
	}
	sessionTimeout := time.Duration(req.SessionTimeoutMillis) * time.Millisecond
	if sessionTimeout < gs.shard.Config.MinSession || sessionTimeout > gs.shard.Config.MaxSession {
		return fmt.Errorf("%w: %v is outside the allowed range %v to %v",
			wire.ErrInvalidSession, sessionTimeout, gs.shard.Config.MinSession, gs.shard.Config.MaxSession)
	}
	instanceID := ""
	if req.InstanceID != nil {
		instanceID = *req.InstanceID
	}
	// Leave room for the UUID that NewMemberID appends to the client id or instance id.
	const uuidSuffix = "-00000000-0000-0000-0000-000000000000"
	if !format.FitsStringField(req.MemberID, req.ProtocolType, req.ClientID+uuidSuffix, req.ClientHost, instanceID+uuidSuffix) {
		return wire.ErrInvalidName
	}
	for i := range req.Protocols {
		if !format.FitsStringField(req.Protocols[i].Name) {
			return wire.ErrInvalidName
		}
	}
	return nil
}

// Join handles a JoinGroup. It adds a new group to the shard once the request is valid.
func (g *Group) Join(req JoinRequest, out *shard.Output) {
	m := g.membersByID[req.MemberID]
	if !g.acceptsMember(m, req) {
		// The group is full. Remove the rejected member, so that the join phase does not wait for it.
		if m != nil {
			g.remove(m)
			g.maybeCompleteJoin(req.At, out)
		}
		req.Handle.RejectJoin("", wire.ErrGroupFull, out)
		return
	}
	if !g.supportsProtocols(req.ProtocolType, req.Protocols) {
		req.Handle.RejectJoin(req.MemberID, wire.ErrInconsistentProtocol, out)
		return
	}
	switch {
	case req.MemberID == "":
		// A group of another type with this id has no members, as joinGroup has checked. Delete it.
		if empty := g.Shard.Lookup(g.ID); empty != nil && empty != shard.Group(g) {
			empty.Tombstone(out)
		}
		g.groups.Put(g.ID, g)
		g.joinWithoutID(req, out)
	case m != nil && m.pending && req.InstanceID == nil:
		// The client joins again with the id that MEMBER_ID_REQUIRED gave it.
		g.addMember(m, req, out)
	default:
		m, err := g.validateMember(req.MemberID, req.InstanceID)
		if err != nil {
			req.Handle.RejectJoin(req.MemberID, err, out)
			return
		}
		g.rejoin(m, req, out)
	}
}

// acceptsMember reports whether group.max.size admits a joining client. m is the member with
// the request's id, or nil. During a rebalance the first members to rejoin are admitted, so
// that an oversized group shrinks.
func (g *Group) acceptsMember(m *member, req JoinRequest) bool {
	if req.MemberID == "" && req.InstanceID != nil && g.staticMembers[*req.InstanceID] != nil {
		m = g.staticMembers[*req.InstanceID] // the static member that the request replaces
	}
	isMember := m != nil && !m.pending
	switch g.state {
	case stateEmpty:
		return true
	case statePreparing:
		hasRejoined := isMember && m.deferredJoin.waiting
		return hasRejoined || g.awaitingJoin < g.Shard.Config.MaxSize
	default:
		return isMember || len(g.members) < g.Shard.Config.MaxSize
	}
}

// joinWithoutID handles a JoinGroup that has no member id.
func (g *Group) joinWithoutID(req JoinRequest, out *shard.Output) {
	if req.InstanceID != nil && g.staticMembers[*req.InstanceID] != nil {
		g.replaceStaticMember(g.staticMembers[*req.InstanceID], req, out)
		return
	}
	m := newMember(g, req.NewMemberID(g.Shard))
	if req.InstanceID != nil || req.Version < 4 {
		g.addMember(m, req, out)
		return
	}
	// Make the client join again with its id. Otherwise a client that missed the response would
	// leave behind a member that rebalances wait for (KIP-394).
	m.pending = true
	g.membersByID[m.ID] = m
	m.expireAfter(time.Duration(req.SessionTimeoutMillis)*time.Millisecond, req.At)
	req.Handle.RejectJoin(m.ID, wire.ErrMemberIDRequired, out)
}

// addMember adds m to the group, and defers its response until the join phase ends.
func (g *Group) addMember(m *member, req JoinRequest, out *shard.Output) {
	req.applyTo(m)
	m.InstanceID = req.InstanceID
	m.isNew = true // unlike other members, it can expire while its JoinGroup is deferred
	if len(g.members) == 0 {
		g.protocolType = req.ProtocolType
	}
	g.add(m)
	g.persistStaticMemberID(m, out)
	m.expireAfter(newMemberJoinTimeout, req.At)
	if g.state == statePreparing {
		// This extends the delay of an initial rebalance (KIP-134).
		g.newMemberAdded = true
	}
	req.deferResponse(m, out)
	g.prepareRebalanceOrCompleteJoin(req.rebalanceCause("member joined", m), req.At, out)
}

// rejoin handles a JoinGroup of an existing member. The member either joins the next
// generation, or is sent the response for the current one again.
func (g *Group) rejoin(m *member, req JoinRequest, out *shard.Output) {
	unchanged := SameProtocols(m.Protocols, req.Protocols)
	reason := ""
	switch {
	case g.state == statePreparing:
		reason = "member rejoined"
	case !unchanged:
		reason = "member changed its protocols or subscription"
	case g.state == stateStable && m == g.leader:
		// The leader may need to reassign for a reason that the coordinator cannot see.
		reason = "leader rejoined"
	default:
		// Nothing has changed, so the member probably missed its response. Send it again.
		const skipAssignment = false
		g.replyJoin(m, req.Handle, skipAssignment, out)
		return
	}
	g.countProtocols(m.Protocols, -1)
	req.applyTo(m)
	g.countProtocols(m.Protocols, 1)
	req.deferResponse(m, out)
	g.prepareRebalanceOrCompleteJoin(req.rebalanceCause(reason, m), req.At, out)
}

// replaceStaticMember gives a restarted static member a new member id, and fences the old one. If possible,
// the new member inherits the old one's assignment without a rebalance.
//
// Source: KIP-345.
func (g *Group) replaceStaticMember(old *member, req JoinRequest, out *shard.Output) {
	// If the old member's subscription lists owned partitions that the member was then not
	// assigned, a cooperative rebalance is half done, and only another rebalance assigns those partitions.
	oldSubscription := old.protocolMetadata(g.protocol)
	keepsAssignment := g.protocolType != ConsumerProtocolType || !hasRevokedPartitions(oldSubscription, old.Assignment)
	m := newMember(g, req.NewMemberID(g.Shard))
	m.InstanceID = old.InstanceID
	m.Assignment = old.Assignment
	m.syncPending = old.syncPending
	req.applyTo(m)
	old.failPendingJoin(old.ID, wire.ErrFencedInstance, out)
	old.failDeferredSync(wire.ErrFencedInstance, out)
	wasLeader := g.leader == old
	g.substitute(old, m)
	m.renewSession(req.At)

	// Avoid a rebalance if the group would select the same protocol, the member subscribes to the same
	// topics, and the group's record fits in a batch. The group must also be stable, because a leader that
	// is computing assignments does not know the new id.
	if g.state == stateStable && keepsAssignment && g.selectProtocol() == g.protocol && g.sameSubscription(oldSubscription, m) {
		if r := g.encodeRecord(); g.Shard.FitsBatch([]shard.Record{r}) {
			g.appendRecord(r, out)
			g.Log(out, slog.LevelInfo, "static member replaced without a rebalance", rebalanceCause{member: m}.attrs()...)
			g.replyToReplacement(m, old.ID, wasLeader, req.Handle, out)
			if wasLeader || g.leaderActsAsFollower { // a restarted leader has missed partitions added while it was down
				g.rebalanceIfUnassigned(req.At, out)
			}
			return
		}
	}
	g.persistStaticMemberID(m, out)
	req.deferResponse(m, out)
	g.prepareRebalanceOrCompleteJoin(req.rebalanceCause("static member replaced", m), req.At, out)
}

// substitute puts the static member m in the place of old: in the member list, in the indexes, and as leader.
func (g *Group) substitute(old, m *member) {
	g.members[slices.Index(g.members, old)] = m
	g.countProtocols(old.Protocols, -1)
	g.countProtocols(m.Protocols, 1)
	delete(g.membersByID, old.ID)
	g.membersByID[m.ID] = m
	g.staticMembers[*m.InstanceID] = m
	if g.leader == old {
		g.leader = m
	}
	old.removed = true
	old.Protocols, old.Assignment = nil, nil
}

// sameSubscription reports whether m's subscription has the same topics as oldSubscription.
// Subscriptions that the coordinator cannot decode count as the same.
func (g *Group) sameSubscription(oldSubscription []byte, m *member) bool {
	return g.protocolType != ConsumerProtocolType || sameTopics(oldSubscription, m.protocolMetadata(g.protocol))
}

// replyToReplacement responds to a static member that keeps its assignment. A leader must not compute
// assignments now, because no member would receive them. From version 9, SkipAssignment tells it so. Before
// that, it is told that its old id leads. It then acts as a follower, which leaderActsAsFollower records.
//
// Source: KIP-814.
func (g *Group) replyToReplacement(m *member, oldID string, wasLeader bool, handle ResponseHandle, out *shard.Output) {
	if handle.Version >= 9 || !wasLeader {
		if wasLeader {
			g.leaderActsAsFollower = false
		}
		skipAssignment := wasLeader
		g.replyJoin(m, handle, skipAssignment, out)
		return
	}
	resp := g.joinResponse(m, handle)
	resp.LeaderID = oldID
	g.leaderActsAsFollower = true
	out.Reply(handle.Caller, resp)
}

// replyJoin sends m the current generation. The leader also receives the members.
func (g *Group) replyJoin(m *member, handle ResponseHandle, skipAssignment bool, out *shard.Output) {
	resp := g.joinResponse(m, handle)
	if m == g.leader {
		resp.SkipAssignment = skipAssignment
		resp.Members = make([]kmsg.JoinGroupResponseMember, len(g.members))
		for i, m := range g.members {
			resp.Members[i] = kmsg.JoinGroupResponseMember{
				MemberID:         m.ID,
				InstanceID:       m.InstanceID,
				ProtocolMetadata: m.protocolMetadata(g.protocol),
			}
		}
	}
	out.Reply(handle.Caller, resp)
}

func (g *Group) joinResponse(m *member, handle ResponseHandle) *kmsg.JoinGroupResponse {
	resp := &kmsg.JoinGroupResponse{Version: handle.Version}
	resp.Generation = g.generation
	resp.LeaderID = g.leader.ID
	resp.MemberID = m.ID
	resp.ProtocolType, resp.Protocol = g.protocolNames()
	return resp
}

// protocolNames returns copies of the protocol type and name, because the group's may change
// before the response is sent.
func (g *Group) protocolNames() (protocolType, protocol *string) {
	return new(g.protocolType), new(g.protocol)
}

func (h ResponseHandle) RejectJoin(memberID string, err error, out *shard.Output) {
	resp := &kmsg.JoinGroupResponse{Version: h.Version}
	resp.ErrorCode = wire.Code(err)
	resp.Generation = -1
	resp.MemberID = memberID
	out.Reply(h.Caller, resp)
}

// failPendingJoin rejects the member's deferred JoinGroup, if it has one.
func (m *member) failPendingJoin(id string, err error, out *shard.Output) {
	if m.deferredJoin.waiting {
		m.deferredJoin.RejectJoin(id, err, out)
		m.deferredJoin = ResponseHandle{}
		m.group.awaitingJoin--
	}
}

// deferResponse makes the request m's deferred JoinGroup. If m already has one, the client has
// retried and abandoned it, so that one is rejected.
func (req JoinRequest) deferResponse(m *member, out *shard.Output) {
	m.failPendingJoin(m.ID, wire.ErrRebalanceInProgress, out)
	m.deferredJoin = req.Handle
	m.group.awaitingJoin++
}

func (req JoinRequest) applyTo(m *member) {
	m.ClientID, m.ClientHost = req.ClientID, req.ClientHost
	m.SessionTimeout = time.Duration(req.SessionTimeoutMillis) * time.Millisecond
	m.RebalanceTimeout = max(time.Duration(req.RebalanceTimeoutMillis)*time.Millisecond, 0)
	if req.Version == 0 {
		m.RebalanceTimeout = m.SessionTimeout
	}
	m.Protocols = CloneProtocols(req.Protocols)
}

// NewMemberID returns a unique member id: the instance id or client id, followed by a random
// UUID.
func (req JoinRequest) NewMemberID(sh *shard.Shard) string {
	name := req.ClientID
	if req.InstanceID != nil {
		name = *req.InstanceID
	}
	return name + "-" + sh.NewUUID()
}
