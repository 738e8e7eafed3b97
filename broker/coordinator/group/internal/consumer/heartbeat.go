package consumer

import (
	"cmp"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/coordinator/coordination"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/assignor"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/format"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/partset"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/reconcile"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/validate"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/assert"
)

func init() {
	shard.Register((*Groups).consumerGroupHeartbeat, coordination.Routing[*kmsg.ConsumerGroupHeartbeatRequest, *kmsg.ConsumerGroupHeartbeatResponse]{
		Key: func(r *kmsg.ConsumerGroupHeartbeatRequest) (string, error) { return r.Group, nil },
	})
}

func (gs *Groups) consumerGroupHeartbeat(c wire.Caller, r *wire.Request, body *kmsg.ConsumerGroupHeartbeatRequest, at shard.EventTime, out *shard.Output) {
	resp := &kmsg.ConsumerGroupHeartbeatResponse{Version: body.Version}
	if handled := gs.tryNoOpHeartbeat(r, body, at, resp); !handled {
		recordsBefore := len(out.Records)
		err := gs.update(c, r, body, at, out, resp)
		if err != nil {
			out.Records = out.Records[:recordsBefore]
			*resp = kmsg.NewConsumerGroupHeartbeatResponse()
			resp.Version, resp.ErrorCode, resp.ErrorMessage = body.Version, wire.Code(err), wire.Message(err)
		}
	}
	out.Reply(c, resp)
}

// tryNoOpHeartbeat handles a heartbeat that changes nothing, as almost all do. For any other it
// does nothing and returns false.
func (gs *Groups) tryNoOpHeartbeat(
	r *wire.Request, body *kmsg.ConsumerGroupHeartbeatRequest, at shard.EventTime, resp *kmsg.ConsumerGroupHeartbeatResponse,
) bool {
	g := gs.ByID[body.Group]
	joinsOrLeaves := body.MemberEpoch <= 0
	setsField := body.SubscribedTopicNames != nil || body.SubscribedTopicRegex != nil ||
		body.ServerAssignor != nil || body.RackID != nil || body.RebalanceTimeoutMillis != -1
	if g == nil || joinsOrLeaves || setsField {
		return false
	}
	// The group must not be due for a check of its topics or regular expressions, or for a new target assignment.
	g.noteImageChanges()
	if g.topicsStale || g.regexesStale || g.epoch != g.targetEpoch {
		return false
	}
	m := g.membersByID[body.MemberID]
	if m == nil || m.classic != nil || body.MemberEpoch != m.Epoch || !m.Reconciled(g.targetEpoch) {
		return false
	}
	instanceChanged := body.InstanceID != nil && !format.EqualOptional(body.InstanceID, m.instance)
	// m.clientHost is stored with a leading slash; see clientHost.
	clientChanged := m.clientID != r.ClientID || strings.TrimPrefix(m.clientHost, "/") != r.ClientHost
	if instanceChanged || clientChanged {
		return false
	}
	g.renewDeadlines(m, at)
	g.fillHeartbeatResponse(m, resp)
	return true
}

func (g *group) fillHeartbeatResponse(m *member, resp *kmsg.ConsumerGroupHeartbeatResponse) {
	resp.MemberID, resp.MemberEpoch = &m.id, m.Epoch
	resp.HeartbeatIntervalMillis = int32(g.durationOverride("consumer.heartbeat.interval.ms", g.Shard.Config.ConsumerHeartbeat).Milliseconds())
}

