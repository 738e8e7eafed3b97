// Package schedule decides when clients act, and records it so that a run can be replayed and shrunk.
//
// A turn is one opportunity for a client to start an operation. The load is the first phase of a run, in
// which clients work while faults are injected. In a fresh run each turn follows a random pause, and the
// turns of the load are recorded. A plan (plan.Plan) can list such turns, and is then called decided:
// during the load, clients take exactly those turns. Shrinking removes turns from the plan of a failed run,
// to find a smaller run that still fails.
package schedule

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/sim/kernel"
	"github.com/pawlbroker/pawl/sim/plan"
)

// Schedule holds the plan of a run, and records the turns that all its clients take during the load.
type Schedule struct {
	k          *kernel.Kernel
	since, end clock.Instant // of the load
	plan       *plan.Plan

	// Taken lists the turns of the load in which a client acted. It also has each client's last turn even
	// if that was idle, because the last turns determine the order in which the clients act after the load.
	Taken []plan.Turn
}

// New returns the schedule of a load that begins now.
func New(k *kernel.Kernel, p *plan.Plan) *Schedule {
	load := time.Duration(p.Config.DurationMillis) * time.Millisecond
	return &Schedule{k: k, since: k.Now(), end: k.Now().Add(load), plan: p}
}

// Of returns the turns of a client.
func (r *Schedule) Of(who string) *Turns {
	t := &Turns{schedule: r, client: who}
	for _, turn := range r.plan.Turns {
		if turn.Client == who {
			t.left = append(t.left, turn)
		}
	}
	return t
}

// Turn is the kernel event of a turn. A client numbers its other events from Turn+1.
const Turn kernel.What = 0

// action is the description of a turn.
type action string

func (d action) String() string { return string(d) }

// Turns are the turns of one client. Each has its own random stream, so removing one from a
// plan does not change the others.
type Turns struct {
	schedule *Schedule
	client   string
	left     []plan.Turn   // planned and not taken yet
	n        uint64        // number of the current turn, from 1; selects its random stream
	at       time.Duration // its time since the start of the load
	idle     bool          // Record has not been called for the client's latest entry in Schedule.Taken
	over     bool          // the load has ended, and n has restarted
}

// Schedule sets the timer for the client's next turn, which calls to.Happen(Turn, arg). The turn normally
// follows after pause. During the load, the client's next planned turn takes precedence. If a decided plan
// has none left, the client waits for the end of the load. No turn that is scheduled during the load is
// later than just after its end.
func (t *Turns) Schedule(pause time.Duration, to kernel.Handler, arg uint64) {
	r := t.schedule
	at := r.k.Now().Add(pause)
	if r.k.Now() <= r.end {
		switch {
		case len(t.left) > 0:
			at = r.since.Add(t.left[0].At)
		case r.plan.Decided:
			at = clock.Never
		}
		at = min(at, r.end+1) // at the latest, just after the load
	}
	r.k.At(at, to, Turn, arg)
}

// Begin starts a turn and returns its random stream. During the load it also adds the turn to
// Schedule.Taken.
func (t *Turns) Begin() *rand.Rand {
	t.n, t.at = t.n+1, t.schedule.k.Now().Sub(t.schedule.since)
	switch load := t.schedule.k.Now() <= t.schedule.end; {
	case !load && !t.over:
		// Numbering restarts after the load, so that later streams do not depend on how many turns it had.
		t.over, t.n = true, 1
	case load && len(t.left) > 0:
		// A planned turn keeps its recorded number, and with it its random stream.
		t.n, t.at = t.left[0].N, t.left[0].At
		t.left = t.left[1:]
	}
	if !t.over {
		t.take()
	}
	return t.Random()
}

// take adds the current turn to Schedule.Taken. It removes the client's previous turn if the client did
// nothing in it. The new turn counts as idle until Record is called.
func (t *Turns) take() {
	taken := &t.schedule.Taken
	for i := len(*taken) - 1; t.idle; i-- {
		if (*taken)[i].Client == t.client {
			*taken, t.idle = slices.Delete(*taken, i, i+1), false
		}
	}
	*taken, t.idle = append(*taken, plan.Turn{Client: t.client, N: t.n, At: t.at}), true
}

// Random returns the random stream of the current turn.
func (t *Turns) Random() *rand.Rand {
	phase := loaded
	if t.over {
		phase = unloaded
	}
	return t.schedule.k.Stream(t.client, phase, t.n)
}

// Between returns the random stream of a client's n-th action outside its turns.
func (t *Turns) Between(n uint64) *rand.Rand { return t.schedule.k.Stream(t.client, between, n) }

// The purposes of a client's random streams.
const (
	loaded   uint64 = iota // turns during the load
	unloaded               // turns after the load
	between                // actions outside turns
)

// Record notes what the client does in its turn. It must be called before any other client's
// turn begins.
func (t *Turns) Record(what fmt.Stringer) {
	if !t.over {
		t.schedule.Taken[len(t.schedule.Taken)-1].What, t.idle = what, false
	}
}

// Describe is Record for a string.
func (t *Turns) Describe(what string) { t.Record(action(what)) }
