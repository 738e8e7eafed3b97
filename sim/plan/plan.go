// Package plan represents a run as a configuration and a list of decisions:
// when each fault is injected and when each client acts. Plans have a text
// form, so a run can be saved, shrunk and replayed.
//
// Each decision has a stable name, such as "the third kill", and its own random
// stream. Removing one leaves the others unchanged.
package plan

import (
	"fmt"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/sim/swarm"
)

// Plan is one run. What is not decided on is drawn from the seed, as the configuration
// says.
type Plan struct {
	Seed   uint64
	Config swarm.Config
	// Decided says that these faults strike, and no others, and that clients do something
	// at these turns, and at no others while there is load.
	Decided bool
	Faults  []Fault // by time
	Turns   []Turn  // as they were taken
}

// Fault is one that strikes.
type Fault struct {
	Kind swarm.Fault
	// N says which of its kind it is, from 0. What it is like is drawn from random
	// numbers of that name, as far as it is not said here.
	N uint64
	// At is when it strikes, since clients and faults began.
	At time.Duration
	// On is the node that it strikes, from 1, and For how long it lasts: of kill and power, how
	// long the node is down at least. Either may be 0.
	On  int64
	For time.Duration
	// Call is at which call of the node's file system it strikes, from At on: the first is 1.
	// Of power all calls count, of an error those that it is about, of a full disk, which stays
	// full, those that write, and of a reset what arrives anywhere. 0 is for the fault's random numbers to say.
	Call int64
}

// Turn is one at which a client does something.
type Turn struct {
	// Client is the client's name. N says which of its turns it is, from 1; what it does
	// is drawn from random numbers of that name.
	Client string
	N      uint64
	// At is when, since clients and faults began, or when the client is free after that.
	At time.Duration
	// What it does is for people to read, and may be nil.
	What fmt.Stringer
}

// Of is the run of a seed, with everything drawn.
func Of(seed uint64, cfg swarm.Config) Plan { return Plan{Seed: seed, Config: cfg} }

// Validate returns what is wrong with a plan.
func (p *Plan) Validate() error {
	for _, f := range p.Faults {
		if f.Call != 0 && (f.Call < 0 || !f.Kind.AtCalls()) {
			return fmt.Errorf("%w: %s at call %d", ErrPlan, f.Kind, f.Call)
		}
		if f.On < 0 || f.On > p.Config.Nodes {
			return fmt.Errorf("%w: %s targets n%d, but there are %d nodes", ErrPlan, f.Kind, f.On, p.Config.Nodes)
		}
	}
	return p.Config.Validate()
}

// Clients are the names of those who have turns, in alphabetical order.
func (p *Plan) Clients() []string {
	var out []string
	for _, t := range p.Turns {
		if at, ok := slices.BinarySearch(out, t.Client); !ok {
			out = slices.Insert(out, at, t.Client)
		}
	}
	return out
}
