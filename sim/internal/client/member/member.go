// Package member is a simulated member of a consumer group, in either group protocol.
package member

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/checker/ownership"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/client/schedule"
	"github.com/pawlbroker/pawl/sim/kernel"
)

// Member is a consumer in a group. It joins, fetches and commits. Until StopMisbehaving it also stalls
// beyond its session timeout, crashes, leaves and returns. A Member thus stands for a series of processes.
//
// It acts in turns, which are the times at which the run's schedule calls Happen. Each turn sends at most
// one membership request (a join, a sync or a heartbeat), whose response schedules the next turn. Commits
// and fetches run beside those requests.
//
// The member reports to the ownership checker, which verifies that no partition has two owners. A
// successful sync or heartbeat confirms the member's assignment. The member then tells the checker which
// partitions it owns, and for how long the coordinator cannot expire it (reportAssignment). It also reports
// each revocation (drop), and each error that says that it was removed from the group (expelled).
type Member struct {
	k *kernel.Kernel
	// fast and slow are separate sets of connections. JoinGroup and SyncGroup may block for a whole
	// rebalance, so they use slow and do not delay the other requests.
	fast    *kafka.Cluster
	slow    *kafka.Cluster
	turns   *schedule.Turns
	rng     *rand.Rand // random stream of the current turn (scheduled action)
	cfg     Config
	checker *ownership.Judge

	number        int // distinguishes the members of a run
	incarnation   int // counts the calls of newID, so that outdated fetch responses are ignored
	identity      ownership.Member
	state         memberState
	generation    int32          // the generation or member epoch; -1 outside the group
	confirmed     ownership.Told // the response that last confirmed owned; zero if it must rejoin
	owned         []int32        // its partitions, sorted, as numbered by cfg.Catalogue
	revoking      []int32        // the part of owned that it must revoke (KIP-848)
	revokeAt      clock.Instant  // when it will revoke them
	revocations   int            // counts the calls of drop that revoked something
	lost          int            // membership requests with an unknown outcome since the last confirmation
	unanswered    clock.Instant  // when the first heartbeat since the last response was sent
	rebalanceFrom clock.Instant  // the earliest time at which its rebalance timeout can have started
	full          bool           // the next KIP-848 heartbeat also sends the optional fields
	protocol      *string        // the classic protocol name that JoinGroup returned
	// plan is the assignment that it has computed as the leader, until SyncGroup succeeds.
	plan         []kmsg.SyncGroupRequestGroupAssignment
	leads        bool            // it is the leader of this classic generation
	planned      int             // the number of partitions in plan
	positions    map[int32]int64 // the next offset to fetch, by partition
	fetcher      *kafka.Fetcher  // if it keeps fetch sessions
	committed    map[int32]int64 // acknowledged commits of this process
	subscription Subscription
	rack         *string // or nil
	assignor     string  // its preference under KIP-848, or empty

	request     uint64 // identifies the current request and timer; incrementing it cancels them
	wellBehaved bool
	quiet       bool // neither reads nor commits
	ended       bool // it is gone for good and takes no more turns

	// Done counts its actions by name.
	Done map[string]int64
}

// Config configures a Member.
type Config struct {
	Group, Topic string
	Partitions   func() int       // current size of the topic
	Catalogue    *kafka.Catalogue // Topic is its first topic
	Choices      []Subscription   // subscriptions to draw from under KIP-848; only Topic if empty
	Instance     string           // of a static member, or empty
	Consumer     bool             // use the consumer protocol (KIP-848) instead of the classic one
	Cooperative  bool             // in the classic protocol, keep partitions during a rebalance
	Twin         bool             // another process has the same instance id
	Mixed        bool             // the group has members of both protocols
	Session      time.Duration    // the session timeout
	Rebalance    time.Duration    // the rebalance timeout
	Heartbeat    time.Duration    // the interval that a KIP-848 coordinator must announce; zero for any
}

type memberState uint8

const (
	memberDown memberState = iota // no process runs
	memberJoining
	memberSyncing
	memberStalled      // never sends SyncGroup, as if its assignor hung
	memberNotRejoining // keeps its partitions and does not rejoin, as if processing hung
	memberStable
)

// String describes the member's next action.
func (s memberState) String() string {
	return [...]string{"start", "join the group", "sync the group", "stall before SyncGroup", "ignore the rebalance", "heartbeat"}[s]
}

