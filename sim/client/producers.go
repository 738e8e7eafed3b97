package client

import (
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/client/producer"
	"github.com/pawlbroker/pawl/sim/internal/client/schedule"
	"github.com/pawlbroker/pawl/sim/kernel"
)

// This file exports two simulated producers. They forward to sim/internal/client/producer. Their
// operations are not part of the history that is checked for linearizability. They report their results to a
// Watcher instead, which checks them.
//
// A constructor starts the client on the simulation's event loop k, with the connections c. The client then
// acts whenever turns, its schedule, lets it: the event loop calls Happen. To end a client, call Retire and
// wait until Idle reports true.

// Pipeline is an idempotent producer with several batches in flight. It retries forever, so every batch must
// be stored exactly once and in order.
type Pipeline producer.Pipeline

// NewPipeline starts a producer to one partition.
func NewPipeline(k *kernel.Kernel, c *Cluster, turns *Turns, id history.Client, part history.Partition, watcher Watcher, cfg Config) *Pipeline {
	return (*Pipeline)(producer.NewPipeline(k, (*kafka.Cluster)(c), (*schedule.Turns)(turns), id, part, watcher, cfg.internal()))
}

// Retire makes the producer create no more batches.
func (p *Pipeline) Retire() { (*producer.Pipeline)(p).Retire() }

// Idle reports whether every batch is acknowledged.
func (p *Pipeline) Idle() bool { return (*producer.Pipeline)(p).Idle() }

// Happen implements kernel.Handler.
func (p *Pipeline) Happen(what kernel.EventType, arg uint64) {
	(*producer.Pipeline)(p).Happen(what, arg)
}

// Lossy writes and reads a topic that is allowed to lose acknowledged records, as in an unclean leader
// election.
type Lossy producer.Lossy

// NewLossy starts a Lossy client on a topic.
func NewLossy(k *kernel.Kernel, c *Cluster, turns *Turns, id history.Client, topic LossyTopic, watcher Watcher, cfg Config) *Lossy {
	return (*Lossy)(producer.NewLossy(k, (*kafka.Cluster)(c), (*schedule.Turns)(turns), id, producer.LossyTopic(topic), watcher, cfg.internal()))
}

// Retire makes the client begin no more operations.
func (l *Lossy) Retire() { (*producer.Lossy)(l).Retire() }

// Idle reports whether no request is in flight.
func (l *Lossy) Idle() bool { return (*producer.Lossy)(l).Idle() }

// RestrictToPartition restricts the client to the partition with the given index. A negative index
// lifts the restriction.
func (l *Lossy) RestrictToPartition(index int32) { (*producer.Lossy)(l).RestrictToPartition(index) }

// Happen implements kernel.Handler.
func (l *Lossy) Happen(what kernel.EventType, arg uint64) { (*producer.Lossy)(l).Happen(what, arg) }

// Elect requests an unclean leader election for the partition with the given index.
func (l *Lossy) Elect(index int32) { (*producer.Lossy)(l).Elect(index) }

// LossyTopic describes the topic of a Lossy client.
type LossyTopic producer.LossyTopic
