package workload

import (
	"fmt"
	"time"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/kernel"
)

const probeInterval = 300 * time.Millisecond

// discoverer starts non-voters without the list of voters. Like the production host, it
// introduces the bootstrap servers to such a node until it serves.
type discoverer struct {
	cluster.NopObserver
	set *Set
}

// discovery is the workload in which non-voters find the quorum through bootstrap servers.
func discovery(s *Set) hooks {
	if s.Config.Scaling.Discovery > 0 && len(s.Machines) > 1 {
		s.Observers = append(s.Observers, &discoverer{set: s})
	}
	return hooks{}
}

// Starting implements cluster.Observer. It removes the voters from a non-voter's configuration and makes them
// its bootstrap servers. JoinOnly makes the node ask those to join their quorum.
func (d *discoverer) Starting(m *cluster.Machine, c *broker.Config) {
	if m.Index >= int(d.set.Config.Voters) {
		d.set.Kernel.After(probeInterval, &bootstrapProber{d.set, m, c.Controllers}, 0, m.Generation)
		c.Controllers = nil
		c.Quorum.JoinOnly = true
	}
}

// bootstrapProber probes the bootstrap servers for one process.
type bootstrapProber struct {
	set     *Set
	machine *cluster.Machine
	servers []wire.Peer
}

// HandleEvent simulates a successful probe of each running bootstrap server, by giving the node an empty
// quorum message with that server's address. It repeats until the node serves or its process ends.
func (p *bootstrapProber) HandleEvent(_ kernel.EventType, generation uint64) {
	if p.machine.Generation != generation || p.machine.Node == nil || p.machine.Serving() {
		return
	}
	for _, server := range p.servers {
		if p.set.Machine(server.ID).Node != nil {
			introduction := &wire.QuorumMessages{From: server.ID, Address: fmt.Sprint(server.Host, ":", server.Port)}
			p.machine.StepIfRunning(broker.Request{Request: wire.Request{Peer: server.ID, Body: introduction}})
		}
	}
	p.set.Kernel.After(probeInterval, p, 0, generation)
}
