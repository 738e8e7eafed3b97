package group

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/group/assignor"
	"github.com/pawlbroker/pawl/broker/group/internal/reconcile"
	"github.com/pawlbroker/pawl/broker/wire"
)

// This file lets an application migrate between the classic protocol and the consumer protocol (KIP-848) one
// consumer at a time. It has three parts:
//
//   - The upgrade converts a classicGroup to a consumerGroup when the first member of
//     the consumer protocol joins.
//   - The downgrade converts it back when only members of the classic protocol remain.
//   - In between, the consumer group serves JoinGroup, SyncGroup, Heartbeat and LeaveGroup for those classic
//     members.
//
// A classic member of a consumer group sees its member epoch as the generation. The coordinator computes all
// assignments, so no member is a leader, and each rebalances on its own. Its Heartbeat tells it to rejoin
// whenever the group epoch advances, or it has partitions to revoke or receive. Its JoinGroup then does the
// work of a ConsumerGroupHeartbeat, and its SyncGroup returns the assignment.
//
// The handlers append records to out. A group's durable state changes only when those are replayed, after the
// handler has returned.
//
// Source: KIP-848, "Upgrade/Downgrade".

// migrationAllows reports whether group.consumer.migration.policy allows "upgrade" or
// "downgrade".
func (s *Shard) migrationAllows(direction string) bool {
	policy := strings.ToLower(s.cfg.ConsumerMigration)
	return policy == direction || policy == "bidirectional"
}

// upgradeToConsumerGroup converts a classic group when a member of the consumer protocol joins it. It appends
// the records and returns the new group, but does not change the shard.
func (s *Shard) upgradeToConsumerGroup(old *classicGroup, at Moment, out *Out) (*consumerGroup, error) {
	reject := func(reason string) error {
		return fmt.Errorf("%w: %q is a classic group: %s", wire.ErrGroupNotFound, old.id, reason)
	}
	switch {
	case !s.migrationAllows("upgrade"):
		return nil, reject("online upgrades are disabled")
	case old.protocolType != consumerProtocolType:
		return nil, reject("its protocol type is not consumer")
	case len(old.members) > s.cfg.ConsumerMaxSize:
		return nil, reject("it has more members than group.consumer.max.size")
	}

	// The records are the classic group's tombstone, the group and target epochs, which both start at the
	// generation, and three for each member. write also applies each value to g, so that upgradeMember sees
	// which partitions the earlier members own. After an error it does nothing.
	g := newConsumer(s, old.id)
	records := []Record{{Key: encodeClassicKey(old.id)}}
	var writeErr error
	write := func(kind uint16, memberID string, value []byte) {
		if writeErr != nil {
			return
		}
		key := consumerKey{kind, g.id, memberID}
		records = append(records, key.record(value))
		writeErr = g.applyValue(key, value)
	}
	// The hash of the subscribed topics is 0 here. The heartbeat that caused the upgrade computes it.
	write(groupEpochKey, "", groupEpochValue{epoch: old.generation}.encode())
	write(targetEpochKey, "", encodeEpochValue(old.generation))

	for _, c := range upgradeOrder(old) {
		m, err := g.upgradeMember(old, c)
		if err != nil {
			return nil, reject(err.Error())
		}
		write(memberMetadataKey, m.id, m.encodeMetadata())
		write(targetAssignmentKey, m.id, encodeTarget(m.assigned.toTarget())) // the target is what it has now
		write(currentAssignmentKey, m.id, m.encodeCurrentAssignment())
	}
	if writeErr != nil {
		return nil, reject(writeErr.Error())
	}
	out.Records = append(out.Records, records...)
	return g, nil
}

// upgradeOrder returns the members in the order in which to convert them. During a rebalance, two members may
// claim one partition, and upgradeMember gives it to the first. So the members that have an assignment from the
// leader come before those that only report what they own.
func upgradeOrder(old *classicGroup) []*classicMember {
	var assigned, unassigned []*classicMember
	for _, c := range old.members {
		if len(c.assignment) > 0 {
			assigned = append(assigned, c)
		} else {
			unassigned = append(unassigned, c)
		}
	}
	return slices.Concat(assigned, unassigned)
}

