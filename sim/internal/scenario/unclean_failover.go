package scenario

import (
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/quorum"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/internal/workload"
	"github.com/pawlbroker/pawl/sim/swarm"
)

// uncleanFailover tests an unclean election in the lossy topic, which may lose committed records. It lets one replica
// fall behind, and then takes all the other replicas down. The partition must become writable without them. The
// topic's producer, e.Lossy, must still be running.
func uncleanFailover(e *env) {
	const index = 0 // the partition that is tested
	// The test needs intact data, and no operator clients, which would change replicas, voters or min ISR meanwhile.
	if !e.LossyTopics[workload.LossyTopic] || e.Ended() || e.DataLost() || e.HasOperators() || !e.runs(swarm.UncleanFailover, true) {
		return
	}
	ready := e.RunUntil(cluster.HealLimit, func() bool {
		p, ok := e.LossyPartition(index)
		return ok && p.Leader != metadata.NoNode && e.AllServing()
	})
	if !ready {
		// A partition whose last copy is on a corrupted disk may rightly have no leader.
		if !e.Ended() && !e.LastCopyCorrupt() {
			e.LivenessFailure = "a node did not rejoin, or a partition that allows unclean elections has no leader"
		}
		return
	}
	p, _ := e.LossyPartition(index)
	if e.AnyReplicaOffline(p) { // it cannot serve alone, however it is elected
		return
	}
	lagging := without(p.Replicas, p.Leader)[0]
	others := without(p.Replicas, lagging)
	// The metadata quorum must survive both outages.
	if !e.QuorumSurvives(lagging) || !e.QuorumSurvives(others...) {
		return
	}

	e.Count("last replicas in sync gone")
	e.Lossy.RestrictToPartition(index) // the topic's client now writes only to this partition
	restoreLagging := takeDown(e, e.Machine(lagging), killed)
	if awaitWrites(e, index, "while one replica is down", lagging) {
		restoreLagging()
		awaitQuorumRecovery(e, e.Machine(lagging))
		for _, node := range others {
			takeDown(e, e.Machine(node), killed)
		}
		awaitWrites(e, index, "while the last in-sync replicas are down", others...)
	}
	for _, node := range p.Replicas {
		e.Machine(node).ReleaseHold() // starts the node if takeDown still keeps it down
	}
	e.Lossy.RestrictToPartition(-1) // all partitions again
}

// awaitWrites waits until the nodes have left the ISR and later batches are acknowledged.
func awaitWrites(e *env, index int32, when string, down ...metadata.NodeID) bool {
	before := int64(-1) // acknowledged batches when the nodes had left the ISR; -1 until then
	return e.Await("no produce request succeeds "+when, func() bool {
		p, ok := e.LossyPartition(index)
		if !ok || slices.ContainsFunc(p.ISR, func(n metadata.NodeID) bool { return slices.Contains(down, n) }) {
			return false
		}
		if before < 0 {
			before = e.Lossy.Acked[index]
		}
		// The first acknowledgement may be for a batch that was committed earlier, so wait for two.
		return e.Lossy.Acked[index] > before+1
	})
}

// awaitQuorumRecovery waits until a restarted node has rejoined the metadata quorum, so that other
// voters can be taken down. That happens before its first replica fetch, so its logs still lag.
func awaitQuorumRecovery(e *env, m *cluster.Machine) {
	e.RunUntil(cluster.HealLimit, func() bool {
		if m.Node == nil {
			return false
		}
		q := m.Node.Quorum()
		return q != nil && q.Leader().Node != quorum.NoNode && !q.Recovering()
	})
}
