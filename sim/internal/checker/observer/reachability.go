package observer

import (
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/quorum"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
)

// reachability tells the replication checker when the cluster has been free of faults for so
// long that fencing a broker or shrinking an ISR would be a bug. It makes no check of its own.
type reachability struct {
	base
	term      quorum.Term // of the latest controller
	termStart clock.Instant
}

func newReachability(b base) *reachability {
	c := &reachability{base: b}
	c.Check.Heard, c.Check.Peace = c.heartbeatsArrived, c.undisturbed
	return c
}

func (c *reachability) Stepped(m *cluster.Machine, _ broker.Event) {
	if q := m.Node.Quorum(); q != nil && q.Leading() && q.Leader().Term > c.term {
		c.term, c.termStart = q.Leader().Term, c.Kernel.Now()
	}
}

// heartbeatsArrived reports whether a node's heartbeats must have reached the controller: the
// node has had no fault, under one controller, for longer than the session timeout. A paused
// controller receives nothing, so if another node was paused recently, only the time before that
// counts.
func (c *reachability) heartbeatsArrived(node metadata.NodeID) bool {
	const (
		backlog = 2 * time.Second // to read what arrived during a pause
		commit  = 3 * time.Second // to commit a decision
	)
	m, now := c.Machine(node), c.Kernel.Now()
	until := now
	for _, other := range c.Machines {
		if other != m && other.PausedUntil.Add(backlog) > now {
			until = min(until, other.PausedAt)
		}
	}
	// The session timeout gets a tenth more for clock drift.
	return healthy(m) && until.Sub(max(m.DisturbedUntil, c.termStart)) > cluster.Millis(c.Config.SessionMillis)*11/10+commit
}

// undisturbed reports whether every follower has had time to catch up.
func (c *reachability) undisturbed() bool {
	return !slices.ContainsFunc(c.Machines, func(m *cluster.Machine) bool {
		return !healthy(m) || c.Kernel.Now().Sub(m.DisturbedUntil) < cluster.SettleTime
	})
}

func healthy(m *cluster.Machine) bool { return m.Serving() && !m.Stopping && !m.Paused() }