// upgradeMember converts a classic member. It keeps the partitions that the leader assigned to
// it, if they exist and have no other owner. If the leader has assigned it nothing yet, it
// keeps those that it owned when it joined, which a cooperative consumer is still consuming.
func (g *consumerGroup) upgradeMember(old *classicGroup, c *classicMember) (*consumerMember, error) {
	sub, err := readSubscription(c.protocols)
	if err != nil {
		return nil, err
	}
	m := &consumerMember{
		id:                     c.id,
		instance:               c.instanceID,
		rack:                   sub.Rack,
		clientID:               c.clientID,
		clientHost:             c.clientHost,
		topicNames:             sortedUnique(sub.Topics),
		rebalanceTimeoutMillis: int32(c.rebalanceTimeout.Milliseconds()),
		epoch:                  old.generation,
		previousEpoch:          old.generation,
		classic:                &classicMetadata{sessionTimeoutMillis: int32(c.sessionTimeout.Milliseconds()), protocols: c.protocols},
	}

	assignment := kmsg.NewConsumerMemberAssignment()
	if len(c.assignment) > 0 {
		if err := assignment.ReadFrom(c.assignment); err != nil {
			return nil, err
		}
	} else {
		for _, t := range sub.OwnedPartitions {
			assignment.Topics = append(assignment.Topics, kmsg.ConsumerMemberAssignmentTopic(t))
		}
	}
	var owned partitionSet
	for _, t := range assignment.Topics {
		topic, ok := g.shard.image.Topic(t.Topic)
		if !ok {
			continue
		}
		for _, index := range sortedUniqueInts(t.Partitions) {
			if index >= 0 && index < topic.Partitions && g.owner(partition{topic.ID, index}) == "" {
				owned = owned.add(topic.ID, index, old.generation)
			}
		}
	}
	m.assigned = owned.normalized()
	return m, nil
}

// toTarget converts the set to a target assignment.
func (set partitionSet) toTarget() (a assignor.Assignment) {
	for _, t := range set {
		a = append(a, assignor.TopicPartitions{Topic: t.topic, Partitions: t.partitions})
	}
	return a
}

func sortedUniqueInts(list []int32) []int32 {
	list = slices.Clone(list)
	slices.Sort(list)
	return slices.Compact(list)
}

// completeUpgrade makes the members with a deferred request to the classic group rejoin, and
// starts the sessions of all members in the consumer group.
func (g *consumerGroup) completeUpgrade(old *classicGroup, at Moment, out *Out) {
	for _, c := range old.members {
		c.failPendingJoin(c.id, wire.ErrRebalanceInProgress, out)
		c.failDeferredSync(wire.ErrRebalanceInProgress, out)
	}
	for _, m := range g.members {
		g.renewDeadlines(m, at)
	}
	// Continue the classic group's rebalance history.
	for _, r := range g.rebalances {
		old.rebalances = appendRebalance(old.rebalances, r)
	}
	g.rebalances = old.rebalances
	g.log(out, slog.LevelInfo, "upgrading classic group to the consumer protocol",
		slog.Int("members", len(g.members)), slog.Int("generation", int(old.generation)))
}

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

// scheduleDowngrade schedules a downgradeCheck for the next instant, by when the current
// operation's records have been replayed.
func (g *consumerGroup) scheduleDowngrade(at Moment) {
	g.shard.timers.Add(at.Now+1, downgradeCheck{g.id})
}

// downgradeCheck is the timer that converts a consumer group to a classic group if all its
// members use the classic protocol.
type downgradeCheck struct{ group string }

func (check downgradeCheck) fire(s *Shard, at Moment, out *Out) {
	g := s.consumer[check.group]
	if g == nil || !g.hasMembers() || !s.migrationAllows("downgrade") {
		return
	}
	// All members must be classic, and no more than a classic group may have.
	if g.numClassicMembers < len(g.members) || len(g.members) > s.cfg.MaxSize {
		return
	}
	if len(out.Records) > 0 {
		g.scheduleDowngrade(at) // the records not yet replayed may change the group
		return
	}
	recordsBefore := len(out.Records)
	g.tombstone(out)
	err := s.createClassic(g.id, g.classicRecordValue(), at, out)
	downgraded := s.classic[g.id]
	// The conversion must be atomic. If it failed or exceeds one batch, undo it.
	if err != nil || !s.fitsBatch(out.Records) {
		if err == nil {
			s.removeClassicGroup(g.id)
		}
		out.Records = out.Records[:recordsBefore]
		g.log(out, slog.LevelError, "cannot downgrade consumer group to the classic protocol")
		return
	}
	g.log(out, slog.LevelInfo, "downgrading consumer group to the classic protocol", slog.Int("members", len(g.members)))
	clear(g.sessions) // an expiry later in this Wake would write records after the tombstones
	downgraded.rebalances = g.rebalances
	downgraded.prepareRebalance(rebalanceCause{reason: "the last member of the consumer protocol left"}, at, out)
	downgraded.removeIfUnused()
}

