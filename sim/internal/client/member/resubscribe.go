package member

import (
	"fmt"
	"strings"
)

// This file makes a member join again, possibly with another subscription, while it is still in the group. It also
// checks that the next assignment is for the new subscription.

// absentTopic does not exist, so subscribing to it changes no assignment.
const absentTopic = "absent"

// startOver makes a stable member join again although it was not removed. A classic member changes its
// subscription first, and a static one restarts to do so. A KIP-848 member keeps its id and joins with epoch 0, as
// after an error.
func (m *Member) startOver() {
	m.count("member starts over")
	if !m.cfg.ConsumerProtocol {
		if len(m.subscription.names) == 1 {
			m.subscription = Subscribe("", m.cfg.Topic, absentTopic)
		} else {
			m.subscription = Subscribe("", m.cfg.Topic)
		}
	}
	switch {
	case m.cfg.InstanceID != "":
		m.Restart()
		return
	case m.cfg.ConsumerProtocol:
		m.resetMembership()
	default:
		m.state = memberJoining
	}
	m.scheduleTurn(0)
}

// formatTopics encodes a subscription's topics. The group leader appends the result to each member's assignment, to
// show which subscription it has used. As user data it would prevent the group's upgrade.
func formatTopics(topics []string) []byte { return []byte(strings.Join(topics, ",")) }

// checkAssignedTopics checks that the assignor knew the member's current subscription. An assignment that the
// coordinator made has no trailer.
func (m *Member) checkAssignedTopics(trailer []byte) {
	if want := formatTopics(m.subscription.names); len(trailer) > 0 && string(trailer) != string(want) {
		m.cluster.Violate(fmt.Sprintf("SyncGroup returns an assignment for another subscription: %s, want %s", trailer, want))
	}
}
