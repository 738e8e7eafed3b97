package sim

import (
	"github.com/pawlbroker/pawl/sim/swarm"
)

// This file keeps the released names of declarations that have been renamed.

// Deprecated: Use FaultCounter.
func Happened(kind swarm.Fault) string { return FaultCounter(kind) }

// Deprecated: Use FaultCoveragePoints.
func Strikes(kind swarm.Fault) []string { return FaultCoveragePoints(kind) }
