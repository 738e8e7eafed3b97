package replication

import (
	"fmt"
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// DescribeDivergence describes a way in which the nodes have not converged, or returns "". Converged
// nodes have the same metadata, and every partition has a leader and a full ISR whose logs
// end at the committed offset.
func (c *clusterModel) DescribeDivergence() string {
	for _, node := range c.nodes {
		if c.meta.Offset(node.index()) != c.meta.Newest().Offset() {
			return fmt.Sprintf("node %d has metadata to %d, another to %d", node.id, c.meta.Offset(node.index()), c.meta.Newest().Offset())
		}
	}
	return c.DivergentPartition(func(history.Partition) bool { return false })
}

// DivergentPartition describes a partition that has not converged and is not excused, or returns "".
func (c *clusterModel) DivergentPartition(isExcused func(history.Partition) bool) string {
	for topic := range c.meta.Newest().AllTopics() {
		for p := range c.meta.Newest().Partitions(topic.ID) {
			name := history.Partition{Topic: topic.OriginalName(), Index: p.Index}
			divergence := c.partitionDivergence(name, storage.LogID{Topic: topic.ID, Partition: p.Index}, p)
			if divergence != "" && !c.lostWhileEmpty(p) && !isExcused(name) {
				return divergence
			}
		}
	}
	return ""
}

// hasSkipped reports whether a replica of a tiered partition never copied an offset. If it leads, a follower keeps such
// records for its own local retention.
func hasSkipped(remote *metadata.RemoteLog, node metadata.NodeID, offset record.Offset) bool {
	return remote != nil && slices.Contains(remote.Skipped.Nodes, node) && remote.Start <= offset && offset < remote.Skipped.Below
}

func (c *clusterModel) partitionDivergence(name history.Partition, id storage.LogID, p *metadata.Partition) string {
	if p.Leader == metadata.NoNode || len(p.ISR) != len(p.Replicas) || len(p.Adding) > 0 {
		return fmt.Sprintf("%s: %v", name, p)
	}
	model := c.partitionModel(id)
	currentEra := model.eras[model.eraOf(p.LeaderEpoch)]
	committed, leaderStart := currentEra.highWatermark, c.nodes[p.Leader-1].replica(id).log.start
	for _, replicaID := range p.Replicas {
		replica := c.nodes[replicaID-1].replica(id)
		if replica.log.start < leaderStart && !hasSkipped(c.meta.Newest().RemoteLog(p.Topic, p.Index), p.Leader, replica.log.start) {
			return fmt.Sprintf("%s begins at %d on node %d, at %d on the leader %d", name, replica.log.start, replicaID, leaderStart, p.Leader)
		}
		if replica.log.end() != committed || !replica.hasCommitted(currentEra, committed) || replica.last.highWatermark != committed {
			return fmt.Sprintf("%s on node %d: log end %d, high watermark %d, committed offset %d",
				name, replicaID, replica.log.end(), replica.last.highWatermark, committed)
		}
	}
	return ""
}

// lostWhileEmpty reports whether a partition lost its whole ISR and ELR before anything was
// committed: it was created while its other replicas were fenced, and then a disk was
// replaced. An operator must delete the topic or force an unclean election.
func (c *clusterModel) lostWhileEmpty(p *metadata.Partition) bool {
	isOnline := func(id metadata.NodeID) bool { return !c.meta.Newest().Offline(id, p) }
	if *c.stats.losses == 0 || len(p.ISR) > 0 || slices.ContainsFunc(p.ELR, isOnline) {
		return false
	}
	return c.partitionModel(storage.LogID{Topic: p.Topic, Partition: p.Index}).newestEra().highWatermark == 0
}
