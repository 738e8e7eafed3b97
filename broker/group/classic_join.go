package group

import (
	"fmt"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/internal/coordinators/coordination"
	"github.com/pawlbroker/pawl/broker/wire"
)

// This file handles JoinGroup, the first phase of a classic group's rebalance. A member's response is
// usually deferred until that phase ends; a responseHandle identifies the request meanwhile. A pending
// member has been given an id, but has not joined with it yet (KIP-394). A group's record is its state as stored in
// __consumer_offsets.

// joinRequest is a JoinGroup request with its caller and time of arrival.
type joinRequest struct {
	*kmsg.JoinGroupRequest
	handle               responseHandle
	clientID, clientHost string
	at                   Moment
}

func init() {
	register((*Shard).joinGroup, coordination.Routing[*kmsg.JoinGroupRequest, *kmsg.JoinGroupResponse]{
		Key: func(r *kmsg.JoinGroupRequest) (string, error) { return requireGroupID(r.Group) },
	})
}

// joinGroup passes a JoinGroup to the classic or consumer group with its id, or to a new classic group.
// removeIfUnused removes a group that the request leaves without members and without a record.
func (s *Shard) joinGroup(c wire.Caller, r *wire.Request, body *kmsg.JoinGroupRequest, at Moment, out *Out) {
	req := joinRequest{
		JoinGroupRequest: body,
		handle:           responseHandle{caller: c, version: body.Version, waiting: true},
		clientID:         r.ClientID,
		clientHost:       clientHost(r),
		at:               at,
	}
	req.Protocols = uniqueProtocols(req.Protocols)
	if err := s.validateJoin(req); err != nil {
		req.handle.rejectJoin(body.MemberID, err, out)
		return
	}
	switch g := s.lookup(body.Group).(type) {
	case *classicGroup:
		g.join(req, out)
		g.removeIfUnused()
		return
	case *consumerGroup:
		if g.hasMembers() {
			g.join(req, out)
			return
		}
		// A new classic group replaces an empty consumer group.
	case *streamsGroup:
		// It also replaces an empty streams group, so that an application can return to the classic protocol.
		if g.hasMembers() {
			req.handle.rejectJoin(body.MemberID, wire.ErrInconsistentProtocol, out)
			return
		}
	case nil: // no group has the id
	default: // a group of another type has it
		req.handle.rejectJoin(body.MemberID, wire.ErrInconsistentProtocol, out)
		return
	}
	// The group is new, so it cannot know a member id.
	if body.MemberID != "" {
		req.handle.rejectJoin(body.MemberID, wire.ErrUnknownMember, out)
		return
	}
	g := newClassic(s, body.Group)
	g.serving = true // replay of the group's records must not overwrite its state
	g.join(req, out)
	g.removeIfUnused()
}

// validateJoin makes the checks that do not depend on the group's state.
func (s *Shard) validateJoin(req joinRequest) error {
	if req.Group == "" || !fitsStringField(req.Group) {
		return wire.ErrInvalidGroupID
	}
	sessionTimeout := time.Duration(req.SessionTimeoutMillis) * time.Millisecond
	if sessionTimeout < s.cfg.MinSession || sessionTimeout > s.cfg.MaxSession {
		return fmt.Errorf("%w: %v is outside the allowed range %v to %v",
			wire.ErrInvalidSession, sessionTimeout, s.cfg.MinSession, s.cfg.MaxSession)
	}
	instanceID := ""
	if req.InstanceID != nil {
		instanceID = *req.InstanceID
	}
	// Leave room for the UUID that newMemberID appends to the client id or instance id.
	const uuidSuffix = "-00000000-0000-0000-0000-000000000000"
	if !fitsStringField(req.MemberID, req.ProtocolType, req.clientID+uuidSuffix, req.clientHost, instanceID+uuidSuffix) {
		return wire.ErrInvalidName
	}
	for i := range req.Protocols {
		if !fitsStringField(req.Protocols[i].Name) {
			return wire.ErrInvalidName
		}
	}
	return nil
}

