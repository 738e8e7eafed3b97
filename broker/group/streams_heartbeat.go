package group

import (
	"fmt"
	"log/slog"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/group/internal/task"
	"github.com/pawlbroker/pawl/broker/group/internal/topology"
	"github.com/pawlbroker/pawl/broker/internal/coordinators/coordination"
	"github.com/pawlbroker/pawl/broker/wire"
)

// This file handles StreamsGroupHeartbeat. As in a consumer group, the member epoch makes it a join (0), a
// leave (negative) or a request to stay, and fields that have not changed are omitted in both directions.
//
// For a join or a stay, a streamsUpdate first computes the records without changing the group. Only if that
// succeeds does applyTransient change the sessions and other state that has no records.
//
// A group's layout is its topology applied to the cluster's topics: the tasks to assign, or the problem that keeps the
// topology from running.

func init() {
	register((*Shard).streamsGroupHeartbeat, coordination.Routing[*kmsg.StreamsGroupHeartbeatRequest, *kmsg.StreamsGroupHeartbeatResponse]{
		Key: func(r *kmsg.StreamsGroupHeartbeatRequest) (string, error) { return r.Group, nil },
	})
}

// The status codes of a response, besides those of package topology.
const (
	statusStaleTopology     = 0
	statusShutdown          = 4
	statusAssignmentDelayed = 5
	statusMissingClientTags = 6 // from version 1
)

// validateStreamsHeartbeat makes the checks that depend on neither the group nor the topology.
func validateStreamsHeartbeat(req *kmsg.StreamsGroupHeartbeatRequest) error {
	isBlank := func(s *string) bool { return s != nil && strings.TrimSpace(*s) == "" }
	reportsTasks := req.ActiveTasks != nil
	switch {
	case isBlank(&req.Group) || isBlank(&req.MemberID) || isBlank(req.InstanceID) || isBlank(req.RackID):
		return invalidRequest("the group id, member id, instance id and rack must not be empty")
	case !fitsStringField(req.Group, req.MemberID):
		return wire.ErrInvalidName
	case req.MemberEpoch < staticLeaveEpoch:
		return invalidRequest(fmt.Sprintf("member epoch %d is below -2", req.MemberEpoch))
	case req.MemberEpoch == staticLeaveEpoch && req.InstanceID == nil:
		return invalidRequest("InstanceId is required for a static member")
	case (req.StandbyTasks != nil) != reportsTasks || (req.WarmupTasks != nil) != reportsTasks:
		return invalidRequest("the three lists of tasks must be set together")
	case (req.Topology != nil) != (req.MemberEpoch == 0):
		return invalidRequest("Topology is required when joining, and not allowed otherwise")
	case req.MemberEpoch != 0: // the remaining checks apply only to a join
	case req.RebalanceTimeoutMillis == -1:
		return invalidRequest("RebalanceTimeoutMs is required when joining")
	case !reportsTasks || len(req.ActiveTasks)+len(req.StandbyTasks)+len(req.WarmupTasks) > 0:
		return invalidRequest("the lists of tasks must be empty when joining")
	}
	return nil
}

func (s *Shard) streamsGroupHeartbeat(c wire.Caller, r *wire.Request, req *kmsg.StreamsGroupHeartbeatRequest, at Moment, out *Out) {
	resp := req.ResponseKind().(*kmsg.StreamsGroupHeartbeatResponse)
	resp.Default()
	resp.MemberID, resp.Status = req.MemberID, []topology.Status{}
	recordsBefore := len(out.Records)
	err := validateStreamsHeartbeat(req)
	switch {
	case err != nil:
	case req.MemberEpoch < 0:
		err = s.leaveStreamsGroup(req, at, out)
		resp.MemberEpoch = req.MemberEpoch
	default:
		err = s.updateStreamsMember(c, r, req, at, out, resp)
	}
	if err != nil {
		out.Records = out.Records[:recordsBefore]
		out.reply(c, wire.ErrorResponse(req, err))
		return
	}
	out.reply(c, resp)
}

// getOrCreateStreamsGroup returns the streams group of an id. For a joining member it creates the group if
// necessary, in place of an empty classic group. The caller must add a new group to the shard.
func (s *Shard) getOrCreateStreamsGroup(id string, isJoin bool, out *Out) (*streamsGroup, error) {
	existing := s.lookup(id)
	if g, ok := existing.(*streamsGroup); ok {
		return g, nil
	}
	classic, _ := existing.(*classicGroup)
	switch {
	case existing == nil && !isJoin:
		// The member must rejoin, as in getOrCreateConsumer.
		return nil, fmt.Errorf("%w: there is no streams group %q", wire.ErrUnknownMember, id)
	case existing == nil:
	case isJoin && classic != nil && len(classic.members) == 0:
		classic.tombstone(out)
	default:
		return nil, fmt.Errorf("%w: %q is not a streams group", wire.ErrGroupNotFound, id)
	}
	return newStreamsGroup(s, strings.Clone(id)), nil
}

