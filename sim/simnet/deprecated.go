package simnet

import (
	"time"
)

// This file keeps the released names of declarations that have been renamed.

// Deprecated: Use HasPacketsInFlight.
func (n *Net) Carries(port Port) bool { return n.HasPacketsInFlight(port) }

// Deprecated: Use RetryCandidates.
func (n *Net) Followed() []bool { return n.RetryCandidates() }

// Deprecated: Use Block.
func (n *Net) Mute(from, to Host) { n.Block(from, to) }

// Deprecated: Use LimitBandwidth.
func (n *Net) Narrow(from, to Host, perKB time.Duration) { n.LimitBandwidth(from, to, perKB) }

// Deprecated: Use AddLatency.
func (n *Net) Slow(from, to Host, extra time.Duration) { n.AddLatency(from, to, extra) }

// Deprecated: Use PassLargePackets.
func (n *Net) Spit(from, to Host) { n.PassLargePackets(from, to) }

// Deprecated: Use DropLargePackets.
func (n *Net) Swallow(from, to Host) { n.DropLargePackets(from, to) }

// Deprecated: Use Unblock.
func (n *Net) Unmute(from, to Host) { n.Unblock(from, to) }