// join handles a JoinGroup. It adds a new group to the shard once the request is valid.
func (g *classicGroup) join(req joinRequest, out *Out) {
	m := g.membersByID[req.MemberID]
	if !g.acceptsMember(m, req) {
		// The group is full. Remove the rejected member, so that the join phase does not wait for it.
		if m != nil {
			g.remove(m)
			g.maybeCompleteJoin(req.at, out)
		}
		req.handle.rejectJoin("", wire.ErrGroupFull, out)
		return
	}
	if !g.supportsProtocols(req.ProtocolType, req.Protocols) {
		req.handle.rejectJoin(req.MemberID, wire.ErrInconsistentProtocol, out)
		return
	}
	switch {
	case req.MemberID == "":
		// A group of another type with this id has no members, as joinGroup has checked. Delete it.
		if empty := g.shard.lookup(g.id); empty != nil && empty != anyGroup(g) {
			empty.tombstone(out)
		}
		g.shard.classic[g.id] = g
		g.joinWithoutID(req, out)
	case m != nil && m.pending && req.InstanceID == nil:
		// The client joins again with the id that MEMBER_ID_REQUIRED gave it.
		g.addMember(m, req, out)
	default:
		m, err := g.validateMember(req.MemberID, req.InstanceID)
		if err != nil {
			req.handle.rejectJoin(req.MemberID, err, out)
			return
		}
		g.rejoin(m, req, out)
	}
}

// acceptsMember reports whether group.max.size admits a joining client. m is the member with
// the request's id, or nil. During a rebalance the first members to rejoin are admitted, so
// that an oversized group shrinks.
func (g *classicGroup) acceptsMember(m *classicMember, req joinRequest) bool {
	if req.MemberID == "" && req.InstanceID != nil && g.staticMembers[*req.InstanceID] != nil {
		m = g.staticMembers[*req.InstanceID] // the static member that the request replaces
	}
	isMember := m != nil && !m.pending
	switch g.state {
	case classicEmpty:
		return true
	case classicPreparing:
		hasRejoined := isMember && m.deferredJoin.waiting
		return hasRejoined || g.awaitingJoin < g.shard.cfg.MaxSize
	default:
		return isMember || len(g.members) < g.shard.cfg.MaxSize
	}
}

// joinWithoutID handles a JoinGroup that has no member id.
func (g *classicGroup) joinWithoutID(req joinRequest, out *Out) {
	if req.InstanceID != nil && g.staticMembers[*req.InstanceID] != nil {
		g.replaceStaticMember(g.staticMembers[*req.InstanceID], req, out)
		return
	}
	m := newClassicMember(g, g.shard.newMemberID(req))
	if req.InstanceID != nil || req.Version < 4 {
		g.addMember(m, req, out)
		return
	}
	// Make the client join again with its id. Otherwise a client that missed the response would
	// leave behind a member that rebalances wait for (KIP-394).
	m.pending = true
	g.membersByID[m.id] = m
	m.expireAfter(time.Duration(req.SessionTimeoutMillis)*time.Millisecond, req.at)
	req.handle.rejectJoin(m.id, wire.ErrMemberIDRequired, out)
}

// addMember adds m to the group, and defers its response until the join phase ends.
func (g *classicGroup) addMember(m *classicMember, req joinRequest, out *Out) {
	req.applyTo(m)
	m.instanceID = req.InstanceID
	m.isNew = true // unlike other members, it can expire while its JoinGroup is deferred
	if len(g.members) == 0 {
		g.protocolType = req.ProtocolType
	}
	g.add(m)
	// If the group's last record has this instance id under another member id, update the record.
	g.persistStaticMemberID(m, out)
	m.expireAfter(newMemberJoinTimeout, req.at)
	if g.state == classicPreparing {
		// This extends the delay of an initial rebalance (KIP-134).
		g.newMemberAdded = true
	}
	req.deferResponse(m, out)
	g.prepareRebalanceOrCompleteJoin(req.rebalanceCause("member joined", m), req.at, out)
}

