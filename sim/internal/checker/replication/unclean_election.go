package replication

import (
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// This file models elections that may lose committed records. Applied sees each one in the metadata and
// creates an era for it. The era begins later, when a node first acts as its leader, because only then is
// it known which records that leader has (beginEra). Each replica is compared with the era that it was in
// until it leads in the new era or agrees with that era's leader (enterEra).

// era is a range of a partition's leader epochs within which committed records are never
// lost. Each era but the first starts with the election of a leader that may lack committed
// records, and inherits only the prefix that this leader has.
type era struct {
	firstEpoch    record.LeaderEpoch // the epoch of that election
	elected       metadata.NodeID    // the leader that it chose
	begun         bool               // a node has acted as leader in this era; always true of the first
	alternatives  []metadata.NodeID  // ISR and ELR members that could have been elected without loss
	ofAlteredCopy bool               // the election looked clean, but the leader's files were altered
	// highWatermark is the highest that any replica has had in this era.
	highWatermark record.Offset
	committed     []entry       // all batches below highWatermark, from the replica that first committed them
	epochCommits  []epochCommit // sorted by epoch
}

// epochCommit is the era's high watermark after its last advance in a leader epoch.
type epochCommit struct {
	epoch         record.LeaderEpoch
	highWatermark record.Offset
}

// recordHighWatermark attributes the current high watermark to an epoch.
func (e *era) recordHighWatermark(epoch record.LeaderEpoch) {
	i, ok := slices.BinarySearchFunc(e.epochCommits, epoch, func(r epochCommit, e record.LeaderEpoch) int { return int(r.epoch) - int(e) })
	if !ok {
		e.epochCommits = slices.Insert(e.epochCommits, i, epochCommit{epoch: epoch})
	}
	e.epochCommits[i].highWatermark = e.highWatermark
}

// committedBefore returns the highest offset committed in the epochs before epoch. A node
// that learns late of its own election need not have what later leaders committed.
func (e *era) committedBefore(epoch record.LeaderEpoch) (at record.Offset) {
	for _, r := range e.epochCommits {
		if r.epoch < epoch {
			at = max(at, r.highWatermark)
		}
	}
	return at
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
	return after+1 < before && slices.ContainsFunc(t.eras[after+1:before], func(e *era) bool { return e.elected == node })
}

// newest returns the latest era that has begun.
func (t *partitionModel) newest() *era {
	i := len(t.eras) - 1
	for !t.eras[i].begun {
		i--
	}
	return t.eras[i]
}

// beginEra begins era i with the log l of its first leader. The era inherits the committed records of the
// previous one as far as that log has them. Losing the rest is allowed if the partition allows unclean
// elections, or if the era began with the election of an altered replica. Otherwise it is a violation,
// unless a power loss took the leader's unsynced tail and no better candidate existed.
func (c *Checker) beginEra(t *partitionModel, i int, l *replicaState, p history.Partition) {
	e := t.eras[i]
	previous := i - 1
	for !t.eras[previous].begun {
		previous--
	}
	e.begun = true
	for _, old := range t.eras[previous].committed {
		if at, ok := find(l.log.entries, old.base); !ok || l.log.entries[at].chain != old.chain {
			break
		}
		e.committed = append(e.committed, old)
		e.highWatermark = old.id.next
	}
	// The inherited records count as committed before the era's first epoch.
	e.recordHighWatermark(e.firstEpoch - 1)
	previousHighWatermark := t.eras[previous].highWatermark
	if e.highWatermark == previousHighWatermark || c.uncleanAllowed[p] || e.ofAlteredCopy {
		return
	}
	if c.Forgone++; !l.tailLost || len(e.alternatives) > 0 {
		c.Violate("unsynced records survive while a replica has them", "%s: node %d leads epoch %d with log end %d, below the committed offset %d; tail lost in a power cut: %t; other candidates: %v",
			p, e.elected, e.firstEpoch, e.highWatermark, previousHighWatermark, l.tailLost, e.alternatives)
	}
}

// enterEra moves a replica to the era of a leader epoch, once it leads or agrees with its leader. The new
// era may lack the committed records from end on, so the replica's high watermark is lowered to end.
//
// Within one era the high watermark is normally lowered only once. But a follower may need several
// truncations to find where its log diverges. A truncation therefore passes unsure, which lets the next
// call for the same era lower it again.
func (l *replicaState) enterEra(t *partitionModel, epoch record.LeaderEpoch, end record.Offset, unsure bool) {
	if i := t.eraOf(epoch); i > l.era || i == l.era && l.unsure {
		l.era, l.unsure = i, unsure
		l.highWatermark, l.committed = min(l.highWatermark, end), min(l.committed, end)
	}
}

// hadUncleanElection reports whether a partition has had more than one era. An offset may then have
// held different batches over time.
func (c *Checker) hadUncleanElection(p history.Partition) bool {
	t := c.partitions[c.names[p]]
	return t != nil && len(t.eras) > 1
}

// Lax records that unclean leader election is allowed for a partition, by its topic's
// configuration or at an operator's request.
func (c *Checker) Lax(p history.Partition) { c.uncleanAllowed[p] = true }

// Loose records that a partition's appends are not synced. A power loss may drop the tail
// of a log, and that replica may be elected if no other candidate is left.
func (c *Checker) Loose(p history.Partition) { c.unsynced[p] = true }

// cleanCandidates returns the ISR and ELR members that could have been elected instead of next.Leader. It
// excludes those that restarted after a crash or were unregistered, since they may have lost records. It
// returns nil if it cannot tell: old is not the state directly before next, or corruption or read errors
// may have ruled out any member.
func (c *Checker) cleanCandidates(old, next *metadata.Partition) (nodes []metadata.NodeID) {
	if next.Epoch != old.Epoch+1 || c.Rotten || c.ReadErrors {
		return nil
	}
	for _, n := range slices.Concat(old.ISR, old.ELR) {
		if _, ok := c.newest.Broker(n); ok && n != next.Leader && !c.nodes[n-1].uncleanStart {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

// Applied must be called for each metadata change that a node applies. It detects unclean
// elections, and starts an era for each.
func (c *Checker) Applied(d metadata.Delta) {
	for _, t := range d.Created {
		c.modelled[t.ID] = c.Host.Modelled != nil && c.Host.Modelled(t.Name)
		if t.Name == metadata.ConsumerOffsets {
			c.offsetsTopics[t.ID] = true
		}
	}
	for _, p := range d.Partitions {
		t := c.partition(storage.LogID{Topic: p.Topic, Partition: p.Index})
		old := t.state
		if old != nil && p.Epoch <= old.Epoch {
			continue // another node has already applied this change
		}
		t.state = p
		if c.Incremental {
			c.changed = append(c.changed, storage.LogID{Topic: p.Topic, Partition: p.Index})
		}
		if old == nil || p.LeaderEpoch == old.LeaderEpoch {
			continue
		}
		name := history.Partition{Index: p.Index}
		if topic, ok := c.newest.TopicByID(p.Topic); ok {
			name.Topic = topic.Name
		}
		if !isUncleanElection(old, p) {
			// The election is clean for the controller, but the leader's files were altered and it may
			// lack committed records.
			if c.onlyCopyAltered(name, p) {
				t.eras = append(t.eras, &era{firstEpoch: p.LeaderEpoch, elected: p.Leader, ofAlteredCopy: true})
			}
			continue
		}
		t.eras = append(t.eras, &era{firstEpoch: p.LeaderEpoch, elected: p.Leader, alternatives: c.cleanCandidates(old, p)})
		c.Unclean++
		if !c.uncleanAllowed[name] && !c.unsynced[name] {
			c.Violate("no unrequested unclean election", "%s: from %v to %v", name, old, p)
		}
	}
}

// isUncleanElection reports whether a change elects a leader that is not known to have all committed
// records. The controller marks such a leader as Recovering (KIP-704), but old and next may be several
// changes apart.
func isUncleanElection(old, next *metadata.Partition) bool {
	// The election is unclean if Recovering has just been set. It also counts as unclean if the flag was
	// set already but changes were skipped, because the flag may have been cleared and set again in those.
	if next.Leader != metadata.NoNode && next.Recovering && (!old.Recovering || next.Epoch > old.Epoch+1) {
		return true
	}
	// A leader from outside the ISR and the ELR is not enough evidence, because the previous leader may
	// have added it to the ISR in the same change. It must also be Recovering or alone in the ISR.
	return next.Leader != metadata.NoNode && !slices.Contains(old.ISR, next.Leader) && !slices.Contains(old.ELR, next.Leader) &&
		(next.Recovering || len(next.ISR) == 1)
}
