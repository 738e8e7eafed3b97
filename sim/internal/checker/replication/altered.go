package replication

import (
	"cmp"
	"maps"
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/quorum"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// This file handles altered nodes: those whose files a fault has rolled back, truncated, removed or
// changed. Such a node may restart with any earlier or shorter log, which its replica models cannot
// predict. So the checker remembers every batch that was ever written to a partition (remember). When the
// node recovers, it rebuilds each replica model from those batches (relearn), and requires only that the
// log holds no others. Every invariant about leaders and committed records still applies.

// written is a batch that was submitted to some replica. durable is set once a replica has completed the
// append or recovered the batch.
type written struct {
	entry
	durable bool
}

// Altered records that a node's files were altered. It marks each replica as unknown, because its model no
// longer describes the disk, and as incomplete, because it may lack committed records.
func (c *Checker) Altered(node int) {
	n := c.nodes[node]
	n.altered, n.lost = true, lostUnreported
	c.Losses++
	// Forget the node's votes for itself. They may be gone from its disk, and no other node need have heard
	// of the candidacy, so the node cannot be blamed for voting again in that term.
	maps.DeleteFunc(c.votes, func(v quorum.Vote, candidate uint64) bool {
		return candidate == v.Voter && metadata.NodeID(v.Node()) == n.id
	})
	for _, l := range n.replicas { //pawl:unordered entries are independent
		l.unknown, l.incomplete = true, true
	}
}

// WasAltered reports whether Altered was called for a node's present disk.
func (c *Checker) WasAltered(node int) bool { return c.nodes[node].altered }

// SingleCopy records that a partition has min.insync.replicas=1 or allows unclean elections. The controller
// may then elect a restarted replica without comparing its log with the others, so the election of an
// altered replica may lose committed records.
func (c *Checker) SingleCopy(p history.Partition) { c.singleCopy[p] = true }

// onlyCopyAltered reports whether a SingleCopy partition is led by a replica whose files were
// altered, and which may therefore lack committed records.
func (c *Checker) onlyCopyAltered(name history.Partition, p *metadata.Partition) bool {
	return c.singleCopy[name] && p.Leader != metadata.NoNode &&
		c.nodes[p.Leader-1].replica(storage.LogID{Topic: p.Topic, Partition: p.Index}).incomplete
}

// checkTruncation checks that a follower that drops its records from the offset from on keeps all those
// between its own log start and high watermark. It knows that they are committed, so it must keep them even
// if its leader has lost them. The check is skipped while an earlier truncation is pending, and for a
// partition that may lose committed records through unclean elections or unsynced appends.
func (c *Checker) checkTruncation(n *node, id storage.LogID, from record.Offset) {
	l := n.replica(id)
	if p := l.name(id); max(from, l.logStart) < l.highWatermark && len(l.truncations) == 0 && !c.uncleanAllowed[p] && !c.unsynced[p] {
		c.Violate("a follower keeps what it knows to be committed", "%s on node %d: truncates to %d, below its high watermark %d", p, n.id, from, l.highWatermark)
	}
}

// remember records batches by leader epoch and offset, so that relearn can identify them. A batch that
// was only submitted does not replace a durable one.
func (t *partitionModel) remember(entries []entry, durable bool) {
	for _, e := range entries {
		if at := (batchKey{e.epoch, e.base}); durable || !t.written[at].durable {
			t.written[at] = written{e, durable}
		}
	}
}

// relearn replaces the model of an altered replica by the log that recovery has found. It
// identifies each batch by its leader epoch and offset among those that were ever written, and
// recomputes the chain hashes (see entry).
func (c *Checker) relearn(n *node, id storage.LogID, view storage.View) {
	t, l, start, end := c.partition(id), n.replica(id), view.Start(), view.End()
	epochs := view.Epochs()
	// batchAt returns the written batch that holds an offset. It takes the leader epoch from the
	// recovered log. The batch must begin at the offset, unless the offset is the log start.
	batchAt := func(offset record.Offset) (entry, bool) {
		i, found := slices.BinarySearchFunc(epochs, offset, func(e storage.EpochStart, o record.Offset) int { return cmp.Compare(e.Start, o) })
		if !found {
			i = max(i-1, 0)
		}
		for base := offset; i < len(epochs) && base >= 0; base-- { // the log start may be within a batch
			if w, ok := t.written[batchKey{epochs[i].Epoch, base}]; ok {
				w.unsynced, w.visible = false, false
				return w.entry, w.id.next > offset && (base == offset || offset == start)
			}
		}
		return entry{}, false
	}
	// Compare the log with the committed records of its era: the span of leader epochs between
	// two unclean elections.
	l.era = 0
	if len(epochs) > 0 {
		l.era = t.eraOf(epochs[len(epochs)-1].Epoch)
	}
	// first is the base offset of the log's first batch, which may be below the log start.
	first := start
	if e, ok := batchAt(start); ok && start < end {
		first = e.base
	}
	committed := t.eras[l.era].committed
	// An empty log has no epoch, so it belongs to the newest era.
	if start == end {
		l.era = slices.Index(t.eras, t.newest())
		committed = t.newest().committed
	}
	// Build the new model g. The records before the log's first batch are gone, so assume that they were
	// the committed ones, and continue their chain hash.
	g := logModel{start: first, origin: start, base: chainAt(committed, 0, first), compacted: c.model(id) != nil, relearned: start > 0}
	// If start is inside a batch, that batch is committed[i-1]. Keep the chain hash before it, which
	// logModel.add needs if the replica fetches that batch later.
	if i, _ := find(committed, start); i > 1 {
		g.beforeOrigin = committed[i-2].chain
	}
	for at := start; at < end; at = g.end() {
		e, ok := batchAt(at)
		if !ok {
			c.Violate("a recovered log holds only written batches", "%s on node %d: offset %d of [%d, %d), epochs %v", l.name(id), n.id, at, start, end, epochs)
			return
		}
		e.chain = e.chainAfter(g.chain())
		g.entries = append(g.entries, e)
	}
	g.start = start
	// Adopt the new model, and discard what was known about the old log.
	l.log, l.unknown, l.unsure = g, false, true
	l.truncations, l.deleting, l.committed, l.logStart, l.hashedAt = nil, false, 0, 0, -1
	// The replica may have lost the state of the producers that wrote below start (see Forgotten).
	if start > 0 {
		c.clientLog(l.name(id)).rebuilt = true
	}
}