// rejoin handles a JoinGroup of an existing member. The member either joins the next
// generation, or is sent the response for the current one again.
func (g *classicGroup) rejoin(m *classicMember, req joinRequest, out *Out) {
	unchanged := sameProtocols(m.protocols, req.Protocols)
	reason := ""
	switch {
	case g.state == classicPreparing:
		reason = "member rejoined"
	case !unchanged:
		reason = "member changed its protocols or subscription"
	case g.state == classicStable && m == g.leader:
		// The leader may need to reassign for a reason that the coordinator cannot see.
		reason = "leader rejoined"
	default:
		// Nothing has changed, so the member probably missed its response. Send it again.
		const skipAssignment = false
		g.replyJoin(m, req.handle, skipAssignment, out)
		return
	}
	// Replace the member's old protocols with its new ones in the group's counts.
	g.countProtocols(m.protocols, -1)
	req.applyTo(m)
	g.countProtocols(m.protocols, 1)
	req.deferResponse(m, out)
	g.prepareRebalanceOrCompleteJoin(req.rebalanceCause(reason, m), req.at, out)
}

// replaceStaticMember gives a restarted static member a new member id, and fences the old one. If possible,
// the new member inherits the old one's assignment without a rebalance.
//
// Source: KIP-345.
func (g *classicGroup) replaceStaticMember(old *classicMember, req joinRequest, out *Out) {
	// If the old member's subscription lists owned partitions that the member was then not
	// assigned, a cooperative rebalance is half done, and only another rebalance assigns those partitions.
	oldSubscription := old.protocolMetadata(g.protocol)
	keepsAssignment := g.protocolType != consumerProtocolType || !hasRevokedPartitions(oldSubscription, old.assignment)
	m := newClassicMember(g, g.shard.newMemberID(req))
	m.instanceID = old.instanceID
	m.assignment = old.assignment
	m.syncPending = old.syncPending
	req.applyTo(m)
	old.failPendingJoin(old.id, wire.ErrFencedInstance, out)
	old.failDeferredSync(wire.ErrFencedInstance, out)
	wasLeader := g.leader == old
	g.substitute(old, m)
	m.renewSession(req.at)

	// Avoid a rebalance if the group would select the same protocol, the member subscribes to the same
	// topics, and the group's record fits in a batch. The group must also be stable, because a leader that
	// is computing assignments does not know the new id.
	if g.state == classicStable && keepsAssignment && g.selectProtocol() == g.protocol && g.sameSubscription(oldSubscription, m) {
		if r := g.encodeRecord(); r.maxSizeAsBatch() <= g.shard.maxBatchBytes() {
			g.appendRecord(r, out)
			g.log(out, slog.LevelInfo, "static member replaced without a rebalance", rebalanceCause{member: m}.attrs()...)
			g.replyToReplacement(m, old.id, wasLeader, req.handle, out)
			if wasLeader || g.leaderActsAsFollower { // a restarted leader has missed partitions added while it was down
				g.rebalanceIfUnassigned(req.at, out)
			}
			return
		}
	}
	g.persistStaticMemberID(m, out)
	req.deferResponse(m, out)
	g.prepareRebalanceOrCompleteJoin(req.rebalanceCause("static member replaced", m), req.at, out)
}

// substitute puts the static member m in the place of old: in the member list, in the indexes, and as leader.
func (g *classicGroup) substitute(old, m *classicMember) {
	for i := range g.members {
		if g.members[i] == old {
			g.members[i] = m
		}
	}
	g.countProtocols(old.protocols, -1)
	g.countProtocols(m.protocols, 1)
	delete(g.membersByID, old.id)
	g.membersByID[m.id] = m
	g.staticMembers[*m.instanceID] = m
	if g.leader == old {
		g.leader = m
	}
	old.removed = true
	old.protocols, old.assignment = nil, nil
}

