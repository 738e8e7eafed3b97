package scenario

import (
	"cmp"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/sim/internal/client/member"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/internal/workload"
	"github.com/pawlbroker/pawl/sim/swarm"
)

// groupScenario scripts changes to the workload's consumer group. Under load its members stall and crash at random;
// by now they behave correctly. Each step changes something, waits for the group to stabilize, and reports
// whether the scenario can continue.
//
// All members subscribe to the main topic, unless the run has extra topics (TopicsRequested > 0). They then
// have different subscriptions, some of them by regular expression.
type groupScenario struct {
	*env
	*workload.Group
	sessionTimeout time.Duration // the members' session timeout
	// rebalanceLimit bounds a rebalance in which every member takes part.
	rebalanceLimit time.Duration
	// quietPeriod is how long a group must stay unchanged to count as stable.
	quietPeriod time.Duration
}

func newGroup(e *env) groupScenario {
	session := cluster.Millis(e.Config.MemberSessionMillis)
	g := groupScenario{env: e, Group: e.Group, sessionTimeout: session, rebalanceLimit: cluster.SettleTime + 10*session, quietPeriod: 2 * session}
	if e.Config.GroupProtocol() != swarm.ClassicProtocol { // the members cannot see an assignment that waits for its interval
		g.quietPeriod = max(g.quietPeriod, cluster.Millis(e.Config.Clients.AssignmentMillis)+session)
	}
	return g
}

// groupLifecycle checks that the group stabilizes after each kind of change, rebalances
// only when it must, and is removed in the end.
func groupLifecycle(e *env) {
	if e.Group == nil || e.Failed() || e.DataLost() {
		return
	}
	g := newGroup(e)
	if !g.awaitStable(cluster.HealLimit) {
		return
	}
	if !e.runs(swarm.GroupChanges, !e.shouldSkip("group changes")) {
		g.stopCommits() // later scenarios need idle logs
		return
	}
	if !g.changeSubscriptions() || !g.shrinkAndGrow() || !g.rejoinOne() {
		return
	}
	// The coordinator may resolve regular expressions again for another ten seconds, which causes valid
	// rebalances. So a group with extra topics is not required to stay unchanged.
	if g.TopicsRequested == 0 {
		if !g.staysStable() || !g.survivesRestarts() {
			return
		}
	}
	g.checkRemoval()
}

// awaitStable waits until the assignment is valid, all requested topics exist, and nothing has changed for
// the quiet period. A timeout is a violation, unless corruption has hit the last copy of a partition.
func (g groupScenario) awaitStable(limit time.Duration) bool {
	var lastState []int32
	var lastMetadataOffset metadata.Offset
	var since clock.Instant // when the members' state or the problem last changed
	problem := "no member has reported"
	isStable := func() bool {
		g.ResumeStalled()
		state := g.snapshot()
		metadataOffset := g.Check.Newest().Offset()
		changed := !slices.Equal(state, lastState)
		// Validate the assignment again only if the members or the metadata have changed.
		if changed || metadataOffset != lastMetadataOffset {
			previous := problem
			problem = g.assignmentProblem()
			if changed || problem != previous {
				since = g.Kernel.Now()
			}
			lastState, lastMetadataOffset = state, metadataOffset
		}
		return problem == "" && g.TopicsCreated == g.TopicsRequested && g.Kernel.Now().Sub(since) >= g.quietPeriod
	}
	if g.RunUntil(limit, g.RateLimited(isStable)) {
		return true
	}
	if !g.Ended() && !g.LastCopyCorrupt() {
		g.violate("groups stabilize", "not stable after %v: %s", limit, cmp.Or(problem, "it keeps rebalancing"))
	}
	return false
}

// changeSubscriptions adds a topic, and then has one member drop the regular expression from its
// subscription. It applies only to groups with extra topics.
func (g groupScenario) changeSubscriptions() bool {
	if g.TopicsRequested == 0 {
		return true
	}
	g.AddTopic()
	if !g.awaitStable(cluster.HealLimit) {
		return false
	}
	if !g.changeOneMember((*member.Member).DropPattern) {
		return true
	}
	return g.awaitStable(g.rebalanceLimit)
}

// changeOneMember calls change on each member until it returns true, which means that it has changed that
// member. It reports whether a member was changed.
func (g groupScenario) changeOneMember(change func(*member.Member) bool) bool {
	return slices.ContainsFunc(g.Members, change)
}

