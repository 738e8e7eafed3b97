package fault

// This file has the faults of wall clocks and monotonic clocks.

import (
	"time"

	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/internal/exempt"
	"github.com/pawlbroker/pawl/sim/kernel"
)

// frozenPPM is the drift, in parts per million, of a clock that stands still.
const frozenPPM = -1_000_000

func stepWallClock(f *occurrence) {
	const hourMillis = 3_600_000
	f.count()
	f.cluster.Clocks.Step(f.target, f.rng.Int64N(2*hourMillis)-hourMillis)
}

// drift changes the rate of the target's monotonic clock, within the bound that leases tolerate.
func drift(f *occurrence) {
	f.count()
	f.target.SetDrift(f.rng.Int64N(2*cluster.MaxDriftPPM+1) - cluster.MaxDriftPPM)
}

// driftBeyondBound breaks the assumption of leases, so reads may be stale afterwards.
func driftBeyondBound(f *occurrence) {
	f.count()
	f.cluster.Exempt.Grant(exempt.ClockDrift, exempt.Node(f.target.NodeID()))
	driftsPPM := []int64{frozenPPM, -900_000, -500_000, 500_000, 4_000_000}
	f.target.SetDrift(driftsPPM[f.rng.IntN(len(driftsPPM))])
}

// suspend is a pause during which the monotonic clock stands still.
func suspend(f *occurrence) {
	if !isRunning(f.target) {
		return
	}
	f.cluster.Exempt.Grant(exempt.ClockDrift, exempt.Node(f.target.NodeID()))
	pauseFor(f, kernel.Skewed(f.rng, time.Millisecond, 14*time.Second))
	f.target.SetDrift(frozenPPM)
	f.undoAt(f.target.PausedUntil, func() { f.target.SetDrift(0) })
}
