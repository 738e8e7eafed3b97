package streams

import (
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/checker/ownership"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/client/schedule"
	"github.com/pawlbroker/pawl/sim/internal/client/sequential"
	"github.com/pawlbroker/pawl/sim/kernel"
)

// Member is a stream thread. In each turn it sends one heartbeat.
// Until Retire it also commits, stalls, is slow to revoke, crashes, leaves and rejoins.
type Member struct {
	app    *App
	k      *kernel.Kernel
	client *sequential.Client
	number int

	restarts         int
	id               string
	port             uint16 // of its endpoint
	rebalanceTimeout time.Duration
	epoch            int32 // 0 until it has joined
	// assigned is the coordinator's last assignment, and owned the one that the member runs. They differ while it
	// is slow to revoke.
	assigned, owned assignment
	mustReport      bool                   // the next heartbeat must list owned, which the coordinator may not know
	confirmed       ownership.Confirmation // the last successful heartbeat
	// settledAt is when the member sent the last heartbeat whose response left it nothing to revoke. Neither its
	// session timeout nor its rebalance timeout can have begun earlier, so it stays in the group for at least
	// App.Timeout from then.
	settledAt     clock.Instant
	endpointEpoch int32
	endpoints     map[uint16]assignment // the tasks of all members as the coordinator last listed them, by port

	retired bool
}

// The member epochs that leave the group.
const (
	leaveEpoch       = -1
	staticLeaveEpoch = -2
)

// AddMember starts a member, which must be the only user of conns.
func (a *App) AddMember(k *kernel.Kernel, conns *kafka.Cluster, turns *schedule.Turns) *Member {
	m := &Member{app: a, k: k, client: sequential.New(conns, turns, 0), number: len(a.Members)}
	a.Members = append(a.Members, m)
	conns.FailFast()
	conns.Require(kmsg.OffsetCommit, 9, 10) // earlier versions have no member epochs
	m.restart()
	m.pause(0, a.Timeout)
	m.client.TakeTurns(m.takeTurn)
	return m
}

// process returns the member's process id. Each process has two threads.
func (m *Member) process() string { return fmt.Sprint("process-", m.number/2) }

// instance returns the instance id of the third member, which is static, and "" for the others.
func (m *Member) instance() string {
	if m.number == 2 {
		return "static"
	}
	return ""
}

// inGroup is the member's identity for App.Active.
func (m *Member) inGroup() ownership.Member {
	return ownership.Member{Group: Group, ID: m.id, Instance: m.instance()}
}

// inProcess is the member's identity for App.Held, which treats each process as a group. Mixed turns off the check that
// a task has one owner per epoch, because it may pass between threads within one epoch.
func (m *Member) inProcess() ownership.Member {
	return ownership.Member{Group: m.process(), ID: m.id, Mixed: true}
}

// Retire makes the member behave correctly and commit no more. It keeps sending heartbeats.
func (m *Member) Retire() { m.retired = true }

// Idle is always true, since a member has nothing to finish.
func (m *Member) Idle() bool { return true }

// Stop ends the member without telling the coordinator, which must expire it.
func (m *Member) Stop() { m.client.Retire() }

func (m *Member) pause(least, most time.Duration) {
	m.client.ScheduleTurn(kernel.Between(m.client.Rand, least, most))
}

// restart replaces the member with a new one. The checkers keep the claims of the old one until they expire.
func (m *Member) restart() {
	m.restarts++
	m.id = fmt.Sprintf("thread-%d-%d", m.number, m.restarts)
	m.epoch, m.endpointEpoch = 0, 0
	m.assigned, m.owned, m.endpoints = assignment{}, assignment{}, nil
	m.port, m.rebalanceTimeout = uint16(8000+m.number), m.app.Timeout
	if m.app.Redraws {
		rng := m.k.Stream("thread settings", uint64(m.number), uint64(m.restarts))
		m.port += uint16(1000 * rng.IntN(3))
		m.rebalanceTimeout += kernel.Between(rng, 0, m.app.Timeout/2)
	}
}

