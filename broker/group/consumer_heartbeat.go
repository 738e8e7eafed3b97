package group

import (
	"encoding/hex"
	"fmt"
	"log/slog"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/group/assignor"
	"github.com/pawlbroker/pawl/broker/group/internal/reconcile"
	"github.com/pawlbroker/pawl/broker/internal/coordinators/coordination"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// This file handles ConsumerGroupHeartbeat (KIP-848). By its member epoch, a heartbeat is a join (0), a leave
// (negative), or a request to stay in the group and receive the assignment. It omits the fields that have not
// changed: they are nil, or -1 for the rebalance timeout. Its Topics field lists the partitions that the
// member owns.
//
// tryNoOpHeartbeat serves the heartbeats that change nothing, and consumerLeave the leaves. For any other,
// consumerHeartbeat uses a memberUpdate, which appends the records for the changes to out. The group's
// durable state changes only when those are replayed, so a heartbeat that fails is undone by discarding its
// records.

func init() {
	register((*Shard).consumerGroupHeartbeat, coordination.Routing[*kmsg.ConsumerGroupHeartbeatRequest, *kmsg.ConsumerGroupHeartbeatResponse]{
		Key: func(r *kmsg.ConsumerGroupHeartbeatRequest) (string, error) { return r.Group, nil },
	})
}

func (s *Shard) consumerGroupHeartbeat(c wire.Caller, r *wire.Request, body *kmsg.ConsumerGroupHeartbeatRequest, at Moment, out *Out) {
	resp := kmsg.NewPtrConsumerGroupHeartbeatResponse()
	resp.Version = body.Version
	if handled := s.tryNoOpHeartbeat(r, body, at, resp); !handled {
		recordsBefore := len(out.Records)
		err := s.consumerHeartbeat(c, r, body, at, out, resp)
		if err != nil {
			out.Records = out.Records[:recordsBefore]
			*resp = kmsg.NewConsumerGroupHeartbeatResponse()
			resp.Version, resp.ErrorCode, resp.ErrorMessage = body.Version, wire.Code(err), wire.Message(err)
		}
	}
	out.reply(c, resp)
}

// tryNoOpHeartbeat handles a heartbeat that changes nothing, as almost all do. For any other it
// does nothing and returns false.
func (s *Shard) tryNoOpHeartbeat(
	r *wire.Request, body *kmsg.ConsumerGroupHeartbeatRequest, at Moment, resp *kmsg.ConsumerGroupHeartbeatResponse,
) bool {
	g := s.consumer[body.Group]
	joinsOrLeaves := body.MemberEpoch <= 0
	setsField := body.SubscribedTopicNames != nil || body.SubscribedTopicRegex != nil ||
		body.ServerAssignor != nil || body.RackID != nil || body.RebalanceTimeoutMillis != -1
	if g == nil || joinsOrLeaves || setsField {
		return false
	}
	// The group must not be due for a check of its topics or regular expressions, or for a new target assignment.
	if g.topicsStale || g.regexesStale || g.epoch != g.targetEpoch {
		return false
	}
	m := g.membersByID[body.MemberID]
	if m == nil || m.classic != nil || body.MemberEpoch != m.epoch || !m.progress().Reconciled(g.targetEpoch) {
		return false
	}
	instanceChanged := body.InstanceID != nil && !equalOptional(body.InstanceID, m.instance)
	// m.clientHost is stored with a leading slash; see clientHost.
	clientChanged := m.clientID != r.ClientID || strings.TrimPrefix(m.clientHost, "/") != r.ClientHost
	if instanceChanged || clientChanged {
		return false
	}
	g.renewDeadlines(m, at)
	g.fillHeartbeatResponse(m, resp)
	return true
}

func (g *consumerGroup) fillHeartbeatResponse(m *consumerMember, resp *kmsg.ConsumerGroupHeartbeatResponse) {
	resp.MemberID, resp.MemberEpoch = &m.id, m.epoch
	resp.HeartbeatIntervalMillis = int32(g.shard.consumerHeartbeatInterval(g.id).Milliseconds())
}

// invalidRequest returns an INVALID_REQUEST error.
func invalidRequest(text string) error { return fmt.Errorf("%w: %s", metadata.ErrInvalidRequest, text) }

// validateHeartbeat makes the checks that do not depend on the group's state.
func (s *Shard) validateHeartbeat(r *wire.Request, body *kmsg.ConsumerGroupHeartbeatRequest) error {
	switch {
	case !s.cfg.ConsumerAllowed:
		return wire.ErrUnsupportedVersion
	case strings.TrimSpace(body.Group) == "":
		return invalidRequest("the group id is empty")
	case body.InstanceID != nil && strings.TrimSpace(*body.InstanceID) == "":
		return invalidRequest("the instance id is empty")
	case body.RackID != nil && strings.TrimSpace(*body.RackID) == "":
		return invalidRequest("the rack is empty")
	// In version 0 the coordinator generates the id of a joining member. From version 1 the client does.
	case strings.TrimSpace(body.MemberID) == "" && (body.Version >= 1 || body.MemberEpoch > 0 || body.MemberEpoch == leaveEpoch):
		return invalidRequest("the member id is empty")
	case body.MemberEpoch < staticLeaveEpoch:
		return invalidRequest(fmt.Sprintf("member epoch %d is below -2", body.MemberEpoch))
	case body.MemberEpoch == staticLeaveEpoch && body.InstanceID == nil:
		return invalidRequest("InstanceId is required for a static member")
	case body.MemberEpoch != 0: // the remaining checks apply only to a join
	case body.RebalanceTimeoutMillis == -1:
		return invalidRequest("RebalanceTimeoutMs is required when joining")
	case body.Topics == nil || len(body.Topics) > 0:
		return invalidRequest("TopicPartitions must be empty when joining")
	case body.SubscribedTopicNames == nil && body.SubscribedTopicRegex == nil:
		return invalidRequest("SubscribedTopicNames or SubscribedTopicRegex is required when joining")
	}
	if a := body.ServerAssignor; a != nil && !s.supportsAssignor(*a) {
		return fmt.Errorf("%w: %s; supported assignors: %s", wire.ErrUnsupportedAssignor, *a, strings.Join(s.cfg.ConsumerAssignors, ", "))
	}
	regex := ""
	if body.SubscribedTopicRegex != nil {
		regex = *body.SubscribedTopicRegex
	}
	if !fitsStringField(body.Group, body.MemberID, regex) {
		return wire.ErrInvalidName
	}
	return nil
}

func (s *Shard) supportsAssignor(name string) bool {
	for _, offered := range s.cfg.ConsumerAssignors {
		if offered == name && assignor.Known(name) {
			return true
		}
	}
	return false
}

// consumerHeartbeat handles a heartbeat that may change the group. After an error, the caller
// must discard the records that it appended.
func (s *Shard) consumerHeartbeat(
	c wire.Caller, r *wire.Request, body *kmsg.ConsumerGroupHeartbeatRequest, at Moment, out *Out, resp *kmsg.ConsumerGroupHeartbeatResponse,
) error {
	if err := s.validateHeartbeat(r, body); err != nil {
		return err
	}
	if body.MemberEpoch < 0 {
		return s.consumerLeave(body, at, out, resp)
	}
	g, err := s.getOrCreateConsumer(body.Group, body.MemberEpoch == 0, at, out)
	if err != nil {
		return err
	}

	// u.member is a copy of the member, which the steps below modify.
	u := g.newMemberUpdate(at, out)
	u.client = new(r.Context())
	if err := u.resolveMember(body); err != nil {
		return err
	}
	u.applyHeartbeat(r, body)
	assignedBefore := u.member.assigned
	// A join reports that the member owns nothing, which would let other members have its partitions. But a
	// join from an older connection may have been overtaken by its own retry, after which the member has
	// received partitions. Treat the owned partitions of such a join as unknown. Connection ids (c.Conn)
	// increase, so a lower one is older.
	sess := g.sessions[u.member.id]
	delayedJoin := body.MemberEpoch == 0 && sess != nil && c.Conn < sess.newestConn
	ownedKnown := body.Topics != nil && !delayedJoin
	if err := u.generateRecords(body.Topics, ownedKnown); err != nil {
		return err
	}
	if !s.fitsBatch(out.Records) {
		// The update may have marked the topics and regular expressions as checked. Its records will be discarded,
		// so the next request must check them again.
		g.topicsStale, g.regexesStale = true, true
		if m := g.membersByID[u.member.id]; m != nil {
			g.extendSession(g.session(m.id), m, at) // the member is alive, and expiring it would not help
		}
		g.log(out, slog.LevelError, "group update exceeds the maximum batch size",
			slog.Int("records", len(out.Records)), slog.Int("max_bytes", s.maxBatchBytes()))
		return wire.ErrUnknown
	}

	u.applyTransient(c)
	g.fillHeartbeatResponse(&u.member, resp)
	// The response has the assignment if the member joins or its assignment has changed. It also does if the
	// request sets all fields, which a client does after an error that may have made it miss a response.
	setsSubscription := body.SubscribedTopicNames != nil || body.SubscribedTopicRegex != nil
	isFullRequest := setsSubscription && body.RebalanceTimeoutMillis != -1 && body.Topics != nil
	if body.MemberEpoch == 0 || isFullRequest || !assignedBefore.samePartitions(u.member.assigned) {
		resp.Assignment = u.member.assigned.toResponse()
	}
	return nil
}

// applyTransient changes the group's transient state, once a heartbeat's update can no longer fail.
func (u *memberUpdate) applyTransient(c wire.Caller) {
	g := u.group
	u.addToRebalanceHistory()
	u.shard.consumer[g.id] = g
	// The join may have converted a classic group, whose members need sessions in this one.
	if old := u.shard.classic[g.id]; old != nil && len(old.members) > 0 {
		g.completeUpgrade(old, u.at, u.out)
	}
	if u.replaced != nil && u.replaced.id != u.member.id {
		delete(g.sessions, u.replaced.id)
	}
	g.renewDeadlines(&u.member, u.at)
	sess := g.session(u.member.id)
	sess.newestConn = max(sess.newestConn, c.Conn)
}

// toResponse converts the set to the assignment of a heartbeat response.
func (set partitionSet) toResponse() *kmsg.ConsumerGroupHeartbeatResponseAssignment {
	a := &kmsg.ConsumerGroupHeartbeatResponseAssignment{Topics: make([]kmsg.ConsumerGroupHeartbeatResponseAssignmentTopic, len(set))}
	for i, t := range set {
		a.Topics[i].TopicID, a.Topics[i].Partitions = t.topic, t.partitions
	}
	return a
}

// getOrCreateConsumer returns the consumer group of an id. For a joining member it creates the
// group if necessary, or converts a classic group. The caller must add a new group to the
// shard.
func (s *Shard) getOrCreateConsumer(id string, isJoin bool, at Moment, out *Out) (*consumerGroup, error) {
	if g := s.consumer[id]; g != nil {
		return g, nil
	}
	old := s.classic[id]
	switch {
	case !isJoin:
		// The member was absent for so long that its group was deleted, and must rejoin. Kafka
		// returns GROUP_ID_NOT_FOUND, which is fatal to clients.
		return nil, fmt.Errorf("%w: there is no consumer group %q", wire.ErrUnknownMember, id)
	case old == nil && s.lookup(id) != nil:
		return nil, fmt.Errorf("%w: %q is not a consumer group", wire.ErrGroupNotFound, id)
	case old == nil:
	case len(old.members) == 0:
		// Replace an empty classic group: write its tombstone.
		out.Records = append(out.Records, Record{Key: encodeClassicKey(id)})
	default:
		return s.upgradeToConsumerGroup(old, at, out)
	}
	return newConsumer(s, strings.Clone(id)), nil
}

// acceptsMember reports whether a group limited to maxSize admits a member. An existing member
// and the replacement of a static member are always admitted (KAFKA-20601).
func (g *consumerGroup) acceptsMember(maxSize int, id string, instance *string) bool {
	isMember := g.membersByID[id] != nil
	replacesStatic := instance != nil && g.membersByID[g.staticMemberIDs[*instance]] != nil
	return len(g.members) < maxSize || isMember || replacesStatic
}

// resolveMember selects the existing, new or replaced member that a heartbeat is from, or
// returns the error that rejects it.
func (u *memberUpdate) resolveMember(body *kmsg.ConsumerGroupHeartbeatRequest) error {
	g := u.group
	id := body.MemberID
	if !g.acceptsMember(u.shard.cfg.ConsumerMaxSize, id, body.InstanceID) {
		return fmt.Errorf("%w: %d members", wire.ErrGroupFull, len(g.members))
	}
	if id == "" {
		id = u.shard.newUUID()
	}
	m := g.membersByID[id]
	if body.InstanceID != nil {
		holder := g.membersByID[g.staticMemberIDs[*body.InstanceID]]
		switch {
		// If no member holds the instance id, the request must be a join.
		case holder == nil && body.MemberEpoch != 0:
			return fmt.Errorf("%w: instance id %s", wire.ErrUnknownMember, *body.InstanceID)
		case holder == nil:
		// The sender has been replaced by another member with its instance id.
		case holder.id != id && body.MemberEpoch != 0:
			return fmt.Errorf("%w: %s", wire.ErrFencedInstance, holder.id)
		// The sender is the holder, and has not left.
		case holder.id == id && holder.epoch != staticLeaveEpoch:
			m = holder
		// Another member tries to join while the holder has not left. A holder that uses the classic
		// protocol is exempt, because it does not announce that it leaves.
		case holder.epoch != staticLeaveEpoch && holder.classic == nil:
			return fmt.Errorf("%w: %s", wire.ErrUnreleasedInstance, holder.id)
		// The joining member takes over from the holder, and inherits its partitions.
		case body.MemberEpoch == 0:
			u.replaceStaticMember(holder, id)
			return nil
		}
	}
	if m == nil && body.MemberEpoch != 0 {
		return fmt.Errorf("%w: %s", wire.ErrUnknownMember, id)
	}
	if m != nil {
		if err := m.validateEpoch(body); err != nil {
			return err
		}
	}
	u.setMember(m, id)
	return nil
}

// validateEpoch checks the member epoch of a heartbeat. Besides the current epoch and 0, it accepts the
// previous one if the heartbeat lists only partitions that are still assigned to the member, because the
// response with the new epoch may have been lost.
func (m *consumerMember) validateEpoch(body *kmsg.ConsumerGroupHeartbeatRequest) error {
	claimed := body.MemberEpoch
	reportsOnly := func(set partitionSet) bool { return body.Topics != nil && ownsOnly(body.Topics, set) }
	if m.progress().AcceptsEpoch(claimed, reportsOnly) {
		return nil
	}
	comparison := "less"
	if claimed > m.epoch {
		comparison = "greater"
	}
	return fmt.Errorf("%w: the member's epoch %d is %s than the coordinator's, %d", wire.ErrFencedMemberEpoch, claimed, comparison, m.epoch)
}

// applyHeartbeat copies the fields that the heartbeat sets to the member.
func (u *memberUpdate) applyHeartbeat(r *wire.Request, body *kmsg.ConsumerGroupHeartbeatRequest) {
	m := &u.member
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
		m.rebalanceTimeoutMillis = body.RebalanceTimeoutMillis
	}
	if body.SubscribedTopicNames != nil {
		m.topicNames = sortedUnique(body.SubscribedTopicNames)
	}
	if body.SubscribedTopicRegex != nil {
		m.regex = *body.SubscribedTopicRegex
	}
	m.clientID, m.clientHost = r.ClientID, clientHost(r)
	m.classic = nil
}

