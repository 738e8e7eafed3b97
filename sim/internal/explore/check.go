package explore

import (
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/replica"
)

// This file checks the invariants of broker/partition/replica/PROTOCOL.md, under the names of the simulator's checks.

func (s *state) committedLog() []entry {
	n := 0
	for n < maxRecords && s.committed[n].value != 0 {
		n++
	}
	return s.committed[:n]
}

// recordCommits adds what an effect on n has committed to the current step's state, and checks its acknowledgements.
func (c *cluster) recordCommits(n *node, effect *nodeEffect) {
	committed := &c.next.to.committed
	if effect.commits {
		for i, e := range n.log[:min(int(n.replica.HighWatermark()), len(n.log))] {
			if old := committed[i]; old.value != 0 && old != e {
				c.failf("one batch per offset", "broker %d commits %v at offset %d, where %v was committed", n.id, e, i, old)
			}
			committed[i] = e
		}
	}
	for _, a := range effect.acked {
		if committed[a.offset].value != a.value {
			c.failf("acknowledged records survive a crash",
				"broker %d acknowledges record %c at offset %d, where it is not committed", n.id, 'a'+a.value-1, a.offset)
		}
	}
}

// failf gives the current step a violation, unless it has one or the check is off.
func (c *cluster) failf(check, format string, args ...any) {
	c.fail(c.violationf(check, format, args...))
}

// check checks the current step's state.
func (c *cluster) check() {
	c.checkPromises(&c.next.to)
	c.checkDesign(&c.next.to)
}

// checkPromises checks that committed records are on a disk, and that no leader would serve a stale read.
func (c *cluster) checkPromises(s *state) {
	committed := s.committedLog()
	durable := false
	for i, id := range s.nodes[:c.Replicas] {
		n := c.facts[id].node
		r := &n.replica
		durable = durable || hasPrefix(n.syncedLog(), committed)
		// This follows reader.checkConsumer.
		if r.IsActiveLeader() && !n.corrupt && r.HighWatermarkCurrent() && int(r.HighWatermark()) < len(committed) {
			if proof := c.proofOfLeadership(s, i); proof != "" {
				c.failf("no stale reads", "with %s, broker %d serves a read that lacks %v", proof, n.id, committed[r.HighWatermark()])
			}
		}
	}
	if !durable {
		c.failf("acknowledged records survive a crash", "no disk has all of [%s]", formatLog(committed))
	}
}

// proofOfLeadership returns what allows leader i to serve a read that arrives in s, or "". It follows
// confirmer.confirmedSince. A broker has a lease whenever it could, and a LeaderCheck takes no time, which is the worst
// case because epochs only rise.
func (c *cluster) proofOfLeadership(s *state, i int) string {
	if s.leaseAfter[i] == 0 {
		return "its lease"
	}
	proof, r := "a LeaderCheck", &c.facts[s.nodes[i]].replica
	r.EachFollower(func(f replica.FollowerStatus) {
		if f.MayLead && c.facts[s.nodes[f.Node-1]].replica.Epoch() > r.Epoch() {
			proof = ""
		}
	})
	return proof
}

// checkDesign checks that logs match, and that the electable replicas have the committed records, except as many as
// may be behind.
func (c *cluster) checkDesign(s *state) {
	committed, v := s.committedLog(), c.metadata(s)
	behind := int16(0)
	for i, id := range s.nodes[:c.Replicas] {
		n := c.facts[id].node
		for _, other := range s.nodes[:i] {
			if o := c.facts[other].node; !logsMatch(n.log, o.log) {
				c.failf("logs match", "brokers %d and %d differ at or before a record of the same epoch", o.id, n.id)
			}
		}
		if hw := min(int(n.replica.HighWatermark()), len(n.log)); !hasPrefix(committed, n.log[:hw]) {
			c.failf("clients see only committed records", "the high watermark of broker %d covers an uncommitted record", n.id)
		}
		if hasPrefix(n.syncedLog(), committed) || !v.isElectable(n.id) {
			continue
		}
		// Only the comparison of logs can reveal a restored disk.
		if s.restored && n.id == metadata.NodeID(s.damaged) && slices.Contains(v.partition.Restarted, n.id) {
			continue
		}
		if behind++; behind > v.partition.Quorum.MaxBehind || v.partition.IsComplete(n.id) {
			c.failf("ISR and ELR have all committed records", "broker %d is electable, but has not synced [%s]", n.id, formatLog(committed))
		}
	}
}

// logsMatch reports whether two logs are equal up to every offset at which they have the same epoch.
func logsMatch(a, b []entry) bool {
	differ := false
	for i := range min(len(a), len(b)) {
		if differ = differ || a[i] != b[i]; differ && a[i].epoch == b[i].epoch {
			return false
		}
	}
	return true
}