// updateStreamsMember handles a heartbeat that joins or stays in a group. After an error, the caller must
// discard the records that it appended.
func (s *Shard) updateStreamsMember(
	c wire.Caller, r *wire.Request, req *kmsg.StreamsGroupHeartbeatRequest, at Moment, out *Out, resp *kmsg.StreamsGroupHeartbeatResponse,
) (err error) {
	u := &streamsUpdate{req: req, out: out}
	if u.isJoin() {
		u.topology, err = topology.New(*req.Topology)
		if err != nil {
			return err
		}
	}
	g, err := s.getOrCreateStreamsGroup(req.Group, u.isJoin(), out)
	if err != nil {
		return err
	}
	u.group = g
	// A join from an older connection may have been overtaken by its retry, so the member may own tasks although
	// the join reports none. Connection ids increase, so a lower one is older.
	sess := g.sessions[req.MemberID]
	delayedJoin := u.isJoin() && sess != nil && c.Conn < sess.newestConn
	if req.ActiveTasks != nil && !delayedJoin {
		u.owned = &task.Owned{Active: req.ActiveTasks, Standby: req.StandbyTasks, Warmup: req.WarmupTasks}
	}
	if err := u.run(r, at); err != nil {
		return err
	}
	if !s.fitsBatch(out.Records) {
		if sess != nil {
			g.renewDeadlines(u.old, at) // the member is alive, and expiring it would not help
		}
		g.log(out, slog.LevelError, "group update exceeds the maximum batch size",
			slog.Int("records", len(out.Records)), slog.Int("max_bytes", s.maxBatchBytes()))
		return wire.ErrUnknown
	}
	s.streams[g.id] = g
	u.applyTransient(c, at)
	u.fillResponse(resp)
	resp.Status = u.statuses(r, at)
	return nil
}

// applyTransient changes the group's transient state, once the update can no longer fail.
func (u *streamsUpdate) applyTransient(c wire.Caller, at Moment) {
	g, m, req := u.group, &u.member, u.req
	g.layout, g.delayUntil = u.layout, u.delayUntil
	if u.memberIsCause {
		g.addToRebalanceHistory(u.rebalanceReason, m, at)
	} else if u.rebalanceReason != "" {
		g.addToRebalanceHistory(u.rebalanceReason, nil, at)
	}
	// A static member has returned under a new member id.
	if u.old != nil && u.old.id != m.id {
		delete(g.sessions, u.old.id)
	}
	sess := g.renewDeadlines(m, at)
	sess.newestConn = max(sess.newestConn, c.Conn)
	if req.TaskOffsets != nil {
		sess.offsets = u.layout.knownOffsets(req.TaskOffsets)
	}
	if req.TaskEndOffsets != nil {
		sess.endOffsets = u.layout.knownOffsets(req.TaskEndOffsets)
	}
	// A new endpoint epoch makes fillResponse send each member the partitions of all members' endpoints again.
	before := u.before()
	endpointChanged := !m.sameEndpoint(&before.streamsMetadata)
	endpointTasksChanged := m.endpoint != nil && !m.Assigned.SameRoles(before.Assigned)
	if endpointChanged || endpointTasksChanged {
		g.endpointEpoch++
	}
	if req.ShutdownApplication {
		g.requestShutdown(m.id, u.out)
	}
}

// before returns the member before the update, which is blank if it is new.
func (u *streamsUpdate) before() *streamsMember {
	if u.old == nil {
		return &streamsMember{}
	}
	return u.old
}

// requestShutdown makes every response ask its member to shut down, until all members have.
func (g *streamsGroup) requestShutdown(memberID string, out *Out) {
	if g.shutdownBy == "" {
		g.shutdownBy = strings.Clone(memberID)
		g.log(out, slog.LevelWarn, "member requested the shutdown of its application", slog.String("member", g.shutdownBy))
	}
}

// endShutdownIfLast forgets a shutdown request if the stopped members, which must be sorted by id, were the last
// ones running. Static members that have left do not count, so that the application can restart before their
// sessions expire.
func (g *streamsGroup) endShutdownIfLast(stopped ...*streamsMember) {
	for _, m := range g.members {
		if _, ok := searchStreamsMembers(stopped, m.id); !ok && m.Epoch != staticLeaveEpoch {
			return
		}
	}
	g.shutdownBy = ""
}