// clientHost returns the client's address in the form that Kafka's clients and tools expect.
func clientHost(r *wire.Request) string {
	if r.ClientHost == "" {
		return ""
	}
	return "/" + r.ClientHost
}

// consumerLeave removes a member. A static member that leaves temporarily instead keeps its
// partitions until it returns or its session expires.
func (s *Shard) consumerLeave(body *kmsg.ConsumerGroupHeartbeatRequest, at Moment, out *Out, resp *kmsg.ConsumerGroupHeartbeatResponse) error {
	g := s.consumer[body.Group]
	if g == nil {
		return fmt.Errorf("%w: consumer group %q", wire.ErrGroupNotFound, body.Group)
	}
	m := g.membersByID[body.MemberID]
	if body.InstanceID != nil {
		m = g.membersByID[g.staticMemberIDs[*body.InstanceID]]
	}
	switch {
	case m == nil:
		return fmt.Errorf("%w: %s", wire.ErrUnknownMember, body.MemberID)
	case m.id != body.MemberID:
		return fmt.Errorf("%w: %s", wire.ErrFencedInstance, m.id)
	case body.MemberEpoch == staticLeaveEpoch:
		// The member has stopped consuming, so its revocations are complete. Its partitions get assignment
		// epoch 0, because the member that replaces it starts at that epoch (KIP-1251).
		absent := *m
		absent.epoch = staticLeaveEpoch
		absent.revoking = nil
		absent.assigned = m.assigned.withEpoch(0)
		if absent.state == reconcile.Unrevoked {
			absent.state = reconcile.Stable // it has nothing left to revoke
		}
		out.Records = append(out.Records, consumerKey{currentAssignmentKey, g.id, m.id}.record(absent.encodeCurrentAssignment()))
		g.renewDeadlines(&absent, at)
		g.log(out, slog.LevelInfo, "static member left temporarily", slog.String("member", m.id), slog.String("instance", m.instanceID()))
	default:
		g.log(out, slog.LevelInfo, "member left",
			slog.String("member", m.id), slog.String("client", m.clientID), slog.String("host", m.clientHost))
		g.addToRebalanceHistory("member left", nil, m, at)
		g.fenceMembers([]*consumerMember{m}, at, out)
	}
	id := body.MemberID
	resp.MemberID, resp.MemberEpoch = &id, body.MemberEpoch
	return nil
}