// New starts a member. It must be the only user of fast and slow.
func New(k *kernel.Kernel, fast, slow *kafka.Cluster, turns *schedule.Turns, number int, cfg Config, checker *ownership.Judge) *Member {
	m := &Member{k: k, fast: fast, slow: slow, turns: turns, rng: turns.Random(), cfg: cfg, checker: checker, number: number,
		Done: map[string]int64{}, subscription: Subscribe("", cfg.Topic)}
	fast.FailFast()
	slow.FailFast()
	if fast.Nodes() > 1 {
		fast.Learn(history.Partition{Topic: cfg.Topic})
	}
	// Static members and half of the others have a rack and a preferred assignor. The rack is an arbitrary
	// string: the instance id or the client's name.
	if rng := k.Stream("member says", uint64(number)); cfg.Instance != "" {
		m.rack, m.assignor = &m.cfg.Instance, anyAssignor(rng)
	} else if rng.IntN(2) == 0 {
		m.rack, m.assignor = &fast.Name, anyAssignor(rng)
	}
	m.scheduleTurn(kernel.Between(m.rng, 0, cfg.Session))
	return m
}

func anyAssignor(rng *rand.Rand) string { return [...]string{"uniform", "range"}[rng.IntN(2)] }

// count counts an action in Done and adds it to the trace.
func (m *Member) count(what string) {
	m.Done[what]++
	m.k.Trace.Event(m.fast.Name, what, uint64(m.number), uint64(m.generation), uint64(len(m.owned)))
}

// scheduleTurn schedules the member's next action. It is cancelled if m.request changes first.
func (m *Member) scheduleTurn(d time.Duration) { m.turns.Schedule(d, m, m.request) }

// scheduleHeartbeat schedules the next turn after a heartbeat interval.
func (m *Member) scheduleHeartbeat() {
	m.scheduleTurn(kernel.Between(m.rng, m.cfg.Session/10, m.cfg.Session/5))
}

// retry schedules the next turn after a backoff.
func (m *Member) retry() { m.scheduleTurn(kernel.Between(m.rng, 5*time.Millisecond, m.cfg.Session/10)) }

// Happen runs one turn, unless it was cancelled. arg is the value of m.request when the turn was scheduled.
// It implements kernel.Handler.
func (m *Member) Happen(_ kernel.What, arg uint64) {
	if arg != m.request || m.ended {
		return
	}
	m.rng = m.turns.Begin()
	m.turns.Record(m.state)
	switch m.state {
	case memberDown:
		m.begin()
	case memberJoining:
		m.join()
	case memberSyncing:
		m.sync()
	default:
		if !m.wellBehaved && m.state == memberStable && m.misbehave() {
			return
		}
		m.beat()
	}
}

// begin starts a process.
func (m *Member) begin() {
	m.identity = ownership.Member{Group: m.cfg.Group, Instance: m.cfg.Instance, Twin: m.cfg.Twin, Mixed: m.cfg.Mixed}
	m.newID()
	m.unanswered, m.rebalanceFrom, m.confirmed = m.k.Now(), m.k.Now(), ownership.Told{}
	m.owned, m.revoking, m.positions, m.committed, m.generation = nil, nil, map[int32]int64{}, map[int32]int64{}, -1
	m.choose()
	m.state = memberJoining
	// Two in three members use fetch sessions. The draw is the same for every process of a member.
	if m.k.Stream("member fetches", uint64(m.number)).IntN(3) > 0 {
		m.fetcher = kafka.NewFetcher(m.fast, m.cfg.Topic)
	}
	m.join()
}

// newID generates a member id under KIP-848. Classic members get theirs from the coordinator.
func (m *Member) newID() {
	m.incarnation++
	if m.cfg.Consumer {
		m.identity.ID = fmt.Sprintf("%08x-0000-4000-8000-%012x", m.number, m.incarnation)
	}
}

// join sends the request that joins the group. For a static member it first tells the checker that earlier
// member ids of the instance may be fenced from now on.
func (m *Member) join() {
	if m.cfg.Instance != "" {
		m.checker.Replaces(m.identity)
	}
	if m.cfg.Consumer {
		m.generation, m.full = 0, true
		m.heartbeatConsumer()
		return
	}
	m.joinClassic()
}