func (gs *Groups) validateHeartbeat(body *kmsg.ConsumerGroupHeartbeatRequest) error {
	common := validate.Heartbeat{
		Group: body.Group, Instance: body.InstanceID, Rack: body.RackID,
		Epoch: body.MemberEpoch, RebalanceTimeoutMillis: body.RebalanceTimeoutMillis,
	}
	// In version 0 the coordinator generates the id of a joining member. From version 1 the client does.
	if body.Version >= 1 || body.MemberEpoch > 0 || body.MemberEpoch == validate.LeaveEpoch {
		common.Member = &body.MemberID
	}
	switch err := common.Check(validate.StaticLeaveEpoch); {
	case !gs.shard.Config.ConsumerAllowed:
		return wire.ErrUnsupportedVersion
	case err != nil:
		return err
	case body.MemberEpoch != 0: // the remaining checks apply only to a join
	case body.Topics == nil || len(body.Topics) > 0:
		return validate.InvalidRequest("TopicPartitions must be empty when joining")
	case body.SubscribedTopicNames == nil && body.SubscribedTopicRegex == nil:
		return validate.InvalidRequest("SubscribedTopicNames or SubscribedTopicRegex is required when joining")
	}
	if a := body.ServerAssignor; a != nil && !(slices.Contains(gs.shard.Config.ConsumerAssignors, *a) && assignor.Known(*a)) {
		return fmt.Errorf("%w: %s; supported assignors: %s", wire.ErrUnsupportedAssignor, *a, strings.Join(gs.shard.Config.ConsumerAssignors, ", "))
	}
	regex := ""
	if body.SubscribedTopicRegex != nil {
		regex = *body.SubscribedTopicRegex
	}
	if !format.FitsStringField(body.Group, body.MemberID, regex) {
		return wire.ErrInvalidName
	}
	return nil
}

// update handles a heartbeat that may change the group. After an error, the caller
// must discard the records that it appended.
func (gs *Groups) update(
	c wire.Caller, r *wire.Request, body *kmsg.ConsumerGroupHeartbeatRequest, at shard.EventTime, out *shard.Output, resp *kmsg.ConsumerGroupHeartbeatResponse,
) error {
	if err := gs.validateHeartbeat(body); err != nil {
		return err
	}
	if body.MemberEpoch < 0 {
		return gs.leave(body, at, out, resp)
	}
	g, err := gs.getOrCreate(body.Group, body.MemberEpoch == 0, out)
	if err != nil {
		return err
	}

	u := g.newMemberUpdate(at, out)
	u.client = new(r.Context())
	if err := u.resolveMember(body); err != nil {
		return err
	}
	u.applyHeartbeat(r, body)
	assignedBefore := u.member.Assigned
	sess := g.sessions.ByMember[u.member.id]
	delayedJoin := body.MemberEpoch == 0 && sess.IsOldConn(c)
	ownedKnown := body.Topics != nil && !delayedJoin
	owned := body.Topics
	// Until librdkafka starts to apply its first assignment, every heartbeat is a full one without partitions. It may
	// start while such a heartbeat is in flight, so the member counts as owning what it has received. It reports again
	// in either case. A member that missed the response might not, so the report stands on a new connection.
	if body.MemberEpoch > 0 && isFullRequest(body) && len(owned) == 0 && sess.IsSameConn(c) {
		owned = toRequest(assignedBefore)
	}
	if err := u.generateRecords(owned, ownedKnown); err != nil {
		return err
	}
	if err := g.CheckBatchSize(out); err != nil {
		// The update may have marked the topics and regular expressions as checked. Its records will be discarded,
		// so the next request must check them again.
		g.topicsStale, g.regexesStale = true, true
		if m := g.membersByID[u.member.id]; m != nil {
			g.sessions.Open(m.id).Renew(g.sessionTimeout(m), at) // the member is alive, and expiring it would not help
		}
		return err
	}

	if len(owned) > len(body.Topics) && u.member.State == reconcile.Unrevoked {
		assert.Reached("group: member must revoke partitions that it has not reported")
	}
	u.applyTransient(c)
	g.fillHeartbeatResponse(&u.member, resp)
	if body.MemberEpoch == 0 || isFullRequest(body) || !assignedBefore.SamePartitions(u.member.Assigned) {
		resp.Assignment = toResponse(u.member.Assigned)
	}
	return nil
}