func (m *Member) takeTurn() {
	roll := m.client.Rand.IntN(30)
	if m.retired || m.epoch == 0 {
		m.client.Describe("heartbeat")
		m.heartbeat()
		return
	}
	switch timeout := m.app.Timeout; roll {
	case 0:
		m.client.Describe("stall")
		m.pause(timeout/2, 2*timeout)
	case 1:
		m.client.Describe("crash")
		m.restart()
		m.pause(0, timeout)
	case 2:
		m.client.Describe("leave")
		m.client.Go(m.leave)
		m.restart()
		m.pause(0, timeout/2)
	case 3:
		m.client.Describe("rejoin")
		m.abandonTasks()
		m.heartbeat()
	default:
		m.client.Describe("commit and heartbeat")
		m.client.Go(m.commit)
		m.heartbeat()
	}
}

// abandonTasks gives up all tasks and the membership, which makes the next heartbeat a join.
func (m *Member) abandonTasks() {
	m.epoch, m.assigned = 0, assignment{}
	m.adoptAssignment()
	m.app.Active.Leaving(m.inGroup())
	m.app.Held.Leaving(m.inProcess())
}

// adoptAssignment makes the member run what it is assigned, and tells the checkers what it revokes.
func (m *Member) adoptAssignment() {
	// lost returns the tasks whose role drops from at least r to below r.
	lost := func(r role) []int32 {
		return slices.DeleteFunc(m.owned.atLeast(r), func(number int32) bool { return m.assigned[number] >= r })
	}
	m.app.Active.Revoking(m.inGroup(), lost(active))
	m.app.Held.Revoking(m.inProcess(), lost(standby))
	for number := range m.owned {
		if m.owned[number] == standby && m.assigned[number] == active {
			m.app.Count("streams: standby promoted")
		}
	}
	m.mustReport = m.mustReport || m.owned != m.assigned
	m.owned = m.assigned
}

func (m *Member) newHeartbeat(epoch int32) *kmsg.StreamsGroupHeartbeatRequest {
	req := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	req.Group, req.MemberID, req.MemberEpoch, req.EndpointInformationEpoch = Group, m.id, epoch, m.endpointEpoch
	if m.instance() != "" {
		req.InstanceID = new(m.instance())
	}
	return req
}

func (m *Member) leave() {
	m.abandonTasks()
	req := m.newHeartbeat(leaveEpoch)
	if req.InstanceID != nil {
		req.MemberEpoch = staticLeaveEpoch
	}
	_, _ = m.client.SendTo(kafka.CoordinatorOf(Group), req)
}

func (m *Member) heartbeat() {
	req := m.newHeartbeat(m.epoch)
	if m.epoch == 0 {
		req.Topology, req.ProcessID = m.app.topology(), new(m.process())
		req.RebalanceTimeoutMillis = int32(m.rebalanceTimeout.Milliseconds())
		req.UserEndpoint = &kmsg.StreamsGroupHeartbeatRequestUserEndpoint{Host: m.process(), Port: m.port}
	}
	if m.epoch == 0 || m.mustReport {
		req.ActiveTasks, req.StandbyTasks, req.WarmupTasks = m.owned.list(active), m.owned.list(standby), []kmsg.TaskIDs{}
	}
	sentAt := m.k.Now()
	resp, err := m.client.SendTo(kafka.CoordinatorOf(Group), req)
	r, _ := resp.(*kmsg.StreamsGroupHeartbeatResponse)
	if err == nil && r.ErrorCode == 0 {
		m.applyResponse(r, sentAt)
		m.pause(m.app.Timeout/10, m.app.Timeout/5)
		return
	}
	m.mustReport = true
	if err == nil {
		m.handleError(r.ErrorCode)
	}
	m.pause(5*time.Millisecond, m.app.Timeout/10)
}