// fenceMembers removes members and increments the group epoch. The next heartbeat computes the
// new target assignment.
func (g *consumerGroup) fenceMembers(removed []*consumerMember, at Moment, out *Out) {
	// leaving counts the removed subscribers of each regular expression. An expression's record is deleted
	// with its last subscriber.
	leaving := map[string]int{}
	for _, m := range removed {
		g.tombstoneMember(m, out)
		if m.regex == "" {
			continue
		}
		leaving[m.regex]++
		if leaving[m.regex] == g.regexCounts[m.regex] {
			out.Records = append(out.Records, consumerKey{regexKey, g.id, m.regex}.tombstone())
		}
	}
	next := groupEpochValue{epoch: g.epoch + 1, hash: g.topicsHash}
	out.Records = append(out.Records, consumerKey{kind: groupEpochKey, group: g.id}.record(next.encode()))
	g.topicsStale = true // some topics may have lost their last subscriber
	// g.members still includes the removed members, until the records are replayed. If none remains, the
	// retention of the group's offsets starts. If only classic members remain, the scheduled check converts
	// the group to a classic one.
	if len(removed) == len(g.members) {
		g.shard.markEmpty(g.id, at)
	} else if g.numClassicMembers > 0 {
		g.scheduleDowngrade(at)
	}
}

// newUUID returns a random version 4 UUID.
func (s *Shard) newUUID() string {
	var b [16]byte
	for i := range b {
		b[i] = byte(s.rng.Uint32())
	}
	b[6] = b[6]&0x0f | 0x40 // the UUID version (RFC 9562)
	b[8] = b[8]&0x3f | 0x80 // the UUID variant
	h := hex.EncodeToString(b[:])
	return h[:8] + "-" + h[8:12] + "-" + h[12:16] + "-" + h[16:20] + "-" + h[20:]
}
