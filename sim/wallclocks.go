package sim

import (
	"math"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/sim/swarm"
	"github.com/pawlbroker/pawl/storage/record"
)

// wallClocks tracks the errors of the wall clocks, and derives how far from true time
// a correct node may expire data. FAULTS.md states the promise.
type wallClocks struct {
	w *World
	// ahead is, by node, the greatest error so far that the node may have believed.
	// behind is the greatest backward error of any node. Both are in milliseconds.
	ahead   [swarm.MostNodes]int64
	behind  int64
	stepped bool
	drifted bool
}

// undetectableMillis is the largest step that a node may take for drift.
const undetectableMillis = 2000

// jumpProbation is short in a cluster, so that nodes come to believe their wrong clocks
// and only the median protects the data. A single node keeps the default.
const jumpProbation = 100 * time.Millisecond

// clockSettles is how long it takes until the cluster time follows a step of all clocks.
const clockSettles = 600 * time.Millisecond

// step moves a machine's wall clock.
func (c *wallClocks) step(m *machine, millis int64) {
	m.wallOffset += millis
	c.stepped, c.behind = true, max(c.behind, -m.wallOffset)
	if len(c.w.machines) > 1 || m.wallOffset <= c.ahead[m.id]+undetectableMillis {
		c.believe(m)
	}
}

// believe records that a node has no way to tell that its wall clock is wrong.
func (c *wallClocks) believe(m *machine) { c.ahead[m.id] = max(c.ahead[m.id], m.wallOffset) }

// bounds implements logmodel.Clock.
func (c *wallClocks) bounds() (earliest, latest record.Timestamp) {
	if c.w.check.Beyond {
		return 0, math.MaxInt64 / 2
	}
	ahead := c.ahead
	slices.Sort(ahead[:])
	lead := ahead[len(ahead)-min(2, len(c.w.machines))] // one wrong clock of several has no effect
	if c.drifted {
		// Nodes extrapolate a reading with their monotonic clocks: for some seconds, or
		// for the rest of the run after a step.
		span := 8 * time.Second
		if c.stepped {
			span += time.Duration(c.w.k.Now())
		}
		lead += span.Milliseconds() * maxDrift / million
	}
	const roundingMillis = 2
	now := c.w.wall()
	return now - record.Timestamp(c.behind), now + record.Timestamp(lead+roundingMillis)
}

// reliable reports whether data must expire on time. A wrong clock may delay it.
func (c *wallClocks) reliable() bool { return !c.stepped && !c.w.check.Beyond }