// handleError handles a failed heartbeat. A code that does not fit the member's state is a violation. The empty
// cases only need the retry that the caller schedules.
func (m *Member) handleError(code int16) {
	hasJoined := m.epoch > 0
	isStatic := m.instance() != ""
	switch {
	case code == kafka.CodeNotCoordinator, code == kafka.CodeCoordinatorNotAvailable, code == kafka.CodeCoordinatorLoading:
	case code == kafka.CodeUnreleasedInstance && m.epoch == 0 && isStatic: // its predecessor has not expired yet
	case code == kafka.CodeFencedMemberEpoch && hasJoined: // it has missed responses
		m.abandonTasks()
	case code == kafka.CodeUnknownMember && hasJoined, code == kafka.CodeFencedInstance && hasJoined && isStatic:
		m.app.Active.Evicted(m.inGroup(), m.confirmed, m.k.Now(), kafka.CodeName(code))
		m.app.Count("streams: member expired")
		m.abandonTasks()
	default:
		m.client.Conns.Violate(fmt.Sprintf("StreamsGroupHeartbeat: %s to a member of epoch %d", kafka.CodeName(code), m.epoch))
	}
}

// applyResponse handles a successful heartbeat. It adopts the assignment, but sometimes delays a revocation. It then
// tells the checkers which tasks the member has, and for how long the coordinator cannot expire it.
func (m *Member) applyResponse(r *kmsg.StreamsGroupHeartbeatResponse, sentAt clock.Instant) {
	m.epoch, m.mustReport = r.MemberEpoch, false
	if r.ActiveTasks != nil {
		var err error
		m.assigned, err = newAssignment(r.ActiveTasks, r.StandbyTasks)
		if err != nil {
			m.client.Conns.Violate("StreamsGroupHeartbeat: " + err.Error())
		}
	}
	mustRevoke := m.owned.intersect(m.assigned) != m.owned
	if !mustRevoke {
		m.settledAt = sentAt
	}
	if !mustRevoke || m.retired || m.client.Rand.IntN(3) > 0 {
		m.adoptAssignment()
	}
	m.confirmed = ownership.Confirmation{Generation: m.epoch, Asked: sentAt, Heard: m.k.Now(), Lasts: m.settledAt.Add(m.app.Timeout).Sub(sentAt)}
	m.app.Active.Assigned(m.inGroup(), m.confirmed, m.assigned.atLeast(active))
	m.app.Held.Assigned(m.inProcess(), m.confirmed, m.assigned.atLeast(standby))
	m.updateEndpoints(r)
}

// updateEndpoints records which tasks each member's endpoint serves, if the response lists that.
func (m *Member) updateEndpoints(r *kmsg.StreamsGroupHeartbeatResponse) {
	m.endpointEpoch = r.EndpointInformationEpoch
	if r.PartitionsByUserEndpoint != nil {
		m.endpoints = map[uint16]assignment{}
	}
	// Tasks are numbered consecutively: first the partitions of Input, then those of the repartition topic.
	firstTask := map[string]int32{Input: 0, repartitionTopic: InputPartitions}
	for _, e := range r.PartitionsByUserEndpoint {
		var tasks assignment
		for _, t := range e.ActivePartitions {
			for _, p := range t.Partitions {
				tasks[firstTask[t.Topic]+p] = active
			}
		}
		for _, t := range e.StandbyPartitions {
			for _, p := range t.Partitions {
				tasks[firstTask[t.Topic]+p] = standby
			}
		}
		m.endpoints[e.UserEndpoint.Port] = tasks
	}
}

// commit commits an offset of a random partition of Input, if the member runs its task.
func (m *Member) commit() {
	partition := m.client.Rand.Int32N(InputPartitions)
	if m.owned[partition] != active {
		return
	}
	identity, confirmed, sentAt := m.inGroup(), m.confirmed, m.k.Now()
	resp, err := m.client.SendTo(kafka.CoordinatorOf(Group), CommitRequest(m.id, m.epoch, partition))
	if err == nil && len(kafka.ErrorCodes(resp)) == 0 {
		m.app.Active.CommitAccepted(identity, confirmed, partition, sentAt)
	}
}

// CommitRequest commits offset 0 of a partition of Input.
func CommitRequest(memberID string, epoch, partition int32) *kmsg.OffsetCommitRequest {
	req := kafka.OffsetCommitRequest(Group, history.Partition{Topic: Input, Index: partition}, 0, "")
	req.MemberID, req.Generation = memberID, epoch
	return req
}
