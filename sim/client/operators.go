package client

import (
	"time"

	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/client/ops"
	"github.com/pawlbroker/pawl/sim/internal/client/schedule"
	"github.com/pawlbroker/pawl/sim/kernel"
)

// This file exports the simulated clients that administer the cluster. They forward to
// sim/internal/client/ops, where Passer is called TopicChurn and Hasty is called VoterChurn.
//
// All of them work in the same way. A constructor starts the client on the simulation's event loop k, with
// the connections c. The client then acts whenever turns, its schedule, lets it: the event loop calls Happen.
// To end a client, call Retire and wait until Idle reports true.

// Operator reassigns and adds partitions, elects leaders and changes voters.
type Operator ops.Operator

// NewOperator starts an operator.
func NewOperator(k *kernel.Kernel, c *Cluster, turns *Turns, cfg OperatorConfig) *Operator {
	return (*Operator)(ops.NewOperator(k, (*kafka.Cluster)(c), (*schedule.Turns)(turns), ops.OperatorConfig(cfg)))
}

// Retire makes the client begin no more operations.
func (o *Operator) Retire() { (*ops.Operator)(o).Retire() }

// Idle reports whether no request is in flight.
func (o *Operator) Idle() bool { return (*ops.Operator)(o).Idle() }

// Happen implements kernel.Handler.
func (o *Operator) Happen(what kernel.What, arg uint64) { (*ops.Operator)(o).Happen(what, arg) }

// OperatorConfig configures an Operator.
type OperatorConfig ops.OperatorConfig

// Passer repeatedly creates, writes, reads and deletes a topic of the same name. It checks that nothing of a
// deleted topic shows in its successor.
type Passer ops.TopicChurn

// NewPasser starts a Passer. It calls wrong with a description of each violation that it finds.
func NewPasser(k *kernel.Kernel, c *Cluster, turns *Turns, id history.Client, topics NewTopic, watch Watcher, cfg Config, wrong func(string)) *Passer {
	return (*Passer)(ops.NewTopicChurn(k, (*kafka.Cluster)(c), (*schedule.Turns)(turns), id, kafka.NewTopic(topics), watch, cfg.internal(), wrong))
}

// Retire makes the client create no more topics.
func (p *Passer) Retire() { (*ops.TopicChurn)(p).Retire() }

// Idle reports whether the client has finished.
func (p *Passer) Idle() bool { return (*ops.TopicChurn)(p).Idle() }

// Happen implements kernel.Handler.
func (p *Passer) Happen(what kernel.What, arg uint64) { (*ops.TopicChurn)(p).Happen(what, arg) }

// Hasty changes the voters of the metadata quorum as operators do during an outage: through any node, without
// waiting for responses, with early retries, and from stale information.
type Hasty ops.VoterChurn

// NewHasty starts a Hasty. The argument every is its longest pause between two actions.
func NewHasty(k *kernel.Kernel, c *Cluster, turns *Turns, every time.Duration) *Hasty {
	return (*Hasty)(ops.NewVoterChurn(k, (*kafka.Cluster)(c), (*schedule.Turns)(turns), every))
}

// Retire makes the client begin no more operations.
func (h *Hasty) Retire() { (*ops.VoterChurn)(h).Retire() }

// Idle reports whether no request is in flight.
func (h *Hasty) Idle() bool { return (*ops.VoterChurn)(h).Idle() }

// Happen implements kernel.Handler.
func (h *Hasty) Happen(what kernel.What, arg uint64) { (*ops.VoterChurn)(h).Happen(what, arg) }
