// Package plan represents a run as a configuration and a list of decisions:
// when each fault is injected and when each client acts. Plans have a text
// form, so a run can be saved, shrunk and replayed.
//
// Each decision has a stable name, such as "the third kill", and its own random
// stream. Removing one leaves the others unchanged. Times count from the start of
// the load phase, the part of a run in which clients work and faults are injected.
package plan

import (
	"fmt"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/checks"
	"github.com/pawlbroker/pawl/sim/scenariofile"
	"github.com/pawlbroker/pawl/sim/swarm"
)

// Plan describes one run. Whatever it does not specify is drawn from the seed, according
// to the configuration.
type Plan struct {
	Seed   uint64
	Config swarm.Config
	// Decided is set if Faults and Operations are exhaustive: no other fault is injected, and
	// clients start no other operation during the load phase.
	Decided    bool
	Faults     []Fault     // in order of time
	Operations []Operation // in order of execution
	// Scenario, if not nil, gives a measured run its layout, topics and events. The text form does not include it.
	Scenario *scenariofile.Scenario
	// Checks says which checks are off.
	Checks Checks
}

// Checks says which checks of a run are off: those of pawl's design if PromisesOnly is set, and those that Skip names.
type Checks = checks.Selection

// Fault is one injection of a fault.
type Fault struct {
	Kind swarm.Fault
	// N numbers the faults of one kind, from 0. Kind and N select the random stream from
	// which unspecified parameters are drawn.
	N uint64
	// At is the time of injection, from the start of the load phase.
	At time.Duration
	// On is the target node, from 1, and For is the duration. For the faults kill and power, the
	// duration is the minimum downtime. On and For are each drawn if they are 0.
	On  int64
	For time.Duration
	// Call makes the fault strike at the Call-th operation after At, counting from 1. It is drawn
	// if it is 0. The operations that count depend on the fault:
	//   - power cut: all file system calls of the node
	//   - I/O error: the node's calls of the kind that fails
	//   - full disk: the node's writes; the disk then stays full
	//   - connection reset: the packets delivered anywhere
	Call int64
}

// Operation is one operation of a client.
type Operation struct {
	// Client is the client's name, and N numbers its turns from 1. Together they select the
	// random stream from which the operation is drawn.
	Client string
	N      uint64
	// At is the start time, from the start of the load phase. A client that is busy then
	// starts as soon as it is free.
	At time.Duration
	// Aim, unless it is zero, is a partition with a pending operation. A client that can interfere with that does so.
	Aim history.Partition
	// What describes the operation for readers of the plan. It may be nil.
	What fmt.Stringer
}

// Of returns the plan in which every decision is drawn from the seed.
func Of(seed uint64, cfg swarm.Config) Plan { return Plan{Seed: seed, Config: cfg} }

// Validate returns an error if the plan or its configuration is invalid.
func (p *Plan) Validate() error {
	for _, f := range p.Faults {
		if f.Call != 0 && (f.Call < 0 || !f.Kind.AtCalls()) {
			return fmt.Errorf("%w: %s at call %d", ErrPlan, f.Kind, f.Call)
		}
		if f.On < 0 || f.On > p.Config.Nodes {
			return fmt.Errorf("%w: %s targets n%d, but there are %d nodes", ErrPlan, f.Kind, f.On, p.Config.Nodes)
		}
	}
	if err := p.Checks.Validate(); err != nil {
		return fmt.Errorf("%w: %w", ErrPlan, err)
	}
	return p.Config.Validate()
}

// Clients returns the sorted names of the clients that have turns.
func (p *Plan) Clients() []string {
	var out []string
	for _, t := range p.Operations {
		if at, ok := slices.BinarySearch(out, t.Client); !ok {
			out = slices.Insert(out, at, t.Client)
		}
	}
	return out
}
