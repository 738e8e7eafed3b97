package group

import (
	"encoding/hex"
	"fmt"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/internal/coordinators/coordination"
	"github.com/pawlbroker/pawl/broker/wire"
)

// This file handles JoinGroup, the first phase of a classic group's rebalance. A member's response is
// usually deferred until that phase ends; a waiter identifies the request meanwhile. A pending member has
// been given an id, but has not joined with it yet (KIP-394).

// joinRequest is a JoinGroup request with its caller and time of arrival.
type joinRequest struct {
	*kmsg.JoinGroupRequest
	from         waiter
	client, host string
	at           Moment
}

func init() {
	register((*Shard).joinGroup, coordination.Routing[*kmsg.JoinGroupRequest, *kmsg.JoinGroupResponse]{
		Key: func(r *kmsg.JoinGroupRequest) (string, error) { return nonEmpty(r.Group) },
	})
}

// joinGroup passes a JoinGroup to the classic or consumer group with its id, or to a new classic group.
// dropIfUnused removes a group that the request leaves without members and without a record.
func (s *Shard) joinGroup(c wire.Caller, r *wire.Request, body *kmsg.JoinGroupRequest, at Moment, out *Out) {
	req := joinRequest{body, waiter{c, body.Version, true}, r.ClientID, r.ClientHost, at}
	if req.host != "" {
		req.host = "/" + req.host // the form that Kafka's clients and tools expect
	}
	req.Protocols = uniqueProtocols(req.Protocols)
	if err := s.validateJoin(req); err != nil {
		req.from.rejectJoin(body.MemberID, err, out)
		return
	}
	switch g := s.lookup(body.Group).(type) {
	case *classic:
		g.join(req, out)
		g.dropIfUnused()
		return
	case *consumer:
		if g.hasMembers() {
			g.join(req, out)
			return
		}
		// A new classic group replaces an empty consumer group.
	case nil:
	default:
		req.from.rejectJoin(body.MemberID, wire.ErrInconsistentProtocol, out)
		return
	}
	// The group is new, so it cannot know a member id.
	if body.MemberID != "" {
		req.from.rejectJoin(body.MemberID, wire.ErrUnknownMember, out)
		return
	}
	g := newClassic(s, body.Group)
	g.live = true // replay of the group's records must not overwrite its state
	g.join(req, out)
	g.dropIfUnused()
}

// validateJoin makes the checks that do not depend on the group's state.
func (s *Shard) validateJoin(req joinRequest) error {
	if req.Group == "" || !fitsString(req.Group) {
		return wire.ErrInvalidGroupID
	}
	if session := time.Duration(req.SessionTimeoutMillis) * time.Millisecond; session < s.cfg.MinSession || session > s.cfg.MaxSession {
		return fmt.Errorf("%w: %v is outside the allowed range %v to %v", wire.ErrInvalidSession, session, s.cfg.MinSession, s.cfg.MaxSession)
	}
	instance := ""
	if req.InstanceID != nil {
		instance = *req.InstanceID
	}
	// Leave room for the UUID that newMemberID appends to the client id or instance id.
	const id = "-00000000-0000-0000-0000-000000000000"
	if !fitsString(req.MemberID, req.ProtocolType, req.client+id, req.host, instance+id) {
		return wire.ErrInvalidName
	}
	for i := range req.Protocols {
		if !fitsString(req.Protocols[i].Name) {
			return wire.ErrInvalidName
		}
	}
	return nil
}

// join handles a JoinGroup. It adds a new group to the shard once the request is valid.
func (g *classic) join(req joinRequest, out *Out) {
	m := g.byID[req.MemberID]
	if !g.acceptsMember(m, req) {
		// The group is full. Remove the rejected member, so that the join phase does not wait for it.
		if m != nil {
			g.remove(m)
			g.maybeCompleteJoin(req.at, out)
		}
		req.from.rejectJoin("", wire.ErrGroupFull, out)
		return
	}
	if !g.supportsProtocols(req.ProtocolType, req.Protocols) {
		req.from.rejectJoin(req.MemberID, wire.ErrInconsistentProtocol, out)
		return
	}
	switch {
	case req.MemberID == "":
		// A consumer group with this id has no members, or joinGroup would have chosen it. Delete it.
		if empty := g.shard.consumer[g.id]; empty != nil {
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
			req.from.rejectJoin(req.MemberID, err, out)
			return
		}
		g.rejoin(m, req, out)
	}
}

