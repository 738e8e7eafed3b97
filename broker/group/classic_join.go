package group

import (
	"encoding/hex"
	"fmt"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/internal/coordination"
	"github.com/pawlbroker/pawl/broker/wire"
)

// asks is a JoinGroup on its way.
type asks struct {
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

func (s *Shard) joinGroup(c wire.Caller, r *wire.Request, body *kmsg.JoinGroupRequest, at Moment, out *Out) {
	a := asks{body, waiter{c, body.Version, true}, r.ClientID, r.ClientHost, at}
	if a.host != "" {
		a.host = "/" + a.host // as Kafka's clients and tools know it
	}
	a.Protocols = unrepeated(a.Protocols)
	if err := s.wellFormed(a); err != nil {
		a.from.refuseJoin(body.MemberID, err, out)
		return
	}
	if k, ok := s.consumer[body.Group]; ok {
		if k.state() != classicEmpty.String() {
			s.joinConsumer(k, a, out)
			return
		}
	}
	g := s.classic[body.Group]
	if g == nil {
		if body.MemberID != "" {
			a.from.refuseJoin(body.MemberID, wire.ErrUnknownMember, out)
			return
		}
		g = newClassic(body.Group)
		g.live = true
	}
	s.joinClassic(g, a, out)
	s.settle(g)
}

// wellFormed reports what is wrong with a JoinGroup in any group.
func (s *Shard) wellFormed(a asks) error {
	if a.Group == "" || !fitsString(a.Group) {
		return wire.ErrInvalidGroupID
	}
	if session := time.Duration(a.SessionTimeoutMillis) * time.Millisecond; session < s.cfg.MinSession || session > s.cfg.MaxSession {
		return fmt.Errorf("%w: %v is outside the allowed range %v to %v", wire.ErrInvalidSession, session, s.cfg.MinSession, s.cfg.MaxSession)
	}
	instance := ""
	if a.InstanceID != nil {
		instance = *a.InstanceID
	}
	const id = "-00000000-0000-0000-0000-000000000000"
	if !fitsString(a.MemberID, a.ProtocolType, a.client+id, a.host, instance+id) {
		return wire.ErrInvalidName
	}
	for i := range a.Protocols {
		if !fitsString(a.Protocols[i].Name) {
			return wire.ErrInvalidName
		}
	}
	return nil
}

func (s *Shard) joinClassic(g *classic, a asks, out *Out) {
	m := g.byID[a.MemberID]
	if !s.hasRoom(g, m, a) {
		if m != nil {
			g.remove(m)
			s.maybeComplete(g, a.at, out)
		}
		a.from.refuseJoin("", wire.ErrGroupFull, out)
		return
	}
	if !g.supports(a.ProtocolType, a.Protocols) {
		a.from.refuseJoin(a.MemberID, wire.ErrInconsistentProtocol, out)
		return
	}
	switch {
	case a.MemberID == "":
		if s.consumer[g.id] != nil {
			s.forgetConsumer(g.id, out)
		}
		s.classic[g.id] = g
		s.joinNew(g, a, out)
	case m != nil && m.pending && a.InstanceID == nil:
		s.joinFirst(g, m, a, out)
	default:
		m, err := g.validate(a.MemberID, a.InstanceID)
		if err != nil {
			a.from.refuseJoin(a.MemberID, err, out)
			return
		}
		s.joinAgain(g, m, a, out)
	}
}

// hasRoom reports whether somebody who joins may be in the group; m is who has the member
// id, or nil. While members join, who comes first is in, so that a group that is too
// large gets smaller.
func (s *Shard) hasRoom(g *classic, m *classicMember, a asks) bool {
	if a.MemberID == "" && a.InstanceID != nil && g.instances[*a.InstanceID] != nil {
		m = g.instances[*a.InstanceID] // who is replaced
	}
	in := m != nil && !m.pending
	switch g.state {
	case classicEmpty:
		return true
	case classicPreparing:
		return in && m.join.waits || g.waiting < s.cfg.MaxSize
	default:
		return in || len(g.members) < s.cfg.MaxSize
	}
}

// joinNew is about somebody who has no member id yet.
func (s *Shard) joinNew(g *classic, a asks, out *Out) {
	if a.InstanceID != nil && g.instances[*a.InstanceID] != nil {
		s.replace(g, g.instances[*a.InstanceID], a, out)
		return
	}
	m := newClassicMember(g, s.memberID(a))
	if a.InstanceID != nil || a.Version < 4 {
		s.joinFirst(g, m, a, out)
		return
	}
	// Who never sees the answer would be a member that the group waits for (KIP-394).
	m.pending = true
	g.byID[m.id] = m
	s.expect(m, time.Duration(a.SessionTimeoutMillis)*time.Millisecond, a.at)
	a.from.refuseJoin(m.id, wire.ErrMemberIDRequired, out)
}

// joinFirst makes m, which has an id, a member.
func (s *Shard) joinFirst(g *classic, m *classicMember, a asks, out *Out) {
	a.update(m)
	m.instance, m.fresh = a.InstanceID, true
	if len(g.members) == 0 {
		g.protocolType = a.ProtocolType
	}
	g.add(m)
	g.recordInstance(m, out)
	s.expect(m, firstJoin, a.at)
	if g.state == classicPreparing {
		g.grew = true
	}
	a.wait(m, out)
	s.rebalanceOrComplete(g, a.why("member joined", m), a.at, out)
}

// joinAgain is about a member that joins the next generation, or asks again what its
// answer was.
func (s *Shard) joinAgain(g *classic, m *classicMember, a asks, out *Out) {
	same := sameProtocols(m.protocols, a.Protocols)
	reason := ""
	switch {
	case g.state == classicPreparing:
		reason = "member rejoined"
	case !same:
		reason = "member changed its protocols or subscription"
	case g.state == classicStable && m == g.leader:
		// It may want to give out what there is anew, which only it knows of.
		reason = "leader rejoined"
	default:
		g.join(m, a.from, false, out)
		return
	}
	g.support(m.protocols, -1)
	a.update(m)
	g.support(m.protocols, 1)
	a.wait(m, out)
	s.rebalanceOrComplete(g, a.why(reason, m), a.at, out)
}

// replace makes a static member somebody with another member id, which the instance has
// after it was started anew. Who still uses the old id is fenced.
//
// Source: KIP-345.
func (s *Shard) replace(g *classic, old *classicMember, a asks, out *Out) {
	before := old.metadata(g.protocol)
	goesOn := g.protocolType != consumerType || !gaveUp(before, old.assignment)
	m := newClassicMember(g, s.memberID(a))
	m.instance, m.assignment, m.owes = old.instance, old.assignment, old.owes
	a.update(m)
	old.answerJoin(old.id, wire.ErrFencedInstance, out)
	old.answerSync(wire.ErrFencedInstance, out)
	for i := range g.members {
		if g.members[i] == old {
			g.members[i] = m
		}
	}
	g.support(old.protocols, -1)
	g.support(m.protocols, 1)
	delete(g.byID, old.id)
	g.byID[m.id], g.instances[*m.instance] = m, m
	led := g.leader == old
	if led {
		g.leader = m
	}
	old.gone, old.protocols, old.assignment = true, nil, nil
	s.touch(m, a.at)

	// What is stable goes on. A leader that is about to give out does not know the new id.
	if g.state == classicStable && goesOn && g.choose() == g.protocol && g.sameSubscription(before, m) {
		if r := g.record(); r.bytesInBatch() <= s.maxBatchBytes() {
			g.append(r, out)
			g.log(out, slog.LevelInfo, "static member replaced without a rebalance", why{who: m}.attrs()...)
			g.joinReplaced(m, old.id, led, a.from, out)
			if led || g.unaware { // one that knows that it leads does not know what came while it was away
				s.outgrown(g, a.at, out)
			}
			return
		}
	}
	g.recordInstance(m, out)
	a.wait(m, out)
	s.rebalanceOrComplete(g, a.why("static member replaced", m), a.at, out)
}

// sameSubscription reports whether a member subscribes to what it did before, as far as
// the coordinator can tell.
func (g *classic) sameSubscription(before []byte, m *classicMember) bool {
	return g.protocolType != consumerType || sameTopics(before, m.metadata(g.protocol))
}

// joinReplaced answers a static member that goes on with the assignment it had. Before
// version 9 a leader is told that somebody else is the leader, or it would give out
// assignments, which nobody waits for.
//
// Source: KIP-814.
func (g *classic) joinReplaced(m *classicMember, old string, led bool, w waiter, out *Out) {
	if w.version >= 9 || !led {
		g.unaware = g.unaware && !led
		g.join(m, w, led, out)
		return
	}
	resp := g.joined(m, w)
	resp.LeaderID = old
	g.unaware = true
	out.reply(w.c, resp)
}

// join tells a member what the generation is.
func (g *classic) join(m *classicMember, w waiter, skip bool, out *Out) {
	resp := g.joined(m, w)
	if m == g.leader {
		resp.SkipAssignment = skip
		resp.Members = make([]kmsg.JoinGroupResponseMember, len(g.members))
		for i, m := range g.members {
			resp.Members[i] = kmsg.JoinGroupResponseMember{MemberID: m.id, InstanceID: m.instance, ProtocolMetadata: m.metadata(g.protocol)}
		}
	}
	out.reply(w.c, resp)
}

func (g *classic) joined(m *classicMember, w waiter) *kmsg.JoinGroupResponse {
	resp := kmsg.NewPtrJoinGroupResponse()
	resp.Version, resp.Generation, resp.LeaderID, resp.MemberID = w.version, g.generation, g.leader.id, m.id
	resp.ProtocolType, resp.Protocol = g.names()
	return resp
}

// names are copies of the protocol's type and name: the group may have others before an
// answer is sent.
func (g *classic) names() (protocolType, protocol *string) {
	t, p := g.protocolType, g.protocol
	return &t, &p
}

func (w waiter) refuseJoin(member string, err error, out *Out) {
	resp := kmsg.NewPtrJoinGroupResponse()
	resp.Version, resp.ErrorCode, resp.Generation, resp.MemberID = w.version, wire.Code(err), -1, member
	out.reply(w.c, resp)
}

// answerJoin refuses the JoinGroup that a member waits in, if it does.
func (m *classicMember) answerJoin(id string, err error, out *Out) {
	if m.join.waits {
		m.join.refuseJoin(id, err, out)
		m.join = waiter{}
		m.group.waiting--
	}
}

// wait makes a member wait for the answer. If it waits already then it has sent the
// request again, and nobody is interested in the answer to the first.
func (a asks) wait(m *classicMember, out *Out) {
	m.answerJoin(m.id, wire.ErrRebalanceInProgress, out)
	m.join = a.from
	m.group.waiting++
}

// update makes a member what it says that it is.
func (a asks) update(m *classicMember) {
	m.client, m.host = a.client, a.host
	m.session = time.Duration(a.SessionTimeoutMillis) * time.Millisecond
	m.rebalance = max(time.Duration(a.RebalanceTimeoutMillis)*time.Millisecond, 0)
	if a.Version == 0 {
		m.rebalance = m.session
	}
	m.protocols = keptProtocols(a.Protocols)
}

// memberID draws an id that nobody has had: the client's or the instance's name and a
// UUID.
func (s *Shard) memberID(a asks) string {
	name := a.client
	if a.InstanceID != nil {
		name = *a.InstanceID
	}
	var b [16]byte
	for i := range b {
		b[i] = byte(s.rng.Uint32())
	}
	b[6], b[8] = b[6]&0x0f|0x40, b[8]&0x3f|0x80
	h := hex.EncodeToString(b[:])
	return name + "-" + h[:8] + "-" + h[8:12] + "-" + h[12:16] + "-" + h[16:20] + "-" + h[20:]
}
