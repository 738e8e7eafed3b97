package client

import (
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/client/producer"
	"github.com/pawlbroker/pawl/sim/internal/client/schedule"
	"github.com/pawlbroker/pawl/sim/kernel"
)

// This file exports two simulated producers. They forward to sim/internal/client/producer, where Gambler is
// called Lossy. Their operations are not part of the history that is checked for linearizability. They report
// their results to a Watcher instead, which checks them.
//
// A constructor starts the client on the simulation's event loop k, with the connections c. The client then
// acts whenever turns, its schedule, lets it: the event loop calls Happen. To end a client, call Retire and
// wait until Idle reports true.

// Pipeline is an idempotent producer with several batches in flight. It retries forever, so every batch must
// be stored exactly once and in order.
type Pipeline producer.Pipeline

// NewPipeline starts a producer to one partition.
func NewPipeline(k *kernel.Kernel, c *Cluster, turns *Turns, id history.Client, part history.Partition, watch Watcher, cfg Config) *Pipeline {
	return (*Pipeline)(producer.NewPipeline(k, (*kafka.Cluster)(c), (*schedule.Turns)(turns), id, part, watch, cfg.internal()))
}

// Retire makes the producer create no more batches.
func (p *Pipeline) Retire() { (*producer.Pipeline)(p).Retire() }

// Idle reports whether every batch is acknowledged.
func (p *Pipeline) Idle() bool { return (*producer.Pipeline)(p).Idle() }

// Happen implements kernel.Handler.
func (p *Pipeline) Happen(what kernel.What, arg uint64) { (*producer.Pipeline)(p).Happen(what, arg) }

// Gambler writes and reads a topic that is allowed to lose acknowledged records, as in an unclean leader
// election.
type Gambler producer.Lossy

// NewGambler starts a Gambler on the topic that lax describes.
func NewGambler(k *kernel.Kernel, c *Cluster, turns *Turns, id history.Client, lax LaxTopic, watch Watcher, cfg Config) *Gambler {
	return (*Gambler)(producer.NewLossy(k, (*kafka.Cluster)(c), (*schedule.Turns)(turns), id, producer.LossyTopic(lax), watch, cfg.internal()))
}

// Retire makes the client begin no more operations.
func (g *Gambler) Retire() { (*producer.Lossy)(g).Retire() }

// Idle reports whether no request is in flight.
func (g *Gambler) Idle() bool { return (*producer.Lossy)(g).Idle() }

// Insist restricts the client to the partition with the given index. A negative index lifts the restriction.
func (g *Gambler) Insist(index int32) { (*producer.Lossy)(g).Restrict(index) }

// Happen implements kernel.Handler.
func (g *Gambler) Happen(what kernel.What, arg uint64) { (*producer.Lossy)(g).Happen(what, arg) }

// Elect requests an unclean leader election for the partition with the given index.
func (g *Gambler) Elect(index int32) { (*producer.Lossy)(g).Elect(index) }

// LaxTopic describes the topic of a Gambler.
type LaxTopic producer.LossyTopic
