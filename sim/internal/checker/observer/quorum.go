package observer

import (
	"slices"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/quorum"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
)

// quorumChecker checks that all nodes have the same voters after the same entry.
type quorumChecker struct {
	base
	nodes  []quorumState                      // by machine
	voters map[quorum.Index][]metadata.NodeID // after each applied entry
}

type quorumState struct{ applied, saved quorum.Index }

func newQuorumChecker(b base) *quorumChecker {
	return &quorumChecker{base: b, nodes: make([]quorumState, len(b.Machines)), voters: map[quorum.Index][]metadata.NodeID{}}
}

func (c *quorumChecker) Stepped(m *cluster.Machine, _ broker.Event) {
	q, s := m.Node.Quorum(), &c.nodes[m.Index]
	if q == nil || q.Applied() == s.applied && q.LastIndex() == s.saved || c.Check.HasLostQuorum() {
		return
	}
	*s = quorumState{applied: q.Applied(), saved: q.LastIndex()}
	const bootstrapIndex = 1 // a bootstrap may be abandoned
	if s.applied <= bootstrapIndex {
		return
	}
	voters := m.Voters()
	if others, ok := c.voters[s.applied]; ok && !slices.Equal(voters, others) {
		c.Check.Violate("only committed entries change the voters", "%s has %v at index %d, where they were %v", m.Name, voters, s.applied, others)
	}
	c.voters[s.applied] = voters
}
