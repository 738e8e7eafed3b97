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

// reachabilityTracker tells the replication checker when the cluster has been free of faults for so
// long that fencing a broker or shrinking an ISR would be a bug. It makes no check of its own, and only supplies
// that checker's callbacks Heard and Peace.
type reachabilityTracker struct {
	base
	term      quorum.Term // of the latest controller
	termStart clock.Instant
	// lastNotServing is when a node last handled an event while it was not serving clients. That counts as a
	// disturbance, because without a controller a node may still be starting long after the last fault.
	lastNotServing clock.Instant
}

func newReachabilityTracker(b base) *reachabilityTracker {
	c := &reachabilityTracker{base: b}
	c.Check.Heard = c.heartbeatsArrived
	c.Check.Peace = c.undisturbed
	return c
}

func (c *reachabilityTracker) Stepped(m *cluster.Machine, _ broker.Event) {
	if !m.Serving() {
		c.lastNotServing = c.Kernel.Now()
	}
	if q := m.Node.Quorum(); q != nil && q.Leading() && q.Leader().Term > c.term {
		c.term = q.Leader().Term
		c.termStart = c.Kernel.Now()
	}
}

// heartbeatsArrived reports whether a node's heartbeats must have reached the controller: the
// node has had no fault, under one controller, for longer than the session timeout. A paused
// controller receives nothing, so if another node was paused recently, only the time before that
// counts.
func (c *reachabilityTracker) heartbeatsArrived(node metadata.NodeID) bool {
	const (
		backlogTime = 2 * time.Second // to read what arrived during a pause
		commitTime  = 3 * time.Second // to commit a decision
	)
	m := c.Machine(node)
	now := c.Kernel.Now()
	until := now
	for _, other := range c.Machines {
		if other != m && other.PausedUntil.Add(backlogTime) > now {
			until = min(until, other.PausedAt)
		}
	}
	faultFree := until.Sub(max(m.DisturbedUntil, c.termStart))
	sessionTimeout := cluster.Millis(c.Config.SessionMillis) * 11 / 10 // a tenth more for clock drift
	return isHealthy(m) && faultFree > sessionTimeout+commitTime
}

// undisturbed reports whether every follower has had time to catch up.
func (c *reachabilityTracker) undisturbed() bool {
	return !slices.ContainsFunc(c.Machines, func(m *cluster.Machine) bool {
		return !isHealthy(m) || c.Kernel.Now().Sub(max(m.DisturbedUntil, c.lastNotServing)) < cluster.SettleTime
	})
}

func isHealthy(m *cluster.Machine) bool { return m.Serving() && !m.Stopping && !m.Paused() }
