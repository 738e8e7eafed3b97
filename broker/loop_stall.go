package broker

import (
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
	"github.com/pawlbroker/pawl/internal/assert"
)

// discountStall keeps a stall of the event loop, or a pause of the process, from counting as slowness of the disks or
// the network. Their results may have arrived long ago, and wait behind this event. An overdue timer tells a stall from
// idleness.
func (n *Node) discountStall(now clock.Instant) {
	due := max(n.NextWake(), n.steppedAt)
	if due >= now || now.Sub(due) <= telemetry.SlowStep {
		return
	}
	assert.Reached("broker: stall of the event loop discounted")
	for _, d := range n.dirs.All {
		d.DiscountStall(now.Sub(due))
	}
	n.meters.disk.DiscountStall(now.Sub(due), now)
	if m := n.monitoring.monitor; m != nil {
		m.DiscountStall()
	}
}

// working names the work that the current step does next; see Env.Working.
func (n *Node) working(kind string) {
	if n.env.Working != nil {
		n.env.Working(kind)
	}
}
