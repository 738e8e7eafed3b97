package group

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/group/assignor"
	"github.com/pawlbroker/pawl/broker/wire"
)

// Members of the classic protocol may be in a group of KIP-848, so that a group's consumers
// can be moved from one to the other, one by one. To such a member the epoch is a
// generation, and a rebalance of the group is one of its own: it joins again whenever the
// group has another epoch, or it has something to give up or to get. Nobody of them leads.
//
// Source: KIP-848, "Upgrade/Downgrade".

// migrates reports whether group.consumer.migration.policy is one of these or bidirectional.
func (s *Shard) migrates(policy string) bool {
	set := strings.ToLower(s.cfg.ConsumerMigration)
	return set == policy || set == "bidirectional"
}

// upgrade is the group of KIP-848 that a classic group of consumers becomes when a member
// of KIP-848 joins. Its records are decided; nothing else is changed.
func (s *Shard) upgrade(k *classic, at Moment, out *Out) (*consumer, error) {
	refuse := func(why string) error {
		return fmt.Errorf("%w: %q is a classic group: %s", wire.ErrGroupNotFound, k.id, why)
	}
	switch {
	case !s.migrates("upgrade"):
		return nil, refuse("online upgrades are disabled")
	case k.protocolType != consumerType:
		return nil, refuse("its protocol type is not consumer")
	case len(k.members) > s.cfg.ConsumerMaxSize:
		return nil, refuse("its metadata is too large to upgrade")
	}
	g := newConsumer(k.id)
	records := []Record{{Key: encodeClassicKey(k.id)}}
	record := func(c consumerOf, value []byte) error {
		records = append(records, c.record(value))
		return g.learn(c, value)
	}
	err := record(consumerOf{kind: groupKey, group: g.id}, groupValue{k.generation, 0}.encode())
	if err == nil {
		err = record(consumerOf{kind: targetEpochKey, group: g.id}, encodeEpochValue(k.generation))
	}
	// Those come first of whom the leader has said what they have.
	members := slices.Clone(k.members)
	slices.SortStableFunc(members, func(a, b *classicMember) int { return min(len(b.assignment), 1) - min(len(a.assignment), 1) })
	for _, c := range members {
		m, merr := s.upgraded(g, k, c)
		if merr != nil {
			return nil, refuse(merr.Error())
		}
		for _, x := range []struct {
			kind  uint16
			value []byte
		}{{memberKey, m.encode()}, {targetMemberKey, encodeTarget(m.assigned.target())}, {currentKey, m.encodeCurrent()}} {
			if err == nil {
				err = record(consumerOf{x.kind, g.id, m.id}, x.value)
			}
		}
	}
	if err != nil {
		return nil, refuse(err.Error())
	}
	out.Records = append(out.Records, records...)
	return g, nil
}

// upgraded is a classic member as a member of KIP-848: it has what its leader gave it, as
// far as that is there and nobody else has it. If the leader has not come to that, it has
// what it said when it joined: a cooperative consumer goes on with that.
func (s *Shard) upgraded(g *consumer, k *classic, c *classicMember) (*member, error) {
	sub, err := readSubscription(c.protocols)
	if err != nil {
		return nil, err
	}
	m := &member{id: c.id, instance: c.instance, rack: sub.Rack, client: c.client, host: c.host, names: sorted(sub.Topics),
		rebalance: int32(c.rebalance.Milliseconds()), epoch: k.generation, previous: k.generation,
		classic: &classicFacts{int32(c.session.Milliseconds()), c.protocols}}
	a := kmsg.NewConsumerMemberAssignment()
	if len(c.assignment) > 0 {
		if err := a.ReadFrom(c.assignment); err != nil {
			return nil, err
		}
	} else {
		for _, t := range sub.OwnedPartitions {
			a.Topics = append(a.Topics, kmsg.ConsumerMemberAssignmentTopic(t))
		}
	}
	var has holding
	for _, t := range a.Topics {
		topic, ok := s.image.Topic(t.Topic)
		if !ok {
			continue
		}
		for _, index := range sortedInts(t.Partitions) {
			if index >= 0 && index < topic.Partitions && g.owner(partition{topic.ID, index}) == "" {
				has = has.add(topic.ID, index, k.generation)
			}
		}
	}
	m.assigned = has.ordered()
	return m, nil
}

// target is what is held as a target assignment.
func (h holding) target() (a assignor.Assignment) {
	for _, t := range h {
		a = append(a, assignor.TopicPartitions{Topic: t.topic, Partitions: t.partitions})
	}
	return a
}

func sortedInts(list []int32) []int32 {
	list = slices.Clone(list)
	slices.Sort(list)
	return slices.Compact(list)
}

