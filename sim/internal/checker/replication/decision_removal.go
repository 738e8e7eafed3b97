package replication

// This file checks the decisions to truncate or delete a log.

import (
	"slices"

	"github.com/pawlbroker/pawl/storage/record"
)

const (
	checkNameDivergence = "a follower truncates only where its log diverges"
	checkNameDeletion   = "a log is deleted only with evidence"
)

// checkDivergence checks that a follower drops no batch that its leader has had since the election, committed or not.
func (c *DecisionChecker) checkDivergence(follower *replicaState, end record.Offset) {
	// A job that a move has held back may be from an earlier epoch.
	leader := c.leaderOf(follower)
	if leader == nil || follower.move.releasesJobs || len(follower.pending.truncations) > 0 {
		return
	}
	i, ok := findEntry(follower.log.entries, end)
	if !ok {
		return
	}
	dropped := &follower.log.entries[i]
	leaderHasBatch := dropped.id.next <= leader.process.evidence.epochStart && end >= leader.log.start && leader.log.hasRecord(end, dropped.epoch)
	if leaderHasBatch && !c.excusesWrongEpoch(follower) {
		c.Violate(checkNameDivergence, "%s on node %d: truncates to %d, but leader %d has that batch of epoch %d",
			follower.name(), follower.node.id, end, leader.node.id, dropped.epoch)
	}
}

// checkDeletion checks that the node's own metadata, or an operator's request, explains the deletion of a log with records.
// broker/DELETION.md lists the evidence.
func (c *DecisionChecker) checkDeletion(replica *replicaState) {
	node, entries := replica.node, replica.log.entries
	process, image := &c.processes[node.index()], c.Host.Image(node.index())
	isRetry := replica.pending.deletionFailed
	if len(entries) == 0 || isRetry || image.Deleted(replica.id.Topic) {
		return
	}
	var problem string
	switch p, ok := image.Partition(replica.id.Topic, replica.id.Partition); {
	case !ok:
		if !process.mayPurgeLogs {
			problem = "the metadata does not know the partition"
		}
	case !isAssigned(p, node):
		if entries[len(entries)-1].epoch > p.LeaderEpoch {
			problem = "the metadata is older than the log"
		}
	default:
		dir, dirExists := c.Host.AssignedDir(node.index(), image, replica.id)
		if dirExists && dir == replica.dir && !slices.Contains(process.unassigned, replica.id) {
			problem = "the replica is assigned to this directory"
		}
	}
	if problem != "" {
		c.Violate(checkNameDeletion, problem+": %s on node %d", replica.name(), node.id)
	}
}
