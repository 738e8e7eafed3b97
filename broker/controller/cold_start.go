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

// Postpones reports whether req is the registration of the controller's own broker and must wait until the
// other brokers have sent a heartbeat or timed out. The broker retries it. For such a registration,
// Postpones also stores its result in s.coldStart, which delays fencing; see earliestFence.
func (s *Sessions) Postpones(m metadata.Image, req kmsg.Request) bool {
	r, ok := req.(*kmsg.BrokerRegistrationRequest)
	if !ok || metadata.NodeID(r.BrokerID) != s.cfg.Node {
		return false
	}
	old, ok := m.Broker(s.cfg.Node)
	// Wait if the controller's previous process is still unfenced, some broker's fate is unknown, and
	// there is an ISR in which the order of fencing matters.
	s.coldStart = ok && !old.Fenced && old.Incarnation != r.IncarnationID && m.FeatureLevel() >= metadata.LevelRecovery &&
		s.silentUntil() != 0 && sharesAnISR(m, s.cfg.Node)
	return s.coldStart
}

// silentUntil returns the latest fencing time among the brokers that are not known to be
// alive, or 0 if there are none.
func (s *Sessions) silentUntil() (at clock.Instant) {
	for _, sess := range s.byNode { //pawl:unordered takes the maximum
		if !sess.alive {
			at = max(at, s.fenceAt(sess))
		}
	}
	return at
}

// earliestFence returns the time before which no broker is fenced. It is 0 except during a cold start,
// that is, while Postpones holds back the controller's own registration.
func (s *Sessions) earliestFence() clock.Instant {
	if !s.coldStart {
		return 0
	}
	return s.silentUntil()
}

// sharesAnISR reports whether one of the node's partitions has more than one replica in its ISR.
func sharesAnISR(m metadata.Image, node metadata.NodeID) bool {
	for p := range m.PartitionsOf(node) {
		if len(p.ISR) > 1 {
			return true
		}
	}
	return false
}
