package observer

import (
	"slices"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/quorum"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
)

// quorumChecker checks the two things that Raft decides besides the metadata: when an entry is committed, and who votes.
type quorumChecker struct {
	base
	nodes     []quorumState                      // by machine
	voters    map[quorum.Index][]metadata.NodeID // after each applied entry
	committed quorum.Index
}

type quorumState struct {
	applied, saved quorum.Index
	everSaved      quorum.Index // the highest value of saved, also on a disk that is lost
	voters         int
}

func newQuorumChecker(b base) *quorumChecker {
	return &quorumChecker{base: b, nodes: make([]quorumState, len(b.Machines)), voters: map[quorum.Index][]metadata.NodeID{}}
}

func (c *quorumChecker) Stepped(m *cluster.Machine, _ broker.Event) {
	q, s := m.Node.Quorum(), &c.nodes[m.Index]
	if q == nil || q.Applied() == s.applied && q.LastIndex() == s.saved || c.Check.HasLostQuorum() {
		return
	}
	voters, votersBefore := m.Voters(), s.voters
	*s = quorumState{applied: q.Applied(), saved: q.LastIndex(), everSaved: max(s.everSaved, q.LastIndex()), voters: len(voters)}
	const bootstrapIndex = 1 // a bootstrap may be abandoned
	if s.applied <= bootstrapIndex {
		return
	}
	if others, ok := c.voters[s.applied]; ok && !slices.Equal(voters, others) {
		c.Check.Violate("only committed entries change the voters", "%s has %v at index %d, where they were %v", m.Name, voters, s.applied, others)
	}
	c.voters[s.applied] = voters
	if s.applied > c.committed && q.Leading() {
		c.checkDurable(s.applied, min(len(voters), votersBefore))
	}
	c.committed = max(c.committed, s.applied)
}

// checkDurable checks that enough nodes have saved an entry that has just been committed.
func (c *quorumChecker) checkDurable(index quorum.Index, voters int) {
	copies := 0
	for _, s := range c.nodes {
		if s.everSaved >= index {
			copies++
		}
	}
	if 2*copies <= voters {
		c.Check.Violate("committed metadata is durable", "%d of %d voters have saved entry %d", copies, voters, index)
	}
}