// hasUpgraded ends the life of the classic group: who waits for a generation of it joins
// again. All have a session from now on.
func (s *Shard) hasUpgraded(k *classic, g *consumer, at Moment, out *Out) {
	for _, c := range k.members {
		c.answerJoin(c.id, wire.ErrRebalanceInProgress, out)
		c.answerSync(wire.ErrRebalanceInProgress, out)
	}
	for _, m := range g.members {
		s.expectConsumer(g, m, at)
	}
	for _, r := range g.rebalances {
		k.rebalances = keep(k.rebalances, r)
	}
	g.rebalances = k.rebalances
	g.log(out, slog.LevelInfo, "upgrading classic group to the consumer protocol", slog.Int("members", len(g.members)), slog.Int("generation", int(k.generation)))
}

// readSubscription is what a classic consumer subscribes to: the same in all its protocols.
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

// maybeDowngrade makes the group classic again a moment later, if only members of the
// classic protocol are left. What is decided is replayed by then.
func (s *Shard) maybeDowngrade(g *consumer, at Moment) { s.timer.Add(at.Now+1, onlyClassics{g.id}) }

type onlyClassics struct{ group string }

func (o onlyClassics) due(s *Shard, at Moment, out *Out) {
	g := s.consumer[o.group]
	if g == nil || !g.hasMembers() || g.classics < len(g.members) || len(g.members) > s.cfg.MaxSize || !s.migrates("downgrade") {
		return
	}
	if len(out.Records) > 0 {
		s.maybeDowngrade(g, at) // what else is decided at this moment may be about the group
		return
	}
	from := len(out.Records)
	s.forgetConsumer(g.id, out)
	err := s.foundClassic(g.id, s.asClassic(g), at, out)
	k := s.classic[g.id]
	if err != nil || !s.fitsBatch(out.Records) {
		if err == nil {
			s.dropClassic(g.id)
		}
		out.Records = out.Records[:from]
		g.log(out, slog.LevelError, "cannot downgrade consumer group to the classic protocol")
		return
	}
	g.log(out, slog.LevelInfo, "downgrading consumer group to the classic protocol", slog.Int("members", len(g.members)))
	clear(g.sessions) // an expiry later in this Wake would write records after the tombstones
	k.rebalances = g.rebalances
	s.prepareRebalance(k, why{reason: "the last member of the consumer protocol left"}, at, out)
	s.settle(k)
}

// asClassic is the record of the classic group. Its generation is the last epoch that a
// member knows of: for those who have come that far it goes on. What a member is still to
// give up it has: the group may be one of KIP-848 again before it has done that.
func (s *Shard) asClassic(g *consumer) *kmsg.GroupMetadataValue {
	v := kmsg.NewGroupMetadataValue()
	name := g.commonProtocol()
	v.ProtocolType, v.Protocol, v.Leader = consumerType, &name, new(string)
	for _, m := range g.members {
		v.Generation = max(v.Generation, m.epoch)
		metadata := []byte(nil)
		for _, p := range m.classic.protocols {
			if p.Name == name {
				metadata = p.Metadata
			}
		}
		v.Members = append(v.Members, kmsg.GroupMetadataValueMember{
			MemberID: m.id, InstanceID: m.instance, ClientID: m.client, ClientHost: m.host,
			RebalanceTimeoutMillis: m.rebalance, SessionTimeoutMillis: m.classic.session,
			Subscription: metadata, Assignment: s.classicAssignment(m, m.assigned.merged(m.revoking)),
		})
	}
	return &v
}

// commonProtocol is the first one of the first classic member that all of them support.
// There is one: nobody is let in otherwise.
func (g *consumer) commonProtocol() string {
	for _, m := range g.members {
		if m.classic == nil {
			continue
		}
		for _, p := range m.classic.protocols {
			if g.supportsClassic([]kmsg.JoinGroupRequestProtocol{p}, "") {
				return p.Name
			}
		}
		break
	}
	return ""
}

// supportsClassic reports whether all members of the classic protocol, but for one, support
// one of these.
func (g *consumer) supportsClassic(protocols []kmsg.JoinGroupRequestProtocol, but string) bool {
	for _, p := range protocols {
		all := true
		for _, m := range g.members {
			if m.classic != nil && m.id != but {
				all = all && slices.ContainsFunc(m.classic.protocols, func(q kmsg.JoinGroupRequestProtocol) bool { return q.Name == p.Name })
			}
		}
		if all {
			return true
		}
	}
	return false
}

