package decision

import (
	"slices"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/quorum"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
)

// voterState is what a controller has seen of the voters. All instants are readings of its clock.
type voterState struct {
	voters  nodes
	applied quorum.Index
	// idleAt is the latest time at which the controller had applied its whole log, or 0. It has proposed every
	// later entry since then.
	idleAt clock.Instant
}

// checkVoters checks, after a step of the controller, that the voters change only if a majority of the new set was
// heard from within an election timeout. A quorum cannot undo a change that costs it its majority.
func (o *observer) checkVoters(m *cluster.Machine, q *quorum.Quorum) {
	p := &o.processes[m.Index]
	s := &p.voterState
	if q.Applied() != s.applied {
		voters := m.Voters()
		if s.idleAt != 0 && !slices.Equal(voters, s.voters) {
			o.checkActiveMajority(m, voters)
		}
		s.voters, s.applied = voters, q.Applied()
	}
	if q.Applied() == q.LastIndex() {
		s.idleAt = m.Now()
	}
}

// checkActiveMajority checks the new voters of the controller m. It proposed them after idleAt, so a voter counts as
// silent if its last message came more than an election timeout before that, with a margin of a quarter.
func (o *observer) checkActiveMajority(m *cluster.Machine, voters nodes) {
	o.Count("changes of the voters checked")
	p := &o.processes[m.Index]
	electionTimeout := cluster.Millis(o.static.Int("controller.quorum.election.timeout.ms"))
	since := p.voterState.idleAt.Add(-electionTimeout * 5 / 4)
	wasHeard := func(node metadata.NodeID) bool { return node == m.NodeID() || p.heardAt[node] >= since }
	silent := slices.DeleteFunc(slices.Clone(voters), wasHeard)
	if 2*len(silent) >= len(voters) {
		o.Check.Violate("a change of the voters keeps an active majority", "the voters have changed; from %v to %v, of which %v are silent",
			p.voterState.voters, voters, silent)
	}
}
