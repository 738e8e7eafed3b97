package streams

import (
	"fmt"
	"log/slog"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/coordinator/coordination"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/format"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/task"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/topology"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/validate"
	"github.com/pawlbroker/pawl/broker/wire"
)

func init() {
	shard.Register((*Groups).streamsGroupHeartbeat, coordination.Routing[*kmsg.StreamsGroupHeartbeatRequest, *kmsg.StreamsGroupHeartbeatResponse]{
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

func validateHeartbeat(req *kmsg.StreamsGroupHeartbeatRequest) error {
	common := validate.Heartbeat{
		Group: req.Group, Member: &req.MemberID, Instance: req.InstanceID, Rack: req.RackID,
		Epoch: req.MemberEpoch, RebalanceTimeoutMillis: req.RebalanceTimeoutMillis,
	}
	reportsTasks := req.ActiveTasks != nil
	switch err := common.Check(validate.StaticLeaveEpoch); {
	case err != nil:
		return err
	case !format.FitsStringField(req.Group, req.MemberID):
		return wire.ErrInvalidName
	case (req.StandbyTasks != nil) != reportsTasks || (req.WarmupTasks != nil) != reportsTasks:
		return validate.InvalidRequest("the three lists of tasks must be set together")
	case (req.Topology != nil) != (req.MemberEpoch == 0):
		return validate.InvalidRequest("Topology is required when joining, and not allowed otherwise")
	case req.MemberEpoch != 0: // the remaining checks apply only to a join
	case !reportsTasks || len(req.ActiveTasks)+len(req.StandbyTasks)+len(req.WarmupTasks) > 0:
		return validate.InvalidRequest("the lists of tasks must be empty when joining")
	}
	return nil
}

func (gs *Groups) streamsGroupHeartbeat(c wire.Caller, r *wire.Request, req *kmsg.StreamsGroupHeartbeatRequest, at shard.EventTime, out *shard.Output) {
	resp := req.ResponseKind().(*kmsg.StreamsGroupHeartbeatResponse)
	resp.Default()
	resp.MemberID, resp.Status = req.MemberID, []topology.Status{}
	recordsBefore := len(out.Records)
	err := validateHeartbeat(req)
	switch {
	case err != nil:
	case req.MemberEpoch < 0:
		err = gs.leave(req, at, out)
		resp.MemberEpoch = req.MemberEpoch
	default:
		err = gs.update(c, r, req, at, out, resp)
	}
	if err != nil {
		out.Records = out.Records[:recordsBefore]
		out.Reply(c, wire.ErrorResponse(req, err))
		return
	}
	out.Reply(c, resp)
}

// getOrCreate returns the streams group of an id. For a joining member it creates the group if
// necessary, in place of an empty classic group. The caller must add a new group to the shard.
func (gs *Groups) getOrCreate(id string, isJoin bool, out *shard.Output) (*group, error) {
	existing := gs.shard.Lookup(id)
	if g, ok := existing.(*group); ok {
		return g, nil
	}
	switch {
	case existing == nil && !isJoin:
		// The member must rejoin. Kafka's GROUP_ID_NOT_FOUND is fatal to clients.
		return nil, fmt.Errorf("%w: there is no streams group %q", wire.ErrUnknownMember, id)
	case existing == nil:
	case isJoin && existing.Summary().TypeName == shard.TypeClassic && existing.Summary().Members == 0:
		existing.Tombstone(out)
	default:
		return nil, fmt.Errorf("%w: %q is not a streams group", wire.ErrGroupNotFound, id)
	}
	return newGroup(gs, strings.Clone(id)), nil
}

// update handles a heartbeat that joins or stays in a group. After an error, the caller must
// discard the records that it appended.
func (gs *Groups) update(
	c wire.Caller, r *wire.Request, req *kmsg.StreamsGroupHeartbeatRequest, at shard.EventTime, out *shard.Output, resp *kmsg.StreamsGroupHeartbeatResponse,
) (err error) {
	u := &memberUpdate{req: req, out: out}
	if u.isJoin() {
		u.topology, err = topology.New(*req.Topology)
		if err != nil {
			return err
		}
	}
	g, err := gs.getOrCreate(req.Group, u.isJoin(), out)
	if err != nil {
		return err
	}
	u.group = g
	sess := g.sessions.ByMember[req.MemberID]
	delayedJoin := u.isJoin() && sess.IsOldConn(c)
	if req.ActiveTasks != nil && !delayedJoin {
		u.owned = &task.Owned{Active: req.ActiveTasks, Standby: req.StandbyTasks, Warmup: req.WarmupTasks}
	}
	if err := u.run(r, at); err != nil {
		return err
	}
	if err := g.CheckBatchSize(out); err != nil {
		if sess != nil {
			g.renewDeadlines(u.old, at) // the member is alive, and expiring it would not help
		}
		return err
	}
	gs.Put(g.ID, g)
	u.applyTransient(c, at)
	u.fillResponse(resp)
	resp.Status = u.statuses(r, at)
	return nil
}

// applyTransient changes the group's transient state, once the update can no longer fail.
func (u *memberUpdate) applyTransient(c wire.Caller, at shard.EventTime) {
	g, m, req := u.group, &u.member, u.req
	g.layout, g.delayUntil = u.layout, u.delayUntil
	if u.rebalanceReason != "" {
		g.AddRebalance(u.causedBy.Cause(u.rebalanceReason), g.epoch, at)
	}
	// A static member has returned under a new member id.
	if u.old != nil && u.old.id != m.id {
		delete(g.sessions.ByMember, u.old.id)
	}
	sess := g.renewDeadlines(m, at)
	sess.UseConn(c)
	if req.TaskOffsets != nil {
		sess.Data.offsets = u.layout.knownOffsets(req.TaskOffsets)
	}
	if req.TaskEndOffsets != nil {
		sess.Data.endOffsets = u.layout.knownOffsets(req.TaskEndOffsets)
	}
	// A new endpoint epoch makes fillResponse send each member the partitions of all members' endpoints again.
	before := u.before()
	endpointChanged := !m.sameEndpoint(&before.memberMetadata)
	endpointTasksChanged := m.endpoint != nil && !m.Assigned.SameRoles(before.Assigned)
	if endpointChanged || endpointTasksChanged {
		g.endpointEpoch++
	}
	if req.ShutdownApplication {
		g.requestShutdown(m.id, u.out)
	}
}

// before returns the member before the update, which is blank if it is new.
func (u *memberUpdate) before() *member {
	if u.old == nil {
		return &member{}
	}
	return u.old
}

// requestShutdown makes every response ask its member to shut down, until all members have.
func (g *group) requestShutdown(memberID string, out *shard.Output) {
	if g.shutdownBy == "" {
		g.shutdownBy = strings.Clone(memberID)
		g.Log(out, slog.LevelWarn, "member requested the shutdown of its application", slog.String("member", g.shutdownBy))
	}
}

// endShutdownIfLast forgets a shutdown request if the stopped members, which must be sorted by id, were the last
// ones running. Static members that have left do not count, so that the application can restart before their
// sessions expire.
func (g *group) endShutdownIfLast(stopped ...*member) {
	for _, m := range g.members {
		if _, ok := searchMembers(stopped, m.id); !ok && m.Epoch != validate.StaticLeaveEpoch {
			return
		}
	}
	g.shutdownBy = ""
}

func (u *memberUpdate) fillResponse(resp *kmsg.StreamsGroupHeartbeatResponse) {
	g, m := u.group, &u.member
	resp.MemberEpoch = m.Epoch
	resp.HeartbeatIntervalMillis = int32(g.Setting("streams.heartbeat.interval.ms"))
	resp.TaskOffsetIntervalMillis = int32(g.Setting("streams.task.offset.interval.ms"))
	resp.AcceptableRecoveryLag = g.Setting("streams.acceptable.recovery.lag")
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
func (u *memberUpdate) mustSendTasks() bool {
	assigned := u.member.Assigned
	if u.isJoin() || !assigned.SameRoles(u.before().Assigned) {
		return true
	}
	// A member that reports other tasks than its own may have missed a response.
	return u.owned != nil && !u.owned.Matches(assigned)
}

// statuses returns the conditions that apply to the member. It also starts to create missing internal topics.
func (u *memberUpdate) statuses(r *wire.Request, at shard.EventTime) []topology.Status {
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
	} else if u.targetEpoch < u.epoch.epoch {
		add(statusAssignmentDelayed, "the next assignment waits for streams.assignment.interval.ms")
	}
	if p := u.layout.Problem; p != nil {
		detail := p.StatusDetail
		if len(u.layout.Missing) > 0 {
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

// leave removes a member. A static member that leaves temporarily instead keeps its tasks until it
// returns or its session expires.
func (gs *Groups) leave(req *kmsg.StreamsGroupHeartbeatRequest, at shard.EventTime, out *shard.Output) error {
	g := gs.ByID[req.Group]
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
	if req.MemberEpoch == validate.StaticLeaveEpoch {
		// The member has stopped, so its revocations are complete. Its successor starts at epoch 0 (KIP-1251).
		absent := *m
		absent.Progress = task.Progress{Epoch: validate.StaticLeaveEpoch, PreviousEpoch: m.PreviousEpoch, Assigned: m.Assigned.WithoutEpochs()}
		g.Write(format.StreamsProgress, m.id, encodeTaskProgress(absent.Progress), out)
		g.renewDeadlines(&absent, at)
		g.endShutdownIfLast(m)
		g.Log(out, slog.LevelInfo, "static member left temporarily", slog.String("member", m.id), slog.String("instance", *m.instance))
		return nil
	}
	g.Log(out, slog.LevelInfo, "member left", m.identity().Attrs()...)
	g.AddRebalance(m.identity().Cause("member left"), g.epoch, at)
	g.removeMembers([]*member{m}, at, out)
	return nil
}
