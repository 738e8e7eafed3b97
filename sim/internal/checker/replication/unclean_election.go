package replication

import (
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// This file models elections that may lose committed records. They divide a partition's history into eras.
// Checker.Applied sees each such election in the metadata and creates an era for it. The era begins later, when a node
// first acts as its leader, because only then is it known which records that leader has (beginEra). Each replica is
// compared with the era that it was in until it leads in the new era or agrees with that era's leader (enterEra).
//
// A replica is altered if the simulator has changed its node's files (FilesAltered). It may then lack committed records
// although the controller believes that it has them.

// era is a range of a partition's leader epochs within which committed records are never
// lost. Each era but the first starts with the election of a leader that may lack committed
// records, and inherits only the prefix that this leader or the object store has.
type era struct {
	firstEpoch       record.LeaderEpoch // the epoch of that election
	electedLeader    metadata.NodeID    // the leader that it chose
	begun            bool               // a node has acted as leader in this era; always true of the first
	alternatives     []metadata.NodeID  // ISR and ELR members that could have been elected without loss
	leaderWasAltered bool               // the election looked clean, but the leader's files were altered
	// highWatermark is the highest that any replica has had in this era.
	highWatermark record.Offset
	committed     []batchEntry  // all batches below highWatermark, from the replica that first committed them
	epochCommits  []epochCommit // sorted by epoch
}

// epochCommit is the era's high watermark after its last advance in a leader epoch.
type epochCommit struct {
	epoch         record.LeaderEpoch
	highWatermark record.Offset
}

// recordHighWatermark attributes the current high watermark to an epoch.
func (e *era) recordHighWatermark(epoch record.LeaderEpoch) {
	i, ok := slices.BinarySearchFunc(e.epochCommits, epoch, func(r epochCommit, target record.LeaderEpoch) int {
		return int(r.epoch) - int(target)
	})
	if !ok {
		e.epochCommits = slices.Insert(e.epochCommits, i, epochCommit{epoch: epoch})
	}
	e.epochCommits[i].highWatermark = e.highWatermark
}

// committedBefore returns the highest offset committed in the epochs before epoch. A node
// that learns late of its own election need not have what later leaders committed.
func (e *era) committedBefore(epoch record.LeaderEpoch) (offset record.Offset) {
	for _, commit := range e.epochCommits {
		if commit.epoch < epoch {
			offset = max(offset, commit.highWatermark)
		}
	}
	return offset
}

// eraOf returns the index in eras of the era that contains a leader epoch.
func (t *partitionModel) eraOf(epoch record.LeaderEpoch) int {
	i := len(t.eras) - 1
	for i > 0 && t.eras[i].firstEpoch > epoch {
		i--
	}
	return i
}

// electedBetween reports whether a node's election started an era strictly between the indexes
// after and before. A node that applies its own election and its successor's in one step
// has still led alone in between, and may have committed records that no other node ever
// saw.
func (t *partitionModel) electedBetween(node metadata.NodeID, after, before int) bool {
	return after+1 < before && slices.ContainsFunc(t.eras[after+1:before], func(e *era) bool { return e.electedLeader == node })
}

// newestEra returns the latest era that has begun.
func (t *partitionModel) newestEra() *era {
	i := len(t.eras) - 1
	for !t.eras[i].begun {
		i--
	}
	return t.eras[i]
}

// addEra appends an era that has not begun. The era inherits the committed records that are in the object store,
// whether or not its leader has them.
func (c *Checker) addEra(id storage.LogID, e *era) {
	model := c.partitionModel(id)
	if remote := c.remotes[id]; remote != nil {
		for _, b := range model.newestEra().committed {
			if b.id.next <= remote.log.End() {
				e.committed, e.highWatermark = append(e.committed, b), b.id.next
			}
		}
	}
	model.eras = append(model.eras, e)
}

// beginEra begins era i with the log of its first leader. The era inherits the committed records of the
// previous one as far as that log has them. Losing the rest is allowed if the partition allows unclean
// elections, or if the era began with the election of an altered replica. Otherwise it is a violation,
// unless a power loss took the leader's unsynced tail and no better candidate existed.
func (c *Checker) beginEra(model *partitionModel, i int, leader *replicaState, p history.Partition) {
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
		// chain is a hash of a batch and all those before it, so equal chains mean equal logs up to here.
		if index, ok := findEntry(leader.log.entries, old.base); !ok || leader.log.entries[index].chain != old.chain {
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
	c.Forgone++ // counts the elections that lost committed records
	isIntact := func(node metadata.NodeID) bool { return !c.excusesFaultyDisk(node) }
	if !leader.tailLost || slices.ContainsFunc(newEra.alternatives, isIntact) {
		c.Violate("unsynced records survive while a replica has them",
			"%s: node %d leads epoch %d with log end %d, below the committed offset %d; tail lost in a power cut: %t; other candidates: %v",
			p, newEra.electedLeader, newEra.firstEpoch, newEra.highWatermark, previousHighWatermark, leader.tailLost, newEra.alternatives)
	}
}

// enterEra moves a replica to the era of a leader epoch, once it leads or agrees with its leader. The new
// era may lack the committed records from end on, so the replica's high watermark is lowered to end.
//
// Within one era the high watermark is normally lowered only once. But a follower may need several
// truncations to find where its log diverges. A truncation therefore passes mayTruncateAgain, which lets
// the next call for the same era lower it again.
func (l *replicaState) enterEra(model *partitionModel, epoch record.LeaderEpoch, end record.Offset, mayTruncateAgain bool) {
	i := model.eraOf(epoch)
	if i > l.era || i == l.era && l.mayTruncateAgain {
		l.era = i
		l.mayTruncateAgain = mayTruncateAgain
		l.highWatermark, l.maxHighWatermark = min(l.highWatermark, end), min(l.maxHighWatermark, end)
	}
}

// hadUncleanElection reports whether a partition has had more than one era. An offset may then have
// held different batches over time.
func (c *Checker) hadUncleanElection(p history.Partition) bool {
	model := c.partitions[c.logIDs[p]]
	return model != nil && len(model.eras) > 1
}

// AllowUncleanElection records that unclean leader election is allowed for a partition, by its topic's
// configuration or at an operator's request.
func (c *Checker) AllowUncleanElection(p history.Partition) { c.uncleanAllowed[p] = true }

// AllowUnsyncedAppends records that a partition's appends are not synced. A power loss may drop the tail
// of a log, and that replica may be elected if no other candidate is left.
func (c *Checker) AllowUnsyncedAppends(p history.Partition) { c.unsyncedAllowed[p] = true }

// cleanCandidates returns the ISR and ELR members that could have been elected instead of next.Leader. It
// excludes those that restarted after a crash or were unregistered, since they may have lost records. It
// returns nil if it cannot tell: old is not the state directly before next.
func (c *Checker) cleanCandidates(old, next *metadata.Partition) (nodes []metadata.NodeID) {
	if next.Epoch != old.Epoch+1 {
		return nil
	}
	for _, id := range slices.Concat(old.ISR, old.ELR) {
		if _, ok := c.newestImage.Broker(id); ok && id != next.Leader && !c.nodes[id-1].uncleanStart {
			nodes = append(nodes, id)
		}
	}
	return nodes
}

// Applied must be called for each metadata change that a node applies. It detects unclean
// elections, and starts an era for each.
func (c *Checker) Applied(delta metadata.Delta) {
	for _, created := range delta.Created {
		c.cleanupTopics[created.ID] = c.Host.Modelled != nil && c.Host.Modelled(created.Name)
		if created.Name == metadata.ConsumerOffsets {
			c.offsetsTopics[created.ID] = true
		}
	}
	c.checkRemoteLogs(delta.Image)
	for _, p := range delta.Partitions {
		id := storage.LogID{Topic: p.Topic, Partition: p.Index}
		model := c.partitionModel(id)
		old := model.state
		if old != nil && p.Epoch <= old.Epoch {
			continue // another node has already applied this change
		}
		model.state = p
		if c.Incremental {
			c.changedPartitions = append(c.changedPartitions, id)
		}
		if old == nil || p.LeaderEpoch == old.LeaderEpoch {
			continue
		}
		name := history.Partition{Index: p.Index}
		if topic, ok := c.newestImage.TopicByID(p.Topic); ok {
			name.Topic = topic.OriginalName()
		}
		if !isUncleanElection(old, p) {
			// The election is clean for the controller, but the leader's files were altered and it may
			// lack committed records.
			if c.leaderIsAlteredOnlyCopy(name, p) {
				c.addEra(id, &era{firstEpoch: p.LeaderEpoch, electedLeader: p.Leader, leaderWasAltered: true})
			}
			continue
		}
		c.addEra(id, &era{firstEpoch: p.LeaderEpoch, electedLeader: p.Leader, alternatives: c.cleanCandidates(old, p)})
		c.Unclean++
		if !c.uncleanAllowed[name] && !c.unsyncedAllowed[name] {
			c.Violate("no unrequested unclean election", "%s: from %v to %v", name, old, p)
		}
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
	return !wasElectable && (next.Recovering || len(next.ISR) == 1)
}
