package observer

import (
	"slices"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/sim/internal/checker/decision"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
)

// demotionChecker checks how the controller demotes a degraded node, which is one that predicts its own failure.
// Demotion moves the node's partition leaderships to other replicas, one per DemotionMillis. It is
// optional, so it must do no harm: only a degraded node may be demoted, and no move may shrink an ISR or
// happen below the minimum ISR.
type demotionChecker struct {
	base
	previous   metadata.Image  // the newest metadata that was checked
	degradedAt []clock.Instant // by machine, when it first became degraded with demotion enabled, or 0
	moves      []int64         // leaderships that demotion has moved, by machine
}

func newDemotionChecker(b base) *demotionChecker {
	return &demotionChecker{base: b, degradedAt: make([]clock.Instant, len(b.Machines)), moves: make([]int64, len(b.Machines))}
}

func (c *demotionChecker) Stepped(m *cluster.Machine, _ broker.Event) {
	predictor := m.Node.Predictor()
	enabled := predictor != nil && c.Config.Degradation.DemotionMillis > 0
	if enabled && c.degradedAt[m.Index] == 0 && predictor.Degraded() {
		c.degradedAt[m.Index] = c.Kernel.Now()
	}
}

func (c *demotionChecker) ImageChanged(m *cluster.Machine) {
	before, after := c.previous, m.Node.Image()
	if after.Offset() <= before.Offset() {
		return
	}
	c.previous = after
	node := after.Demoted()
	switch {
	case node == metadata.NoNode:
	case node != before.Demoted():
		c.Count("demotion: node demoted")
		if c.degradedAt[c.Machine(node).Index] == 0 {
			c.Check.Violate("only a degraded node is demoted, and only if enabled", "node %d", node)
		}
	case after.Offset() == before.Offset()+1: // check only images that differ by one decision
		c.checkDecision(before, after, node)
	}
}

// checkDecision checks the leader changes in one metadata change while node is demoted. It ignores those
// that something else has forced (see couldKeepLeader). Of the others, none may make node the leader. One
// that replaces node counts as a move by demotion, unless it elects the preferred replica.
func (c *demotionChecker) checkDecision(before, after metadata.Image, node metadata.NodeID) {
	moves := int64(0)
	for p := range after.PartitionsOf(node) {
		old, ok := before.Partition(p.Topic, p.Index)
		if !ok || old.Leader == decision.IntendedLeader(p) || decision.IntendedLeader(old) == decision.IntendedLeader(p) {
			continue
		}
		leader := decision.IntendedLeader(p) // under quorum commit, the decision is the start of a handover
		if b, ok := after.Broker(node); ok && !b.DiskFull && old.Leader == node && after.DirState(node, p.Topic, p.Index).Full {
			c.Count("demotion: leader left a full directory")
		}
		if !couldKeepLeader(after, old, p) {
			continue
		}
		if leader == node {
			c.Check.Violate("a demoted node displaces no leader", "%v became %v", old, p)
		}
		if old.Leader != node || leader == p.Replicas[0] { // that may be a preferred election
			continue
		}
		c.Count("demotion: leader moved")
		moves++
		if len(p.ISR) != len(old.ISR) || len(p.ISR) < after.EffectiveMinISR(p) {
			c.Check.Violate("demotion respects the minimum ISR", "%v became %v", old, p)
		}
	}

	i := c.Machine(node).Index
	c.moves[i] += moves
	elapsed := c.Kernel.Now().Sub(c.degradedAt[i])
	// One change may move only one leadership, and all moves together must have taken DemotionMillis each.
	// The elapsed time gets a quarter more for clock drift.
	if moves > 1 || cluster.Millis(c.moves[i]*c.Config.Degradation.DemotionMillis) > elapsed*5/4 {
		c.Check.Violate("demotion is rate-limited", "node %d lost %d leaders at once and %d in %v", node, moves, c.moves[i], elapsed)
	}
}

// couldKeepLeader reports whether no failure, full directory, unusable store, shutdown or reassignment forced an election.
func couldKeepLeader(image metadata.Image, old, p *metadata.Partition) bool {
	b, ok := image.Broker(old.Leader)
	full := image.DirState(old.Leader, p.Topic, p.Index).Full
	reassigning := len(old.Adding)+len(old.Removing)+len(p.Adding)+len(p.Removing) > 0
	return ok && b.Active() && !full && !image.LacksStore(p, old.Leader) && slices.Contains(p.ISR, old.Leader) && !reassigning
}
