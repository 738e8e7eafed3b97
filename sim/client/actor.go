package client

import (
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/client/actor"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/client/schedule"
	"github.com/pawlbroker/pawl/sim/kernel"
	"github.com/pawlbroker/pawl/workloads"
)

// Actor executes the operations of a workload, one at a time.
type Actor actor.Actor

// NewActor starts the client that has the given id in a workload. turns decides when it starts each
// operation, and watcher checks what it observes.
func NewActor(k *kernel.Kernel, c *Cluster, turns *Turns, id history.Client, workload workloads.Workload, watcher Watcher, cfg Config) *Actor {
	return (*Actor)(actor.New(k, (*kafka.Cluster)(c), (*schedule.Turns)(turns), id, workload, watcher, cfg.internal()))
}

// Busy returns the operation in progress, if any.
func (a *Actor) Busy() (workloads.Op, bool) { return (*actor.Actor)(a).CurrentOp() }

// Began returns when the operation in progress began.
func (a *Actor) Began() clock.Instant { return (*actor.Actor)(a).OpStart() }

// Retire makes the actor start no more operations.
func (a *Actor) Retire() { (*actor.Actor)(a).Retire() }

// SetPaused pauses or resumes the start of new operations.
func (a *Actor) SetPaused(paused bool) { (*actor.Actor)(a).SetPaused(paused) }

// GiveUp ends the operation in progress as unknown.
func (a *Actor) GiveUp() { (*actor.Actor)(a).Abandon() }

// Happen implements kernel.Handler. The simulation kernel calls it for the actor's scheduled
// events.
func (a *Actor) Happen(what kernel.EventType, arg uint64) { (*actor.Actor)(a).Happen(what, arg) }
