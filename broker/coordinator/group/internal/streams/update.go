package streams

import (
	"bytes"
	"cmp"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/format"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/task"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/topology"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/validate"
	"github.com/pawlbroker/pawl/broker/wire"
)

// memberUpdate computes the records for one heartbeat of a member that joins or stays in a streams group. It
// changes nothing in the group, so a heartbeat that fails is undone by discarding its records.
//
// The steps are those of a consumer group (KIP-848), with tasks in place of partitions. run identifies the member
// and stores its metadata, increments the group epoch if the assignor's input has changed, computes the target
// assignment of a new epoch, and moves the member towards its target.
type memberUpdate struct {
	group *group
	req   *kmsg.StreamsGroupHeartbeatRequest
	out   *shard.Output

	// old is the member before the update, or nil if it is new. It has another id than member if a static
	// member returns.
	old *member
	// owned is the tasks that the member reports, or nil.
	owned *task.Owned

	// The state after the update.
	member      member
	topology    *topology.Topology
	layout      layout // the topology's tasks; its Problem is set if the topology cannot run
	epoch       groupEpoch
	targetEpoch int32
	target      task.Set      // the member's part of the target assignment
	delayUntil  clock.Instant // the end of the initial rebalance delay

	rebalanceReason string         // why the group epoch is incremented, if it is
	causedBy        shard.Identity // the member, if it caused that
}

func (u *memberUpdate) isJoin() bool { return u.req.MemberEpoch == 0 }

func (u *memberUpdate) run(r *wire.Request, at shard.EventTime) error {
	g := u.group
	if err := u.resolveMember(); err != nil {
		return err
	}
	if err := u.resolveTopology(); err != nil {
		return err
	}
	u.layout = g.resolveLayout(u.topology)
	if err := u.validateOwned(); err != nil {
		return err
	}
	u.applyHeartbeat(r)
	u.storeMetadata()
	u.updateGroupEpoch()

	// The first assignment of an empty group waits for more members.
	u.delayUntil = g.delayUntil
	if !g.HasMembers() {
		u.delayUntil = at.Now.Add(g.DurationSetting("streams.initial.rebalance.delay.ms"))
	}
	u.targetEpoch = g.targetEpoch
	if u.targetEpoch < u.epoch.epoch && at.Now >= u.delayUntil && u.mayAssign(at) {
		u.computeTarget()
		g.Pace.Assigned(at)
	}

	target := task.Target{Epoch: u.targetEpoch, Tasks: u.target, Owned: u.owned, Taken: u.taken}
	u.member.Progress = target.Advance(u.member.Progress)
	if u.old == nil || u.old.id != u.member.id || !u.member.Progress.Equal(u.old.Progress) {
		g.Write(format.StreamsProgress, u.member.id, encodeTaskProgress(u.member.Progress), u.out)
	}
	return nil
}

// mayAssign reports whether the assignment interval allows a target assignment. A lone member does not wait for its first
// tasks, nor a group for the effect of a changed setting.
func (u *memberUpdate) mayAssign(at shard.EventTime) bool {
	g := u.group
	isAlone := len(g.members) == 0 || len(g.members) == 1 && u.old != nil
	isReconfigured := !slices.Equal(u.epoch.configs, g.configs)
	return isAlone && u.target.Empty() || isReconfigured || at.Now >= g.Pace.Due(&g.Base, "streams.assignment.interval.ms")
}

// resolveMember selects the existing, new or returning member that the heartbeat is from, or returns the error
// that rejects it.
func (u *memberUpdate) resolveMember() error {
	g, req := u.group, u.req
	m := g.member(req.MemberID)
	if req.InstanceID != nil {
		holder := g.staticMember(req.InstanceID, req.MemberID)
		switch {
		case holder == nil && !u.isJoin():
			return fmt.Errorf("%w: instance id %s", wire.ErrUnknownMember, *req.InstanceID)
		case holder == nil || holder == m: // no other member has the instance id
		case !u.isJoin(): // the holder has replaced the sender
			return fmt.Errorf("%w: %s", wire.ErrFencedInstance, holder.id)
		case holder.Epoch != validate.StaticLeaveEpoch: // the holder has not left
			return fmt.Errorf("%w: %s", wire.ErrUnreleasedInstance, holder.id)
		case m != nil:
			return validate.InvalidRequest("the member id belongs to another instance")
		default:
			u.replaceStaticMember(holder)
			return nil
		}
	}
	switch {
	case m != nil:
		ownsOnly := func(set task.Set) bool { return u.owned != nil && u.owned.Within(set) }
		if !m.AcceptsEpoch(req.MemberEpoch, ownsOnly) {
			return fmt.Errorf("%w: got %d, current member epoch is %d", wire.ErrFencedMemberEpoch, req.MemberEpoch, m.Epoch)
		}
		u.startFrom(m)
	case !u.isJoin():
		return fmt.Errorf("%w: %s", wire.ErrUnknownMember, req.MemberID)
	case int64(len(g.members)) >= g.Shard.Config.Broker.Int("group.streams.max.size"):
		return fmt.Errorf("%w: %d members", wire.ErrGroupFull, len(g.members))
	default:
		u.member = member{id: req.MemberID}
	}
	return nil
}

