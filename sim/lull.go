package sim

import (
	"github.com/pawlbroker/pawl/sim/simnet"
)

// lull says whether nothing that a client has sent is on its way or being worked on. It may be
// what nobody waits for any more.
func (w *World) lull() bool {
	for _, m := range w.machines {
		if m.node == nil || !m.ready() || m.busy() {
			return false
		}
	}
	return !w.net.Carries(simnet.ClientPort)
}

// busy says whether the node has requests to answer, disk work to do, or waits for another node
// over something else than what followers do all the time.
func (m *machine) busy() bool {
	for i := range m.lanes {
		if l := &m.lanes[i]; len(l.queue)+len(l.flights)+len(l.told) > 0 {
			return true
		}
	}
	return m.server.busy() || m.peers != nil && m.peers.busy()
}
