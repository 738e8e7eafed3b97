package liveness

import (
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/storage/record"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// This file keeps the released names of declarations that have been renamed.

// Deprecated: Use Prober.
type Customer = Prober

// Deprecated: Use DescribeProbe.
type Inquirer = DescribeProbe

// Deprecated: Use ClientTimeout.
const Patience = ClientTimeout

// Deprecated: Use ActualState.
type Truth = ActualState

// Deprecated: Use CheckWithoutQuorum.
func (c *Prober) Alone(n metadata.NodeID) { c.CheckWithoutQuorum(n) }

// Deprecated: Use DeleteTopic.
func (c *Prober) Close() { c.DeleteTopic() }

// Deprecated: Use RunRandomProbes.
func (c *Prober) Deeds() { c.RunRandomProbes() }

// Deprecated: Use CheckDescribeAPIs.
func (c *Prober) Describe(actual ActualState) { c.CheckDescribeAPIs(actual) }

// Deprecated: Use ElectPreferredLeaders.
func (c *Prober) ElectAll(actual ActualState) { c.ElectPreferredLeaders(actual) }

// Deprecated: Use CheckCancelledReassignment.
func (c *Prober) MoveInVain(down metadata.NodeID) { c.CheckCancelledReassignment(down) }

// Deprecated: Use CreateTopic.
func (c *Prober) Open() { c.CreateTopic() }

// Deprecated: Use RemoveAndAddVoter.
func (c *Prober) Revote() { c.RemoveAndAddVoter() }

// Deprecated: Use CheckSmallTopicPlacement.
func (c *Prober) Scatter() { c.CheckSmallTopicPlacement() }

// Deprecated: Use AwaitOffset.
func (c *Prober) SeeOffset(p history.Partition, timestamp record.Timestamp, offset record.Offset) {
	c.AwaitOffset(p, timestamp, offset)
}

// Deprecated: Use AwaitAssignment.
func (c *Prober) SeePlaced() { c.AwaitAssignment() }

// Deprecated: Use CheckGroupOffsets.
func (c *Prober) Share() { c.CheckGroupOffsets() }

// Deprecated: Use CheckBalancedPlacement.
func (c *Prober) Spread() { c.CheckBalancedPlacement() }

// Deprecated: Use CheckAutoCreate.
func (c *Prober) Touch() { c.CheckAutoCreate() }

// Deprecated: Use WriteWithConfig.
func (c *Prober) WriteWith(kind kmsg.ConfigResourceType, key, value string, rejection *kerr.Error) {
	c.WriteWithConfig(kind, key, value, rejection)
}

// Deprecated: Use Start.
func (p *DescribeProbe) Begin() { p.Start() }
