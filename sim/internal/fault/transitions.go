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

// maxTriggeredPerBurst is the number of faults that a transitionTrigger may add to a full burst. The pacer injects
// faults in bursts of limited size, so that clients make progress in between. Triggered faults count toward the
// current burst, and those beyond its size make pacer.burstRemaining negative.
const maxTriggeredPerBurst = 2

// transitionTrigger injects a fault into a node just after a transition: the node has become the controller or a
// partition's leader, or a partition that it leads has changed replicas or ISR. Such a triggered fault often
// causes the next transition, which gives quick successive elections.
type transitionTrigger struct {
	cluster.NopObserver
	injector *Injector
	rng      *rand.Rand
	kinds    []swarm.Fault  // the run's kinds of fault that take a node out at once
	image    metadata.Image // the newest seen
	term     quorum.Term    // of the latest controller
	pending  bool           // a fault is scheduled
}

// attachTransitionTrigger attaches a transitionTrigger to the cluster, if the run enables it and has a
// suitable kind of fault.
func attachTransitionTrigger(in *Injector) {
	c := in.cluster
	kinds := slices.DeleteFunc(
		[]swarm.Fault{swarm.Kill, swarm.Power, swarm.Restart, swarm.Pause, swarm.Isolate, swarm.OneWay, swarm.HungDisk, swarm.SyncError},
		func(kind swarm.Fault) bool { return c.Config.Faults[kind] == 0 })
	if c.Config.Search.AimPercent == 0 || len(kinds) == 0 {
		return
	}
	trigger := &transitionTrigger{injector: in, rng: c.Kernel.Stream("aim"), kinds: kinds, image: c.Check.Newest()}
	if m := c.Controller(); m != nil {
		trigger.term = m.Node.Quorum().Leader().Term
	}
	c.Observers = append(c.Observers, trigger)
}

// Stepped implements cluster.Observer. It detects a new controller by its higher term.
func (trigger *transitionTrigger) Stepped(m *cluster.Machine, _ broker.Event) {
	if q := m.Node.Quorum(); q != nil && q.Leading() && q.Leader().Term > trigger.term {
		trigger.term = q.Leader().Term
		trigger.maybeInject(transition{"a new controller", m.NodeID()})
	}
}

// ImageChanged implements cluster.Observer. It compares the newest metadata of any node with what it saw
// last, and may inject a fault after one of the changes.
func (trigger *transitionTrigger) ImageChanged(*cluster.Machine) {
	before := trigger.image
	trigger.image = trigger.injector.cluster.Check.Newest()
	if trigger.image.Offset() == before.Offset() || !trigger.injector.cluster.FaultsActive {
		return
	}
	if all := listTransitions(before, trigger.image); len(all) > 0 {
		trigger.maybeInject(all[trigger.rng.IntN(len(all))])
	}
}

// transition is a change, with the node that has to carry it out.
type transition struct {
	name string
	node metadata.NodeID
}

// listTransitions lists the leader, replica and ISR changes between two metadata images.
func listTransitions(before, after metadata.Image) (all []transition) {
	for t := range after.Topics() {
		for p := range after.Partitions(t.ID) {
			old, ok := before.Partition(t.ID, p.Index)
			switch {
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

// maybeInject schedules, with the probability Search.AimPercent, a fault for the node of a transition. It does
// nothing while another triggered fault is scheduled, faults are off, or the current burst is already
// extended by maxTriggeredPerBurst.
func (trigger *transitionTrigger) maybeInject(t transition) {
	c := trigger.injector.cluster
	pacer := &trigger.injector.pacer
	burstIsFull := pacer.enabled() && pacer.burstRemaining <= -maxTriggeredPerBurst
	if trigger.pending || !c.FaultsActive || burstIsFull {
		return
	}
	if !kernel.Percent(trigger.rng, int(c.Config.Search.AimPercent)) {
		return
	}
	f := plan.Fault{Kind: trigger.kinds[trigger.rng.IntN(len(trigger.kinds))], On: int64(t.node)}
	// Give half of the faults a set duration. Restarts and sync errors have none.
	if f.Kind != swarm.Restart && f.Kind != swarm.SyncError && trigger.rng.IntN(2) == 0 {
		f.For = kernel.Between(trigger.rng, 600*time.Millisecond, 2*time.Second) // long enough for a failover
	}
	trigger.pending = true
	delay := kernel.Skewed(trigger.rng, time.Microsecond, 300*time.Millisecond)
	c.Kernel.After(delay, callback(func() {
		trigger.pending = false
		if c.FaultsActive {
			c.Count("fault aimed at " + t.name)
			pacer.inject(f)
		}
	}), 0, 0)
}