// classicRecordValue returns the record of the classic group that g becomes. Its generation is
// the highest member epoch, so that it stays valid for the members at that epoch. A member's
// assignment includes the partitions that it has yet to revoke, because the group may be
// upgraded again before it has revoked them.
func (g *consumerGroup) classicRecordValue() *kmsg.GroupMetadataValue {
	v := kmsg.NewGroupMetadataValue()
	protocol := g.commonProtocol()
	// The empty leader id marks the generation as downgraded, so a coordinator that loads it rebalances.
	v.Leader = new(string)
	v.ProtocolType = consumerProtocolType
	v.Protocol = &protocol
	for _, m := range g.members {
		v.Generation = max(v.Generation, m.epoch)
		var metadata []byte
		for _, p := range m.classic.protocols {
			if p.Name == protocol {
				metadata = p.Metadata
			}
		}
		v.Members = append(v.Members, kmsg.GroupMetadataValueMember{
			MemberID: m.id, InstanceID: m.instance, ClientID: m.clientID, ClientHost: m.clientHost,
			RebalanceTimeoutMillis: m.rebalanceTimeoutMillis, SessionTimeoutMillis: m.classic.sessionTimeoutMillis,
			Subscription: metadata, Assignment: g.shard.classicAssignment(m, m.assigned.union(m.revoking)),
		})
	}
	return &v
}