// isFullRequest reports whether a heartbeat sets all fields, which a client does after an error that may have
// made it miss a response.
func isFullRequest(body *kmsg.ConsumerGroupHeartbeatRequest) bool {
	setsSubscription := body.SubscribedTopicNames != nil || body.SubscribedTopicRegex != nil
	return setsSubscription && body.RebalanceTimeoutMillis != -1 && body.Topics != nil
}

// applyTransient changes the group's transient state, once a heartbeat's update can no longer fail.
func (u *memberUpdate) applyTransient(c wire.Caller) {
	g := u.group
	u.addToRebalanceHistory()
	u.group.groups.Put(g.ID, g)
	// The join may have converted a classic group, whose members need sessions in this one.
	if old := u.group.groups.classics.ByID[g.ID]; old != nil && old.Summary().Members > 0 {
		g.completeUpgrade(old, u.at, u.out)
	}
	if u.replaced != nil && u.replaced.id != u.member.id {
		delete(g.sessions.ByMember, u.replaced.id)
	}
	g.renewDeadlines(&u.member, u.at)
	sess := g.sessions.Open(u.member.id)
	sess.UseConn(c)
}

func toRequest(set partset.Set) []kmsg.ConsumerGroupHeartbeatRequestTopic {
	topics := make([]kmsg.ConsumerGroupHeartbeatRequestTopic, len(set))
	for i, t := range set {
		topics[i].TopicID, topics[i].Partitions = t.Topic, t.Partitions
	}
	return topics
}

func toResponse(set partset.Set) *kmsg.ConsumerGroupHeartbeatResponseAssignment {
	a := &kmsg.ConsumerGroupHeartbeatResponseAssignment{Topics: make([]kmsg.ConsumerGroupHeartbeatResponseAssignmentTopic, len(set))}
	for i, t := range set {
		a.Topics[i].TopicID, a.Topics[i].Partitions = t.Topic, t.Partitions
	}
	return a
}

// getOrCreate returns the consumer group of an id. For a joining member it creates the
// group if necessary, or converts a classic group. The caller must add a new group to the
// shard.
func (gs *Groups) getOrCreate(id string, isJoin bool, out *shard.Output) (*group, error) {
	if g := gs.ByID[id]; g != nil {
		return g, nil
	}
	old := gs.classics.ByID[id]
	switch {
	case !isJoin:
		// The member was absent for so long that its group was deleted, and must rejoin. Kafka
		// returns GROUP_ID_NOT_FOUND, which is fatal to clients.
		return nil, fmt.Errorf("%w: there is no consumer group %q", wire.ErrUnknownMember, id)
	case old == nil && gs.shard.Lookup(id) != nil:
		return nil, fmt.Errorf("%w: %q is not a consumer group", wire.ErrGroupNotFound, id)
	case old == nil:
	case old.Summary().Members == 0:
		old.Tombstone(out)
	default:
		return gs.upgrade(old, out)
	}
	return newGroup(gs, strings.Clone(id)), nil
}

// acceptsMember reports whether a group limited to maxSize admits a member. An existing member
// and the replacement of a static member are always admitted (KAFKA-20601).
func (g *group) acceptsMember(maxSize int, id string, instance *string) bool {
	isMember := g.membersByID[id] != nil
	replacesStatic := instance != nil && g.membersByID[g.staticMemberIDs[*instance]] != nil
	return len(g.members) < maxSize || isMember || replacesStatic
}