func (u *memberUpdate) startFrom(m *member) {
	u.old = m
	u.member = *m
	u.target = u.group.targets[m.id]
}

// replaceStaticMember passes the tasks of a static member that has left to the joining member.
func (u *memberUpdate) replaceStaticMember(old *member) {
	g := u.group
	u.startFrom(old)
	u.member.id = u.req.MemberID
	u.member.Epoch, u.member.PreviousEpoch = 0, 0
	g.tombstoneMember(old.id, u.out)
	g.Write(format.StreamsTarget, u.member.id, encodeTaskTarget(u.target), u.out)
}

// resolveTopology stores the topology of a new group. As in Kafka, it cannot be changed afterwards. Before the call,
// u.topology is the request's topology, which only a join carries. After a success it is the group's.
func (u *memberUpdate) resolveTopology() error {
	g := u.group
	switch {
	case g.topology == nil:
		value := encodeTopology(u.topology)
		g.Write(format.StreamsTopology, "", value, u.out)
		// Decode a copy, because the cached layout must not share the request's buffer.
		var err error
		u.topology, err = decodeTopology(value)
		return err
	case u.isJoin() && u.topology.Epoch >= g.topology.Epoch && !bytes.Equal(encodeTopology(u.topology), encodeTopology(g.topology)):
		return validate.InvalidRequest("the topology differs from the group's, which cannot be updated; delete the group or use another application.id")
	}
	u.topology = g.topology
	return nil
}

// validateOwned rejects a reported task that does not exist, unless the member was given it before topics changed.
func (u *memberUpdate) validateOwned() error {
	if u.owned == nil || u.layout.Problem != nil {
		return nil
	}
	for id := range u.owned.All {
		if held, _ := u.member.holds(id); !held && !u.layout.hasTask(id) {
			return validate.InvalidRequest(fmt.Sprintf("subtopology %.64q has no task %d", id.Subtopology, id.Partition))
		}
	}
	return nil
}

func (l layout) hasTask(id task.ID) bool {
	return id.Partition >= 0 && id.Partition < l.Tasks[id.Subtopology]
}

func (u *memberUpdate) applyHeartbeat(r *wire.Request) {
	m, req := &u.member, u.req
	m.clientID, m.clientHost = r.ClientID, shard.ClientHost(r)
	m.instance = cmp.Or(req.InstanceID, m.instance)
	m.rack = cmp.Or(req.RackID, m.rack)
	if req.RebalanceTimeoutMillis != -1 {
		m.rebalanceTimeoutMillis = req.RebalanceTimeoutMillis
	}
	if req.ProcessID != nil {
		m.process = *req.ProcessID
	}
	if u.isJoin() {
		m.topologyEpoch = req.Topology.Epoch
		m.endpoint = nil
	}
	if e := req.UserEndpoint; e != nil {
		m.endpoint = &kmsg.Endpoint{Host: e.Host, Port: e.Port}
	}
	if req.ClientTags != nil {
		tags := make([]keyValue, len(req.ClientTags))
		for i, tag := range req.ClientTags {
			tags[i] = keyValue{tag.Key, tag.Value}
		}
		m.tags = sortedByKey(tags)
	}
}

// storeMetadata appends the member's metadata if it has changed, and decides whether that needs a rebalance.
func (u *memberUpdate) storeMetadata() {
	m := &u.member
	if u.old != nil && u.old.id == m.id && m.equal(&u.old.memberMetadata) {
		return
	}
	u.group.Write(format.StreamsMember, m.id, m.encodeMetadata(), u.out)
	switch {
	case u.old == nil:
		u.rebalanceReason, u.causedBy = "member joined", m.identity()
	case m.instance == nil || !m.samePlacement(&u.old.memberMetadata): // a static member may restart without a rebalance
		u.rebalanceReason, u.causedBy = "member changed its metadata", m.identity()
	}
	// A member that rejoins from another process runs nothing yet, and must not inherit what that process holds.
	if u.isJoin() && u.old != nil && u.old.process != m.process {
		m.Assigned = slices.DeleteFunc(slices.Clone(m.Assigned), func(t task.Task) bool { return u.taken(t.ID, t.Role) })
	}
}

