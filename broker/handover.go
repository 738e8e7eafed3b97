package broker

// A broker that its followers cannot fetch from hands over its leaderships by getting fenced. If it is the controller,
// it resigns first. When all voters hand over, they therefore pass the Raft leadership around. The fault then affects all
// links and no new leader would help, so each broker that sees those elections abandons its handover.

import (
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/quorum"
)

const (
	// stableTermAfter is how long a Raft term must last to end a series of elections.
	stableTermAfter = 3 * time.Second
	// maxUnstableTerms leaves the leadership enough attempts to reach a voter that is not handing over.
	maxUnstableTerms = 12
)

type handover struct {
	term       quorum.Term // the latest, which this node has known since termSince
	termSince  clock.Instant
	stableTerm quorum.Term // the latest that has lasted for stableTermAfter, or has ended a handover
}

// reviewHandover reports whether the broker should try to get fenced.
func (c *cluster) reviewHandover(now clock.Instant) bool {
	h := &c.handover
	if term := c.quorum().Leader().Term; term != h.term {
		h.term, h.termSince = term, now
	} else if now.Sub(h.termSince) >= stableTermAfter {
		h.stableTerm = term
	}
	if c.node.Table.ShouldSelfFence() && h.stableTerm > 0 && h.term > h.stableTerm+maxUnstableTerms {
		c.node.Table.CancelSelfFence()
		h.stableTerm = h.term
	}
	return c.node.Table.ShouldSelfFence()
}