// classicAssignment is what a member has, as classic consumers are told.
func (s *Shard) classicAssignment(m *member, has holding) []byte {
	a := kmsg.NewConsumerMemberAssignment()
	if sub, err := readSubscription(m.classic.protocols); err == nil {
		a.Version = max(0, sub.Version)
	}
	for _, t := range has {
		if topic, ok := s.image.TopicByID(t.topic); ok {
			a.Topics = append(a.Topics, kmsg.ConsumerMemberAssignmentTopic{Topic: topic.Name, Partitions: t.partitions})
		}
	}
	return a.AppendTo(nil)
}

// joinConsumer is about a JoinGroup in a group of KIP-848. It is answered at once: the
// member gets what there is for it with SyncGroup.
func (s *Shard) joinConsumer(g *consumer, a asks, out *Out) {
	from := len(out.Records)
	t := s.newTurn(g, a.at, out)
	if err := s.joinTurn(t, a); err != nil {
		out.Records = out.Records[:from]
		a.from.refuseJoin(t.m.id, err, out)
		return
	}
	t.rebalanced()
	x := g.session(t.m.id)
	x.join, x.sync = clock.Never, a.at.Now.Add(t.m.rebalanceTimeout())
	s.expectConsumer(g, &t.m, a.at)
	if t.gone != nil && t.gone.id != t.m.id {
		delete(g.sessions, t.gone.id)
	}
	if t.gone != nil {
		s.maybeDowngrade(g, a.at)
	}
	resp := kmsg.NewPtrJoinGroupResponse()
	kind, name := consumerType, strings.Clone(t.m.classic.protocols[0].Name)
	resp.Version, resp.MemberID, resp.Generation, resp.ProtocolType, resp.Protocol = a.Version, t.m.id, t.m.epoch, &kind, &name
	out.reply(a.from.c, resp)
}

func (s *Shard) joinTurn(t *turn, a asks) error {
	g, id := t.g, a.MemberID
	t.m.id = id
	if !g.hasRoom(s.cfg.ConsumerMaxSize, id, a.InstanceID) {
		return wire.ErrGroupFull
	}
	if a.ProtocolType != consumerType || len(a.Protocols) == 0 || !g.supportsClassic(a.Protocols, id) {
		return wire.ErrInconsistentProtocol
	}
	sub, err := readSubscription(a.Protocols)
	if err != nil {
		return err
	}
	if id == "" {
		id = s.memberID(a)
		t.m.id = id
		if a.Version >= 4 && a.InstanceID == nil {
			return wire.ErrMemberIDRequired
		}
	}
	m := g.byID[id]
	if a.InstanceID != nil {
		static := g.byID[g.instances[*a.InstanceID]]
		switch {
		case static == nil && a.MemberID != "":
			return wire.ErrUnknownMember
		case static != nil && a.MemberID != "" && static.id != id:
			return wire.ErrFencedInstance
		case static != nil && a.MemberID == "":
			t.takeOver(static, id)
		default:
			t.as(m, id)
		}
	} else {
		if m == nil && a.MemberID != "" && len(sub.OwnedPartitions) > 0 {
			// Its session ended and it has not noticed. A new member has nothing yet.
			return wire.ErrUnknownMember
		}
		t.as(m, id)
	}
	t.joins(a, sub)
	if err := t.run(s.ownedOf(sub), true); err != nil {
		return err
	}
	if !s.fitsBatch(t.out.Records) {
		g.stale, g.rematch = true, true
		return wire.ErrUnknown
	}
	return nil
}

// joins makes the member what it says that it is.
func (t *turn) joins(a asks, sub kmsg.ConsumerMemberMetadata) {
	m := &t.m
	if a.InstanceID != nil {
		m.instance = a.InstanceID
	}
	if sub.Rack != nil {
		m.rack = sub.Rack
	}
	m.rebalance = a.RebalanceTimeoutMillis
	if a.Version == 0 {
		m.rebalance = a.SessionTimeoutMillis
	}
	m.names, m.regex, m.client, m.host = sorted(sub.Topics), "", a.client, a.host
	m.classic = &classicFacts{a.SessionTimeoutMillis, keptProtocols(a.Protocols)}
}

// ownedOf is what a classic consumer says that it has.
func (s *Shard) ownedOf(sub kmsg.ConsumerMemberMetadata) (owned []kmsg.ConsumerGroupHeartbeatRequestTopic) {
	for _, t := range sub.OwnedPartitions {
		if topic, ok := s.image.Topic(t.Topic); ok {
			owned = append(owned, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: topic.ID, Partitions: t.Partitions})
		}
	}
	return owned
}

