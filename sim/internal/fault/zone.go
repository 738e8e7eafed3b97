package fault

import (
	"time"

	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/internal/faultspec"
	"github.com/pawlbroker/pawl/sim/kernel"
	"github.com/pawlbroker/pawl/sim/simnet"
)

func init() {
	register(faultspec.Spec{
		Name:        "zone-outage",
		Description: "All nodes of a zone lose power at once, for up to 2 s",
		OneIn:       12, IntervalsMillis: []int64{2000, 5000}, NeedsPeers: true,
	}, kind{inject: cutZonePower})
	register(faultspec.Spec{
		Name:        "zone-partition",
		Description: "The nodes and clients of a zone reach only each other, for up to 15 s",
		OneIn:       12, IntervalsMillis: []int64{2000, 5000}, NeedsPeers: true, OfLinks: true,
	}, kind{inject: partitionZone})
}

func cutZonePower(f *occurrence) {
	c := f.cluster
	f.count()
	// Healing does not start a machine, so a drawn outage ends with the load.
	remaining := max(loadEnd(c).Sub(c.Kernel.Now()), 0)
	end := f.until(min(kernel.Between(f.rng, 100*time.Millisecond, 2*time.Second), remaining))
	for _, m := range c.Machines {
		if m.Node != nil && c.Zone(m.Host()) == c.Zone(f.target.Host()) {
			c.Recorder.AddFaultHosts(m.Index)
			m.MinDowntime = end.Sub(c.Kernel.Now())
			m.PowerOff()
		}
	}
}

func partitionZone(f *occurrence) {
	c := f.cluster
	f.count()
	inside := func(h simnet.Host) bool { return c.Zone(h) == c.Zone(f.target.Host()) }
	for _, m := range c.Machines {
		if inside(m.Host()) {
			c.Recorder.AddFaultCutOff(m.Index)
		}
	}
	block(f, peerFaultDuration(f), crossingLinks(c, inside)...)
}

// Separate blocks the links between the hosts that are inside and the others, until undo is called or the cluster is
// healed.
func Separate(c *cluster.Cluster, inside func(simnet.Host) bool) (undo func()) {
	links := crossingLinks(c, inside)
	for _, l := range links {
		c.Net.Block(l.from, l.to)
	}
	return func() {
		for _, l := range links {
			c.Net.Unblock(l.from, l.to)
		}
	}
}

// crossingLinks returns both directions of the links between the hosts that are inside and the other nodes and shared
// client hosts.
func crossingLinks(c *cluster.Cluster, inside func(simnet.Host) bool) (links []link) {
	var others []simnet.Host
	for i := range int(c.Config.Sessions) {
		others = append(others, c.ClientHost(i))
	}
	for _, m := range c.Machines {
		for _, other := range others {
			if inside(m.Host()) != inside(other) {
				links = append(links, link{m.Host(), other}, link{other, m.Host()})
			}
		}
		others = append(others, m.Host())
	}
	return links
}
