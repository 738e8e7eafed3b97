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

// A node whose files were altered may come back with any earlier or shorter log. The
// checker learns from the next recovery what the node has, and requires only that it is
// a log that once existed. Every invariant about leaders and committed records still applies.

// written is a batch that was submitted to some replica.
type written struct {
	entry
	durable bool
}

// Altered records that a node's files were rolled back, truncated, removed or changed.
func (c *Checker) Altered(node int) {
	n := c.nodes[node]
	n.altered, n.lost = true, lostUnreported
	c.Losses++
	// No other node need know of a candidacy, so the node may vote again in its term.
	maps.DeleteFunc(c.votes, func(v quorum.Vote, candidate uint64) bool {
		return candidate == v.Voter && metadata.NodeID(v.Node()) == n.id
	})
	for _, l := range n.replicas { //pawl:unordered entries are independent
		l.unknown, l.incomplete = true, true
	}
}

// WasAltered reports whether Altered was called for a node's present disk.
func (c *Checker) WasAltered(node int) bool { return c.nodes[node].altered }

// SingleCopy records that a partition may be led by a restarted replica without a
// comparison of logs, because it has min.insync.replicas=1 or allows unclean elections.
func (c *Checker) SingleCopy(p history.Partition) { c.singleCopy[p] = true }

// onlyCopyAltered reports whether a SingleCopy partition is led by a replica whose files were
// altered, and which may therefore lack committed records.
func (c *Checker) onlyCopyAltered(name history.Partition, p *metadata.Partition) bool {
	return c.singleCopy[name] && p.Leader != metadata.NoNode &&
		c.nodes[p.Leader-1].replica(storage.LogID{Topic: p.Topic, Partition: p.Index}).incomplete
}

// checkTruncation checks a truncation against what the follower itself knows to be committed. That
// holds even where the leader has lost records.
func (c *Checker) checkTruncation(n *node, id storage.LogID, from record.Offset) {
	l := n.replica(id)
	if p := l.name(id); max(from, l.logStart) < l.highWatermark && len(l.truncations) == 0 && !c.uncleanAllowed[p] && !c.unsynced[p] {
		c.Violate("a follower keeps what it knows to be committed", "%s on node %d: truncates to %d, below its high watermark %d", p, n.id, from, l.highWatermark)
	}
}

// remember records batches, so that relearn can identify them.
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
	first := start
	if e, ok := batchAt(start); ok && start < end {
		first = e.base
	}
	committed := t.eras[l.era].committed
	if start == end {
		l.era = slices.Index(t.eras, t.newest())
		committed = t.newest().committed
	}
	g := logModel{start: first, origin: start, base: chainAt(committed, 0, first), compacted: c.model(id) != nil, relearned: start > 0}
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
	l.log, l.unknown, l.unsure = g, false, true
	l.truncations, l.deleting, l.committed, l.logStart, l.hashedAt = nil, false, 0, 0, -1
	if start > 0 {
		c.clientLog(l.name(id)).rebuilt = true
	}
}