// beat sends a heartbeat. A stable member sometimes fetches and commits first.
func (m *Member) beat() {
	if m.state == memberStable && m.rng.IntN(3) == 0 && !m.quiet {
		m.read()
	}
	if m.state == memberStable && m.rng.IntN(2) == 0 && !m.quiet {
		m.commit()
	}
	if m.cfg.Consumer {
		m.heartbeatConsumer()
		return
	}
	m.heartbeatClassic()
}

// misbehave sometimes stalls, crashes, leaves or resubscribes, and reports whether the turn is
// over.
func (m *Member) misbehave() bool {
	switch dice := m.rng.IntN(50); {
	case dice == 0:
		m.count("member stalls")
		m.scheduleTurn(kernel.Between(m.rng, m.cfg.Session/2, 2*m.cfg.Session))
	case dice == 1:
		m.count("member dies")
		m.die()
		m.scheduleTurn(kernel.Between(m.rng, 0, 3*m.cfg.Session/2))
	case dice == 2 && (m.cfg.Instance == "" || m.cfg.Consumer): // a classic static member never sends LeaveGroup
		m.count("member leaves")
		m.leave()
		m.die()
		m.scheduleTurn(kernel.Between(m.rng, 0, m.cfg.Session))
	case dice < 5 && len(m.cfg.Choices) > 0:
		m.count("member subscribes to something else")
		m.choose()
		m.full = true
		return false
	default:
		return false
	}
	return true
}

// choose draws a subscription.
func (m *Member) choose() {
	if n := len(m.cfg.Choices); n > 0 {
		m.subscription = m.cfg.Choices[m.rng.IntN(n)]
	}
}

// die ends the process without telling the coordinator.
func (m *Member) die() {
	m.request++
	m.state, m.owned, m.revoking, m.plan = memberDown, nil, nil, nil
}

// lose resets a member that was removed from the group.
func (m *Member) lose() {
	m.drop(m.owned)
	m.checker.Leaves(m.identity)
	m.state, m.revoking, m.plan, m.generation, m.confirmed = memberJoining, nil, nil, -1, ownership.Told{}
	if m.cfg.Consumer && m.cfg.Instance != "" {
		m.newID() // another process may have used the instance id meanwhile
	}
}

// drop revokes partitions and tells the ownership checker.
func (m *Member) drop(partitions []int32) {
	if len(partitions) == 0 {
		return
	}
	m.revocations++
	m.checker.Drops(m.identity, partitions)
	gone := slices.Clone(partitions)
	for _, p := range gone {
		delete(m.committed, p) // the next owner may commit
	}
	m.owned = slices.DeleteFunc(slices.Clone(m.owned), func(p int32) bool { return slices.Contains(gone, p) })
}

// guaranteedMembership returns for how long after asked, the time at which a successful request was sent,
// the coordinator must keep the member: until its session or its rebalance timeout can expire.
func (m *Member) guaranteedMembership(asked clock.Instant) time.Duration {
	return min(m.cfg.Session, m.rebalanceFrom.Add(m.cfg.Rebalance).Sub(asked))
}

// reportAssignment tells the checker that the response to a request sent at asked has confirmed the member's
// ownership of the given partitions.
func (m *Member) reportAssignment(asked clock.Instant, of []int32) {
	m.confirmed = ownership.Told{Generation: m.generation, Asked: asked, Heard: m.k.Now(), Lasts: m.guaranteedMembership(asked)}
	m.lost = 0
	m.checker.Holds(m.identity, m.confirmed, of)
}

// ask sends a membership request to the coordinator. answer is not called if the process has ended or the
// request was cancelled meanwhile.
func (m *Member) ask(c *kafka.Cluster, req kmsg.Request, answer func(resp kmsg.Response, err error)) {
	m.request++
	asking := m.request
	c.AskCoordinator(m.cfg.Group, req, func(resp kmsg.Response, err error) {
		if asking == m.request && !m.ended {
			if err != nil && !errors.Is(err, kafka.ErrNotSent) {
				m.lost++
			}
			answer(resp, err)
		}
	})
}

