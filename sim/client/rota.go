package client

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/sim/kernel"
	"github.com/pawlbroker/pawl/sim/plan"
)

// Rota is which client begins something when, while there is load: whenever it has had
// its pause, or, if that was decided on, as a plan has it and at no other time.
type Rota struct {
	k          *kernel.Kernel
	since, end clock.Instant // of the load
	plan       *plan.Plan

	// Taken are the turns at which somebody began something, and everybody's last: who had
	// it first is first once there is no load.
	Taken []plan.Turn
}

// NewRota returns the rota of a load that begins now.
func NewRota(k *kernel.Kernel, p *plan.Plan) *Rota {
	load := time.Duration(p.Config.DurationMillis) * time.Millisecond
	return &Rota{k: k, since: k.Now(), end: k.Now().Add(load), plan: p}
}

// Of returns the turns of a client.
func (r *Rota) Of(who string) *Turns {
	t := &Turns{rota: r, who: who}
	for _, turn := range r.plan.Turns {
		if turn.Client == who {
			t.left = append(t.left, turn)
		}
	}
	return t
}

// whatTurn is the first thing that happens to every client.
const whatTurn kernel.What = 0

// doing is what a client has begun, in words.
type doing string

func (d doing) String() string { return string(d) }

// Turns are one client's. Each has random numbers of its own, so that one can be left out
// and the others stay what they are.
type Turns struct {
	rota *Rota
	who  string
	left []plan.Turn   // that were decided on
	n    uint64        // the present one, from 1; 0 is what is before them
	at   time.Duration // when it is, or was to be
	idle bool          // nothing was begun at the last one
	over bool          // there is no load any more, and they are counted anew
}

// next has a client's next turn come after a pause, or when it was decided that it does.
func (t *Turns) next(pause time.Duration, to kernel.Handler, arg uint64) {
	r := t.rota
	at := r.k.Now().Add(pause)
	if r.k.Now() <= r.end {
		switch {
		case len(t.left) > 0:
			at = r.since.Add(t.left[0].At)
		case r.plan.Decided:
			at = clock.Never
		}
		at = min(at, r.end+1)
	}
	r.k.At(at, to, whatTurn, arg)
}

// begin is the beginning of a turn. It returns its random numbers.
func (t *Turns) begin() *rand.Rand {
	t.n, t.at = t.n+1, t.rota.k.Now().Sub(t.rota.since)
	switch load := t.rota.k.Now() <= t.rota.end; {
	case !load && !t.over:
		t.over, t.n = true, 1
	case load && len(t.left) > 0:
		t.n, t.at = t.left[0].N, t.left[0].At
		t.left = t.left[1:]
	}
	if !t.over {
		t.take()
	}
	return t.random()
}

// take notes the present turn, in place of the one before if nothing was begun at that.
func (t *Turns) take() {
	taken := &t.rota.Taken
	for i := len(*taken) - 1; t.idle; i-- {
		if (*taken)[i].Client == t.who {
			*taken, t.idle = slices.Delete(*taken, i, i+1), false
		}
	}
	*taken, t.idle = append(*taken, plan.Turn{Client: t.who, N: t.n, At: t.at}), true
}

// random returns the random numbers of the present turn.
func (t *Turns) random() *rand.Rand {
	phase := loaded
	if t.over {
		phase = unloaded
	}
	return t.rota.k.Stream(t.who, phase, t.n)
}

// between returns the random numbers of the nth thing that a client does between turns,
// whichever turns there are.
func (t *Turns) between(n uint64) *rand.Rand { return t.rota.k.Stream(t.who, between, n) }

// What the random numbers of a client are for.
const (
	loaded uint64 = iota
	unloaded
	between
)

// did says what the client has begun at its turn, before anybody has another.
func (t *Turns) did(what fmt.Stringer) {
	if !t.over {
		t.rota.Taken[len(t.rota.Taken)-1].What, t.idle = what, false
	}
}

// Schedule calls a client of another package for its next turn: after a pause, or when
// the plan says.
func (t *Turns) Schedule(pause time.Duration, to kernel.Handler) { t.next(pause, to, 0) }

// Begin starts a scheduled turn and returns its random stream.
func (t *Turns) Begin() *rand.Rand { return t.begin() }

// Describe records in the plan what the client does in the turn that it has just begun.
func (t *Turns) Describe(what string) { t.did(doing(what)) }