// shrinkAndGrow has some dynamic members leave, and return after the rebalance. Usually one member leaves,
// and in a third of the runs up to one more than half of the group. The first member always stays. It
// compares the assignments of the other members before, during and after the absence.
func (g groupScenario) shrinkAndGrow() bool {
	maxLeaving := 1
	if g.Kernel.Stream("some leave").IntN(3) == 0 {
		maxLeaving += len(g.Members) / 2
	}
	var absent []*member.Member
	for _, m := range g.Members[1:] {
		if len(absent) < maxLeaving && !m.Ended() && !m.IsStatic() {
			m.LeaveForGood()
			absent = append(absent, m)
		}
	}
	if len(absent) == 0 {
		return true
	}
	g.Count("some leave a group at rest, and come back")
	before := g.assignmentsExcept(absent)
	if !g.awaitStable(g.rebalanceLimit) {
		return false
	}
	during := g.assignmentsExcept(absent)
	stickyDuring := g.mustBeSticky()
	for _, m := range absent {
		m.Revive()
	}
	if !g.awaitStable(g.rebalanceLimit) || !g.checkRangeAssignment() {
		return false
	}
	// Neither rebalance may have moved a partition between the other members. That is checked only if a
	// single member left, and only if the group had to be sticky both with and without it. The members
	// choose the assignor by vote, so the absence may have changed it.
	if len(absent) > 1 || !stickyDuring || !g.mustBeSticky() {
		return true
	}
	return g.checkSticky(before, during) && g.checkSticky(g.assignmentsExcept(absent), during)
}

// rejoinOne has a member leave and join at once. The rebalance must not wait for its timeout.
func (g groupScenario) rejoinOne() bool {
	if !g.changeOneMember((*member.Member).Rejoin) {
		return true
	}
	g.Count("member: joins again once all is done")
	return g.awaitStable(g.rebalanceLimit)
}

// staysStable checks that the assignment does not change for two session timeouts. If a coordinator moves
// meanwhile, it returns false without a violation.
func (g groupScenario) staysStable() bool {
	before := g.snapshot()
	coordinators := g.coordinators()
	changed := g.RunUntil(2*g.sessionTimeout, g.RateLimited(func() bool {
		return !slices.Equal(g.snapshot(), before) || !slices.Equal(g.coordinators(), coordinators)
	}))
	if changed && slices.Equal(g.coordinators(), coordinators) {
		g.violate("a stable group does not rebalance", "the assignment changed from %v to %v", before, g.snapshot())
	}
	return !changed && !g.Ended()
}

// survivesRestarts checks that restarting a static member or the coordinator causes no rebalance. It tries
// the former in two thirds of the runs and the latter in one third.
func (g groupScenario) survivesRestarts() bool {
	rng := g.Kernel.Stream("unmoved")
	if rng.IntN(3) != 0 {
		restartStatic := func() bool { return g.changeOneMember((*member.Member).Restart) }
		if !g.unaffectedBy("a static member restarts", restartStatic) {
			return false
		}
	}
	if rng.IntN(3) != 0 {
		return true
	}
	return g.unaffectedBy("a coordinator stops and hands over", g.restartCoordinator)
}

// restartCoordinator restarts the coordinator's node, if that is known and the quorum survives it. It returns
// true only if the restart took less than a session timeout, since members may otherwise have expired.
func (g groupScenario) restartCoordinator() bool {
	node := g.Members[0].Coordinator()
	if node < 0 || !g.QuorumSurvives(g.Machines[node].NodeID()) {
		return false
	}
	since := g.Kernel.Now()
	g.Machines[node].RestartCleanly()
	if g.Kernel.Now().Sub(since) >= g.sessionTimeout {
		g.awaitStable(g.rebalanceLimit)
		return false
	}
	return g.LivenessFailure == ""
}

// unaffectedBy runs action and checks that the assignment is the same afterwards. If action returns
// false, it did not apply, and the check is skipped.
func (g groupScenario) unaffectedBy(name string, action func() bool) bool {
	before := g.snapshot()
	if !action() {
		return !g.Failed()
	}
	g.Count("at rest: " + name)
	if !g.awaitStable(g.rebalanceLimit) {
		return false
	}
	if after := g.snapshot(); !slices.Equal(after, before) {
		g.violate("restarts do not rebalance a stable group", "%s: the assignment changed from %v to %v", name, before, after)
		return false
	}
	return true
}

// violate reports a violation and traces the state of the members.
func (g groupScenario) violate(check, format string, args ...any) {
	g.Check.Violate(check, format, args...)
	for _, m := range g.Members {
		g.Kernel.Trace.Line("world", m.Describe())
	}
}

// coordinators lists the leader and leader epoch of each partition of __consumer_offsets.
func (g groupScenario) coordinators() (leaders []int64) {
	if t, ok := g.Check.Newest().Topic(metadata.ConsumerOffsets); ok {
		for p := range g.Check.Newest().Partitions(t.ID) {
			leaders = append(leaders, int64(p.Leader), int64(p.LeaderEpoch))
		}
	}
	return leaders
}
