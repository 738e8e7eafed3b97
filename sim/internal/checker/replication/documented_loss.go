package replication

import (
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/exempt"
	"github.com/pawlbroker/pawl/storage"
)

// AllowDocumentedLoss is for a run that damages a disk whatever the state of the other nodes. It permits the losses that
// docs/applications/guarantees.md lists for that case, and grants exempt.LastCopyLost for each. isSilent reports whether the
// controller cannot hear a node.
func (c *clusterModel) AllowDocumentedLoss(isSilent func(metadata.NodeID) bool) {
	c.documentedLossAllowed, c.isSilent = true, isSilent
}

func (c *clusterModel) isAltered(node metadata.NodeID) bool { return c.nodes[node-1].altered }

// permitsLoss reports whether a seemingly clean election loses committed records, and may. One of the replicas must have
// been altered. Either the settings trust a single replica, or the recovery wait has expired and no running replica has
// more of the committed records than the leader.
func (c *commitChecker) permitsLoss(name history.Partition, old, p *metadata.Partition) bool {
	if !c.documentedLossAllowed || p.Leader == metadata.NoNode || !slices.ContainsFunc(p.Replicas, c.isAltered) {
		return false
	}
	isLost, holders := c.firstLoss(p)
	isHeld := slices.ContainsFunc(holders, func(node metadata.NodeID) bool { return !c.isSilent(node) }) // a new controller has yet to fence a silent one
	trustsOneReplica := c.uncleanAllowed[name] || len(old.ELR) == 1 && c.meta.Newest().EffectiveMinISR(p) == 1
	return isLost && (trustsOneReplica || p.UnverifiedEpoch > old.UnverifiedEpoch && !isHeld)
}

// losesUnsynced reports whether the recovery wait has expired beside replicas that may have lost unsynced records, and the
// leader lacks a committed record that no running replica has. The controller does not mark such an election as
// unclean, so that an absent replica keeps its records.
func (c *commitChecker) losesUnsynced(name history.Partition, old, p *metadata.Partition) bool {
	electsCrashedMember := c.unsyncedAllowed[name] && len(old.LastKnownELR) > 0 && !slices.Contains(old.ELR, p.Leader)
	if !old.Quorum.LostUnsynced && !electsCrashedMember || p.UnverifiedEpoch <= old.UnverifiedEpoch || p.Leader == metadata.NoNode {
		return false
	}
	isLost, holders := c.firstLoss(p)
	hasUnseenLoss := func(node metadata.NodeID) bool {
		return c.nodes[node-1].replica(storage.LogID{Topic: p.Topic, Partition: p.Index}).loss.tailUnknown
	}
	return isLost && len(slices.DeleteFunc(holders, hasUnseenLoss)) == 0
}

// firstLoss reports whether the leader lacks a committed batch, and which running replicas have the first such batch.
func (c *commitChecker) firstLoss(p *metadata.Partition) (isLost bool, holders []metadata.NodeID) {
	id, image := storage.LogID{Topic: p.Topic, Partition: p.Index}, c.meta.Newest()
	era := c.partitionModel(id).newestEra()
	has := func(node metadata.NodeID, e batchEntry) bool {
		return c.nodes[node-1].replica(id).hasCommitted(era, e.id.next)
	}
	firstLost := slices.IndexFunc(era.committed, func(e batchEntry) bool { return !has(p.Leader, e) })
	if firstLost < 0 {
		return false, nil
	}
	for _, node := range p.Replicas {
		if b, ok := image.Broker(node); ok && b.Active() && !c.nodes[node-1].recovering && has(node, era.committed[firstLost]) {
			holders = append(holders, node)
		}
	}
	return true, holders
}

// noteLostELR permits a partition with min.insync.replicas=1 to stay offline if its last eligible replica has lost its disk.
func (c *commitChecker) noteLostELR(image metadata.Image, old, p *metadata.Partition) {
	if !c.documentedLossAllowed || old == nil || len(p.ISR)+len(p.ELR) > 0 || image.EffectiveMinISR(p) > 1 {
		return
	}
	topic, _ := image.TopicByID(p.Topic)
	name := history.Partition{Topic: topic.Name, Index: p.Index}
	isDamaged := func(node metadata.NodeID) bool { return c.Exempt.Excuses(exempt.Node(node), exempt.Corruption()...) }
	if !c.uncleanAllowed[name] && slices.ContainsFunc(slices.Concat(old.ISR, old.ELR), isDamaged) {
		c.Exempt.Grant(exempt.LastCopyLost, exempt.Partition(name))
	}
}
