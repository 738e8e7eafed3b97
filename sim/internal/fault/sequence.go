package fault

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/kernel"
	"github.com/pawlbroker/pawl/sim/plan"
	"github.com/pawlbroker/pawl/sim/swarm"
	"github.com/pawlbroker/pawl/storage"
)

var (
	// outages take a node out, or make it lag, for as long as the plan says.
	outages = []swarm.Fault{swarm.Kill, swarm.Power, swarm.Pause, swarm.Isolate, swarm.OneWay, swarm.SlowPeer, swarm.HungDisk, swarm.DiskFull}
	// crashes make a node recover from its disk, or another node take over.
	crashes = []swarm.Fault{swarm.Kill, swarm.Power, swarm.Restart, swarm.Isolate, swarm.KillAll, swarm.Blackout}
)

// sequence draws the kinds and targets of a few related faults. Targets are roles in one partition, and are
// resolved when the fault strikes. So "a follower, the leader, the leader" lets a follower lag, fails the leader,
// and then fails its successor.
type sequence struct {
	cluster *cluster.Cluster
	rng     *rand.Rand
	subject storage.LogID
	oneNode bool         // every fault strikes the target of the first
	struck  []plan.Fault // the faults so far that have a target

	interrupts   bool // every step waits for a pending operation
	keepsSubject bool // such a step has chosen the subject
}

// newSequence draws the subject, half the time from the main topic.
func newSequence(c *cluster.Cluster, rng *rand.Rand) sequence {
	q := sequence{cluster: c, rng: rng, oneNode: len(c.Machines) == 1 || rng.IntN(4) == 0}
	image := c.Check.Newest()
	topic, ok := image.Topic(cluster.MainTopic)
	if !ok {
		return q
	}
	if rng.IntN(2) == 0 {
		topic = pick(rng, slices.Collect(image.Topics()))
	}
	q.subject = storage.LogID{Topic: topic.ID, Partition: int32(rng.IntN(int(topic.Partitions)))}
	return q
}

// partition returns the subject's state. A deleted subject is on every node and has no leader.
func (q *sequence) partition() *metadata.Partition {
	if p, ok := q.cluster.Check.Newest().Partition(q.subject.Topic, q.subject.Partition); ok {
		return p
	}
	return &metadata.Partition{Leader: metadata.NoNode, Replicas: q.cluster.NodeIDs()}
}

// drawEffect draws what the next step waits for: that the subject's leader or ISR changes, that a struck node is
// back, or nothing, so that the last fault's target lags but is still in the ISR.
func (q *sequence) drawEffect() func() bool {
	if len(q.struck) == 0 || q.rng.IntN(4) == 0 {
		return func() bool { return true }
	}
	last, epoch := q.struck[len(q.struck)-1], q.partition().Epoch
	switch {
	case q.oneNode:
		return func() bool { return q.isOver(last) }
	case len(q.struck) > 1 && q.rng.IntN(2) == 0:
		return func() bool { return q.isOver(q.struck[len(q.struck)-2]) }
	}
	return func() bool { return q.partition().Epoch != epoch || q.isOver(last) }
}

// isOver reports whether a fault has ended and its target serves.
func (q *sequence) isOver(f plan.Fault) bool {
	c := q.cluster
	m := c.Machines[f.On-1]
	return c.Kernel.Now() > c.LoadStart.Add(f.At+f.For) && m.Serving() && !m.Stopping
}

// drawTarget draws a target, and twice again while that is the only voter, without which no leader is elected.
func (q *sequence) drawTarget(concerned *cluster.Machine) *cluster.Machine {
	target := q.drawRole(concerned)
	for range 2 {
		if q.cluster.Config.Voters == 1 && target.Index == 0 {
			target = q.drawRole(nil)
		}
	}
	return target
}

// drawRole draws the node that a situation concerns, if there is one, or one of its counterparts: the subject's
// leader, any of its replicas, or the controller.
func (q *sequence) drawRole(concerned *cluster.Machine) *cluster.Machine {
	c, p := q.cluster, q.partition()
	replica := c.Machine(pick(q.rng, p.Replicas))
	switch {
	case q.oneNode && len(q.struck) > 0:
		return c.Machines[q.struck[0].On-1]
	case concerned != nil && q.rng.IntN(3) > 0:
		return concerned
	case p.Leader != metadata.NoNode && q.rng.IntN(len(q.struck)+2) > 0: // ever more likely
		return c.Machine(p.Leader)
	case q.rng.IntN(4) == 0:
		return cmp.Or(c.Controller(), replica)
	}
	return replica
}

// drawKind draws one of the run's kinds of fault that may strike any node, with a preference for outages.
func (q *sequence) drawKind() (swarm.Fault, bool) {
	cfg, preferred := &q.cluster.Config, slices.Concat(outages, outages)
	if q.interrupts { // a crash begins the next operation
		preferred = append(preferred, slices.Repeat(crashes, 4)...)
	}
	kinds := slices.DeleteFunc(slices.Concat(preferred, slices.Collect(swarm.Faults())), func(kind swarm.Fault) bool {
		return cfg.IntervalMillis(kind) == 0 || !mayBeAimed(kind, cfg)
	})
	if len(kinds) == 0 {
		return 0, false
	}
	return pick(q.rng, kinds), true
}

// mayBeAimed reports whether a kind of fault has a target, and the fault model lets that be any node.
func mayBeAimed(fault swarm.Fault, cfg *swarm.Config) bool {
	k := kindOf(fault)
	return !k.clusterWide && k.target == nil && fault != swarm.Absence && !fault.Destroys() && !hitsOnlyVictim(fault, cfg)
}

// aim returns a fault for a target. A kind that may not be aimed chooses its own.
func (q *sequence) aim(kind swarm.Fault, target *cluster.Machine) plan.Fault {
	c, f := q.cluster, plan.Fault{Kind: kind}
	if !mayBeAimed(kind, &c.Config) {
		return f
	}
	f.On = int64(target.NodeID())
	switch {
	case !q.oneNode && target.Node != nil && slices.Contains(outages, kind) && q.rng.IntN(2) == 0:
		// The outage lasts into the next steps, so that the nodes return in any order.
		stage := cluster.Millis(cmp.Or(c.Config.Search.StageMillis, 800))
		end := loadEnd(c).Add(cluster.Millis(c.Config.Search.ReadBackMillis))
		f.For = min(kernel.Between(q.rng, stage/2, 5*stage/2), max(end.Sub(c.Kernel.Now()), 0))
	case kind == swarm.Power && target.DiskCount() == 1 && c.Kernel.Now() < loadEnd(c):
		f.Call = q.rng.Int64N(8) // sooner than an unaimed cut
	}
	return f
}

// Crash injects, within a time, the last fault of a run whose writers have stopped: one of the run's crashes,
// usually at a leader. A decided plan already lists it.
func (in *Injector) Crash(p *plan.Plan, within time.Duration) {
	c := in.cluster
	rng := c.Kernel.Stream("last crash")
	kinds := slices.DeleteFunc(slices.Clone(crashes), func(kind swarm.Fault) bool { return c.Config.IntervalMillis(kind) == 0 })
	if p.Decided || len(kinds) == 0 || rng.IntN(4) == 0 {
		return
	}
	in.after(kernel.Skewed(rng, time.Microsecond, within), func() {
		q := newSequence(c, rng)
		c.Count("crash after the last write")
		in.injectNext(q.aim(pick(rng, kinds), q.drawTarget(nil)))
	})
}

func pick[T any](rng *rand.Rand, choices []T) T { return choices[rng.IntN(len(choices))] }
