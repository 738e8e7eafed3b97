// Package kernel provides a simulation's virtual time, event queue, random
// streams and trace. A simulation runs on one goroutine, and a seed gives an
// identical run on every machine. The package therefore uses no floating point,
// and its random streams are independent of each other.
package kernel

import (
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
)

// EventType is the type of an event. Each Handler defines its own values.
type EventType uint32

// A Handler receives scheduled events, with the type and argument that were passed to At or
// After.
type Handler interface {
	// HandleEvent handles one event, at the time for which it was scheduled.
	HandleEvent(eventType EventType, arg uint64)
}

// Kernel runs one simulation. Its instants are global simulated time, from which the
// nodes' clocks may differ.
type Kernel struct {
	// Trace records what happens in the run, at the kernel's current time.
	Trace Trace

	// now is the simulated time. It never decreases, and stands still while a Handler runs.
	now clock.Instant
	// queue has the scheduled events by time. Events with the same time run in the order of their scheduling.
	//
	// Invariant: no event in queue is due before now.
	queue clock.Deadlines[event]
	// events counts the events handled so far, including the one that is running.
	events int64
	// seed determines all the run's random streams. It never changes.
	seed uint64
}

// event is a scheduled call of a Handler. Plain fields avoid allocating a closure.
type event struct {
	// handler receives the event.
	handler Handler
	// arg and eventType are passed to Handler.HandleEvent. The kernel does not interpret them.
	arg       uint64
	eventType EventType
}

// New returns a kernel at instant 0.
func New(seed uint64) *Kernel {
	k := &Kernel{seed: seed}
	k.Trace.now = &k.now
	return k
}

// Now returns the simulated time.
func (k *Kernel) Now() clock.Instant { return k.now }

// Seed returns the seed of all the run's random streams.
func (k *Kernel) Seed() uint64 { return k.seed }

// Events returns the number of events handled so far.
func (k *Kernel) Events() int64 { return k.events }

// After schedules an event d from now. A negative d means now.
func (k *Kernel) After(d time.Duration, handler Handler, eventType EventType, arg uint64) {
	k.At(k.now.Add(max(d, 0)), handler, eventType, arg)
}

// At schedules an event at an instant. An instant in the past means now.
func (k *Kernel) At(at clock.Instant, handler Handler, eventType EventType, arg uint64) {
	k.queue.Add(max(at, k.now), event{handler, arg, eventType})
}

// Next returns the time of the next event, or clock.Never.
func (k *Kernel) Next() clock.Instant { return k.queue.Next() }

// Step advances to the next event and handles it. The queue must not be empty.
func (k *Kernel) Step() {
	k.now = k.queue.Next()
	e, _ := k.queue.PopDue(k.now)
	k.events++
	e.handler.HandleEvent(e.eventType, e.arg)
}

// Run handles all events that are due at or before until, and advances the time to until.
func (k *Kernel) Run(until clock.Instant) {
	for k.Next() <= until {
		k.Step()
	}
	k.now = max(k.now, until)
}
