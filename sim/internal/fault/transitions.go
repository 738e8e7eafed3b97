package fault

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/quorum"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/kernel"
	"github.com/pawlbroker/pawl/sim/plan"
	"github.com/pawlbroker/pawl/sim/swarm"
)

// maxAimed is the number of aimed faults by which a burst of the pacer may be extended.
const maxAimed = 2

// aimer injects a fault into a node just after a transition: the node has become the controller or a
// partition's leader, or a partition that it leads has changed replicas or ISR. Such an aimed fault often
// causes the next transition, which gives quick successive elections.
type aimer struct {
	cluster.NopObserver
	in      *Injector
	rng     *rand.Rand
	kinds   []swarm.Fault  // the run's kinds of fault that take a node out at once
	image   metadata.Image // the newest seen
	term    quorum.Term    // of the latest controller
	pending bool           // a fault is scheduled
}

// aimAtTransitions attaches an aimer to the cluster, if the run enables aiming and has a suitable kind of
// fault.
func aimAtTransitions(in *Injector) {
	c := in.c
	kinds := slices.DeleteFunc(
		[]swarm.Fault{swarm.Kill, swarm.Power, swarm.Restart, swarm.Pause, swarm.Isolate, swarm.OneWay, swarm.HungDisk, swarm.SyncError},
		func(kind swarm.Fault) bool { return c.Config.Faults[kind] == 0 })
	if c.Config.Search.AimPercent == 0 || len(kinds) == 0 {
		return
	}
	a := &aimer{in: in, rng: c.Kernel.Stream("aim"), kinds: kinds, image: c.Check.Newest()}
	if m := c.Controller(); m != nil {
		a.term = m.Node.Quorum().Leader().Term
	}
	c.Observers = append(c.Observers, a)
}

// Stepped implements cluster.Observer. It detects a new controller by its higher term.
func (a *aimer) Stepped(m *cluster.Machine, _ broker.Event) {
	if q := m.Node.Quorum(); q != nil && q.Leading() && q.Leader().Term > a.term {
		a.term = q.Leader().Term
		a.aim(transition{"a new controller", m.NodeID()})
	}
}

// ImageChanged implements cluster.Observer. It compares the newest metadata of any node with what it saw
// last, and aims at one of the changes.
func (a *aimer) ImageChanged(*cluster.Machine) {
	before := a.image
	if a.image = a.in.c.Check.Newest(); a.image.Offset() == before.Offset() || !a.in.c.FaultsActive {
		return
	}
	if all := transitions(before, a.image); len(all) > 0 {
		a.aim(all[a.rng.IntN(len(all))])
	}
}

// transition is a change, with the node that has to carry it out.
type transition struct {
	name string
	node metadata.NodeID
}

// transitions lists the leader, replica and ISR changes between two metadata images.
func transitions(before, after metadata.Image) (all []transition) {
	for t := range after.Topics() {
		for p := range after.Partitions(t.ID) {
			switch old, ok := before.Partition(t.ID, p.Index); {
			case !ok || p.Leader == metadata.NoNode:
			case p.Leader != old.Leader:
				all = append(all, transition{"a new leader", p.Leader})
			case !slices.Equal(p.Replicas, old.Replicas):
				all = append(all, transition{"a reassignment", p.Leader})
			case len(p.ISR) != len(old.ISR):
				all = append(all, transition{"an ISR change", p.Leader})
			}
		}
	}
	return all
}

// aim schedules, with the probability Search.AimPercent, a fault for the node of a transition. It does
// nothing while another aimed fault is scheduled, faults are off, or the current burst is already extended by
// maxAimed.
func (a *aimer) aim(t transition) {
	c, pacer := a.in.c, &a.in.pacer
	if a.pending || !c.FaultsActive || pacer.enabled() && pacer.left <= -maxAimed || !kernel.Percent(a.rng, int(c.Config.Search.AimPercent)) {
		return
	}
	f := plan.Fault{Kind: a.kinds[a.rng.IntN(len(a.kinds))], On: int64(t.node)}
	// Give half of the faults a set duration. Restarts and sync errors have none.
	if f.Kind != swarm.Restart && f.Kind != swarm.SyncError && a.rng.IntN(2) == 0 {
		f.For = kernel.Between(a.rng, 600*time.Millisecond, 2*time.Second) // long enough for a failover
	}
	a.pending = true
	c.Kernel.After(kernel.Skewed(a.rng, time.Microsecond, 300*time.Millisecond), callback(func() {
		if a.pending = false; c.FaultsActive {
			c.Count("fault aimed at " + t.name)
			pacer.inject(f)
		}
	}), 0, 0)
}