func (u *streamsUpdate) fillResponse(resp *kmsg.StreamsGroupHeartbeatResponse) {
	g, m := u.group, &u.member
	resp.MemberEpoch = m.Epoch
	resp.HeartbeatIntervalMillis = int32(g.setting("streams.heartbeat.interval.ms"))
	resp.TaskOffsetIntervalMillis = int32(g.setting("streams.task.offset.interval.ms"))
	resp.AcceptableRecoveryLag = g.setting("streams.acceptable.recovery.lag")
	if u.mustSendTasks() {
		resp.ActiveTasks = m.Assigned.List(task.Active)
		resp.StandbyTasks = m.Assigned.List(task.Standby)
		resp.WarmupTasks = []kmsg.TaskIDs{}
	}
	resp.EndpointInformationEpoch = g.endpointEpoch
	if u.req.EndpointInformationEpoch != g.endpointEpoch {
		resp.PartitionsByUserEndpoint = u.endpoints()
	}
}

// mustSendTasks reports whether the response must list the member's tasks.
func (u *streamsUpdate) mustSendTasks() bool {
	assigned := u.member.Assigned
	if u.isJoin() || !assigned.SameRoles(u.before().Assigned) {
		return true
	}
	// A member that reports other tasks than its own may have missed a response.
	return u.owned != nil && !u.owned.Matches(assigned)
}

// statuses returns the conditions that apply to the member. It also starts to create missing internal topics.
func (u *streamsUpdate) statuses(r *wire.Request, at Moment) []topology.Status {
	g, m := u.group, &u.member
	list := []topology.Status{}
	add := func(code int8, detail string) {
		list = append(list, topology.Status{StatusCode: code, StatusDetail: detail})
	}
	if m.topologyEpoch < u.topology.Epoch {
		add(statusStaleTopology, fmt.Sprintf("the member's topology has epoch %d, and the group's %d", m.topologyEpoch, u.topology.Epoch))
	}
	if at.Now < g.delayUntil {
		add(statusAssignmentDelayed, "the first assignment waits for streams.initial.rebalance.delay.ms")
	}
	if p := u.layout.Problem; p != nil {
		detail := p.StatusDetail
		if len(u.layout.Missing) > 0 {
			// obstacle is the known reason why the topics are still missing, or "".
			obstacle := g.createInternalTopics(r, at, u.out)
			detail = strings.TrimSuffix(detail+"; "+obstacle, "; ")
		}
		add(p.StatusCode, detail)
	}
	if g.shutdownBy != "" {
		add(statusShutdown, fmt.Sprintf("member %s requested the shutdown of the application", g.shutdownBy))
	}
	var missingTags []string
	for _, key := range g.rackAwareTags() {
		if _, ok := m.tag(key); !ok {
			missingTags = append(missingTags, "client.tag."+key)
		}
	}
	if len(missingTags) > 0 && u.req.Version >= 1 {
		add(statusMissingClientTags, "the placement of standby tasks needs the settings "+strings.Join(missingTags, ", "))
	}
	return list
}

// leaveStreamsGroup removes a member. A static member that leaves temporarily instead keeps its tasks until it
// returns or its session expires.
func (s *Shard) leaveStreamsGroup(req *kmsg.StreamsGroupHeartbeatRequest, at Moment, out *Out) error {
	g := s.streams[req.Group]
	if g == nil {
		return fmt.Errorf("%w: streams group %q", wire.ErrGroupNotFound, req.Group)
	}
	m := g.member(req.MemberID)
	if req.InstanceID != nil {
		m = g.staticMember(req.InstanceID, req.MemberID)
	}
	switch {
	case m == nil:
		return fmt.Errorf("%w: %s", wire.ErrUnknownMember, req.MemberID)
	case m.id != req.MemberID:
		return fmt.Errorf("%w: %s", wire.ErrFencedInstance, m.id)
	}
	if req.ShutdownApplication {
		g.requestShutdown(m.id, out)
	}
	if req.MemberEpoch == staticLeaveEpoch {
		// The member has stopped, so its revocations are complete. Its successor starts at epoch 0 (KIP-1251).
		absent := *m
		absent.Progress = task.Progress{Epoch: staticLeaveEpoch, PreviousEpoch: m.PreviousEpoch, Assigned: m.Assigned.WithoutEpochs()}
		g.write(streamsProgressKey, m.id, encodeTaskProgress(absent.Progress), out)
		g.renewDeadlines(&absent, at)
		g.endShutdownIfLast(m)
		g.log(out, slog.LevelInfo, "static member left temporarily", slog.String("member", m.id), slog.String("instance", *m.instance))
		return nil
	}
	g.log(out, slog.LevelInfo, "member left",
		slog.String("member", m.id), slog.String("client", m.clientID), slog.String("host", m.clientHost))
	g.addToRebalanceHistory("member left", m, at)
	g.removeMembers([]*streamsMember{m}, at, out)
	return nil
}
