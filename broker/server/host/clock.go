package host

import (
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/storage/record"
)

// wallClock implements broker.Clock. It caches the system time, which the event loop reads
// before each Step, or each series of job results.
type wallClock struct {
	start time.Time
	now   clock.Instant
	wall  record.Timestamp
}

func newClock() wallClock { return wallClock{start: time.Now()} }

// refresh reads the system clock. One reading gives both the monotonic and the wall time.
func (c *wallClock) refresh() clock.Instant {
	t := time.Now()
	// Many deadlines use 0 for none. In fake time a node can get that far before its clock has advanced.
	c.now = max(clock.Instant(t.Sub(c.start)), 1) // monotonic
	c.wall = record.Timestamp(t.UnixMilli())
	return c.now
}

// read returns the monotonic time, and leaves the node's time unchanged.
func (c *wallClock) read() clock.Instant { return max(clock.Instant(time.Since(c.start)), 1) }

func (c *wallClock) Now() clock.Instant     { return c.now }
func (c *wallClock) Wall() record.Timestamp { return c.wall }
