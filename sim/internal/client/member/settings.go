package member

import (
	"math/rand/v2"
	"time"
)

// This file draws the settings in which the members of a group, and the processes of one member, differ.

// drawPreferences gives static members and half of the others a rack and a preferred assignor. The rack is an arbitrary
// string: the instance id or the client's name, and the suffix. A static member always has both, because the
// coordinator would otherwise keep its predecessor's.
func (m *Member) drawPreferences(rng *rand.Rand, rackSuffix string) {
	m.rack, m.assignor = nil, ""
	if m.cfg.InstanceID != "" {
		m.rack, m.assignor = new(m.cfg.InstanceID+rackSuffix), drawAssignor(rng)
	} else if rng.IntN(2) == 0 {
		m.rack, m.assignor = new(m.cluster.Name+rackSuffix), drawAssignor(rng)
	}
}

func drawAssignor(rng *rand.Rand) string { return [...]string{"uniform", "range"}[rng.IntN(2)] }

// drawUsesFetchSessions is true for two members in three.
func drawUsesFetchSessions(rng *rand.Rand) bool { return rng.IntN(3) > 0 }

// redrawSettings gives the next process other settings, as a new deployment does. Its timeouts exceed the run's by at
// most half a session timeout, so that the group can stabilize as before, and within the same bounds.
func (m *Member) redrawSettings() {
	rng := m.k.Stream("member settings", uint64(m.number), uint64(m.incarnation))
	drawExtra := func() time.Duration {
		return (m.initial.SessionTimeout * time.Duration(rng.IntN(3)) / 4).Truncate(time.Millisecond)
	}
	if m.cfg.MixedProtocols {
		m.cfg.ConsumerProtocol = rng.IntN(2) == 0
	}
	m.cfg.RebalanceTimeout = m.initial.RebalanceTimeout + drawExtra()
	m.cfg.SessionTimeout = m.initial.SessionTimeout
	if !m.cfg.ConsumerProtocol { // under KIP-848 the coordinator chooses it
		m.cfg.SessionTimeout += drawExtra()
	}
	m.drawPreferences(rng, [...]string{"-a", "-b"}[rng.IntN(2)])
	m.usesFetchSessions = drawUsesFetchSessions(rng)
	m.count("member restarts with other settings")
}
