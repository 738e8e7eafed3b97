package delay

// This file checks that under quorum commit a partition commits although as many followers as its leader has declared
// are slow or dead, and whatever a joining follower does.

import (
	"cmp"
	"slices"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/swarm"
)

// quorumDisturbedUntil is commitDisturbedUntil for the write quorum that has been undisturbed for longest. It includes
// the controller, since the leader also honours the declarations that it has proposed.
func (c *checker) quorumDisturbedUntil(leader *cluster.Machine, l *leadership, following nodeSet) clock.Instant {
	if !c.commitsOnQuorum(leader, l.state) {
		return clock.Never
	}
	// A follower may have been backing off unnoticed, while another made the quorum.
	readyAt := func(node metadata.NodeID) clock.Instant {
		pair := *l.state
		pair.ISR, pair.Replicas = []metadata.NodeID{pair.Leader, node}, []metadata.NodeID{pair.Leader, node}
		until := c.commitDisturbedUntil(leader, &leadership{state: &pair}, following)
		if until == 0 || until == clock.Never {
			return until
		}
		return until.Add(longestBackoff)
	}
	followers := slices.DeleteFunc(slices.Clone(l.state.ISR), func(node metadata.NodeID) bool { return node == l.state.Leader })
	slices.SortStableFunc(followers, func(a, b metadata.NodeID) int { return cmp.Compare(readyAt(a), readyAt(b)) })
	inOtherZone := func(node metadata.NodeID) bool { return c.Zone(c.Machine(node).Host()) != c.Zone(leader.Host()) }
	slowest := max(len(followers)-int(l.state.Quorum.MaxBehind)-1, slices.IndexFunc(followers, inOtherZone))
	return max(readyAt(followers[slowest]), c.controllerQuiet(leader), c.partitions[logOf(l.state)])
}

// commitsOnQuorum reports whether a partition has a write quorum in its ISR, and nothing under way that needs more.
func (c *checker) commitsOnQuorum(leader *cluster.Machine, p *metadata.Partition) bool {
	isSteady := c.Config.Commit == swarm.QuorumByDefault && c.Config.Search.ReconfigureMillis == 0
	if !isSteady || len(p.ISR) < 2 || p.Reassigning() || len(p.ELR) > 0 {
		return false
	}
	if q := p.Quorum; q.MaxBehind > 0 && (q.Epoch != p.LeaderEpoch || q.NextLeader != p.Leader) {
		return false
	}
	image := leader.Node.Image()
	writeQuorum := max(len(p.Replicas)/2+1, image.EffectiveMinISR(p))
	return len(p.ISR)-int(p.Quorum.MaxBehind) >= writeQuorum
}

// awaitsDeclaration reports whether a leader needs the controller before it can commit: the declaration is an earlier
// leader's, or more members have left the ISR than may be behind.
func awaitsDeclaration(p *metadata.Partition) bool {
	q := p.Quorum
	return q.MaxBehind > 0 && (q.Epoch != p.LeaderEpoch || len(p.ELR) > int(q.MaxBehind))
}
