package cluster

import (
	"math"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/storage/record"
)

// WallClocks tracks the injected errors of the machines' wall clocks, and derives how far from true time a
// correct node may expire data. Data expires by the cluster time, which is the lower median of the nodes'
// clocks. A node distrusts its own clock for a probation period after it detects a forward jump.
type WallClocks struct {
	cluster *Cluster
	// ahead is, by node, the greatest error so far that the node may have believed.
	// behind is the greatest backward error of any node. Both are in milliseconds.
	ahead   []int64
	behind  int64
	stepped bool // some wall clock has been moved
	drifted bool // the rate of some monotonic clock has been changed
}

// undetectableMillis is the largest step that a node may take for drift.
const undetectableMillis = 2000

// jumpProbation is short in a cluster, so that nodes come to believe their wrong clocks
// and only the median protects the data. A single node keeps the default.
const jumpProbation = 100 * time.Millisecond

// ClockSettleTime is how long it takes until the cluster time follows a step of all clocks.
const ClockSettleTime = 600 * time.Millisecond

// wallStart is the time at which every run begins.
const wallStart = 1_780_000_000_000

// WallTime converts simulated time to the true time of day.
func WallTime(at clock.Instant) record.Timestamp {
	return wallStart + record.Timestamp(time.Duration(at).Milliseconds())
}

// Now returns the true time of day.
func (c *WallClocks) Now() record.Timestamp { return WallTime(c.cluster.Kernel.Now()) }

// Step moves a machine's wall clock. In a cluster the node may come to believe any step, since its probation
// is short. A single node may believe only one that is too small to detect.
func (c *WallClocks) Step(m *Machine, millis int64) {
	m.wallOffsetMillis += millis
	c.stepped, c.behind = true, max(c.behind, -m.wallOffsetMillis)
	if len(c.cluster.Machines) > 1 || m.wallOffsetMillis <= c.ahead[m.Index]+undetectableMillis {
		c.trust(m)
	}
}

// trust records that the node may believe its wall clock's current error, because it cannot detect it.
func (c *WallClocks) trust(m *Machine) { c.ahead[m.Index] = max(c.ahead[m.Index], m.wallOffsetMillis) }

// bounds returns the earliest and the latest time that a correct node may take for the present when it
// expires data. It implements cleanup.Clock.
func (c *WallClocks) bounds() (earliest, latest record.Timestamp) {
	// Once a clock has drifted beyond the supported bound, any time is possible.
	if c.cluster.Check.Beyond {
		return 0, math.MaxInt64 / 2
	}
	ahead := slices.Clone(c.ahead)
	slices.Sort(ahead)
	// lead is how far ahead the cluster time can be. One wrong clock of several cannot move the median
	// forward, so that is the second greatest error, or a single node's own.
	lead := ahead[len(ahead)-min(2, len(c.cluster.Machines))]
	if c.drifted {
		// Nodes extrapolate a reading with their monotonic clocks: for some seconds, or
		// for the rest of the run after a step.
		span := 8 * time.Second
		if c.stepped {
			span += time.Duration(c.cluster.Kernel.Now())
		}
		lead += span.Milliseconds() * MaxDriftPPM / million
	}
	const roundingMillis = 2
	now := c.Now()
	return now - record.Timestamp(c.behind), now + record.Timestamp(lead+roundingMillis)
}

// Reliable reports whether data must expire on time. A wrong clock may delay it.
func (c *WallClocks) Reliable() bool { return !c.stepped && !c.cluster.Check.Beyond }
