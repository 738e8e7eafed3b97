package scenario

import (
	"github.com/pawlbroker/pawl/sim/internal/cluster"
)

// changeAddresses restarts all nodes at new peer addresses, like a copy of the cluster. The
// network reports a node that dials a former address, where the original could be running.
func changeAddresses(e *env) {
	rng := e.Kernel.Stream("change addresses")
	if len(e.Machines) == 1 || rng.IntN(8) != 0 || e.LivenessWaived() || e.AnyCorrupted() || e.HasOperators() || !e.AllServing() {
		return
	}
	e.Count("all addresses changed")
	for _, m := range e.Machines {
		takeDown(e, m, killed)
		m.Moves++
	}
	for _, i := range rng.Perm(len(e.Machines)) {
		e.Machines[i].Release()
	}
	if !e.RunUntil(cluster.HealLimit, func() bool { return e.Controller() != nil }) {
		e.Stuck = "no controller is elected at the new addresses"
		return
	}
	first := e.Controller()
	e.RunUntil(cluster.HealLimit, func() bool { return e.Controller() != first || e.AllServing() })
	if e.Controller() != first && !e.Ended() {
		e.Stuck = first.Name + " was elected at the new addresses, and then lost its quorum"
	}
	e.AwaitConvergence()
}
