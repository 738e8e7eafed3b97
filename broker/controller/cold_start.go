package controller

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
)

// After a crash of all nodes the image still has every broker as active. Brokers that were
// fenced one by one would leave ISRs that are large enough to commit, and so stop being
// eligible although they have every record. A controller whose own broker has restarted
// therefore waits until each other broker has sent a heartbeat or timed out, and then fences
// all the dead processes together, its own predecessor included.

// Postpones reports whether req is the registration of the controller's own broker and has
// to wait for that. The broker retries it.
func (s *Sessions) Postpones(m metadata.Image, req kmsg.Request) bool {
	r, ok := req.(*kmsg.BrokerRegistrationRequest)
	if !ok || metadata.NodeID(r.BrokerID) != s.cfg.Node {
		return false
	}
	old, ok := m.Broker(s.cfg.Node)
	s.coldStart = ok && !old.Fenced && old.Incarnation != r.IncarnationID && m.FeatureLevel() >= metadata.LevelRecovery &&
		s.silentUntil() != 0 && sharesAnISR(m, s.cfg.Node)
	return s.coldStart
}

// silentUntil returns when the last of the brokers is due that have sent this controller no
// heartbeat, or 0 if there is none.
func (s *Sessions) silentUntil() (at clock.Instant) {
	for _, o := range s.of { //pawl:unordered the greatest of them
		if !o.alive {
			at = max(at, s.due(o))
		}
	}
	return at
}

// earliestFence returns the time before which no broker is fenced.
func (s *Sessions) earliestFence() clock.Instant {
	if !s.coldStart {
		return 0
	}
	return s.silentUntil()
}

func sharesAnISR(m metadata.Image, node metadata.NodeID) bool {
	for p := range m.PartitionsOf(node) {
		if len(p.ISR) > 1 {
			return true
		}
	}
	return false
}
