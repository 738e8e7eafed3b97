package fault

// This file has the faults that block or degrade network links. The on...Link functions choose a link and a duration,
// and a linkFault says what happens to the link.

import (
	"fmt"
	"strings"
	"time"

	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/kernel"
	"github.com/pawlbroker/pawl/sim/simnet"
)

// link is one direction between two hosts.
type link struct{ from, to simnet.Host }

func (l link) reverse() link { return link{l.to, l.from} }

// A linkFault degrades a link for a drawn duration.
type linkFault func(f *occurrence, l link, d time.Duration)

func onClientLink(inject linkFault) func(*occurrence) {
	return func(f *occurrence) {
		f.count()
		l := clientLink(f)
		inject(f, l, kernel.Skewed(f.rng, 10*time.Millisecond, 2*time.Second))
	}
}

func onPeerLink(inject linkFault) func(*occurrence) {
	return func(f *occurrence) {
		d := peerFaultDuration(f)
		if l, ok := peerLink(f); ok {
			f.count()
			inject(f, l, d)
		}
	}
}

// onAnyLink chooses a link between nodes two times in three, if there is one, and otherwise a client link.
func onAnyLink(inject linkFault) func(*occurrence) {
	return func(f *occurrence) {
		l := clientLink(f)
		peer, ok := peerLink(f)
		if ok && f.rng.IntN(3) > 0 {
			l = peer
		}
		f.count()
		inject(f, l, kernel.Skewed(f.rng, 100*time.Millisecond, 10*time.Second))
	}
}

// clientLink draws a link from one of the shared client hosts to the target.
func clientLink(f *occurrence) link {
	return link{cluster.ClientHost(f.rng.IntN(int(f.cluster.Config.Sessions))), f.target.Host()}
}

// peerLink draws a link from the target to another node, if there is one.
func peerLink(f *occurrence) (link, bool) {
	n := len(f.cluster.Machines)
	if n == 1 {
		return link{}, false
	}
	offset := 1 + f.rng.IntN(n-1) // selects any machine but the target
	other := f.cluster.Machines[(f.target.Index+offset)%n]
	return link{f.target.Host(), other.Host()}, true
}

func peerFaultDuration(f *occurrence) time.Duration {
	return kernel.Skewed(f.rng, 100*time.Millisecond, 15*time.Second)
}

func blockOneWay(f *occurrence, l link, d time.Duration) { block(f, d, l) }

func blockBothWays(f *occurrence, l link, d time.Duration) { block(f, d, l, l.reverse()) }

func blockEitherWay(f *occurrence, l link, d time.Duration) {
	if f.rng.IntN(2) == 0 {
		l = l.reverse()
	}
	block(f, d, l)
}

func addLatency(f *occurrence, l link, d time.Duration) {
	extra := kernel.Between(f.rng, 5*time.Millisecond, 600*time.Millisecond)
	degrade(f, d, fmt.Sprintf("%v slower", extra.Round(time.Millisecond)), []link{l, l.reverse()},
		func(from, to simnet.Host) { f.cluster.Net.AddLatency(from, to, extra) },
		func(from, to simnet.Host) { f.cluster.Net.AddLatency(from, to, -extra) })
}

func limitBandwidth(f *occurrence, l link, d time.Duration) {
	perKB := kernel.Skewed(f.rng, time.Millisecond, 300*time.Millisecond)
	degrade(f, d, fmt.Sprintf("limited to 1,000 bytes per %v", perKB.Round(time.Millisecond)), []link{l, l.reverse()},
		func(from, to simnet.Host) { f.cluster.Net.LimitBandwidth(from, to, perKB) },
		func(from, to simnet.Host) { f.cluster.Net.LimitBandwidth(from, to, -perKB) })
}

// dropLargePackets simulates a path MTU black hole.
func dropLargePackets(f *occurrence, l link, d time.Duration) {
	degrade(f, d, "dropping large packets", []link{l}, f.cluster.Net.DropLargePackets, f.cluster.Net.PassLargePackets)
}

// flap blocks and unblocks both directions of a link at random intervals.
func flap(f *occurrence, l link, d time.Duration) {
	until := f.until(d)
	blocked := false
	showLinks(f.cluster, "flapping", []link{l, l.reverse()})
	toggle := func() {
		blocked = !blocked
		change := f.cluster.Net.Unblock
		if blocked {
			change = f.cluster.Net.Block
		}
		change(l.from, l.to)
		change(l.to, l.from)
	}
	f.repeat(until, func() time.Duration {
		toggle()
		return kernel.Skewed(f.rng, 5*time.Millisecond, 400*time.Millisecond)
	})
	f.undoAt(until, func() {
		if blocked {
			toggle()
		}
	})
}

// block holds back everything that is sent on the links until the fault ends.
func block(f *occurrence, d time.Duration, links ...link) {
	degrade(f, d, "blocked", links, f.cluster.Net.Block, f.cluster.Net.Unblock)
}

// degrade calls apply for each link now, and undo when the fault ends. state describes it in the
// timeline.
func degrade(f *occurrence, d time.Duration, state string, links []link, apply, undo func(from, to simnet.Host)) {
	for _, l := range links {
		apply(l.from, l.to)
	}
	f.undoAt(f.until(d), func() {
		for _, l := range links {
			undo(l.from, l.to)
		}
	})
	showLinks(f.cluster, state, links)
}

// showLinks adds the affected links to the timeline.
func showLinks(c *cluster.Cluster, state string, links []link) {
	if c.Recorder == nil {
		return
	}
	var names []string
	for _, l := range links {
		from, to := c.TimelineRow(l.from), c.TimelineRow(l.to)
		c.Recorder.AddFaultHosts(from, to)
		names = append(names, c.Recorder.Host(from)+"→"+c.Recorder.Host(to))
	}
	c.Recorder.SetFaultText(strings.Join(names, " ") + " " + state)
}
