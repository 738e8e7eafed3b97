package cluster

import (
	"fmt"
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/quorum"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/exempt"
	"github.com/pawlbroker/pawl/sim/simnet"
)

// AwaitConvergence runs the simulation until all nodes agree on the metadata, the quorum and every log. If
// that takes longer than HealLimit, it sets LivenessFailure, unless the run has ended. Once faults may have destroyed the
// last copy of some data, only the other partitions must converge.
func (c *Cluster) AwaitConvergence() {
	if c.Failed() {
		return
	}
	if c.DataLost() {
		c.awaitIntactPartitions()
		return
	}
	difference := ""
	converged := c.RunUntil(HealLimit, func() bool {
		difference = c.firstDifference()
		return difference == ""
	})
	switch {
	case converged || c.Ended():
	case c.LastCopyCorrupt():
		c.awaitIntactPartitions()
	default:
		c.LivenessFailure = "the nodes do not converge: " + difference
	}
}

// awaitIntactPartitions requires the convergence of each partition that no fault has taken data from, provided that the
// nodes and their quorum have survived.
func (c *Cluster) awaitIntactPartitions() {
	c.Exempt.Skip(livenessWaived)
	if c.onlyCopyWiped() { // it is not known of which partitions
		return
	}
	isExcused := func(p history.Partition) bool {
		return c.Exempt.Excuses(exempt.Partition(p), exempt.LastCopyLost, exempt.CorruptFile, exempt.AlteredFiles, exempt.ReadError)
	}
	difference := ""
	done := c.RunUntil(HealLimit, func() bool {
		difference = c.Check.DivergentPartition(isExcused)
		return difference == "" || c.AnyDead()
	})
	if !done && !c.Ended() && c.AllServing() && c.Controller() != nil && !c.onlyCopyWiped() {
		c.LivenessFailure = "an intact partition does not converge: " + difference
	}
}

func (c *Cluster) firstDifference() string {
	if !c.AllServing() {
		return "a node is fenced or not ready"
	}
	if difference := c.Check.DescribeDivergence(); difference != "" {
		return difference
	}
	return c.quorumDifference()
}

// maxEntriesPerStep bounds what one step adds to the metadata log.
const maxEntriesPerStep = 50

// quorumDifference describes how the quorum differs from its steady state, or returns "". In the steady
// state every node has a lease and a bounded metadata log, all agree on the members, and each node is a
// member exactly once, with its current incarnation.
func (c *Cluster) quorumDifference() string {
	members := c.Machines[0].Node.Quorum().Members()
	votersMayChange := c.Config.Operators != 0 || c.Config.VoterChurners() > 0
	if !votersMayChange && int64(len(c.Machines[0].Voters())) != c.Config.Voters {
		return fmt.Sprintf("the quorum is %v, want %d voters", members, c.Config.Voters)
	}
	for _, m := range c.Machines {
		q := m.Node.Quorum()
		if !m.Node.Leased() && (!c.leasesMayLapse() || !m.Node.Connected()) {
			return m.Name + " has no lease"
		}
		if entries := int64(q.Applied() - q.Compacted()); entries > 3*c.Config.SnapshotEntries+maxEntriesPerStep {
			return fmt.Sprintf("%s keeps %d entries of the metadata log", m.Name, entries)
		}
		if own := q.Members(); !slices.Equal(own, members) {
			return fmt.Sprintf("the quorum is %v on n1 and %v on %s", members, own, m.Name)
		}
		// An incarnation identifies a node's data directory. After a disk replacement the quorum lists the
		// node twice for a while.
		isSelf := func(member quorum.Member) bool { return metadata.NodeID(member.Node) == m.NodeID() }
		i := slices.IndexFunc(members, isSelf)
		if i < 0 || members[i].Incarnation != q.Incarnation() || slices.ContainsFunc(members[i+1:], isSelf) {
			return fmt.Sprintf("the quorum is %v, but %s is incarnation %d", members, m.Name, q.Incarnation())
		}
	}
	return ""
}

// Quiescent reports whether no client request is in flight or being processed, including
// those that their clients have given up.
func (c *Cluster) Quiescent() bool {
	isActive := func(m *Machine) bool { return !m.Serving() || m.busy() }
	return !slices.ContainsFunc(c.Machines, isActive) && !c.Net.HasPacketsInFlight(simnet.ClientPort)
}

// busy reports whether the node has disk work, client requests, or outstanding peer calls.
func (m *Machine) busy() bool {
	return m.io.busy() || m.server.busy() || m.peers != nil && m.peers.busy()
}
