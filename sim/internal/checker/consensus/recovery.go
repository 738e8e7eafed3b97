package consensus

// This file checks what a restarted member learns before it takes part, and the pledges that shorten that.
// broker/quorum/DESIGN.md describes both.

import (
	"maps"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/sim/internal/checker/replication"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
)

// recovery is the evidence that a process has of what its journal may have lost.
type recovery struct {
	isDue    bool          // it has found a journal, and has too few responses
	found    ballot        // the term and the vote in that journal
	longest  position      // the most advanced log end that it has had
	lateFrom clock.Instant // from when a majority's responses to a query suffice
	waitEnd  clock.Instant // from when it may trust its journal

	queriedAt map[uint64]clock.Instant // when it first sent a query with the nonce
	voterSets [][]raftID               // its own, and those in the responses
	responses []response               // of the nodes that responded while isDue was set
}

// response has the lowest term and log end that a node has reported.
type response struct {
	message
	isLate bool
}

func (r *recovery) addResponse(msg message, now clock.Instant) {
	queriedAt, isOwn := r.queriedAt[msg.nonce]
	if !isOwn || now >= r.waitEnd {
		return
	}
	i := slices.IndexFunc(r.responses, func(old response) bool { return old.from.node() == msg.from.node() })
	if i < 0 && r.isDue {
		i, r.responses = len(r.responses), append(r.responses, response{message: msg})
	}
	if i >= 0 {
		old := &r.responses[i]
		old.term, old.isLate = min(old.term, msg.term), old.isLate || queriedAt >= r.lateFrom
		if msg.last.before(old.last) {
			old.last = msg.last
		}
	}
	r.isDue = r.isDue && !msg.vouches
	r.addVoters(msg.voters, msg.to, now)
}

// addVoters ends the wait if all others of some known set of voters have responded, or a majority has to a late query.
func (r *recovery) addVoters(voters []raftID, self raftID, now clock.Instant) {
	if len(voters) > 0 && !slices.ContainsFunc(r.voterSets, func(set []raftID) bool { return slices.Equal(set, voters) }) {
		r.voterSets = append(r.voterSets, voters)
	}
	if !r.isDue || now >= r.waitEnd {
		return
	}
	isAbsent := func(id raftID) bool {
		return id.node() != self.node() && !slices.ContainsFunc(r.responses, func(resp response) bool { return resp.from.node() == id.node() })
	}
	isLate := func(node metadata.NodeID) bool {
		return slices.ContainsFunc(r.responses, func(resp response) bool { return resp.from.node() == node && resp.isLate })
	}
	hasAll := slices.ContainsFunc(r.voterSets, func(set []raftID) bool { return !slices.ContainsFunc(set, isAbsent) })
	r.isDue = !hasAll && !isMajority(isLate, r.voterSets...)
}

func (c *checker) checkRecovered(m *cluster.Machine) {
	if r := &c.processes[m.Index].recovery; r.isDue && m.Now() < r.waitEnd {
		c.violate(replication.CheckRecovery, "too few voters have responded: %s has %d responses, and the voters are %x", m.Name, len(r.responses), r.voterSets)
	}
}

// checkRecoveredVote checks that a vote cannot contradict a vote or an acknowledgement that the journal has lost.
func (c *checker) checkRecoveredVote(m *cluster.Machine, quorum uint64, vote ballot, last position) {
	r := &c.processes[m.Index].recovery
	for _, resp := range r.responses {
		if resp.quorum != quorum || m.Now() >= r.waitEnd {
			continue
		}
		if vote.term <= resp.term && vote != r.found {
			c.violate(replication.CheckRecovery, "it may have voted in that term: %s votes in term %d, and %x was in %d", m.Name, vote.term, resp.from, resp.term)
		}
		mayBeLearner := slices.ContainsFunc(r.voterSets, func(set []raftID) bool { return !slices.Contains(set, resp.from) })
		if !mayBeLearner && r.longest.before(resp.last) && last.before(resp.last) {
			c.violate(replication.CheckVoteLog, "the candidate lacks entries that the voter may have lost: %s votes for %v, and %x had %v",
				m.Name, last, resp.from, resp.last)
		}
	}
}

// pledges is what a process has given and holds.
type pledges struct {
	nonce      uint64                   // identifies the process, once it has sent a pledge
	releasedAt clock.Instant            // a pledge that echoes an earlier stamp is void
	held       map[raftID]message       // by giver, the pledge that lasts longest
	queries    map[uint64]clock.Instant // when a query with the nonce first arrived
}

// expiry returns when a pledge ends for its holder, which allows for the drift of both clocks.
func (m message) expiry() clock.Instant { return m.seen.at.Add(time.Duration(m.lengthNanos) / 10 * 8) }

func (p *pledges) send(msg message) {
	p.nonce = msg.sent.nonce
	if msg.kind != msgReleased {
		return
	}
	p.releasedAt = msg.sent.at
	maps.DeleteFunc(p.held, func(_ raftID, pledge message) bool { return pledge.sent.nonce == msg.seen.nonce })
}

func (p *pledges) receive(pledge message) {
	isValid := pledge.seen.nonce == p.nonce && p.nonce != 0 && pledge.seen.at >= p.releasedAt
	if isValid && pledge.expiry() > p.held[pledge.from].expiry() {
		p.held[pledge.from] = pledge
	}
}

// checkWitness checks a response that ends the recovery of another voter.
func (c *checker) checkWitness(m *cluster.Machine, resp message) {
	if !resp.vouches {
		return
	}
	p := &c.processes[m.Index]
	switch held := p.pledges.held[resp.to]; {
	case p.pledges.queries[resp.nonce] >= held.expiry():
		c.violate(replication.CheckWitness, "it held no pledge when the query arrived: %s vouches for %x", m.Name, resp.to)
	case p.journal.term < held.term || p.journal.last().before(held.last):
		c.violate(replication.CheckWitness, "it is behind the pledge: %s has %v, want %v", m.Name, p.journal.last(), held.last)
	}
}

// checkPledgeKept checks that a node supports no other while a holder counts on its pledge.
func (c *checker) checkPledgeKept(m *cluster.Machine, to metadata.NodeID) {
	giver := &c.processes[m.Index]
	if giver.pledges.nonce == 0 {
		return
	}
	for i, holder := range c.Machines {
		held := c.processes[i].pledges.held[giver.journal.id]
		if held.sent.nonce == giver.pledges.nonce && holder.NodeID() != to && holder.Now() < held.expiry() && !c.Exempt.ExcusesStale() {
			c.violate(replication.CheckPledge, "%s supports node %d, while %s holds its pledge", m.Name, to, holder.Name)
		}
	}
}