// updateGroupEpoch increments the group epoch if an input of the assignment has changed.
func (u *memberUpdate) updateGroupEpoch() {
	g := u.group
	u.epoch = groupEpoch{epoch: g.epoch, topicsHash: u.layout.topicsHash, validatedTopology: -1, configs: g.assignmentConfigs()}
	if u.layout.Problem == nil {
		u.epoch.validatedTopology = u.topology.Epoch
	}
	switch {
	case u.rebalanceReason != "":
	case u.epoch.topicsHash != g.topicsHash || u.epoch.validatedTopology != g.validatedTopology:
		u.rebalanceReason = "topics of the topology changed"
	case !slices.Equal(u.epoch.configs, g.configs):
		u.rebalanceReason = "assignment settings changed"
	default:
		return
	}
	u.epoch.epoch++
	g.Write(format.StreamsEpoch, "", u.epoch.encode(), u.out)
}

// computeTarget runs the assignor, and appends a record for each member whose target changes.
func (u *memberUpdate) computeTarget() {
	g := u.group
	subtopologies := u.assignableSubtopologies()
	// List the members after the update, with the updated one at index self.
	members := slices.DeleteFunc(slices.Clone(g.members), func(m *member) bool { return m == u.old })
	self, _ := searchMembers(members, u.member.id)
	members = slices.Insert(members, self, &u.member)

	input := u.assignorMembers(members, self)
	targets := task.Assign(subtopologies, input, int(g.Setting("streams.num.standby.replicas")))
	for i, target := range targets {
		if !target.Equal(input[i].Previous) {
			g.Write(format.StreamsTarget, members[i].id, encodeTaskTarget(target), u.out)
		}
	}
	u.target, u.targetEpoch = targets[self], u.epoch.epoch
	g.Write(format.StreamsTargetEpoch, "", format.EncodeEpochValue(u.targetEpoch), u.out)
	g.Log(u.out, slog.LevelInfo, "rebalancing group", slog.Int("epoch", int(u.targetEpoch)), slog.Int("members", len(members)),
		slog.String("assignor", stickyAssignor), slog.String("member", u.member.id))
}

// assignableSubtopologies describes the tasks to the assignor. A topology that cannot run has none.
func (u *memberUpdate) assignableSubtopologies() (subtopologies []task.Subtopology) {
	if u.layout.Problem != nil {
		return nil
	}
	for _, sub := range u.topology.Subtopologies {
		subtopologies = append(subtopologies, task.Subtopology{
			ID:       sub.SubtopologyID,
			Tasks:    u.layout.Tasks[sub.SubtopologyID],
			Stateful: len(sub.StateChangelogTopics) > 0,
		})
	}
	return subtopologies
}

// assignorMembers describes members to the assignor, of which members[self] is the updated one. The offsets that
// a member has reported tell for which tasks it has local state.
func (u *memberUpdate) assignorMembers(members []*member, self int) []task.Member {
	g := u.group
	tagKeys := g.rackAwareTags()
	input := make([]task.Member, len(members))
	for i, m := range members {
		input[i] = task.Member{Process: m.process, Previous: g.targets[m.id]}
		for _, key := range tagKeys {
			value, _ := m.tag(key)
			input[i].Tags = append(input[i].Tags, value)
		}
		var offsets []kmsg.TaskOffset
		if sess := g.sessions.ByMember[m.id]; sess != nil {
			offsets = sess.Data.offsets
		}
		if i == self && u.req.TaskOffsets != nil {
			offsets = u.layout.knownOffsets(u.req.TaskOffsets)
		}
		for _, o := range offsets {
			input[i].Stored = append(input[i].Stored, task.ID{Subtopology: o.SubtopologyID, Partition: o.Partition})
		}
	}
	input[self].Previous = u.target
	return input
}

// taken reports whether another member stops this one from having a task in a role: a task has one active
// member, and a process holds a task at most once.
func (u *memberUpdate) taken(id task.ID, role task.Role) bool {
	return slices.ContainsFunc(u.group.holders[id], func(other *member) bool {
		held, active := other.holds(id)
		return other != u.old && (active && role == task.Active || held && other.process == u.member.process)
	})
}

// knownOffsets returns a copy of the reported offsets of tasks that exist, with one for each task.
func (l layout) knownOffsets(reported []kmsg.TaskOffset) (offsets []kmsg.TaskOffset) {
	seen := map[task.ID]bool{}
	for _, o := range reported {
		if id := (task.ID{Subtopology: o.SubtopologyID, Partition: o.Partition}); l.hasTask(id) && !seen[id] {
			seen[id] = true
			offsets = append(offsets, kmsg.TaskOffset{
				SubtopologyID: strings.Clone(o.SubtopologyID),
				Partition:     o.Partition,
				Offset:        o.Offset,
			})
		}
	}
	return offsets
}
