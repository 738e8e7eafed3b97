package workload

import (
	"fmt"
	"time"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/kernel"
)

const probeEvery = 300 * time.Millisecond

// discoverer starts non-voters without the list of voters. Like the production host, it
// introduces the bootstrap servers to such a node until it serves.
type discoverer struct {
	cluster.NopObserver
	s *Set
}

// discovery is the workload in which non-voters find the quorum through bootstrap servers.
func discovery(s *Set) hooks {
	if s.Config.Scaling.Discovery > 0 && len(s.Machines) > 1 {
		s.Observers = append(s.Observers, &discoverer{s: s})
	}
	return hooks{}
}

// Starting implements cluster.Observer. It removes the voters from a non-voter's configuration and makes them
// its bootstrap servers. JoinOnly makes the node ask those to join their quorum.
func (d *discoverer) Starting(m *cluster.Machine, c *broker.Config) {
	if m.Index >= int(d.s.Config.Voters) {
		d.s.Kernel.After(probeEvery, &prober{d.s, m, c.Controllers}, 0, m.Generation)
		c.Controllers, c.Quorum.JoinOnly = nil, true
	}
}

// prober probes the bootstrap servers for one process.
type prober struct {
	s       *Set
	m       *cluster.Machine
	servers []wire.Peer
}

// Happen simulates a successful probe of each running bootstrap server, by giving the node an empty
// quorum message with that server's address. It repeats until the node serves or its process ends.
func (p *prober) Happen(_ kernel.What, generation uint64) {
	if p.m.Generation != generation || p.m.Node == nil || p.m.Serving() {
		return
	}
	for _, server := range p.servers {
		if p.s.Machine(server.ID).Node != nil {
			found := &wire.QuorumMessages{From: server.ID, Address: fmt.Sprint(server.Host, ":", server.Port)}
			p.m.Offer(broker.Request{Request: wire.Request{Peer: server.ID, Body: found}})
		}
	}
	p.s.Kernel.After(probeEvery, p, 0, generation)
}