// commonProtocol returns the first classic member's most preferred protocol among those that
// all classic members support. One exists, because a join is rejected otherwise.
func (g *consumerGroup) commonProtocol() string {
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

// supportsClassic reports whether one of the protocols is supported by every classic member
// other than except.
func (g *consumerGroup) supportsClassic(protocols []kmsg.JoinGroupRequestProtocol, except string) bool {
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
func (s *Shard) classicAssignment(m *consumerMember, partitions partitionSet) []byte {
	a := kmsg.NewConsumerMemberAssignment()
	// Use the version of the member's subscription, which its client can certainly decode.
	if sub, err := readSubscription(m.classic.protocols); err == nil {
		a.Version = max(0, sub.Version)
	}
	for _, t := range partitions {
		if topic, ok := s.image.LiveTopicByID(t.topic); ok {
			a.Topics = append(a.Topics, kmsg.ConsumerMemberAssignmentTopic{Topic: topic.Name, Partitions: t.partitions})
		}
	}
	return a.AppendTo(nil)
}

// join handles a JoinGroup for a consumer group. It responds at once, and the member
// fetches its assignment with SyncGroup.
func (g *consumerGroup) join(req joinRequest, out *Out) {
	recordsBefore := len(out.Records)
	u := g.newMemberUpdate(req.at, out)
	if err := u.applyClassicJoin(req); err != nil {
		out.Records = out.Records[:recordsBefore]
		req.handle.rejectJoin(u.member.id, err, out)
		return
	}
	u.addToRebalanceHistory()
	// The member has rejoined, and must now send SyncGroup within its rebalance timeout.
	sess := g.session(u.member.id)
	sess.joinDeadline = clock.Never
	sess.syncDeadline = req.at.Now.Add(u.member.rebalanceTimeout())
	g.renewDeadlines(&u.member, req.at)
	if u.replaced != nil && u.replaced.id != u.member.id {
		delete(g.sessions, u.replaced.id)
	}
	// The static member that was replaced may have been the last one of the consumer protocol.
	if u.replaced != nil {
		g.scheduleDowngrade(req.at)
	}
	resp := kmsg.NewPtrJoinGroupResponse()
	resp.Version = req.Version
	resp.MemberID = u.member.id
	resp.Generation = u.member.epoch
	resp.ProtocolType = new(consumerProtocolType)
	resp.Protocol = new(strings.Clone(u.member.classic.protocols[0].Name))
	out.reply(req.handle.caller, resp)
}

// applyClassicJoin validates a JoinGroup and appends the records that add or update its member. After an
// error, the caller must discard those records, and responds with the id in u.member.
func (u *memberUpdate) applyClassicJoin(req joinRequest) error {
	g := u.group
	id := req.MemberID
	u.member.id = id
	if !g.acceptsMember(u.shard.cfg.ConsumerMaxSize, id, req.InstanceID) {
		return wire.ErrGroupFull
	}
	if req.ProtocolType != consumerProtocolType || len(req.Protocols) == 0 || !g.supportsClassic(req.Protocols, id) {
		return wire.ErrInconsistentProtocol
	}
	sub, err := readSubscription(req.Protocols)
	if err != nil {
		return err
	}
	if id == "" {
		id = u.shard.newMemberID(req)
		u.member.id = id
		// A dynamic member must join again with its new id (KIP-394). The id is not stored, so
		// resolveClassicMember accepts an unknown id as that of a new member.
		if req.Version >= 4 && req.InstanceID == nil {
			return wire.ErrMemberIDRequired
		}
	}

	if err := u.resolveClassicMember(req, id, sub); err != nil {
		return err
	}
	u.applyJoin(req, sub)

	const ownedKnown = true // a JoinGroup always lists the owned partitions
	if err := u.generateRecords(u.shard.ownedPartitions(sub), ownedKnown); err != nil {
		return err
	}
	if !u.shard.fitsBatch(u.out.Records) {
		// The update may have marked the topics and regular expressions as checked. Its records will be discarded,
		// so the next request must check them again.
		g.topicsStale, g.regexesStale = true, true
		return wire.ErrUnknown
	}
	return nil
}

// resolveClassicMember selects the existing, new or replaced member that a JoinGroup is from, or returns the
// error that rejects it. id is the request's member id, or a new one if the request has none.
func (u *memberUpdate) resolveClassicMember(req joinRequest, id string, sub kmsg.ConsumerMemberMetadata) error {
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

// applyJoin copies the fields of a JoinGroup to the member.
func (u *memberUpdate) applyJoin(req joinRequest, sub kmsg.ConsumerMemberMetadata) {
	m := &u.member
	if req.InstanceID != nil {
		m.instance = req.InstanceID
	}
	if sub.Rack != nil {
		m.rack = sub.Rack
	}
	m.rebalanceTimeoutMillis = req.RebalanceTimeoutMillis
	if req.Version == 0 {
		m.rebalanceTimeoutMillis = req.SessionTimeoutMillis
	}
	m.topicNames = sortedUnique(sub.Topics)
	m.regex = ""
	m.clientID, m.clientHost = req.clientID, req.clientHost
	m.classic = &classicMetadata{sessionTimeoutMillis: req.SessionTimeoutMillis, protocols: cloneProtocols(req.Protocols)}
}

// ownedPartitions returns the partitions of existing topics that a classic consumer reports.
func (s *Shard) ownedPartitions(sub kmsg.ConsumerMemberMetadata) (owned []kmsg.ConsumerGroupHeartbeatRequestTopic) {
	for _, t := range sub.OwnedPartitions {
		if topic, ok := s.image.Topic(t.Topic); ok {
			owned = append(owned, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: topic.ID, Partitions: t.Partitions})
		}
	}
	return owned
}

// validateClassicMember returns the classic member with the given ids, or an error if it is
// unknown or fenced.
func (g *consumerGroup) validateClassicMember(id string, instance *string) (*consumerMember, error) {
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
	if m == nil || m.classic == nil {
		return nil, wire.ErrUnknownMember
	}
	return m, nil
}

// expectRejoin gives a member its rebalance timeout to rejoin, unless that deadline is already
// set.
func (g *consumerGroup) expectRejoin(sess *session, m *consumerMember, at Moment) {
	if sess.joinDeadline == clock.Never {
		sess.joinDeadline = at.Now.Add(m.rebalanceTimeout())
		g.scheduleSessionTimer(sess, at)
	}
}

// sync handles a SyncGroup for a consumer group.
func (g *consumerGroup) sync(handle responseHandle, body *kmsg.SyncGroupRequest, at Moment, out *Out) {
	m, err := g.validateClassicMember(body.MemberID, body.InstanceID)
	switch {
	case err != nil:
	case body.Version >= 5 && (body.ProtocolType == nil || body.Protocol == nil):
		err = wire.ErrInconsistentProtocol
	case body.Generation != m.epoch:
		err = wire.ErrIllegalGeneration
	case body.ProtocolType != nil && *body.ProtocolType != consumerProtocolType:
		err = wire.ErrInconsistentProtocol
	case body.Protocol != nil && *body.Protocol != m.classic.protocols[0].Name:
		err = wire.ErrInconsistentProtocol
	case g.epoch > m.epoch && m.state != reconcile.Unrevoked:
		// A member that must revoke partitions is exempt: it needs its assignment to do so, and
		// then rejoins.
		err = wire.ErrRebalanceInProgress
		g.expectRejoin(g.session(m.id), m, at)
	}
	if err != nil {
		handle.rejectSync(err, out)
		return
	}
	sess := g.session(m.id)
	sess.syncDeadline = clock.Never
	g.extendSession(sess, m, at)
	resp := kmsg.NewPtrSyncGroupResponse()
	resp.Version = handle.version
	resp.ProtocolType = new(consumerProtocolType)
	resp.Protocol = new(m.classic.protocols[0].Name)
	resp.MemberAssignment = g.shard.classicAssignment(m, m.assigned)
	out.reply(handle.caller, resp)
}

// heartbeat handles a Heartbeat for a consumer group. It tells the member to rejoin in four cases:
//
//   - The group epoch has advanced.
//   - The member must revoke partitions (Unrevoked).
//   - It waits for partitions (Unreleased), and their previous owners have released them.
//   - The subscribed topics may have changed (topicsStale). A Heartbeat cannot check that, but a JoinGroup
//     does.
func (g *consumerGroup) heartbeat(body *kmsg.HeartbeatRequest, at Moment) error {
	m, err := g.validateClassicMember(body.MemberID, body.InstanceID)
	switch {
	case err != nil:
		return err
	case body.Generation != m.epoch:
		return wire.ErrIllegalGeneration
	}
	sess := g.session(m.id)
	g.extendSession(sess, m, at)
	mustRejoin := m.epoch < g.epoch ||
		m.state == reconcile.Unrevoked ||
		(m.state == reconcile.Unreleased && g.targetReleased(m)) ||
		g.topicsStale
	if mustRejoin {
		g.expectRejoin(sess, m, at)
		return wire.ErrRebalanceInProgress
	}
	sess.joinDeadline = clock.Never // any earlier reason to rejoin is gone
	return nil
}

// targetReleased reports whether other members have released all the partitions that m is
// waiting for.
func (g *consumerGroup) targetReleased(m *consumerMember) bool {
	released := true
	m.assigned.mergeWithTarget(g.targetAssignments[m.id], func(p partition, _ int32, isAssigned, inTarget bool) {
		if inTarget && !isAssigned && g.owner(p) != "" {
			released = false
		}
	})
	return released
}

// leave handles a LeaveGroup for a consumer group.
func (g *consumerGroup) leave(members []kmsg.LeaveGroupRequestMember, at Moment, out *Out) []kmsg.LeaveGroupResponseMember {
	results := make([]kmsg.LeaveGroupResponseMember, len(members))
	var removed []*consumerMember
	for i := range members {
		entry := &members[i]
		results[i] = kmsg.LeaveGroupResponseMember{MemberID: entry.MemberID, InstanceID: entry.InstanceID}
		id := entry.MemberID
		if entry.InstanceID != nil && id == "" { // an administrator gives only the instance id
			id = g.staticMemberIDs[*entry.InstanceID]
		}
		m, err := g.validateClassicMember(id, entry.InstanceID)
		if err == nil && slices.Contains(removed, m) {
			err = wire.ErrUnknownMember
		}
		if err != nil {
			results[i].ErrorCode = wire.Code(err)
			continue
		}
		results[i].MemberID = m.id
		g.log(out, slog.LevelInfo, "member left", slog.String("member", m.id), slog.String("client_reason", truncateReason(entry.Reason)))
		removed = append(removed, m)
		g.addToRebalanceHistory("member left", entry.Reason, m, at)
	}
	if len(removed) > 0 {
		g.fenceMembers(removed, at, out)
	}
	return results
}
