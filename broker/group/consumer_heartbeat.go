package group

import (
	"encoding/hex"
	"fmt"
	"log/slog"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/group/assignor"
	"github.com/pawlbroker/pawl/broker/internal/coordination"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

func init() {
	register((*Shard).consumerGroupHeartbeat, coordination.Routing[*kmsg.ConsumerGroupHeartbeatRequest, *kmsg.ConsumerGroupHeartbeatResponse]{
		Key: func(r *kmsg.ConsumerGroupHeartbeatRequest) (string, error) { return r.Group, nil },
	})
}

func (s *Shard) consumerGroupHeartbeat(c wire.Caller, r *wire.Request, body *kmsg.ConsumerGroupHeartbeatRequest, at Moment, out *Out) {
	resp := kmsg.NewPtrConsumerGroupHeartbeatResponse()
	resp.Version = body.Version
	if !s.beatsOn(r, body, at, resp) {
		from := len(out.Records)
		err := s.consumerHeartbeat(c, r, body, at, out, resp)
		if err != nil {
			out.Records = out.Records[:from]
			*resp = kmsg.NewConsumerGroupHeartbeatResponse()
			resp.Version, resp.ErrorCode, resp.ErrorMessage = body.Version, wire.Code(err), wire.Message(err)
		}
	}
	out.reply(c, resp)
}

// beatsOn answers a heartbeat that changes nothing, which almost all are. It reports
// whether it is one.
func (s *Shard) beatsOn(r *wire.Request, body *kmsg.ConsumerGroupHeartbeatRequest, at Moment, resp *kmsg.ConsumerGroupHeartbeatResponse) bool {
	g := s.consumer[body.Group]
	if g == nil || body.MemberEpoch <= 0 || body.SubscribedTopicNames != nil || body.SubscribedTopicRegex != nil ||
		body.ServerAssignor != nil || body.RackID != nil || body.RebalanceTimeoutMillis != -1 || g.stale || g.rematch || g.epoch != g.target {
		return false
	}
	m := g.byID[body.MemberID]
	if m == nil || body.MemberEpoch != m.epoch || !m.settled(g.target) || body.InstanceID != nil && !same(body.InstanceID, m.instance) ||
		m.classic != nil || m.client != r.ClientID || strings.TrimPrefix(m.host, "/") != r.ClientHost {
		return false
	}
	s.expectConsumer(g, m, at)
	s.answer(g, m, resp)
	return true
}

func (s *Shard) answer(g *consumer, m *member, resp *kmsg.ConsumerGroupHeartbeatResponse) {
	resp.MemberID, resp.MemberEpoch = &m.id, m.epoch
	resp.HeartbeatIntervalMillis = int32(s.consumerHeartbeatInterval(g.id).Milliseconds())
}

// invalid is an error of a request that no client should send.
func invalid(text string) error { return fmt.Errorf("%w: %s", metadata.ErrInvalidRequest, text) }

// valid reports what is wrong with a request whatever there is in the group.
func (s *Shard) valid(r *wire.Request, body *kmsg.ConsumerGroupHeartbeatRequest) error {
	switch {
	case !s.cfg.ConsumerAllowed:
		return wire.ErrUnsupportedVersion
	case strings.TrimSpace(body.Group) == "":
		return invalid("the group id is empty")
	case body.InstanceID != nil && strings.TrimSpace(*body.InstanceID) == "":
		return invalid("the instance id is empty")
	case body.RackID != nil && strings.TrimSpace(*body.RackID) == "":
		return invalid("the rack is empty")
	case strings.TrimSpace(body.MemberID) == "" && (body.Version >= 1 || body.MemberEpoch > 0 || body.MemberEpoch == epochLeaves):
		return invalid("the member id is empty")
	case body.MemberEpoch < epochStaticLeaves:
		return invalid(fmt.Sprintf("member epoch %d is below -2", body.MemberEpoch))
	case body.MemberEpoch == epochStaticLeaves && body.InstanceID == nil:
		return invalid("InstanceId is required for a static member")
	case body.MemberEpoch != 0:
	case body.RebalanceTimeoutMillis == -1:
		return invalid("RebalanceTimeoutMs is required when joining")
	case body.Topics == nil || len(body.Topics) > 0:
		return invalid("TopicPartitions must be empty when joining")
	case body.SubscribedTopicNames == nil && body.SubscribedTopicRegex == nil:
		return invalid("SubscribedTopicNames or SubscribedTopicRegex is required when joining")
	}
	if a := body.ServerAssignor; a != nil && !s.offers(*a) {
		return fmt.Errorf("%w: %s; supported assignors: %s", wire.ErrUnsupportedAssignor, *a, strings.Join(s.cfg.ConsumerAssignors, ", "))
	}
	regex := ""
	if body.SubscribedTopicRegex != nil {
		regex = *body.SubscribedTopicRegex
	}
	if !fitsString(body.Group, body.MemberID, regex) {
		return wire.ErrInvalidName
	}
	return nil
}

func (s *Shard) offers(name string) bool {
	for _, offered := range s.cfg.ConsumerAssignors {
		if offered == name && assignor.Known(name) {
			return true
		}
	}
	return false
}

func (s *Shard) consumerHeartbeat(c wire.Caller, r *wire.Request, body *kmsg.ConsumerGroupHeartbeatRequest, at Moment, out *Out, resp *kmsg.ConsumerGroupHeartbeatResponse) error {
	if err := s.valid(r, body); err != nil {
		return err
	}
	if body.MemberEpoch < 0 {
		return s.consumerLeave(body, at, out, resp)
	}
	g, err := s.consumerGroup(body.Group, body.MemberEpoch == 0, at, out)
	if err != nil {
		return err
	}
	t := s.newTurn(g, at, out)
	t.client = new(r.Context())
	if err := t.begin(body); err != nil {
		return err
	}
	t.update(r, body)
	was := t.m
	// A join says that the member owns nothing. One from an older connection may have been
	// delayed beyond its retry, after which the member has taken partitions.
	x := g.sessions[t.m.id]
	delayedJoin := body.MemberEpoch == 0 && x != nil && c.Conn < x.newestConn
	if err := t.run(body.Topics, body.Topics != nil && !delayedJoin); err != nil {
		return err
	}
	if !s.fitsBatch(out.Records) {
		g.stale, g.rematch = true, true
		if m := g.byID[t.m.id]; m != nil {
			s.attend(g.session(m.id), s.sessionOf(g, m), at) // it is alive, and no better off if it is thrown out
		}
		g.log(out, slog.LevelError, "group update exceeds the maximum batch size", slog.Int("records", len(out.Records)), slog.Int("max_bytes", s.maxBatchBytes()))
		return wire.ErrUnknown
	}
	t.rebalanced()
	s.consumer[g.id] = g
	if k := s.classic[g.id]; k != nil && len(k.members) > 0 {
		s.hasUpgraded(k, g, at, out)
	}
	if t.gone != nil && t.gone.id != t.m.id {
		delete(g.sessions, t.gone.id)
	}
	s.expectConsumer(g, &t.m, at)
	x = g.session(t.m.id)
	x.newestConn = max(x.newestConn, c.Conn)
	s.answer(g, &t.m, resp)
	full := body.RebalanceTimeoutMillis != -1 && (body.SubscribedTopicNames != nil || body.SubscribedTopicRegex != nil) && body.Topics != nil
	if body.MemberEpoch == 0 || full || !was.assigned.samePartitions(t.m.assigned) {
		resp.Assignment = t.m.assigned.answer()
	}
	return nil
}

// answer is what a member has, as it is told.
func (h holding) answer() *kmsg.ConsumerGroupHeartbeatResponseAssignment {
	a := &kmsg.ConsumerGroupHeartbeatResponseAssignment{Topics: make([]kmsg.ConsumerGroupHeartbeatResponseAssignmentTopic, len(h))}
	for i, t := range h {
		a.Topics[i].TopicID, a.Topics[i].Partitions = t.topic, t.partitions
	}
	return a
}

// consumerGroup is the group of an id. It is a new one if there is none and somebody joins;
// whoever asks for it is to put it in.
func (s *Shard) consumerGroup(id string, joins bool, at Moment, out *Out) (*consumer, error) {
	if g := s.consumer[id]; g != nil {
		return g, nil
	}
	k := s.classic[id]
	switch {
	case !joins: // it was gone for longer than its group, and is to join again; Kafka: GROUP_ID_NOT_FOUND, over which clients end
		return nil, fmt.Errorf("%w: there is no consumer group %q", wire.ErrUnknownMember, id)
	case k == nil:
	case len(k.members) == 0:
		out.Records = append(out.Records, Record{Key: encodeClassicKey(id)})
	default:
		return s.upgrade(k, at, out)
	}
	return newConsumer(strings.Clone(id)), nil
}

// hasRoom reports whether a member may be in the group: one that is there, or that takes the
// place of one, or one more (KAFKA-20601).
func (g *consumer) hasRoom(most int, id string, instance *string) bool {
	return len(g.members) < most || g.byID[id] != nil || instance != nil && g.byID[g.instances[*instance]] != nil
}

// begin finds out whose turn it is, or why it is not.
func (t *turn) begin(body *kmsg.ConsumerGroupHeartbeatRequest) error {
	g, id := t.g, body.MemberID
	if !g.hasRoom(t.s.cfg.ConsumerMaxSize, id, body.InstanceID) {
		return fmt.Errorf("%w: %d members", wire.ErrGroupFull, len(g.members))
	}
	if id == "" {
		id = t.s.uuid()
	}
	m := g.byID[id]
	if body.InstanceID != nil {
		static := g.byID[g.instances[*body.InstanceID]]
		switch {
		case static == nil && body.MemberEpoch != 0:
			return fmt.Errorf("%w: instance id %s", wire.ErrUnknownMember, *body.InstanceID)
		case static == nil:
		case static.id != id && body.MemberEpoch != 0:
			return fmt.Errorf("%w: %s", wire.ErrFencedInstance, static.id)
		case static.id == id && static.epoch != epochStaticLeaves:
			m = static
		case static.epoch != epochStaticLeaves && static.classic == nil:
			return fmt.Errorf("%w: %s", wire.ErrUnreleasedInstance, static.id)
		case body.MemberEpoch == 0:
			t.takeOver(static, id)
			return nil
		}
	}
	if m == nil && body.MemberEpoch != 0 {
		return fmt.Errorf("%w: %s", wire.ErrUnknownMember, id)
	}
	if m != nil {
		if err := m.knows(body); err != nil {
			return err
		}
	}
	t.as(m, id)
	return nil
}

// knows reports why a member is at another epoch than it may think. It may think that it is
// at the one before, if the answer was lost that told it otherwise: it has nothing then
// that it is not to have. One that was fenced joins again, and has nothing at all (KAFKA-19233).
func (m *member) knows(body *kmsg.ConsumerGroupHeartbeatRequest) error {
	said := body.MemberEpoch
	if said == m.epoch || said == 0 || said < m.epoch && said == m.previous && body.Topics != nil && within(body.Topics, m.assigned) {
		return nil
	}
	word := "less"
	if said > m.epoch {
		word = "greater"
	}
	return fmt.Errorf("%w: the member's epoch %d is %s than the coordinator's, %d", wire.ErrFencedMemberEpoch, said, word, m.epoch)
}

// update makes the member what it says that it is.
func (t *turn) update(r *wire.Request, body *kmsg.ConsumerGroupHeartbeatRequest) {
	m := &t.m
	if body.InstanceID != nil {
		m.instance = body.InstanceID
	}
	if body.RackID != nil {
		m.rack = body.RackID
	}
	if body.ServerAssignor != nil {
		m.assignor = body.ServerAssignor
	}
	if body.RebalanceTimeoutMillis != -1 {
		m.rebalance = body.RebalanceTimeoutMillis
	}
	if body.SubscribedTopicNames != nil {
		m.names = sorted(body.SubscribedTopicNames)
	}
	if body.SubscribedTopicRegex != nil {
		m.regex = *body.SubscribedTopicRegex
	}
	m.client, m.host, m.classic = r.ClientID, clientHost(r), nil
}

// clientHost is the client's address as Kafka's clients and tools know it.
func clientHost(r *wire.Request) string {
	if r.ClientHost == "" {
		return ""
	}
	return "/" + r.ClientHost
}

// consumerLeave takes a member out, or for a static one that will be back, lets nobody else
// have what it has until its session ends.
func (s *Shard) consumerLeave(body *kmsg.ConsumerGroupHeartbeatRequest, at Moment, out *Out, resp *kmsg.ConsumerGroupHeartbeatResponse) error {
	g := s.consumer[body.Group]
	if g == nil {
		return fmt.Errorf("%w: consumer group %q", wire.ErrGroupNotFound, body.Group)
	}
	m := g.byID[body.MemberID]
	if body.InstanceID != nil {
		m = g.byID[g.instances[*body.InstanceID]]
	}
	switch {
	case m == nil:
		return fmt.Errorf("%w: %s", wire.ErrUnknownMember, body.MemberID)
	case m.id != body.MemberID:
		return fmt.Errorf("%w: %s", wire.ErrFencedInstance, m.id)
	case body.MemberEpoch == epochStaticLeaves:
		away := *m
		away.epoch, away.revoking, away.assigned = epochStaticLeaves, nil, m.assigned.at(0)
		if away.state == memberUnrevoked {
			away.state = memberStable // there is nothing left to give up
		}
		out.Records = append(out.Records, consumerOf{currentKey, g.id, m.id}.record(away.encodeCurrent()))
		s.expectConsumer(g, &away, at)
		g.log(out, slog.LevelInfo, "static member left temporarily", slog.String("member", m.id), slog.String("instance", m.instanceID()))
	default:
		g.log(out, slog.LevelInfo, "member left", slog.String("member", m.id), slog.String("client", m.client), slog.String("host", m.host))
		g.keep("member left", nil, m, at)
		s.fence(g, []*member{m}, at, out)
	}
	id := body.MemberID
	resp.MemberID, resp.MemberEpoch = &id, body.MemberEpoch
	return nil
}

// fence takes members out. The group has another epoch, and a target assignment for it as
// soon as somebody asks.
func (s *Shard) fence(g *consumer, gone []*member, at Moment, out *Out) {
	left := map[string]int{}
	for _, m := range gone {
		g.remove(m, out)
		if m.regex == "" {
			continue
		}
		if left[m.regex]++; left[m.regex] == g.regexes[m.regex] {
			out.Records = append(out.Records, consumerOf{regexKey, g.id, m.regex}.tombstone())
		}
	}
	out.Records = append(out.Records, consumerOf{kind: groupKey, group: g.id}.record(groupValue{g.epoch + 1, g.hash}.encode()))
	g.stale = true // the topics that only they subscribed to are not looked at any more
	if len(gone) == len(g.members) {
		s.emptied(g.id, at)
	} else if g.classics > 0 {
		s.maybeDowngrade(g, at)
	}
}

// uuid draws a member id that nobody has had.
func (s *Shard) uuid() string {
	var b [16]byte
	for i := range b {
		b[i] = byte(s.rng.Uint32())
	}
	b[6], b[8] = b[6]&0x0f|0x40, b[8]&0x3f|0x80
	h := hex.EncodeToString(b[:])
	return h[:8] + "-" + h[8:12] + "-" + h[12:16] + "-" + h[16:20] + "-" + h[20:]
}
