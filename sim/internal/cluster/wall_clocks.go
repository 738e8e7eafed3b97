package cluster

import (
	"math"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/sim/internal/exempt"
	"github.com/pawlbroker/pawl/storage/record"
)

// WallClocks injects errors into the machines' wall clocks, and tells the retention checks how far from the
// true time a correct node may be when it expires data (bounds).
//
// Brokers have two defences against clocks that are ahead. A node that sees its wall clock jump forward
// distrusts it for a probation period, and believes it only afterwards. And data expires by the cluster
// time, which is the lower median of the nodes' clocks. So a forward error can make data expire early only
// if the node may have come to believe it, and in a cluster only if a second node is ahead too.
type WallClocks struct {
	cluster *Cluster
	// maxAheadMillis has, for each node, the greatest forward error that it may have believed so far.
	maxAheadMillis []int64
	// maxBehindMillis is the greatest backward error that any node has had.
	maxBehindMillis int64
	stepped         bool // some wall clock has been moved
	drifted         bool // the rate of some monotonic clock has been changed
}

// undetectableMillis is the largest jump of a wall clock that a node may mistake for drift, and so believe
// at once.
const undetectableMillis = 2000

// jumpProbation is the probation period in a cluster. It is short, so that nodes come to believe their
// wrong clocks and the median is tested. A single node has no such second defence, and keeps the default.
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
	c.stepped = true
	c.maxBehindMillis = max(c.maxBehindMillis, -m.wallOffsetMillis)
	if len(c.cluster.Machines) > 1 || m.wallOffsetMillis <= c.maxAheadMillis[m.Index]+undetectableMillis {
		c.acceptOffset(m)
	}
}

// acceptOffset records that the node may believe its wall clock's current error.
func (c *WallClocks) acceptOffset(m *Machine) {
	c.maxAheadMillis[m.Index] = max(c.maxAheadMillis[m.Index], m.wallOffsetMillis)
}

// beforeStep notes how far behind the clocks may be, until a process has learned the cluster time from the controller.
func (c *WallClocks) beforeStep(m *Machine) {
	if !m.knowsClusterTime {
		m.startBehindMillis = c.maxBehindMillis
		m.knowsClusterTime = m.Serving() && (m.Node.Leased() || m.Node.Connected())
	}
}

// startClock implements replication.Host.StartClock.
func (c *WallClocks) startClock(node int) (record.Timestamp, bool) {
	behindMillis := c.cluster.Machines[node].startBehindMillis
	return c.Now() - record.Timestamp(behindMillis), behindMillis > 0
}

// bounds returns the earliest and the latest time that a correct node may take for the present when it
// expires data. It implements cleanup.Clock.
func (c *WallClocks) bounds() (earliest, latest record.Timestamp) {
	// Once a clock has drifted beyond the supported bound, any time is possible.
	if c.cluster.Exempt.Holds(exempt.Anywhere(), exempt.ClockDrift) {
		return 0, math.MaxInt64 / 2
	}
	ahead := slices.Clone(c.maxAheadMillis)
	slices.Sort(ahead)
	// leadMillis is how far ahead the cluster time can be. One wrong clock of several cannot move the median
	// forward, so that is the second greatest error, or a single node's own.
	leadMillis := ahead[len(ahead)-min(2, len(c.cluster.Machines))]
	if c.drifted {
		// A node advances the cluster time with its monotonic clock, so drift adds to the error. It does so
		// for a few seconds at a time, or possibly for the whole run if a wall clock has jumped.
		span := 8 * time.Second
		if c.stepped {
			span += time.Duration(c.cluster.Kernel.Now())
		}
		leadMillis += span.Milliseconds() * MaxDriftPPM / million
	}
	const roundingMillis = 2
	now := c.Now()
	return now - record.Timestamp(c.maxBehindMillis), now + record.Timestamp(leadMillis+roundingMillis)
}

// Reliable reports whether data must expire on time: no wall clock has been moved, and no monotonic clock has
// drifted beyond the supported bound.
func (c *WallClocks) Reliable() bool {
	return !c.stepped && !c.cluster.Exempt.Holds(exempt.Anywhere(), exempt.ClockDrift)
}
