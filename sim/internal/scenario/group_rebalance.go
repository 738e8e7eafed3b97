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
)

// group scripts changes to the workload's consumer group. Under load its members stall and crash at random;
// by now they behave correctly. Each step changes something, waits for the group to stabilize, and reports
// whether the scenario can continue.
//
// All members subscribe to the main topic, unless the run has extra topics (TopicsRequested > 0). They then
// have different subscriptions, some of them by regular expression.
type group struct {
	*env
	*workload.Group
	session time.Duration // the members' session timeout
	// rebalanceLimit bounds a rebalance in which every member takes part.
	rebalanceLimit time.Duration
}

func newGroup(e *env) group {
	session := cluster.Millis(e.Config.MemberSessionMillis)
	return group{env: e, Group: e.Group, session: session, rebalanceLimit: cluster.SettleTime + 10*session}
}

// groupLifecycle checks that the group stabilizes after each kind of change, rebalances
// only when it must, and is removed in the end.
func groupLifecycle(e *env) {
	if e.Group == nil || e.Failed() || e.DataLost() || e.OffsetsCorrupt() {
		return
	}
	g := newGroup(e)
	if !g.awaitStable(cluster.HealLimit) {
		return
	}
	if e.skips("group changes") {
		g.stopCommits() // later scenarios need idle logs
		return
	}
	if !g.changeSubscriptions() || !g.shrinkAndGrow() || !g.rejoinOne() {
		return
	}
	// The coordinator may resolve regular expressions again for another ten seconds, which causes valid
	// rebalances. So a group with extra topics is not required to stay unchanged.
	if g.TopicsRequested > 0 || g.staysStable() && g.survivesRestarts() {
		g.remove()
	}
}

// awaitStable waits until the assignment is valid, all requested topics exist, and nothing has changed for
// two session timeouts. A timeout is a violation, unless corruption has hit the last copy of a partition.
func (g group) awaitStable(limit time.Duration) bool {
	var last []int32
	// since is when the members' state or the problem last changed.
	problem, since, lastImage := "no member has reported", clock.Instant(0), metadata.Offset(0)
	if g.RunUntil(limit, g.Sampled(func() bool {
		g.ResumeStalled()
		now, image := g.snapshot(), g.Check.Newest().Offset()
		// Validate the assignment again only if the members or the metadata have changed.
		if changed := !slices.Equal(now, last); changed || image != lastImage {
			previous := problem
			if problem = g.assignmentProblem(); changed || problem != previous {
				since = g.Kernel.Now()
			}
			last, lastImage = now, image
		}
		return problem == "" && g.TopicsCreated == g.TopicsRequested && g.Kernel.Now().Sub(since) >= 2*g.session
	})) {
		return true
	}
	if !g.Ended() && !g.LastCopyCorrupt() {
		g.violate("groups stabilize", "not stable after %v: %s", limit, cmp.Or(problem, "it keeps rebalancing"))
	}
	return false
}

// changeSubscriptions adds a topic, and then has one member drop the regular expression from its
// subscription. It applies only to groups with extra topics.
func (g group) changeSubscriptions() bool {
	if g.TopicsRequested == 0 {
		return true
	}
	g.AddTopic()
	// DropPattern reports whether it has changed the member, so ContainsFunc stops after the first that has
	// a pattern. Later steps apply Rejoin and Restart to one member in the same way.
	return g.awaitStable(cluster.HealLimit) && (!slices.ContainsFunc(g.Members, (*member.Member).DropPattern) || g.awaitStable(g.rebalanceLimit))
}

