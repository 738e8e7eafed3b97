package scenario

import (
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/swarm"
)

// changeAddresses restarts all nodes at new peer addresses, as when a copy of a cluster is started
// elsewhere. The nodes must form a quorum without dialing an old address, where the original cluster
// could still be running.
func changeAddresses(e *env) {
	rng := e.Kernel.Stream("change addresses")
	// Run in an eighth of the runs that have a healthy cluster and no operator clients.
	if len(e.Machines) == 1 || e.LivenessWaived() || e.AnyCorrupted() || e.HasOperators() || !e.AllServing() || !e.runs(swarm.ChangeAddresses, rng.IntN(8) == 0) {
		return
	}
	e.Count("all addresses changed")
	for _, m := range e.Machines {
		takeDown(e, m, killed)
		m.PeerAddressChanges++ // gives the machine another peer port
	}
	for _, i := range rng.Perm(len(e.Machines)) {
		e.Machines[i].ReleaseHold()
	}
	if !e.Await("no controller is elected at the new addresses", func() bool { return e.Controller() != nil }) {
		return
	}
	// The first controller must keep leading until all nodes serve.
	first := e.Controller()
	e.RunUntil(cluster.HealLimit, func() bool { return e.Controller() != first || e.AllServing() })
	if e.Controller() != first && !e.Ended() {
		e.LivenessFailure = first.Name + " was elected at the new addresses, and then lost its quorum"
	}
	e.AwaitConvergence()
}
