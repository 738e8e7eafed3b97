package fault

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/internal/faultspec"
	"github.com/pawlbroker/pawl/sim/swarm"
)

// This file maps each kind of fault to its implementation. Package swarm, which derives a run's faults from its seed,
// identifies a kind by a swarm.Fault. The values below swarm.FaultKinds are constants of that package, and their
// implementations are in the table enumerated. All other kinds are added by name, with register.

// kind is the implementation of a swarm.Fault.
type kind struct {
	// inject carries out an occurrence, which is one injection of the fault.
	inject func(*occurrence)
	// counter is the name under which the fault's effect is counted. register defaults it
	// to the fault's name.
	counter string
	// clusterWide says that the fault has no single target.
	clusterWide bool
	// disturbs says which nodes may be unreachable or slow while the fault lasts.
	disturbs scope
	// target, if set, chooses the target of an occurrence. If it returns nil, the target is random.
	target func(*cluster.Cluster) *cluster.Machine
	// oneVictim says that the fault hits the same node every time, even in a run that corrupts several.
	oneVictim bool
	// unpaced says that the fault cannot make partitions unavailable. The sequencer never holds it back.
	unpaced bool
	// isPoint says that the fault is a perturbation point.
	isPoint bool
}

// scope is a set of nodes, relative to a fault's target.
type scope uint8

const (
	allNodes scope = iota
	targetNode
	noNode
)

// registered holds the faults that were added by register.
var registered = map[swarm.Fault]kind{}

// register adds a kind of fault, which the command line and plans can then name, and seeds can enable. It must be
// called from an init function.
func register(spec faultspec.Spec, k kind) {
	if k.inject == nil || slices.Contains(swarm.FaultNames(), spec.Name) {
		panic(fmt.Sprintf("register fault %q: it needs an inject function and an unused name", spec.Name))
	}
	k.counter = cmp.Or(k.counter, spec.Name)
	registered[swarm.Fault(faultspec.Register(spec))] = k //pawl:global called only from init functions
}

func kindOf(f swarm.Fault) kind {
	if f < swarm.FaultKinds {
		return enumerated[f]
	}
	return registered[f]
}

// Counter returns the name under which a fault's effect is counted.
func Counter(f swarm.Fault) string { return kindOf(f).counter }
