package replication

import (
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/exempt"
	"github.com/pawlbroker/pawl/storage"
)

// This file models elections that may lose committed records. checkElection creates an era for each. The era begins
// when a node first acts as its leader, because only then is it known which records that leader has (beginEra). A
// replica stays in its old era until it leads in the new one or agrees with its leader (enterEra).

// checkElection starts an era if a change elects a leader that may lack committed records. old may be nil.
func (c *commitChecker) checkElection(id storage.LogID, old, p *metadata.Partition) {
	if old == nil || p.LeaderEpoch == old.LeaderEpoch {
		return
	}
	name := history.Partition{Index: p.Index}
	if topic, ok := c.meta.Newest().TopicByID(p.Topic); ok {
		name.Topic = topic.OriginalName()
	}
	if !isUncleanElection(old, p) && !c.losesUnsynced(name, old, p) {
		losesRecords := c.permitsLoss(name, old, p)
		if losesRecords {
			c.uncleanAllowed[name] = true // the partition now has two histories
			c.Exempt.Grant(exempt.LastCopyLost, exempt.Partition(name))
		}
		if losesRecords || c.leaderIsAlteredOnlyCopy(name, p) {
			c.addEra(id, &era{firstEpoch: p.LeaderEpoch, electedLeader: p.Leader, leaderWasAltered: true})
		}
		return
	}
	lostTail := func(member metadata.NodeID) bool { return c.nodes[member-1].replica(id).loss.tailLost }
	c.addEra(id, &era{
		firstEpoch: p.LeaderEpoch, electedLeader: p.Leader, alternatives: c.cleanCandidates(old, p), replicas: slices.Concat(old.Replicas, p.Replicas),
		quorumLostTail: comparesLogs(old, p) && slices.ContainsFunc(slices.Concat(old.ISR, old.ELR, old.LastKnownELR), lostTail),
	})
	*c.stats.unclean++
	if !c.uncleanAllowed[name] && !c.unsyncedAllowed[name] {
		c.Violate("no unrequested unclean election", "%s: from %v to %v", name, old, p)
	}
}

// isUncleanElection reports whether a change elects a leader that is not known to have all committed
// records. The controller marks such a leader as Recovering (KIP-704), but old and next may be several
// changes apart.
func isUncleanElection(old, next *metadata.Partition) bool {
	if next.Leader == metadata.NoNode {
		return false
	}
	// The election is unclean if Recovering has just been set. It also counts as unclean if the flag was
	// set already but changes were skipped, because the flag may have been cleared and set again in those.
	if next.Recovering && (!old.Recovering || next.Epoch > old.Epoch+1) {
		return true
	}
	// A leader from outside the ISR and the ELR is not enough evidence, because the previous leader may
	// have added it to the ISR in the same change. It must also be Recovering or alone in the ISR.
	wasElectable := slices.Contains(old.ISR, next.Leader) || slices.Contains(old.ELR, next.Leader)
	wasCompared := next.UnverifiedEpoch > old.UnverifiedEpoch // checkNewLeader then requires all committed records
	return !wasElectable && !wasCompared && (next.Recovering || len(next.ISR) == 1)
}

// leaderIsAlteredOnlyCopy reports whether a partition that may have a single copy is led by a replica whose
// files were altered, and which may therefore lack committed records.
func (c *commitChecker) leaderIsAlteredOnlyCopy(name history.Partition, p *metadata.Partition) bool {
	if !c.singleCopyAllowed[name] || p.Leader == metadata.NoNode {
		return false
	}
	leader := c.nodes[p.Leader-1]
	return leader.replica(storage.LogID{Topic: p.Topic, Partition: p.Index}).loss.mayLackCommitted
}

// cleanCandidates returns the ISR and ELR members that could have been elected instead of next.Leader. It
// excludes those that restarted after a crash or were unregistered, since they may have lost records, and in a
// comparison of logs those that trail or were absent for pawl.recovery.wait.ms. It returns nil if it cannot tell:
// old is not the state directly before next.
func (c *commitChecker) cleanCandidates(old, next *metadata.Partition) (nodes []metadata.NodeID) {
	if next.Epoch != old.Epoch+1 {
		return nil
	}
	log := storage.LogID{Topic: old.Topic, Partition: old.Index}
	committed := c.partitionModel(log).newestEra()
	for _, id := range slices.Concat(old.ISR, old.ELR) {
		b, ok := c.meta.Newest().Broker(id)
		if ok && comparesLogs(old, next) {
			ok = b.Active() && c.nodes[id-1].replica(log).hasCommitted(committed, committed.highWatermark)
		}
		if ok && id != next.Leader && !c.nodes[id-1].uncleanStart {
			nodes = append(nodes, id)
		}
	}
	return nodes
}

// comparesLogs reports whether an election chooses among the running replicas by their logs.
func comparesLogs(old, next *metadata.Partition) bool {
	return old.Quorum.MaxBehind > 0 || next.UnverifiedEpoch > old.UnverifiedEpoch
}

// addEra appends an era that has not begun. The era inherits the committed records that are in the object store,
// whether or not its leader has them.
func (c *commitChecker) addEra(id storage.LogID, e *era) {
	model := c.partitionModel(id)
	end := c.remote.remoteEnd(id)
	for _, b := range model.newestEra().committed {
		if b.id.next <= end {
			e.committed, e.highWatermark = append(e.committed, b), b.id.next
		}
	}
	model.eras = append(model.eras, e)
}

// beginEra begins era i with the log of its first leader. The era inherits the committed records of the
// previous one as far as that log has them. Losing the rest is allowed if the partition allows unclean
// elections, or if the era began with the election of an altered replica. Otherwise it is a violation,
// unless a power loss took the leader's unsynced tail and no better candidate existed.
func (c *commitChecker) beginEra(model *partitionModel, i int, leader *replicaState, p history.Partition) {
	newEra := model.eras[i]
	previous := i - 1
	for !model.eras[previous].begun {
		previous--
	}
	newEra.begun = true
	for _, old := range model.eras[previous].committed {
		if old.id.next <= newEra.highWatermark {
			continue // addEra has already taken it from the object store
		}
		if !leader.hasCommitted(model.eras[previous], old.id.next) {
			break
		}
		newEra.committed = append(newEra.committed, old)
		newEra.highWatermark = old.id.next
	}
	// The inherited records count as committed before the era's first epoch.
	newEra.recordHighWatermark(newEra.firstEpoch - 1)
	previousHighWatermark := model.eras[previous].highWatermark
	if newEra.highWatermark == previousHighWatermark || c.uncleanAllowed[p] || newEra.leaderWasAltered {
		return
	}
	*c.stats.forgone++
	isIntact := func(node metadata.NodeID) bool { return !c.excusesFaultyDisk(node) }
	// An old copy may win or lose the comparison of unsynced logs. The model sees no lost tail while a log awaits its journal.
	hasOldCopy := c.documentedLossAllowed && slices.ContainsFunc(newEra.replicas, c.isAltered)
	hasUnseenLoss := leader.loss.tailUnknown
	isExplained := leader.loss.tailLost || newEra.quorumLostTail || hasOldCopy || hasUnseenLoss
	if !isExplained || slices.ContainsFunc(newEra.alternatives, isIntact) {
		c.Violate("unsynced records survive while a replica has them",
			"%s: node %d leads epoch %d with log end %d, below the committed offset %d; tail lost in a power cut: %t; other candidates: %v",
			p, newEra.electedLeader, newEra.firstEpoch, newEra.highWatermark, previousHighWatermark, leader.loss.tailLost, newEra.alternatives)
	}
}
