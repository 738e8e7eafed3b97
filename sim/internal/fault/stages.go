package fault

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/kernel"
	"github.com/pawlbroker/pawl/sim/plan"
	"github.com/pawlbroker/pawl/sim/swarm"
)

// maxStages is the most faults in one round of the stager.
const maxStages = 3

// lastingFaults are the kinds that degrade their target for the whole duration that a plan gives them.
var lastingFaults = []swarm.Fault{
	swarm.Kill, swarm.Power, swarm.Pause, swarm.Isolate, swarm.OneWay, swarm.SlowPeer, swarm.HungDisk, swarm.DiskFull,
}

// stager stacks lasting faults, for the bugs that need a cluster which has settled in a degraded state.
//
// It works in rounds. A round injects two or three faults into different nodes, one stage
// (Search.StageMillis) apart, so that the cluster adapts to each before the next. They then end in a random
// order, half a stage apart: the node that failed first, and knows least, may be the first to return.
type stager struct {
	injector *Injector
	rng      *rand.Rand
	kinds    []swarm.Fault // the lastingFaults that the run enables
	stage    time.Duration
}

// startStages begins the first round, if the run has stages and a lasting kind of fault.
func startStages(in *Injector) {
	c := in.cluster
	kinds := slices.DeleteFunc(slices.Clone(lastingFaults), func(kind swarm.Fault) bool { return c.Config.IntervalMillis(kind) == 0 })
	if c.Config.Search.StageMillis == 0 || len(kinds) == 0 {
		return
	}
	s := &stager{injector: in, rng: c.Kernel.Stream("stages"), kinds: kinds, stage: cluster.Millis(c.Config.Search.StageMillis)}
	s.scheduleRound()
}

// scheduleRound schedules the faults of one round, and the next round after their end.
func (s *stager) scheduleRound() {
	c := s.injector.cluster
	if c.FaultsEnded {
		return
	}
	stages := min(2+s.rng.IntN(maxStages-1), len(c.Machines))
	firstStart := kernel.Between(s.rng, s.stage/4, s.stage/2)
	firstEnd := firstStart + time.Duration(stages)*s.stage
	var struck []*cluster.Machine
	for i, endOrder := range s.rng.Perm(stages) {
		start := firstStart + time.Duration(i)*s.stage
		end := firstEnd + time.Duration(endOrder)*s.stage/2
		s.injector.after(start, func() {
			target := s.drawTarget(struck)
			struck = append(struck, target)
			s.inject(target, end-start)
		})
	}
	c.Kernel.After(firstEnd+time.Duration(stages)*s.stage/2, callback(s.scheduleRound), 0, 0)
}

// drawTarget draws a machine that the round has not struck. Half the time it prefers a leader, which after
// the first stage is often the one that has just taken over.
func (s *stager) drawTarget(struck []*cluster.Machine) *cluster.Machine {
	c := s.injector.cluster
	others := slices.DeleteFunc(slices.Clone(c.Machines), func(m *cluster.Machine) bool { return slices.Contains(struck, m) })
	leader := drawLeader(c, s.rng)
	if s.rng.IntN(2) == 0 && slices.Contains(others, leader) {
		return leader
	}
	return others[s.rng.IntN(len(others))]
}

// inject injects a fault that lasts for a duration, or until the end of the load.
func (s *stager) inject(target *cluster.Machine, duration time.Duration) {
	c := s.injector.cluster
	loadEnd := c.LoadStart.Add(cluster.Millis(c.Config.DurationMillis))
	duration = max(min(duration, loadEnd.Sub(c.Kernel.Now())), time.Millisecond)
	c.Count("staged fault")
	s.injector.injectNext(plan.Fault{Kind: s.kinds[s.rng.IntN(len(s.kinds))], On: int64(target.NodeID()), For: duration})
}
