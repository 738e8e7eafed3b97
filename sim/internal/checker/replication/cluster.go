package replication

import (
	"fmt"
	"iter"
	"slices"
	"sort"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/quorum"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/checker/cleanup"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// This file checks the invariants that span nodes, in three parts:
//
//   - Logs must agree with each other and with the committed records. These checks run when a replica
//     appends, truncates, advances its high watermark or becomes the leader.
//   - The metadata must be the same on all nodes, and each partition's leader, ISR and ELR must be valid.
//     Image runs these checks.
//   - After the faults have ended, the nodes must converge. Apart describes what still differs.

// partitionModel is the cluster-wide model of a partition. There is one sequence of committed batches, and
// every state of every replica must agree with it. Only an unclean election can fork that sequence. It
// starts a new era, which has committed batches and a high watermark of its own.
//
// Sources: the state checker of TigerBeetle's simulator; the invariants of Kafka's replication in
// Vanlightly's TLA+ specifications.
type partitionModel struct {
	eras      []*era // sorted by firstEpoch; never empty
	leaders   map[record.LeaderEpoch]metadata.NodeID
	chains    map[batchKey]uint64  // chain hash of every batch that was ever durable on a replica
	written   map[batchKey]written // every batch that any replica has submitted to its disk
	producers map[uint64]uint64    // hash of the producer state, by the log's chain hash plus its origin
	groups    groupReplays         // used only for __consumer_offsets
	state     *metadata.Partition  // the latest that any node has applied

	model       *cleanup.Log  // see Checker.model
	compactedAt record.Offset // the greatest log end at which a compaction pass began
}

// batchKey identifies a batch within a partition: a leader writes at most one at each
// offset.
type batchKey struct {
	epoch record.LeaderEpoch
	base  record.Offset
}

func (c *Checker) partition(id storage.LogID) *partitionModel {
	t := c.partitions[id]
	if t == nil {
		t = &partitionModel{eras: []*era{{begun: true}}, leaders: map[record.LeaderEpoch]metadata.NodeID{}, chains: map[batchKey]uint64{}, written: map[batchKey]written{}, producers: map[uint64]uint64{}}
		t.groups.sums = map[uint64]uint64{}
		c.partitions[id] = t
	}
	return t
}

// checkLogMatching checks the log matching property for a replica's entries from index first on: two
// logs with a batch of the same leader epoch at the same offset are identical up to it.
func (c *Checker) checkLogMatching(n *node, id storage.LogID, l *replicaState, first int) {
	t := c.partition(id)
	t.remember(l.log.entries[min(first, len(l.log.entries)):], true)
	for _, e := range l.log.entries[min(first, len(l.log.entries)):] {
		at := batchKey{e.epoch, e.base}
		// A node with an unreported data loss is exempt, because its replica model may be outdated. An
		// altered node is checked all the same, because relearn has rebuilt its model from its files.
		if chain, ok := t.chains[at]; ok && chain != e.chain && (n.lost == intact || n.altered) {
			c.Violate("logs match", "%s on node %d: the log up to offset %d of epoch %d differs from another replica's", l.name(id), n.id, e.base, e.epoch)
		}
		t.chains[at] = e.chain
	}
}

// checkProducerState checks that replicas with the same log have the same producer state. hash is the hash
// of this replica's producer state at the offset end. A replica knows no producer from before its origin,
// the offset at which its log was last empty, so only replicas with the same origin are compared.
func (c *Checker) checkProducerState(n *node, l *replicaState, id storage.LogID, end record.Offset, hash uint64) {
	// Skip a log that is empty or that the model does not describe at this moment. The states are also
	// not comparable if the log was relearned from altered files, or if producers expire.
	if len(l.truncations) > 0 || l.log.end() != end || end == 0 || l.log.relearned || c.Host.ProducerExpiryMillis > 0 {
		return
	}
	t, chain := c.partition(id), l.log.chain()+uint64(l.log.origin)
	if l.log.compacted && end < t.compactedAt {
		return // compaction preserves the producer state only as of the log end at which it ran
	}
	if other, ok := t.producers[chain]; ok && other != hash {
		c.Violate("replicas agree on producers", "%s on node %d at %d: %#x, was %#x elsewhere or before", l.name(id), n.id, end, hash, other)
	}
	t.producers[chain] = hash
}

// advanceCommitted checks a replica whose high watermark has advanced. Its log must agree with the
// committed records, and extends them if it is ahead.
func (c *Checker) advanceCommitted(n *node, l *replicaState, id storage.LogID, p history.Partition) {
	t, at := c.partition(id).eras[l.era], l.highWatermark
	known := min(at, t.highWatermark)
	if !l.hasCommitted(t, known) {
		c.Violate("replicas agree on committed records", "%s on node %d: the log differs from the committed records below %d", p, n.id, known)
		return
	}
	if at >= t.highWatermark {
		// The replica has all committed records, so any earlier loss is made up.
		l.tailLost, l.incomplete = false, false
	}
	if at <= t.highWatermark {
		return
	}
	// No replica has had so high a watermark before, so this one's batches up to it become the era's
	// committed batches. They must all be in its replica model, which holds only completed appends.
	i, ok := find(l.log.entries, t.highWatermark)
	for ; ok && i < len(l.log.entries) && l.log.entries[i].id.next <= at; i++ {
		t.committed = append(t.committed, l.log.entries[i])
		if m := c.model(id); m != nil {
			if b := m.Commit(l.log.entries[i].epoch, l.log.entries[i].base); b != nil && c.Host.Replicated != nil {
				c.Host.Replicated(p, b)
			}
		}
	}
	t.highWatermark = at
	t.recordHighWatermark(l.epoch)
	if !ok || len(t.committed) == 0 || t.committed[len(t.committed)-1].id.next != at {
		c.Violate("committed records are durable", "%s on node %d: high watermark %d exceeds the synced offset %d", p, n.id, at, l.log.end())
		return
	}
	c.checkElectable(id, p)
}

// checkNewLeader checks a node that becomes leader: it must be the only leader of its epoch, and
// have every record committed in earlier epochs.
func (c *Checker) checkNewLeader(n *node, l *replicaState, id storage.LogID, p history.Partition) {
	t := c.partition(id)
	if other, ok := t.leaders[l.epoch]; ok && other != n.id {
		c.Violate("one leader per epoch", "%s: node %d leads epoch %d, as node %d did", p, n.id, l.epoch, other)
	}
	t.leaders[l.epoch] = n.id
	i := t.eraOf(l.epoch)
	if !t.eras[i].begun {
		c.beginEra(t, i, l, p)
	}
	// From now on, compare the replica with the committed batches of the era in which it leads.
	l.enterEra(t, l.epoch, l.log.end(), false)
	if at := t.eras[i].committedBefore(l.epoch); !l.hasCommitted(t.eras[i], at) {
		c.Violate("leaders have all committed records", "%s: node %d leads epoch %d with log end %d, below the committed offset %d", p, n.id, l.epoch, l.log.end(), at)
	}
}

// hasCommitted reports whether a replica has all of an era's committed records below an offset, except
// those it has deleted. The offset may be inside a batch, if it is a high watermark that came from a log
// start offset. It is then rounded down, because chain hashes exist only between batches.
func (l *replicaState) hasCommitted(t *era, at record.Offset) bool {
	if i := sort.Search(len(t.committed), func(i int) bool { return t.committed[i].id.next >= at }); i < len(t.committed) && t.committed[i].id.next > at {
		at = t.committed[i].base
	}
	at = max(at, l.log.firstBatchOffset())
	return chainAt(l.log.entries, l.log.base, at) == chainAt(t.committed, 0, at)
}

// checkElectable checks that every ISR and ELR member has all committed records.
func (c *Checker) checkElectable(id storage.LogID, p history.Partition) {
	if c.singleNode() {
		return
	}
	part, ok := c.newest.Partition(id.Topic, id.Partition)
	if !ok {
		return
	}
	all := c.partition(id)
	t := all.eras[all.eraOf(part.LeaderEpoch)]
	if t.highWatermark == 0 {
		return
	}
	c.checkElectableStarts(id, p)
	for _, list := range [][]metadata.NodeID{part.ISR, part.ELR} {
		for _, member := range list {
			n := c.nodes[member-1]
			if n.altered && slices.Contains(part.Restarted, member) {
				continue // it must not be elected, which checkNewLeader verifies
			}
			// A member is exempt in three cases: it has an unreported data loss; its replica model
			// describes a log in another directory than the assigned one; or a power cut took the unsynced
			// tail of this log, and the controller does not know of the restart yet.
			if n.lost == intact && c.modelApplies(n, part) && !(n.tailLost && n.replica(id).tailLost) && !n.replica(id).hasCommitted(t, t.highWatermark) {
				c.Violate("ISR and ELR have all committed records", "%s: node %d is electable with log end %d, below the committed offset %d; %v",
					p, member, n.replica(id).log.end(), t.highWatermark, part)
			}
		}
	}
}

// truncated checks a follower's truncation to the offset end in a leader epoch, and applies it to the
// replica model.
//
// The follower must keep everything that was committed before that epoch, because its leader has all of
// that. It may drop records that were committed since. A later leader may have committed them, or this
// leader may have been still writing them when it told the follower to truncate. In either case the
// follower must be outside the ISR, which checkElectable verifies.
func (c *Checker) truncated(n *node, id storage.LogID, end record.Offset, epoch record.LeaderEpoch) {
	l := n.replica(id)
	l.enterEra(c.partition(id), epoch, end, true)
	c.checkDroppedTail(n, id, end, epoch)
	l.log.truncate(end)
	// The saved hash of the producer state is for an offset that no longer exists.
	if l.hashedAt > end {
		l.hashedAt = -1
	}
	c.checkElectable(id, l.name(id))
}

// checkDroppedTail checks that the records that a replica drops from end on were not committed
// before epoch.
func (c *Checker) checkDroppedTail(n *node, id storage.LogID, end record.Offset, epoch record.LeaderEpoch) {
	l, all := n.replica(id), c.partition(id)
	t := all.eras[all.eraOf(epoch)]
	committed := t.committedBefore(epoch)
	for _, e := range l.log.entries {
		if e.id.next <= end || e.id.next > committed {
			continue
		}
		// Dropping a batch is wrong only if it is the committed one, and not a divergent one at the same
		// offset. Even that is allowed if the log is corrupt, or if the node has an unreported data loss.
		// As in checkLogMatching, the second exemption does not cover an altered node.
		if i, ok := find(t.committed, e.base); ok && t.committed[i].chain == e.chain && (n.lost == intact || n.altered) && !l.damaged {
			c.Violate("committed records are not truncated", "%s on node %d: truncated to %d in epoch %d, below the committed offset %d", l.name(id), n.id, end, epoch, committed)
			break
		}
	}
}

// Newest returns the newest metadata image that any node has had.
func (c *Checker) Newest() metadata.Image { return c.newest }

// Image checks a node's metadata image, and reports whether its offset has changed since the last call.
// If no node has had so new an image, it also checks the changes since the previous newest one.
func (c *Checker) Image(node int, m metadata.Image) (moved bool) {
	n := c.nodes[node]
	at := m.Offset()
	switch {
	case at == n.image:
		return false
	case at < n.image:
		c.Violate("metadata offset is monotonic", "node %d: from offset %d to %d", n.id, n.image, at)
	}
	n.image = at
	// Nodes at the same offset must have the same image. Offsets up to lostOffset are exempt, because a
	// quorum that was recovered after its loss may use them again (see QuorumLost).
	if hash, ok := c.hashes[at]; ok && hash != m.Hash() && at > c.lostOffset {
		c.Violate("nodes agree on metadata", "node %d at offset %d: %#x, another has %#x", n.id, at, m.Hash(), hash)
	}
	c.hashes[at] = m.Hash()
	if at <= c.newest.Offset() {
		return true
	}
	before := c.newest
	c.newest = m
	c.checkFencing(before, m)
	for name, p := range c.partitionsToCheck(m) {
		old, existed := before.Partition(p.Topic, p.Index)
		if existed && old == p {
			continue // images share unchanged partitions
		}
		if c.Say != nil {
			c.Say(fmt.Sprintf("%s at %d: %v", name, m.Offset(), p))
		}
		c.checkPartitionState(m, name, p)
		if existed {
			c.checkTransition(name, old, p)
			c.checkISRShrink(name, old, p)
		}
	}
	if !c.singleNode() {
		for name, p := range c.partitionsToCheck(m) {
			c.checkElectable(storage.LogID{Topic: p.Topic, Partition: p.Index}, name)
		}
	}
	c.changed = c.changed[:0]
	return true
}

// partitionsToCheck returns all partitions of the newest image or, if the checker is
// incremental, those that have changed.
func (c *Checker) partitionsToCheck(m metadata.Image) iter.Seq2[history.Partition, *metadata.Partition] {
	return func(yield func(history.Partition, *metadata.Partition) bool) {
		if c.Incremental {
			for _, id := range c.changed {
				t, _ := m.TopicByID(id.Topic)
				if p, ok := m.Partition(id.Topic, id.Partition); ok && !yield(history.Partition{Topic: t.Name, Index: p.Index}, p) {
					return
				}
			}
			return
		}
		for t := range m.Topics() {
			for p := range m.Partitions(t.ID) {
				if !yield(history.Partition{Topic: t.Name, Index: p.Index}, p) {
					return
				}
			}
		}
	}
}

// checkFencing checks that no broker was fenced although the controller received its heartbeats in time
// (c.Heard). It looks at brokers that were active in the image before and are fenced in m, and exempts
// those that have registered again or are shutting down.
func (c *Checker) checkFencing(before, m metadata.Image) {
	for b := range m.Brokers() {
		old, ok := before.Broker(b.Node)
		if ok && b.Fenced && old.Active() && old.Epoch == b.Epoch && !b.InShutdown && c.Heard != nil && c.Heard(b.Node) {
			c.Violate("live brokers are not fenced", "node %d at offset %d", b.Node, m.Offset())
		}
	}
}

// Leading records that a node is the Raft leader in a term, and checks that it is the only
// one.
func (c *Checker) Leading(node int, term quorum.Term) {
	id := c.nodes[node].id
	if other, ok := c.terms[term]; ok && other != id && term > c.lostTerm {
		c.Violate("one controller per term", "nodes %d and %d in term %d", other, id, term)
	}
	c.terms[term] = id
}

// Voted checks that a voter votes for one candidate per term. Across a restart, only its
// persisted vote ensures that.
func (c *Checker) Voted(v quorum.Vote) {
	ballot := quorum.Vote{Voter: v.Voter, Term: v.Term}
	if other, ok := c.votes[ballot]; ok && other != v.Candidate && v.Term > c.lostTerm {
		c.Violate("one vote per term", "%x votes for %x in term %d, after %x", v.Voter, v.Candidate, v.Term, other)
	}
	c.votes[ballot] = v.Candidate
}

// checkPartitionState checks the invariants of a partition's leader, ISR and ELR in an
// image.
func (c *Checker) checkPartitionState(m metadata.Image, name history.Partition, p *metadata.Partition) {
	in := func(list []metadata.NodeID) func(metadata.NodeID) bool {
		return func(n metadata.NodeID) bool { return slices.Contains(list, n) }
	}
	out := func(list []metadata.NodeID) func(metadata.NodeID) bool {
		return func(n metadata.NodeID) bool { return !slices.Contains(list, n) }
	}
	switch {
	case slices.ContainsFunc(p.ISR, out(p.Replicas)), slices.ContainsFunc(p.ELR, out(p.Replicas)):
		c.Violate("ISR members are replicas", "%s: %v", name, p)
	case slices.ContainsFunc(p.ISR, in(p.ELR)):
		c.Violate("ISR and ELR are disjoint", "%s: %v", name, p)
	case p.Leader != metadata.NoNode && !slices.Contains(p.ISR, p.Leader):
		c.Violate("leaders are in sync", "%s: %v", name, p)
	case len(p.ISR) >= m.EffectiveMinISR(p) && len(p.ELR) > 0:
		c.Violate("ELR is empty at min ISR", "%s: %v, want %d in sync", name, p, m.EffectiveMinISR(p))
	}
	if slices.ContainsFunc(p.ISR, func(n metadata.NodeID) bool { return m.Offline(n, p) }) {
		c.Violate("ISR members are not offline", "%s: %v", name, p)
	}
	if c.singleNode() {
		return
	}
	for _, n := range p.ISR {
		if b, ok := m.Broker(n); !ok || b.Fenced {
			c.Violate("ISR members are not fenced", "%s: node %d; %v", name, n, p)
		}
	}
}

// checkTransition checks the change between two states of a partition.
func (c *Checker) checkTransition(name history.Partition, old, p *metadata.Partition) {
	switch {
	case p.LeaderEpoch < old.LeaderEpoch || p.Epoch < old.Epoch:
		c.Violate("partition epochs are monotonic", "%s: from %v to %v", name, old, p)
	case p.LeaderEpoch == old.LeaderEpoch && p.Leader != old.Leader:
		c.Violate("a leader change bumps the epoch", "%s: from %v to %v", name, old, p)
	}
	// Two checks of reassignments follow. A node may apply several changes at once, of which only the last
	// is seen here, so both apply only if the partition epochs are consecutive.
	//
	// First, a new replica must be in Adding or in the ISR.
	for _, n := range p.Replicas {
		if contains := func(list []metadata.NodeID) bool { return slices.Contains(list, n) }; p.Epoch == old.Epoch+1 && !contains(old.Replicas) && !contains(p.Adding) && !contains(p.ISR) {
			c.Violate("a new replica is being added or in the ISR", "%s: from %v to %v", name, old, p)
		}
	}
	// Second, a reassignment may complete only when all its target replicas are in the ISR.
	//
	// moves says that old has a reassignment in progress. A replica in both Adding and Removing belongs to
	// an abandoned one, and does not count. ended says that p shows the reassignment as completed rather
	// than cancelled: nothing is in progress, the added replicas are present, and the removed ones are
	// gone.
	moves, ended := false, p.Epoch == old.Epoch+1 && len(p.Adding)+len(p.Removing) == 0
	for _, n := range slices.Concat(old.Adding, old.Removing) {
		adds, removes := slices.Contains(old.Adding, n), slices.Contains(old.Removing, n)
		moves = moves || adds != removes
		ended = ended && (adds && removes || adds == slices.Contains(p.Replicas, n))
	}
	moved := moves && ended
	if moved && !slices.Equal(slices.Sorted(slices.Values(p.Replicas)), slices.Sorted(slices.Values(p.ISR))) {
		c.Violate("reassignment waits for all target replicas", "%s: from %v to %v", name, old, p)
	}
}

// checkISRShrink checks that no active replica leaves the ISR while there are no faults (c.Peace). That
// would mean that its replication has stalled. Leader changes are exempt, and so are runs with corruption
// or read errors, which a replica may notice at any later time.
func (c *Checker) checkISRShrink(name history.Partition, old, p *metadata.Partition) {
	if p.LeaderEpoch != old.LeaderEpoch || c.Peace == nil || !c.Peace() || c.Rotten || c.ReadErrors {
		return
	}
	for _, n := range old.ISR {
		if b, ok := c.newest.Broker(n); ok && b.Active() && slices.Contains(p.Replicas, n) && !slices.Contains(p.ISR, n) {
			c.Violate("healthy replicas stay in the ISR", "%s: node %d was removed, from %v to %v", name, n, old, p)
		}
	}
}

// lostWhileEmpty reports whether a partition lost its whole ISR and ELR before anything was
// committed: it was created while its other replicas were fenced, and then a disk was
// replaced. An operator must delete the topic or force an unclean election.
func (c *Checker) lostWhileEmpty(p *metadata.Partition) bool {
	online := func(n metadata.NodeID) bool { return !c.newest.Offline(n, p) }
	return c.Losses > 0 && len(p.ISR) == 0 && !slices.ContainsFunc(p.ELR, online) && c.partition(storage.LogID{Topic: p.Topic, Partition: p.Index}).newest().highWatermark == 0
}

// Apart describes a way in which the nodes have not converged, or returns "". Converged
// nodes have the same metadata, and every partition has a leader and a full ISR whose logs
// end at the committed offset.
func (c *Checker) Apart() string {
	for _, n := range c.nodes {
		if n.image != c.newest.Offset() {
			return fmt.Sprintf("node %d has metadata to %d, another to %d", n.id, n.image, c.newest.Offset())
		}
	}
	for t := range c.newest.Topics() {
		for p := range c.newest.Partitions(t.ID) {
			name := history.Partition{Topic: t.Name, Index: p.Index}
			if c.lostWhileEmpty(p) {
				continue
			}
			if p.Leader == metadata.NoNode || len(p.ISR) != len(p.Replicas) || len(p.Adding) > 0 {
				return fmt.Sprintf("%s: %v", name, p)
			}
			id := storage.LogID{Topic: t.ID, Partition: p.Index}
			all := c.partition(id)
			current := all.eras[all.eraOf(p.LeaderEpoch)]
			for _, r := range p.Replicas {
				if !c.startCaughtUp(id, p.Leader, r) {
					return fmt.Sprintf("%s begins at %d on node %d, at %d on the leader %d", name, c.nodes[r-1].replica(id).log.start, r, c.nodes[p.Leader-1].replica(id).log.start, p.Leader)
				}
			}
			for _, r := range p.Replicas {
				l := c.nodes[r-1].replica(id)
				if l.log.end() != current.highWatermark || !l.hasCommitted(current, current.highWatermark) || l.highWatermark != current.highWatermark {
					return fmt.Sprintf("%s on node %d: log end %d, high watermark %d, committed offset %d", name, r, l.log.end(), l.highWatermark, current.highWatermark)
				}
			}
		}
	}
	return ""
}
