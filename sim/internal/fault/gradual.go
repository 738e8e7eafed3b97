package fault

import (
	"math/rand/v2"
	"time"

	"github.com/pawlbroker/pawl/sim/internal/client/schedule"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
)

// Curve is how a gradual fault worsens.
type Curve uint8

// The curves.
const (
	Linear       Curve = iota
	Accelerating       // with the cube of time
	Intermittent       // like Linear, but 0 in a share of the steps that falls from a half to none

	CurveCount
)

// Severity returns the strength of a fault after some share of its duration. Both range from 0 to 1000.
func (c Curve) Severity(progress int64, rng *rand.Rand) int64 {
	progress = min(max(progress, 0), 1000)
	switch {
	case c == Accelerating:
		return progress * progress * progress / 1_000_000
	case c == Intermittent && rng.Int64N(2000) >= 1000+progress:
		return 0
	}
	return progress
}

// gradualStep is the interval at which a gradual fault is applied again.
const gradualStep = 100 * time.Millisecond

// gradualKinds is indexed by swarm.Degradation.Kind.
var gradualKinds = [...]struct {
	counter string
	apply   func(g *gradualFault, severity int64)
}{
	1: {"gradual: disk slows", (*gradualFault).slowDisk},
	2: {"gradual: network slows", (*gradualFault).slowLinks},
	3: {"gradual: disk fills", (*gradualFault).fillDisk},
	4: {"gradual: read errors rise", (*gradualFault).failReads},
	5: {"gradual: crashes rise", (*gradualFault).crash},
}

// gradualFault is a fault that worsens steadily on one machine. It begins after a fifth of the load phase and
// reaches full severity at its end. It pauses while faults are healed.
type gradualFault struct {
	cluster *cluster.Cluster
	target  *cluster.Machine
	rng     *rand.Rand
	curve   Curve
	// linkDelay is the latency that slowLinks added in the previous step.
	linkDelay time.Duration
}

func startGradual(c *cluster.Cluster, victim *cluster.Machine) {
	if c.Config.Degradation.Kind != 0 {
		rng := c.Kernel.Stream("gradual fault")
		g := &gradualFault{cluster: c, target: victim, rng: rng, curve: Curve(rng.IntN(int(CurveCount)))}
		g.step()
	}
}

// step applies the fault at its current severity, from 0 to 1000, and schedules the next step.
func (g *gradualFault) step() {
	c := g.cluster
	if c.FaultsEnded {
		return
	}
	// Map the load phase to the range from -250 to 1000, which passes 0 after a fifth of it.
	progress := 1250*c.Kernel.Now().Sub(c.LoadStart).Milliseconds()/c.Config.DurationMillis - 250
	if c.FaultsActive && progress > 0 {
		kind := gradualKinds[c.Config.Degradation.Kind]
		c.Count(kind.counter)
		c.MarkDisturbed(gradualStep) // tells the checkers that nodes may be slow until the next step
		kind.apply(g, g.curve.Severity(progress, g.rng))
	}
	schedule.After(c.Kernel, gradualStep, g.step)
}

// slowDisk adds up to 100 ms to each commit group.
func (g *gradualFault) slowDisk(severity int64) {
	g.target.CommitDelay = time.Duration(severity) * 100 * time.Microsecond
}

// slowLinks adds up to 60 ms to the links towards the other nodes. Net.AddLatency is cumulative, so the previous
// step's latency is subtracted first. Net.AddLatency never goes below zero.
func (g *gradualFault) slowLinks(severity int64) {
	previous := g.linkDelay
	g.linkDelay = time.Duration(severity) * 60 * time.Microsecond
	for _, peer := range g.cluster.Machines {
		if peer != g.target {
			g.cluster.Net.AddLatency(g.target.Host(), peer.Host(), -previous) // healing may have removed it already
			g.cluster.Net.AddLatency(g.target.Host(), peer.Host(), g.linkDelay)
		}
	}
}

// fillDisk shrinks the free space from 450 kB to nothing, which it reaches at severity 900.
func (g *gradualFault) fillDisk(severity int64) {
	g.target.DiskWasFull = true
	g.target.Disk.SetCapacity(g.target.Disk.Used() + 500*max(900-severity, 0))
}

// failReads fails the next read in up to a third of the steps.
func (g *gradualFault) failReads(severity int64) {
	if g.rng.Int64N(3000) < severity {
		g.target.Disk.FailRead(1)
	}
}

// crash kills the process in up to a fifth of the steps.
func (g *gradualFault) crash(severity int64) {
	if g.rng.Int64N(5000) < severity {
		g.target.Kill()
	}
}
