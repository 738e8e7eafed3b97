package scenario

import (
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/sim/internal/checker/resumption"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/kernel"
	"github.com/pawlbroker/pawl/sim/swarm"
)

// fullCrash ends all processes while the clients work, and keeps a minority of the nodes down until the partitions have
// resumed. Package resumption checks how, and how soon, they do.
func fullCrash(e *env) {
	isSuitable := len(e.Machines) >= 3 && e.Config.Timing.RecoveryWaitMillis > 0 && !e.Config.Destroys() && !e.HasOperators()
	if !isSuitable || e.Failed() || !e.selects(swarm.FullCrash, !e.shouldSkip("full crash")) {
		return
	}
	rng := e.Kernel.Stream("full crash")
	e.RunFor(kernel.Between(rng, 0, 500*time.Millisecond))
	if !e.Await("a node did not rejoin the cluster", func() bool { return e.AllServing() && e.Controller() != nil }) {
		return
	}
	var absent []metadata.NodeID
	for _, i := range rng.Perm(len(e.Machines))[:1+rng.IntN((len(e.Machines)-1)/2)] {
		absent = append(absent, e.Machines[i].NodeID())
	}
	if !e.QuorumSurvives(absent...) || !e.runs(swarm.FullCrash, true) {
		return
	}

	isUp := func(node metadata.NodeID) bool { return !slices.Contains(absent, node) }
	crash := []func(*cluster.Machine){(*cluster.Machine).Kill, (*cluster.Machine).PowerOff}[rng.IntN(2)]
	for _, m := range e.Machines {
		m.HeldDown = !isUp(m.NodeID())
		crash(m)
	}
	e.RunUntil(cluster.HealLimit+2*cluster.Millis(e.Config.Timing.RecoveryWaitMillis), e.RateLimited(func() bool { return hasResumed(e, isUp) }))
	for _, m := range e.Machines {
		m.ReleaseHold()
	}
}

// hasResumed reports whether exactly the nodes that are up serve, and each partition that can has its minimum ISR.
func hasResumed(e *env, isUp func(metadata.NodeID) bool) bool {
	image := e.Check.Newest()
	for _, m := range e.Machines {
		if up := isUp(m.NodeID()); m.Serving() != up || e.IsFenced(m.NodeID()) == up {
			return false
		}
		for p := range image.PartitionsOf(m.NodeID()) {
			if len(p.ISR) < image.EffectiveMinISR(p) && resumption.HasEnoughReplicas(image, p, isUp) {
				return false
			}
		}
	}
	return true
}
