package observer

import (
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
)

// cordonChecker checks that cordoned nodes, which an operator has excluded from replica placement,
// get no new replicas.
type cordonChecker struct {
	base
	previous metadata.Image
}

// ImageChanged compares each newest image with the previous one. A node that is cordoned in both must
// have no new replica. Images more than two log entries apart are not compared: with three, a cordon
// could have been lifted, used and set again.
func (c *cordonChecker) ImageChanged(m *cluster.Machine) {
	before, after := c.previous, m.Node.Image()
	if after.Offset() <= before.Offset() {
		return
	}
	c.previous = after
	if after.Offset()-before.Offset() > 2 {
		return
	}
	for b := range after.Brokers() {
		if !before.Cordoned(b.Node) || !after.Cordoned(b.Node) {
			continue
		}
		for p := range after.PartitionsOf(b.Node) {
			if old, ok := before.Partition(p.Topic, p.Index); !ok || !slices.Contains(old.Replicas, b.Node) {
				c.Check.Violate("a cordoned node gets no new replicas", "node %d: %v", b.Node, p)
			}
		}
	}
}