// resolveMember selects the existing, new or replaced member that a heartbeat is from, or
// returns the error that rejects it.
func (u *memberUpdate) resolveMember(body *kmsg.ConsumerGroupHeartbeatRequest) error {
	g := u.group
	id := body.MemberID
	if !g.acceptsMember(u.shard.Config.ConsumerMaxSize, id, body.InstanceID) {
		return fmt.Errorf("%w: %d members", wire.ErrGroupFull, len(g.members))
	}
	if id == "" {
		id = u.shard.NewUUID()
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
		case holder.id == id && holder.Epoch != validate.StaticLeaveEpoch:
			m = holder
		// Another member tries to join while the holder has not left. A holder that uses the classic
		// protocol is exempt, because it does not announce that it leaves.
		case holder.Epoch != validate.StaticLeaveEpoch && holder.classic == nil:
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
func (m *member) validateEpoch(body *kmsg.ConsumerGroupHeartbeatRequest) error {
	claimed := body.MemberEpoch
	reportsOnly := func(set partset.Set) bool { return body.Topics != nil && ownsOnly(body.Topics, set) }
	if m.AcceptsEpoch(claimed, reportsOnly) {
		return nil
	}
	comparison := "less"
	if claimed > m.Epoch {
		comparison = "greater"
	}
	return fmt.Errorf("%w: the member's epoch %d is %s than the coordinator's, %d", wire.ErrFencedMemberEpoch, claimed, comparison, m.Epoch)
}

func (u *memberUpdate) applyHeartbeat(r *wire.Request, body *kmsg.ConsumerGroupHeartbeatRequest) {
	m := &u.member
	m.instance = cmp.Or(body.InstanceID, m.instance)
	m.rack = cmp.Or(body.RackID, m.rack)
	m.assignor = cmp.Or(body.ServerAssignor, m.assignor)
	if body.RebalanceTimeoutMillis != -1 {
		m.rebalanceTimeoutMillis = body.RebalanceTimeoutMillis
	}
	if body.SubscribedTopicNames != nil {
		m.topicNames = format.SortedUnique(body.SubscribedTopicNames)
	}
	if body.SubscribedTopicRegex != nil {
		m.regex = *body.SubscribedTopicRegex
	}
	m.clientID, m.clientHost = r.ClientID, shard.ClientHost(r)
	m.classic = nil
}

// leave removes a member. A static member that leaves temporarily instead keeps its
// partitions until it returns or its session expires.
func (gs *Groups) leave(body *kmsg.ConsumerGroupHeartbeatRequest, at shard.EventTime, out *shard.Output, resp *kmsg.ConsumerGroupHeartbeatResponse) error {
	g := gs.ByID[body.Group]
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
	case body.MemberEpoch == validate.StaticLeaveEpoch:
		// The member has stopped consuming, so its revocations are complete. Its partitions get assignment
		// epoch 0, because the member that replaces it starts at that epoch (KIP-1251).
		absent := *m
		absent.Epoch = validate.StaticLeaveEpoch
		absent.Revoking = nil
		absent.Assigned = m.Assigned.WithEpoch(0)
		if absent.State == reconcile.Unrevoked {
			absent.State = reconcile.Stable // it has nothing left to revoke
		}
		g.Write(format.ConsumerProgress, m.id, absent.encodeCurrentAssignment(), out)
		g.renewDeadlines(&absent, at)
		g.Log(out, slog.LevelInfo, "static member left temporarily", slog.String("member", m.id), slog.String("instance", m.instanceID()))
	default:
		g.Log(out, slog.LevelInfo, "member left", m.identity().Attrs()...)
		g.AddRebalance(m.identity().Cause("member left"), g.epoch, at)
		g.fenceMembers([]*member{m}, at, out)
	}
	id := body.MemberID
	resp.MemberID, resp.MemberEpoch = &id, body.MemberEpoch
	return nil
}

// fenceMembers removes members and increments the group epoch. The next heartbeat computes the
// new target assignment.
func (g *group) fenceMembers(removed []*member, at shard.EventTime, out *shard.Output) {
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
			g.Write(format.ConsumerRegex, m.regex, nil, out)
		}
	}
	next := groupEpochValue{epoch: g.epoch + 1, hash: g.topicsHash}
	g.Write(format.ConsumerEpoch, "", next.encode(), out)
	g.topicsStale = true // some topics may have lost their last subscriber
	// g.members still includes the removed members, until the records are replayed. If none remains, the
	// retention of the group's offsets starts. If only classic members remain, the scheduled check converts
	// the group to a classic one.
	if len(removed) == len(g.members) {
		g.Shard.Offsets.MarkEmpty(g.ID, at)
	} else if g.numClassicMembers > 0 {
		g.scheduleDowngrade(at)
	}
}
