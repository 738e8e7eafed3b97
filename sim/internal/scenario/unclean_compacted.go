package scenario

import (
	"time"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/internal/workload"
	"github.com/pawlbroker/pawl/sim/swarm"
	"github.com/pawlbroker/pawl/storage"
)

// uncleanCompactedFailover forces the unclean election of a replica that lacks records which the old
// leader has already compacted. When the old leader returns, it must truncate into the compacted part of
// its log, and the model checks the result. The clients must still be producing.
func uncleanCompactedFailover(e *env) {
	const compactionLimit = 3 * time.Second
	topic, ok := e.Check.Newest().Topic(workload.UncleanCompactedTopic)
	if !ok || e.LivenessWaived() || e.AnyCorrupted() || e.HasOperators() || !e.runs(swarm.UncleanCompacted, true) {
		return
	}
	id := storage.LogID{Topic: topic.ID} // the topic has one partition, with two replicas
	state := func() *metadata.Partition {
		p, _ := e.Check.Newest().Partition(id.Topic, id.Partition)
		return p
	}
	if !e.RunUntil(cluster.HealLimit, func() bool { return e.AllServing() && state().Leader != metadata.NoNode }) {
		return // AwaitConvergence reports it
	}
	leader := e.Machine(state().Leader)
	lagging := e.Machine(without(state().Replicas, state().Leader)[0])
	if !e.QuorumSurvives(leader.NodeID()) || !e.QuorumSurvives(lagging.NodeID()) {
		return
	}

	end := leader.View(id).End()
	restoreLagging := takeDown(e, lagging, killed)
	// Wait until the leader has compacted beyond the end of the lagging replica. Give up if it does not: the
	// topic's drawn settings may not call for compaction so soon.
	compacted := func() bool { return leader.Serving() && leader.View(id).Compaction().Clean > end }
	if !e.RunUntil(compactionLimit, e.RateLimited(compacted)) {
		restoreLagging()
		return
	}

	e.Count("cleanup: unclean election after compaction")
	// Bring the lagging node back, and kill the leader before the replica can catch up.
	restoreLagging()
	awaitQuorumRecovery(e, lagging)
	restoreLeader := takeDown(e, leader, killed)
	elected := e.RunUntil(cluster.HealLimit, func() bool { return state().Leader == lagging.NodeID() })
	if !elected && !e.LivenessWaived() {
		e.LivenessFailure = "a compacted partition that allows unclean elections has no leader"
	}
	restoreLeader()
	e.RunFor(time.Second) // new records take the truncated offsets
}