// shrinkAndGrow has some dynamic members leave, and return after the rebalance. Usually one member leaves,
// and in a third of the runs up to one more than half of the group. The first member always stays. It
// compares the assignments of the other members before, during and after the absence.
func (g group) shrinkAndGrow() bool {
	most := 1
	if g.Kernel.Stream("some leave").IntN(3) == 0 {
		most += len(g.Members) / 2
	}
	var left []*member.Member
	for _, m := range g.Members[1:] {
		if len(left) < most && !m.Ended() && !m.Static() {
			m.End()
			left = append(left, m)
		}
	}
	if len(left) == 0 {
		return true
	}
	g.Count("some leave a group at rest, and come back")
	before := g.assignmentsExcept(left)
	if !g.awaitStable(g.rebalanceLimit) {
		return false
	}
	during, sticky := g.assignmentsExcept(left), g.sticky()
	for _, m := range left {
		m.Revive()
	}
	if !g.awaitStable(g.rebalanceLimit) || !g.checkRangeAssignment() {
		return false
	}
	// Neither rebalance may have moved a partition between the other members. That is checked only if a
	// single member left, and only if the group had to be sticky both with and without it. The members
	// choose the assignor by vote, so the absence may have changed it.
	if len(left) > 1 || !sticky || !g.sticky() {
		return true
	}
	return g.checkSticky(before, during) && g.checkSticky(g.assignmentsExcept(left), during)
}

// rejoinOne has a member leave and join at once. The rebalance must not wait for its timeout.
func (g group) rejoinOne() bool {
	if !slices.ContainsFunc(g.Members, (*member.Member).Rejoin) {
		return true
	}
	g.Count("member: joins again once all is done")
	return g.awaitStable(g.rebalanceLimit)
}

// staysStable checks that the assignment does not change for two session timeouts. If a coordinator moves
// meanwhile, it returns false without a violation.
func (g group) staysStable() bool {
	before, coordinators := g.snapshot(), g.coordinators()
	changed := g.RunUntil(2*g.session, g.Sampled(func() bool {
		return !slices.Equal(g.snapshot(), before) || !slices.Equal(g.coordinators(), coordinators)
	}))
	if changed && slices.Equal(g.coordinators(), coordinators) {
		g.violate("a stable group does not rebalance", "the assignment changed from %v to %v", before, g.snapshot())
	}
	return !changed && !g.Ended()
}

// survivesRestarts checks that restarting a static member or the coordinator causes no rebalance. It tries
// the former in two thirds of the runs and the latter in one third.
func (g group) survivesRestarts() bool {
	rng := g.Kernel.Stream("unmoved")
	restartStatic := func() bool { return slices.ContainsFunc(g.Members, (*member.Member).Restart) }
	return (rng.IntN(3) == 0 || g.unaffectedBy("a static member is started anew", restartStatic)) &&
		(rng.IntN(3) > 0 || g.unaffectedBy("a coordinator stops and hands over", g.restartCoordinator))
}

// restartCoordinator restarts the coordinator's node, if that is known and the quorum survives it. It returns
// true only if the restart took less than a session timeout, since members may otherwise have expired.
func (g group) restartCoordinator() bool {
	node := g.Members[0].Coordinator()
	if node < 0 || !g.QuorumSurvives(g.Machines[node].NodeID()) {
		return false
	}
	since := g.Kernel.Now()
	g.Machines[node].RestartCleanly()
	if g.Kernel.Now().Sub(since) >= g.session {
		g.awaitStable(g.rebalanceLimit)
		return false
	}
	return g.Stuck == ""
}

// unaffectedBy runs action and checks that the assignment is the same afterwards. If action returns
// false, it did not apply, and the check is skipped.
func (g group) unaffectedBy(name string, action func() bool) bool {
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
func (g group) violate(check, format string, args ...any) {
	g.Check.Violate(check, format, args...)
	for _, m := range g.Members {
		g.Kernel.Trace.Say("world", m.Describe())
	}
}

// coordinators lists the leader and leader epoch of each partition of __consumer_offsets.
func (g group) coordinators() (leaders []int64) {
	if t, ok := g.Check.Newest().Topic(metadata.ConsumerOffsets); ok {
		for p := range g.Check.Newest().Partitions(t.ID) {
			leaders = append(leaders, int64(p.Leader), int64(p.LeaderEpoch))
		}
	}
	return leaders
}
