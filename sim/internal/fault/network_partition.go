package fault

import (
	"math/rand/v2"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/simnet"
)

// This file has the faults that partition the network.

// drawLeader draws the controller or the leader of a partition. It may return nil.
func drawLeader(c *cluster.Cluster, rng *rand.Rand) *cluster.Machine {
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
	duration := peerFaultDuration(f)
	direction := f.rng.IntN(4)
	var links []link
	separate := func(other simnet.Host) {
		if direction != outboundOnly {
			links = append(links, link{other, f.target.Host()})
		}
		if direction != inboundOnly {
			links = append(links, link{f.target.Host(), other})
		}
	}
	for _, other := range f.cluster.Machines {
		if other != f.target {
			separate(other.Host())
		}
	}
	if f.rng.IntN(3) == 0 {
		for i := range int(f.cluster.Config.Sessions) {
			separate(cluster.ClientHost(i))
		}
	}
	f.cluster.Recorder.AddFaultCutOff(f.target.Index)
	block(f, duration, links...)
}

// split divides the nodes into two non-empty sides, and blocks the links between them. Half the time it also
// puts each shared client host on a random side. A quarter of the splits block only one direction.
func split(f *occurrence) {
	duration := peerFaultDuration(f)
	nodes := len(f.cluster.Machines)
	if nodes == 1 {
		return
	}
	f.count()
	side := make([]bool, nodes)
	shuffled := f.rng.Perm(nodes)
	sideSize := 1 + f.rng.IntN(nodes-1)
	for _, i := range shuffled[:sideSize] {
		side[i] = true
	}
	oneWay := f.rng.IntN(4) == 0
	var links []link
	// separate adds the links from a host to every node on the other side, and unless oneWay the links back.
	// A node's index is its host number.
	separate := func(host simnet.Host, hostSide bool) {
		for i := range side {
			if side[i] == hostSide {
				continue
			}
			l := link{host, simnet.Host(i)}
			links = append(links, l)
			if !oneWay {
				links = append(links, l.reverse())
			}
		}
	}
	for i := range side {
		if side[i] {
			separate(simnet.Host(i), true)
		}
		if isSmallerSide := side[i] == (2*sideSize <= nodes); isSmallerSide {
			f.cluster.Recorder.AddFaultCutOff(i)
		}
	}
	if f.rng.IntN(2) == 0 {
		for i := range int(f.cluster.Config.Sessions) {
			separate(cluster.ClientHost(i), f.rng.IntN(2) == 0)
		}
	}
	block(f, duration, links...)
}

// bridge partitions the nodes partially: either all can reach only one hub node, or each can reach only
// its two neighbours in a ring.
func bridge(f *occurrence) {
	duration := peerFaultDuration(f)
	nodes := len(f.cluster.Machines)
	if nodes < 3 {
		return
	}
	f.count()
	hub := f.rng.IntN(nodes)
	ring := nodes > 3 && f.rng.IntN(2) == 0
	var links []link
	for i := range nodes {
		for j := range nodes {
			blocked := i != hub && j != hub
			if ring {
				blocked = (i+1)%nodes != j && (j+1)%nodes != i
			}
			if i != j && blocked {
				links = append(links, link{simnet.Host(i), simnet.Host(j)})
			}
		}
	}
	block(f, duration, links...)
}