// classicOne is the member of the classic protocol that a request is of.
func (g *consumer) classicOne(id string, instance *string) (*member, error) {
	m := g.byID[id]
	if instance != nil {
		switch m = g.byID[g.instances[*instance]]; {
		case m == nil:
			return nil, wire.ErrUnknownMember
		case m.id != id:
			return nil, wire.ErrFencedInstance
		}
	}
	if m == nil || m.classic == nil {
		return nil, wire.ErrUnknownMember
	}
	return m, nil
}

// toJoin gives a member as long to join again as it says it may take.
func (s *Shard) toJoin(x *session, m *member, at Moment) {
	if x.join == clock.Never {
		x.join = at.Now.Add(m.rebalanceTimeout())
		s.armSession(x, at)
	}
}

// syncConsumer is about a SyncGroup in a group of KIP-848.
func (s *Shard) syncConsumer(g *consumer, w waiter, body *kmsg.SyncGroupRequest, at Moment, out *Out) {
	m, err := g.classicOne(body.MemberID, body.InstanceID)
	switch {
	case err != nil:
	case body.Version >= 5 && (body.ProtocolType == nil || body.Protocol == nil):
		err = wire.ErrInconsistentProtocol
	case body.Generation != m.epoch:
		err = wire.ErrIllegalGeneration
	case body.ProtocolType != nil && *body.ProtocolType != consumerType, body.Protocol != nil && *body.Protocol != m.classic.protocols[0].Name:
		err = wire.ErrInconsistentProtocol
	case g.epoch > m.epoch && m.state != memberUnrevoked:
		// Who has to give something up first has it done by joining again.
		err = wire.ErrRebalanceInProgress
		s.toJoin(g.session(m.id), m, at)
	}
	if err != nil {
		w.refuseSync(err, out)
		return
	}
	x := g.session(m.id)
	x.sync = clock.Never
	s.attend(x, s.sessionOf(g, m), at)
	resp := kmsg.NewPtrSyncGroupResponse()
	kind, name := consumerType, m.classic.protocols[0].Name
	resp.Version, resp.ProtocolType, resp.Protocol, resp.MemberAssignment = w.version, &kind, &name, s.classicAssignment(m, m.assigned)
	out.reply(w.c, resp)
}

// beatConsumer is about a Heartbeat in a group of KIP-848: the member joins again if the
// group has another epoch, or it has something to give up, or to get.
func (s *Shard) beatConsumer(g *consumer, body *kmsg.HeartbeatRequest, at Moment) error {
	m, err := g.classicOne(body.MemberID, body.InstanceID)
	switch {
	case err != nil:
		return err
	case body.Generation != m.epoch:
		return wire.ErrIllegalGeneration
	}
	x := g.session(m.id)
	s.attend(x, s.sessionOf(g, m), at)
	if m.epoch < g.epoch || m.state == memberUnrevoked || m.state == memberUnreleased && g.hasFor(m) || g.stale {
		s.toJoin(x, m, at)
		return wire.ErrRebalanceInProgress
	}
	x.join = clock.Never // if it was told to, then for nothing that is left
	return nil
}

// hasFor reports whether a member that waits for partitions need not wait any more.
func (g *consumer) hasFor(m *member) bool {
	free := true
	m.assigned.compare(g.targets[m.id], func(p partition, _ int32, has, wanted bool) {
		if wanted && !has && g.owner(p) != "" {
			free = false
		}
	})
	return free
}

// leaveConsumer is about members that leave a group of KIP-848 by LeaveGroup.
func (s *Shard) leaveConsumer(g *consumer, members []kmsg.LeaveGroupRequestMember, at Moment, out *Out) []kmsg.LeaveGroupResponseMember {
	answers := make([]kmsg.LeaveGroupResponseMember, len(members))
	var gone []*member
	for i := range members {
		l := &members[i]
		answers[i] = kmsg.LeaveGroupResponseMember{MemberID: l.MemberID, InstanceID: l.InstanceID}
		id := l.MemberID
		if l.InstanceID != nil && id == "" { // an administrator knows the instance only
			id = g.instances[*l.InstanceID]
		}
		m, err := g.classicOne(id, l.InstanceID)
		if err == nil && slices.Contains(gone, m) {
			err = wire.ErrUnknownMember
		}
		if err != nil {
			answers[i].ErrorCode = wire.Code(err)
			continue
		}
		answers[i].MemberID = m.id
		g.log(out, slog.LevelInfo, "member left", slog.String("member", m.id), slog.String("client_reason", cut(l.Reason)))
		gone = append(gone, m)
		g.keep("member left", l.Reason, m, at)
	}
	if len(gone) > 0 {
		s.fence(g, gone, at, out)
	}
	return answers
}