// acceptsMember reports whether group.max.size admits a joining client. m is the member with
// the request's id, or nil. During a rebalance the first members to rejoin are admitted, so
// that an oversized group shrinks.
func (g *classic) acceptsMember(m *classicMember, req joinRequest) bool {
	if req.MemberID == "" && req.InstanceID != nil && g.instances[*req.InstanceID] != nil {
		m = g.instances[*req.InstanceID] // the static member that the request replaces
	}
	isMember := m != nil && !m.pending
	switch g.state {
	case classicEmpty:
		return true
	case classicPreparing:
		return isMember && m.join.waiting || g.awaitingJoin < g.shard.cfg.MaxSize
	default:
		return isMember || len(g.members) < g.shard.cfg.MaxSize
	}
}

// joinWithoutID handles a JoinGroup that has no member id.
func (g *classic) joinWithoutID(req joinRequest, out *Out) {
	if req.InstanceID != nil && g.instances[*req.InstanceID] != nil {
		g.replaceStaticMember(g.instances[*req.InstanceID], req, out)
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
	g.byID[m.id] = m
	m.expireAfter(time.Duration(req.SessionTimeoutMillis)*time.Millisecond, req.at)
	req.from.rejectJoin(m.id, wire.ErrMemberIDRequired, out)
}

// addMember adds m to the group, and defers its response until the join phase ends.
func (g *classic) addMember(m *classicMember, req joinRequest, out *Out) {
	req.applyTo(m)
	m.instance, m.isNew = req.InstanceID, true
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
	g.rebalanceOrComplete(req.cause("member joined", m), req.at, out)
}

// rejoin handles a JoinGroup of an existing member. The member either joins the next
// generation, or is sent the response for the current one again.
func (g *classic) rejoin(m *classicMember, req joinRequest, out *Out) {
	same := sameProtocols(m.protocols, req.Protocols)
	reason := ""
	switch {
	case g.state == classicPreparing:
		reason = "member rejoined"
	case !same:
		reason = "member changed its protocols or subscription"
	case g.state == classicStable && m == g.leader:
		// The leader may need to reassign for a reason that the coordinator cannot see.
		reason = "leader rejoined"
	default:
		// Nothing has changed, so the member probably missed its response. Send it again.
		g.replyJoin(m, req.from, false, out)
		return
	}
	// Replace the member's old protocols with its new ones in the group's counts.
	g.countProtocols(m.protocols, -1)
	req.applyTo(m)
	g.countProtocols(m.protocols, 1)
	req.deferResponse(m, out)
	g.rebalanceOrComplete(req.cause(reason, m), req.at, out)
}

// replaceStaticMember gives a restarted static member a new member id, and fences the old one. If possible,
// the new member inherits the old one's assignment without a rebalance.
//
// Source: KIP-345.
func (g *classic) replaceStaticMember(old *classicMember, req joinRequest, out *Out) {
	// before is the old member's subscription. If it lists owned partitions that the member was then not
	// assigned, a cooperative rebalance is half done, and only another rebalance assigns those partitions.
	before := old.metadata(g.protocol)
	keepsAssignment := g.protocolType != consumerProtocolType || !hasRevokedPartitions(before, old.assignment)
	m := newClassicMember(g, g.shard.newMemberID(req))
	m.instance, m.assignment, m.syncPending = old.instance, old.assignment, old.syncPending
	req.applyTo(m)
	old.failPendingJoin(old.id, wire.ErrFencedInstance, out)
	old.failPendingSync(wire.ErrFencedInstance, out)
	for i := range g.members {
		if g.members[i] == old {
			g.members[i] = m
		}
	}
	g.countProtocols(old.protocols, -1)
	g.countProtocols(m.protocols, 1)
	delete(g.byID, old.id)
	g.byID[m.id], g.instances[*m.instance] = m, m
	wasLeader := g.leader == old
	if wasLeader {
		g.leader = m
	}
	old.removed, old.protocols, old.assignment = true, nil, nil
	m.renewSession(req.at)

	// Avoid a rebalance if the group would select the same protocol, the member subscribes to the same
	// topics, and the group's record fits in a batch. The group must also be stable, because a leader that
	// is computing assignments does not know the new id.
	if g.state == classicStable && keepsAssignment && g.selectProtocol() == g.protocol && g.sameSubscription(before, m) {
		if r := g.record(); r.bytesInBatch() <= g.shard.maxBatchBytes() {
			g.appendRecord(r, out)
			g.log(out, slog.LevelInfo, "static member replaced without a rebalance", rebalanceCause{member: m}.attrs()...)
			g.replyToReplacement(m, old.id, wasLeader, req.from, out)
			if wasLeader || g.leaderUnaware { // a restarted leader has missed partitions added while it was down
				g.rebalanceIfUnassigned(req.at, out)
			}
			return
		}
	}
	g.persistStaticMemberID(m, out)
	req.deferResponse(m, out)
	g.rebalanceOrComplete(req.cause("static member replaced", m), req.at, out)
}

// sameSubscription reports whether m's subscription has the same topics as before.
// Subscriptions that the coordinator cannot decode count as the same.
func (g *classic) sameSubscription(before []byte, m *classicMember) bool {
	return g.protocolType != consumerProtocolType || sameTopics(before, m.metadata(g.protocol))
}

// replyToReplacement responds to a static member that keeps its assignment. A leader must not compute
// assignments now, because no member would receive them. From version 9, SkipAssignment tells it so. Before
// that, it is told that its old id leads. It then acts as a follower, which leaderUnaware records.
//
// Source: KIP-814.
func (g *classic) replyToReplacement(m *classicMember, old string, wasLeader bool, w waiter, out *Out) {
	if w.version >= 9 || !wasLeader {
		g.leaderUnaware = g.leaderUnaware && !wasLeader
		g.replyJoin(m, w, wasLeader, out)
		return
	}
	resp := g.joinResponse(m, w)
	resp.LeaderID = old
	g.leaderUnaware = true
	out.reply(w.caller, resp)
}

// replyJoin sends m the current generation. The leader also receives the members.
func (g *classic) replyJoin(m *classicMember, w waiter, skipAssignment bool, out *Out) {
	resp := g.joinResponse(m, w)
	if m == g.leader {
		resp.SkipAssignment = skipAssignment
		resp.Members = make([]kmsg.JoinGroupResponseMember, len(g.members))
		for i, m := range g.members {
			resp.Members[i] = kmsg.JoinGroupResponseMember{MemberID: m.id, InstanceID: m.instance, ProtocolMetadata: m.metadata(g.protocol)}
		}
	}
	out.reply(w.caller, resp)
}

func (g *classic) joinResponse(m *classicMember, w waiter) *kmsg.JoinGroupResponse {
	resp := kmsg.NewPtrJoinGroupResponse()
	resp.Version, resp.Generation, resp.LeaderID, resp.MemberID = w.version, g.generation, g.leader.id, m.id
	resp.ProtocolType, resp.Protocol = g.protocolNames()
	return resp
}

// protocolNames returns copies of the protocol type and name, because the group's may change
// before the response is sent.
func (g *classic) protocolNames() (protocolType, protocol *string) {
	t, p := g.protocolType, g.protocol
	return &t, &p
}

func (w waiter) rejectJoin(member string, err error, out *Out) {
	resp := kmsg.NewPtrJoinGroupResponse()
	resp.Version, resp.ErrorCode, resp.Generation, resp.MemberID = w.version, wire.Code(err), -1, member
	out.reply(w.caller, resp)
}

// failPendingJoin rejects the member's deferred JoinGroup, if it has one.
func (m *classicMember) failPendingJoin(id string, err error, out *Out) {
	if m.join.waiting {
		m.join.rejectJoin(id, err, out)
		m.join = waiter{}
		m.group.awaitingJoin--
	}
}

// deferResponse makes the request m's deferred JoinGroup. If m already has one, the client has
// retried and abandoned it, so that one is rejected.
func (req joinRequest) deferResponse(m *classicMember, out *Out) {
	m.failPendingJoin(m.id, wire.ErrRebalanceInProgress, out)
	m.join = req.from
	m.group.awaitingJoin++
}

// applyTo copies the request's client, timeouts and protocols to m.
func (req joinRequest) applyTo(m *classicMember) {
	m.client, m.host = req.client, req.host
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
	name := req.client
	if req.InstanceID != nil {
		name = *req.InstanceID
	}
	var b [16]byte
	for i := range b {
		b[i] = byte(s.rng.Uint32())
	}
	// Set the version (4) and variant bits of the UUID.
	b[6], b[8] = b[6]&0x0f|0x40, b[8]&0x3f|0x80
	h := hex.EncodeToString(b[:])
	return name + "-" + h[:8] + "-" + h[8:12] + "-" + h[12:16] + "-" + h[16:20] + "-" + h[20:]
}
