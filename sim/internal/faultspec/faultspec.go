// Package faultspec describes the simulator's faults to package swarm, which chooses a run's faults from its seed and
// parses their names, but cannot import their implementations. Some faults are constants of package swarm, its
// enumeration. This package holds the others, which are registered by name.
package faultspec

import (
	"fmt"
	"hash/fnv"
	"slices"
	"strings"
)

// Spec says what a fault is called and when a run has it.
type Spec struct {
	// Name is the fault's name in --faults, every_ms.NAME and plans.
	Name string
	// Description is the fault's effect, as its row in FAULTS.md gives it. The faults of
	// swarm's enumeration are described only there.
	Description string
	// OneIn says that one in this many full runs enables the fault, if it is allowed. Small and long runs, which are
	// most seeds, pick their few faults without regard to it.
	OneIn int
	// IntervalsMillis are the mean intervals between occurrences, of which a seed draws one.
	IntervalsMillis []int64
	// OptIn leaves the fault out of "all", so that it is allowed only by name.
	OptIn bool
	// NeedsPeers says that the fault needs more than one node.
	NeedsPeers bool
	// NeedsDisks says that the fault needs nodes with several disks, which a run then gets.
	NeedsDisks bool
	// NeedsStore says that the fault needs an object store, so that only runs with tiered topics have it.
	NeedsStore bool
	// Destroys says that the fault destroys durable data. A cluster with such a fault is
	// drawn with enough replicas, and the fault hits only one of its nodes.
	Destroys bool
	// AltersFiles says that the fault changes a node's files while the node is down. Such a
	// fault must also set Destroys.
	AltersFiles bool
	// HidesJournal says that the fault takes the journal volumes of any nodes away for a while. A run with it gets such
	// volumes, and no fault that destroys data.
	HidesJournal bool
	// OfLinks says that the fault affects links between hosts rather than a machine.
	OfLinks bool
	// Perturbs says that the fault is a perturbation point. Small and long runs draw those in addition to their few faults.
	Perturbs bool
}

// Named is a registered fault.
type Named struct {
	Spec
	// ID is the fault's value as a swarm.Fault, and keys its random streams. It depends only
	// on the name, so registering a fault does not change the streams of the others.
	ID int
}

// MaxNamed is the most faults that can be registered. It sizes an array in swarm.Config,
// which must stay comparable, and can be raised freely.
const MaxNamed = 64

// minID is above every value of swarm's enumeration.
const minID = 1 << 30

var registered []Named

// All returns the registered faults, sorted by name. The caller must not modify them.
func All() []Named { return registered }

// Register adds a fault and returns its ID. It must be called from an init function, and
// panics if the fault is incomplete or its name is taken.
func Register(s Spec) int {
	h := fnv.New32a()
	_, _ = h.Write([]byte(s.Name)) // a hash never fails
	id := minID + int(h.Sum32()%minID)
	problem := ""
	switch {
	case s.Name == "" || s.Name == "all" || s.Name == "none" || strings.Trim(s.Name, "abcdefghijklmnopqrstuvwxyz0123456789-") != "":
		problem = "the name must consist of lowercase letters, digits and hyphens, and not be all or none"
	case s.Description == "" || s.OneIn < 1 || len(s.IntervalsMillis) == 0 || slices.Min(s.IntervalsMillis) < 1:
		problem = "it needs a Description, and positive OneIn and IntervalsMillis"
	case s.AltersFiles && !s.Destroys:
		problem = "AltersFiles needs Destroys"
	case slices.ContainsFunc(registered, func(n Named) bool { return n.ID == id }):
		problem = "the name or its hash is already registered"
	case len(registered) == MaxNamed:
		problem = "too many faults; raise faultspec.MaxNamed"
	}
	if problem != "" {
		panic(fmt.Sprintf("register fault %q: %s", s.Name, problem))
	}
	position, _ := slices.BinarySearchFunc(registered, s.Name, func(n Named, name string) int { return strings.Compare(n.Name, name) })
	registered = slices.Insert(registered, position, Named{s, id}) //pawl:global called only from init functions
	return id
}