// expelled is called with an error that says that the member is not in the group or its generation. The
// ownership checker then verifies that a timeout can have expired. The check is skipped where the member
// cannot know its deadline:
//
//   - Two or more requests have an unknown outcome. The first response may have demanded a revocation, and
//     so started a rebalance timeout, that the member never saw.
//   - The error is ILLEGAL_GENERATION, and either no response has confirmed the member's generation or the
//     group may have switched protocols.
func (m *Member) expelled(code int16) {
	if m.lost < 2 && (code != kafka.CodeIllegalGeneration || m.generation == m.confirmed.Generation && !m.cfg.Mixed) {
		m.checker.Expelled(m.identity, m.confirmed, m.k.Now(), kafka.CodeName(code))
	}
}

// handleError reports whether code is an error. If so, it updates the member's state and schedules the next
// turn, so the caller has nothing left to do.
func (m *Member) handleError(code int16) bool {
	switch code {
	case 0:
		return false
	case kafka.CodeUnknownMember, kafka.CodeFencedMemberEpoch, kafka.CodeFencedInstance, kafka.CodeGroupNotFound:
		m.expelled(code)
		m.count("member is told that it is none")
		m.lose()
		if !m.cfg.Consumer {
			m.identity.ID = ""
		}
		if code == kafka.CodeFencedInstance && !m.wellBehaved { // the process ends
			m.die()
			m.scheduleTurn(kernel.Between(m.rng, m.cfg.Session/2, 2*m.cfg.Session))
			return true
		}
	case kafka.CodeIllegalGeneration:
		m.expelled(code)
		m.state = memberJoining
	case kafka.CodeRebalance:
		if !m.cfg.Consumer {
			m.state = memberJoining
		}
	default:
		m.lost++ // the request may have taken effect
		m.forgetCoordinatorOn(code)
	}
	m.retry()
	return true
}

func (m *Member) forgetCoordinatorOn(code int16) {
	if code == kafka.CodeNotCoordinator || code == kafka.CodeCoordinatorNotAvailable {
		m.fast.ForgetCoordinator(m.cfg.Group)
		m.slow.ForgetCoordinator(m.cfg.Group)
	}
}

func (m *Member) instance() *string {
	if m.cfg.Instance == "" {
		return nil
	}
	return &m.cfg.Instance
}

// commit commits the partitions that the member believes it owns.
func (m *Member) commit() {
	owned := kafka.OfFirstTopic(m.owned)
	if len(owned) == 0 {
		return
	}
	topic := kmsg.NewOffsetCommitRequestTopic()
	topic.Topic = m.cfg.Topic
	for _, p := range owned {
		part := kmsg.NewOffsetCommitRequestTopicPartition()
		part.Partition, part.Offset = p, m.positions[p]
		topic.Partitions = append(topic.Partitions, part)
	}
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group, req.Generation, req.MemberID, req.InstanceID = m.cfg.Group, m.confirmed.Generation, m.identity.ID, m.instance()
	req.Topics = append(req.Topics, topic)
	// The response may arrive after the member has changed or restarted, so the callback uses these values
	// from the time of sending.
	who, told, sent, committed, gaveUp := m.identity, m.confirmed, m.k.Now(), m.committed, m.revocations
	m.fast.AskCoordinator(m.cfg.Group, req, func(resp kmsg.Response, err error) {
		r, ok := resp.(*kmsg.OffsetCommitResponse)
		for _, asked := range topic.Partitions {
			delete(committed, asked.Partition) // unknown unless it is accepted
		}
		if !ok || err != nil || len(r.Topics) != 1 {
			return
		}
		for _, p := range r.Topics[0].Partitions {
			if p.ErrorCode != 0 {
				m.checker.Refused++
				m.forgetCoordinatorOn(p.ErrorCode)
				// The member epoch may have advanced meanwhile. That must not fail the commit of a member
				// that has revoked nothing since it sent it.
				if p.ErrorCode == kafka.CodeStaleMemberEpoch && gaveUp == m.revocations {
					m.checker.Violate("a partition's owner can commit", "commit of %s rejected for partition %d, which it has owned since epoch %d at least", who.ID, p.Partition, told.Generation)
				}
				continue
			}
			m.checker.Commits(who, told, p.Partition, sent) // checks that no later owner had the partition by then
			for _, asked := range topic.Partitions {
				if asked.Partition == p.Partition {
					committed[p.Partition] = asked.Offset
				}
			}
		}
	})
}
