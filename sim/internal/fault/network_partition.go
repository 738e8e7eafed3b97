package fault

import (
	"math/rand/v2"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/simnet"
)

// anyLeader draws the controller or the leader of a partition. It may return nil.
func anyLeader(c *cluster.Cluster, rng *rand.Rand) *cluster.Machine {
	if m := c.Controller(); m != nil && rng.IntN(2) == 0 {
		return m
	}
	image := c.Check.Newest()
	t, ok := image.Topic(cluster.MainTopic)
	if !ok {
		return nil
	}
	p, ok := image.Partition(t.ID, int32(rng.IntN(int(t.Partitions))))
	if !ok || p.Leader == metadata.NoNode {
		return nil
	}
	return c.Machine(p.Leader)
}

// isolate separates the target from the other nodes, and sometimes from the clients, in
// one or both directions.
func isolate(f *occurrence) {
	// The other two of the four values of direction block both directions.
	const inboundOnly, outboundOnly = 0, 1
	f.count()
	d, direction := peerFaultDuration(f), f.rng.IntN(4)
	var links []link
	separate := func(other simnet.Host) {
		if direction != outboundOnly {
			links = append(links, link{other, f.m.Host()})
		}
		if direction != inboundOnly {
			links = append(links, link{f.m.Host(), other})
		}
	}
	for _, other := range f.c.Machines {
		if other != f.m {
			separate(other.Host())
		}
	}
	if f.rng.IntN(3) == 0 {
		for i := range int(f.c.Config.Sessions) {
			separate(cluster.ClientHost(i))
		}
	}
	block(f, d, links...)
}

// split divides the nodes into two non-empty sides, and blocks the links between them. Half the time it also
// puts each shared client host on a random side. A quarter of the splits block only one direction.
func split(f *occurrence) {
	d, n := peerFaultDuration(f), len(f.c.Machines)
	if n == 1 {
		return
	}
	f.count()
	side := make([]bool, n)
	for _, i := range f.rng.Perm(n)[:1+f.rng.IntN(n-1)] {
		side[i] = true
	}
	oneWay := f.rng.IntN(4) == 0
	var links []link
	// separate adds the links from a host to every node on the other side, and unless oneWay the links back.
	// A node's index is its host number.
	separate := func(host simnet.Host, hostSide bool) {
		for i := range side {
			if l := (link{host, simnet.Host(i)}); side[i] != hostSide {
				if links = append(links, l); !oneWay {
					links = append(links, l.reverse())
				}
			}
		}
	}
	for i := range side {
		if side[i] {
			separate(simnet.Host(i), true)
		}
	}
	if f.rng.IntN(2) == 0 {
		for i := range int(f.c.Config.Sessions) {
			separate(cluster.ClientHost(i), f.rng.IntN(2) == 0)
		}
	}
	block(f, d, links...)
}

// bridge partitions the nodes partially: either all can reach only one hub node, or each can reach only
// its two neighbours in a ring.
func bridge(f *occurrence) {
	d, n := peerFaultDuration(f), len(f.c.Machines)
	if n < 3 {
		return
	}
	f.count()
	hub, ring := f.rng.IntN(n), n > 3 && f.rng.IntN(2) == 0
	var links []link
	for i := range n {
		for j := range n {
			apart := i != hub && j != hub
			if ring {
				apart = (i+1)%n != j && (j+1)%n != i
			}
			if i != j && apart {
				links = append(links, link{simnet.Host(i), simnet.Host(j)})
			}
		}
	}
	block(f, d, links...)
}
