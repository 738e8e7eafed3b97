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
// sim/internal/client/ops.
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
func (o *Operator) Happen(what kernel.EventType, arg uint64) { (*ops.Operator)(o).Happen(what, arg) }

// OperatorConfig configures an Operator.
type OperatorConfig ops.OperatorConfig

// TopicChurn repeatedly creates, writes, reads and deletes a topic of the same name. It checks that nothing of a
// deleted topic shows in its successor.
type TopicChurn ops.TopicChurn

// NewTopicChurn starts a TopicChurn. It calls violate with a description of each violation that it finds.
func NewTopicChurn(k *kernel.Kernel, c *Cluster, turns *Turns, id history.Client, template NewTopic, watcher Watcher, cfg Config, violate func(string)) *TopicChurn {
	return (*TopicChurn)(ops.NewTopicChurn(k, (*kafka.Cluster)(c), (*schedule.Turns)(turns), id, kafka.NewTopic(template), watcher, cfg.internal(), violate))
}

// Retire makes the client create no more topics.
func (tc *TopicChurn) Retire() { (*ops.TopicChurn)(tc).Retire() }

// Idle reports whether the client has finished.
func (tc *TopicChurn) Idle() bool { return (*ops.TopicChurn)(tc).Idle() }

// Happen implements kernel.Handler.
func (tc *TopicChurn) Happen(what kernel.EventType, arg uint64) {
	(*ops.TopicChurn)(tc).Happen(what, arg)
}

// VoterChurn changes the voters of the metadata quorum as operators do during an outage: through any node, without
// waiting for responses, with early retries, and from stale information.
type VoterChurn ops.VoterChurn

// NewVoterChurn starts a VoterChurn that pauses for up to maxPause between two actions.
func NewVoterChurn(k *kernel.Kernel, c *Cluster, turns *Turns, maxPause time.Duration) *VoterChurn {
	return (*VoterChurn)(ops.NewVoterChurn(k, (*kafka.Cluster)(c), (*schedule.Turns)(turns), maxPause))
}

// Retire makes the client begin no more operations.
func (vc *VoterChurn) Retire() { (*ops.VoterChurn)(vc).Retire() }

// Idle reports whether no request is in flight.
func (vc *VoterChurn) Idle() bool { return (*ops.VoterChurn)(vc).Idle() }

// Happen implements kernel.Handler.
func (vc *VoterChurn) Happen(what kernel.EventType, arg uint64) {
	(*ops.VoterChurn)(vc).Happen(what, arg)
}
