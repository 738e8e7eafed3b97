package sharegroup

import (
	"slices"

	"github.com/pawlbroker/pawl/sim/internal/checker/share"
	"github.com/pawlbroker/pawl/sim/kernel"
	"github.com/pawlbroker/pawl/storage/record"
)

const (
	// futureEpoch is a member or session epoch that no run reaches.
	futureEpoch = 1 << 20
	// futureOffset is an offset that no run reaches.
	futureOffset = 1 << 40
	// unknownAckType is not an acknowledgement type.
	unknownAckType share.AckType = 9
)

// misbehave takes a turn in which the consumer fails, or does what a correct one would not.
func (c *consumer) misbehave() {
	switch c.Rand.IntN(12) {
	case 0:
		c.note("crash")
		c.Conns.Disconnect()
		c.restart()
	case 1:
		c.note("abandon the records")
		for node := range c.sessions {
			c.sessions[node].held = nil
		}
	case 2:
		c.note("close the connections")
		c.Conns.Disconnect()
	case 3:
		c.replaceSessions()
	case 4:
		c.heartbeat(pick(c.Rand, futureEpoch, joinEpoch, max(c.memberEpoch-2, joinEpoch)))
	case 5:
		c.consume(c.Partitions()) // also unassigned ones, since brokers do not enforce the assignment
	default:
		c.misuseSession()
	}
}

// note describes and counts a turn without a request.
func (c *consumer) note(what string) {
	c.Describe(what)
	c.Count(what)
}

// replaceSessions opens new sessions on other connections, and closes the old connections a few turns later.
func (c *consumer) replaceSessions() {
	c.note("replace the sessions")
	c.Conns, c.oldConns = c.oldConns, c.Conns
	c.closeOldAt = c.Kernel.Now().Add(kernel.Between(c.Rand, c.MaxPause, 4*c.MaxPause))
	for node := range c.sessions {
		c.sessions[node].epoch = share.OpenSession
	}
}

// misuseSession closes an open session, or sends it a doubtful or invalid acknowledgement along with valid ones.
func (c *consumer) misuseSession() {
	var open []int // the nodes that have an open session and have delivered a record
	for node, s := range c.sessions {
		// s.epoch is the epoch of the next request, so OpenSession means that the session has yet to be opened.
		if s.epoch != share.OpenSession && s.last != (heldRecord{}) {
			open = append(open, node)
		}
	}
	if len(open) == 0 {
		return
	}
	node := pick(c.Rand, open...)
	s := &c.sessions[node]
	acks := c.drawAcknowledgements(s)
	// extra begins as an acknowledgement of the last record that the node has delivered.
	extra := acknowledgement{heldRecord: s.last, kind: pick(c.Rand, share.Accept, share.Accept, share.Release, share.Reject)}
	epoch := s.epoch
	problem := "" // why the request must fail, if it must
	switch c.Rand.IntN(6) {
	case 0:
		c.Count("close a session")
		acks = slices.DeleteFunc(acks, func(a acknowledgement) bool { return a.kind == share.Renew })
		c.acknowledge(node, share.CloseSession, acks)
		return
	case 1:
		epoch, problem = futureEpoch, "a wrong session epoch"
	case 2:
		extra.offset, problem = futureOffset, "an offset beyond the log"
	case 3:
		extra.kind, problem = unknownAckType, "an unknown acknowledgement type"
	default:
		// A nearby record may be finished, available or another member's. The checker knows which.
		extra.offset = max(0, extra.offset+pick[record.Offset](c.Rand, -20, -3, -1, 0, 1, 2, 5))
	}
	acks = withAcknowledgement(acks, extra)
	c.Count("invalid acknowledgement")
	resp := c.acknowledge(node, epoch, acks)
	if problem != "" && succeeded(resp) {
		c.Conns.Violate("ShareAcknowledge accepts " + problem)
	}
}

// withAcknowledgement adds extra to the sorted acks. It replaces an acknowledgement of the same record.
func withAcknowledgement(acks []acknowledgement, extra acknowledgement) []acknowledgement {
	byRecord := func(a, b acknowledgement) int { return compareHeld(a.heldRecord, b.heldRecord) }
	i, isListed := slices.BinarySearchFunc(acks, extra, byRecord)
	if !isListed {
		return slices.Insert(acks, i, extra)
	}
	acks[i] = extra
	return acks
}
