package film

import (
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/linearizability"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/simnet"
	"github.com/pawlbroker/pawl/workloads"
)

// This file keeps the released names of declarations that have been renamed.

// Deprecated: Use Update.
type Again = Update

// Deprecated: Use Recorder.
type Camera = Recorder

// Deprecated: Use Delivery.
type Fate = Delivery

// Deprecated: Use ProcessChange.
type Life = ProcessChange

// Deprecated: Use NodeView.
type Mind = NodeView

// Deprecated: Use Increment.
type Part = Increment

// Deprecated: Use Streamer.
type Reel = Streamer

// Deprecated: Use Entry.
type Thing = Entry

// Deprecated: Use EndFaults.
func (c *Recorder) Calm() { c.EndFaults() }

// Deprecated: Use ReceivePeerReply.
func (c *Recorder) Hear(id simnet.ConnID, correlation int32) { c.ReceivePeerReply(id, correlation) }

// Deprecated: Use RecordLinearization.
func (c *Recorder) Judged(h *history.History, v *linearizability.Verdict) {
	c.RecordLinearization(h, v)
}

// Deprecated: Use SetFaultEnd.
func (c *Recorder) Lasts(until clock.Instant) { c.SetFaultEnd(until) }

// Deprecated: Use SetFaultText.
func (c *Recorder) Says(text string) { c.SetFaultText(text) }

// Deprecated: Use AddFaultHosts.
func (c *Recorder) Strikes(hosts ...int) { c.AddFaultHosts(hosts...) }

// Deprecated: Use WrapWorkload.
func (c *Recorder) Watch(load workloads.Workload, first int, host func(client int) int) workloads.Workload {
	return c.WrapWorkload(load, first, host)
}

// Deprecated: Use CausalHistory.
func (f *Film) Past(limit int) []Entry { return f.CausalHistory(limit) }
