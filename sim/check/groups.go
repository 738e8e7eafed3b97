package check

import (
	"math"
	"slices"

	"github.com/pawlbroker/pawl/broker/coordinator"
	"github.com/pawlbroker/pawl/broker/group"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage/codec"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// replays are what logs of __consumer_offsets come to: the hash of a shard of groups
// that has replayed a log and done nothing else. Logs of one chain are the same, whichever
// node has them, so that all that ever stood for one are held against one hash.
//
// The shard knows nothing of the cluster: what is replayed is not to depend on it.
type replays struct {
	sums  map[uint64]uint64 // by chain
	shard *group.Shard      // has replayed the log of the chain at
	at    uint64
}

// note puts down the records of what was submitted to a log, if it is one of groups.
func (c *Checker) note(g *ghost, j job.Append) {
	if !c.offsets[j.Log.Topic] {
		return
	}
	flying := g.flying[len(g.flying)-len(j.Batches):]
	for i, b := range j.Batches {
		for r, err := range codec.Records(slices.Clone(b), math.MaxInt32) {
			if err != nil {
				c.Violate("group records can be decoded", "offset %d of partition %d: %v", b.BaseOffset(), j.Log.Partition, err)
				return
			}
			flying[i].groups = append(flying[i].groups, group.Record{Key: r.Key, Value: r.Value})
		}
	}
}

// Groups looks at the shards of groups that a node serves. Each is what a replay of its
// log comes to, up to the end of the log: a shard has replayed what it decided, and all of
// that was appended, or the shard would not serve any more. It looks only at those whose
// log has grown, unless it is to look at all.
func (c *Checker) Groups(node int, co *coordinator.Coordinator, all bool) {
	n := c.nodes[node]
	co.Glances(func(g coordinator.Glance) {
		if l := n.life(g.Log); all || l.groupsAt != l.logEnd {
			l.groupsAt = l.logEnd
			c.group(n, g)
		}
	})
}

func (c *Checker) group(n *node, g coordinator.Glance) {
	l := n.life(g.Log)
	if !l.leads || l.epoch != g.Epoch {
		return // which the coordinator is yet to hear
	}
	more, chain, ok := l.toEnd()
	if !ok || l.ghost.start > 0 || l.ghost.origin > 0 {
		// Compaction leaves the log start alone, and the entries hold the records it
		// removed: a shard loaded from a compacted log must equal a replay of them all.
		return
	}
	c.Replayed++
	t := c.truth(g.Log)
	want, ok := t.groups.sums[chain]
	if !ok {
		want = t.groups.replay(slices.Concat(l.ghost.entries, more), chain)
		t.groups.sums[chain] = want
	}
	if got := g.Groups.Sum(); got != want {
		c.Violate("group state matches its log", "%s on node %d in epoch %d at %d: %#x, but replay gives %#x",
			l.name(g.Log), n.id, g.Epoch, l.logEnd, got, want)
	}
}

// toEnd is what is on its way to the disk of the log, in order, and the chain at the log's end.
// It is not known if what was to be there was refused, or is in doubt.
func (l *life) toEnd() ([]entry, uint64, bool) {
	var more []entry
	end, chain := l.ghost.end(), l.ghost.chain()
	for end < l.logEnd {
		// Of two at one offset the first was refused, before it was told.
		i := len(l.ghost.flying) - 1
		for i >= 0 && l.ghost.flying[i].base != end {
			i--
		}
		if i < 0 {
			return nil, 0, false
		}
		e := l.ghost.flying[i]
		e.chain, end = e.after(chain), e.id.next
		chain = e.chain
		more = append(more, e)
	}
	return more, chain, len(l.cutting) == 0 && end == l.logEnd
}

// replay is the hash of what a log comes to.
func (r *replays) replay(log []entry, chain uint64) uint64 {
	i := len(log)
	for i > 0 && log[i-1].chain != r.at {
		i--
	}
	if i == 0 {
		r.shard = group.New(group.DefaultConfig(), nil, metadata.Image{})
	}
	for _, e := range log[i:] {
		for _, rec := range e.groups {
			// A coordinator also skips the records that it cannot decode.
			if e.id.producer == record.NoProducer {
				_ = r.shard.Replay(rec)
			} else {
				_ = r.shard.ReplayTransactional(e.id.producer, e.id.control, rec)
			}
		}
	}
	r.at = chain
	return r.shard.Sum()
}