// sameSubscription reports whether m's subscription has the same topics as oldSubscription.
// Subscriptions that the coordinator cannot decode count as the same.
func (g *classicGroup) sameSubscription(oldSubscription []byte, m *classicMember) bool {
	return g.protocolType != consumerProtocolType || sameTopics(oldSubscription, m.protocolMetadata(g.protocol))
}

// replyToReplacement responds to a static member that keeps its assignment. A leader must not compute
// assignments now, because no member would receive them. From version 9, SkipAssignment tells it so. Before
// that, it is told that its old id leads. It then acts as a follower, which leaderActsAsFollower records.
//
// Source: KIP-814.
func (g *classicGroup) replyToReplacement(m *classicMember, oldID string, wasLeader bool, handle responseHandle, out *Out) {
	if handle.version >= 9 || !wasLeader {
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
	out.reply(handle.caller, resp)
}

// replyJoin sends m the current generation. The leader also receives the members.
func (g *classicGroup) replyJoin(m *classicMember, handle responseHandle, skipAssignment bool, out *Out) {
	resp := g.joinResponse(m, handle)
	if m == g.leader {
		resp.SkipAssignment = skipAssignment
		resp.Members = make([]kmsg.JoinGroupResponseMember, len(g.members))
		for i, m := range g.members {
			resp.Members[i] = kmsg.JoinGroupResponseMember{
				MemberID:         m.id,
				InstanceID:       m.instanceID,
				ProtocolMetadata: m.protocolMetadata(g.protocol),
			}
		}
	}
	out.reply(handle.caller, resp)
}

func (g *classicGroup) joinResponse(m *classicMember, handle responseHandle) *kmsg.JoinGroupResponse {
	resp := kmsg.NewPtrJoinGroupResponse()
	resp.Version = handle.version
	resp.Generation = g.generation
	resp.LeaderID = g.leader.id
	resp.MemberID = m.id
	resp.ProtocolType, resp.Protocol = g.protocolNames()
	return resp
}

// protocolNames returns copies of the protocol type and name, because the group's may change
// before the response is sent.
func (g *classicGroup) protocolNames() (protocolType, protocol *string) {
	return new(g.protocolType), new(g.protocol)
}

func (h responseHandle) rejectJoin(memberID string, err error, out *Out) {
	resp := kmsg.NewPtrJoinGroupResponse()
	resp.Version = h.version
	resp.ErrorCode = wire.Code(err)
	resp.Generation = -1
	resp.MemberID = memberID
	out.reply(h.caller, resp)
}

// failPendingJoin rejects the member's deferred JoinGroup, if it has one.
func (m *classicMember) failPendingJoin(id string, err error, out *Out) {
	if m.deferredJoin.waiting {
		m.deferredJoin.rejectJoin(id, err, out)
		m.deferredJoin = responseHandle{}
		m.group.awaitingJoin--
	}
}

// deferResponse makes the request m's deferred JoinGroup. If m already has one, the client has
// retried and abandoned it, so that one is rejected.
func (req joinRequest) deferResponse(m *classicMember, out *Out) {
	m.failPendingJoin(m.id, wire.ErrRebalanceInProgress, out)
	m.deferredJoin = req.handle
	m.group.awaitingJoin++
}

// applyTo copies the request's client, timeouts and protocols to m.
func (req joinRequest) applyTo(m *classicMember) {
	m.clientID, m.clientHost = req.clientID, req.clientHost
	m.sessionTimeout = time.Duration(req.SessionTimeoutMillis) * time.Millisecond
	m.rebalanceTimeout = max(time.Duration(req.RebalanceTimeoutMillis)*time.Millisecond, 0)
	if req.Version == 0 {
		m.rebalanceTimeout = m.sessionTimeout
	}
	m.protocols = cloneProtocols(req.Protocols)
}

// newMemberID returns a unique member id: the instance id or client id, followed by a random
// UUID.
func (s *Shard) newMemberID(req joinRequest) string {
	name := req.clientID
	if req.InstanceID != nil {
		name = *req.InstanceID
	}
	return name + "-" + s.newUUID()
}
