// Package kernel provides a simulation's virtual time, event queue, random
// streams and trace. A simulation runs on one goroutine, and a seed gives an
// identical run on every machine. The package therefore uses no floating point,
// and its random streams are independent of each other.
package kernel

import (
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
)

// What says what happens; each Handler has its own meanings.
type What uint32

// A Handler is a thing that things happen to. arg is whatever it scheduled.
type Handler interface {
	Happen(what What, arg uint64)
}

// Kernel runs one simulation. Instants are those of the world, not of any node
// in it.
type Kernel struct {
	Trace Trace

	now    clock.Instant
	queue  clock.Deadlines[event]
	events int64
	seed   uint64
}

// event is a scheduled call of a Handler. Plain fields avoid allocating a closure.
type event struct {
	to   Handler
	arg  uint64
	what What
}

// New returns a kernel at instant 0.
func New(seed uint64) *Kernel {
	k := &Kernel{seed: seed}
	k.Trace.now = &k.now
	return k
}

// Now is the world's time.
func (k *Kernel) Now() clock.Instant { return k.now }

// Seed is what everything random comes from.
func (k *Kernel) Seed() uint64 { return k.seed }

// Events is how many have happened.
func (k *Kernel) Events() int64 { return k.events }

// After makes something happen d from now; not before the present.
func (k *Kernel) After(d time.Duration, to Handler, what What, arg uint64) {
	k.At(k.now.Add(max(d, 0)), to, what, arg)
}

// At makes something happen at an instant; not before the present.
func (k *Kernel) At(at clock.Instant, to Handler, what What, arg uint64) {
	k.queue.Add(max(at, k.now), event{to, arg, what})
}

// Next returns the time of the next event, or clock.Never.
func (k *Kernel) Next() clock.Instant { return k.queue.Next() }

// Step lets the next thing happen. There must be one.
func (k *Kernel) Step() {
	k.now = k.queue.Next()
	e, _ := k.queue.Due(k.now)
	k.events++
	e.to.Happen(e.what, e.arg)
}

// Run lets everything happen that is due up to an instant, and makes it now.
func (k *Kernel) Run(until clock.Instant) {
	for k.Next() <= until {
		k.Step()
	}
	k.now = max(k.now, until)
}
