package quorum

import (
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/pawlbroker/pawl/broker/clock"
)

// election is this node's own timer.
type election struct {
	elapsed  int           // ticks since the leader was heard, or a vote given
	patience int           // ticks until the next candidacy
	quiet    int           // ticks since the leader was heard
	at       clock.Instant // of a candidacy in haste, or Never
	hastes   int           // candidacies in haste that are left
	dead     uint64        // a leader that is known dead
	until    clock.Instant // what it said before is not heard until then
}

// A node that knows its leader dead does not wait for an election timeout. The
// voters that are left campaign one after the other, a tick apart, each after a
// draw of half a tick, so that mostly the first wins and no votes are split; and
// a few times more, if the others were not ready.
const maxHastes = 4

func (q *Quorum) drawPatience() int { return q.cfg.ElectionTicks + q.rand.IntN(q.cfg.ElectionTicks) }

// tick moves raft's clock. Only a leader's tick does not ask for an election
// timeout.
func (q *Quorum) tick(out *Out) {
	e := &q.election
	if q.node.BasicStatus().RaftState == raft.StateLeader {
		e.elapsed, e.quiet = 0, 0
		clear(q.beaten)
		q.node.Tick()
		q.noteProgress()
		return
	}
	// Deprecated, but it moves the clock of leases and, unlike Tick, draws no
	// random number.
	q.node.TickQuiesced()
	e.elapsed++
	e.quiet++
	if e.quiet == q.cfg.ElectionTicks && q.isSuccessor() {
		e.patience = e.quiet + 1 // the other voters' ticks may lag by one
	}
	if (e.elapsed >= e.patience || q.lone()) && q.mayCampaign() {
		e.elapsed, e.patience = 0, q.drawPatience()
		check(q.node.Campaign())
	}
	q.greet(out)
}

// isSuccessor reports whether this node is the last voter other than the leader. It
// campaigns as soon as the others may vote, since a random delay lengthens the outage.
func (q *Quorum) isSuccessor() bool {
	leader := q.node.BasicStatus().Lead
	for _, id := range slices.Backward(q.members.ids(true)) {
		if id != leader {
			return id == q.id && leader != raft.None
		}
	}
	return false
}

// Suspect says that a node's process is known to be dead: not that it is silent,
// but that its machine said so. If it led, this node forgets it, as it must to
// vote for another, and soon campaigns. That is a pre-vote first, so nothing
// happens if a majority still hears the leader.
func (q *Quorum) Suspect(node NodeID, now clock.Instant, out *Out) {
	q.now = now
	st := q.node.BasicStatus()
	if st.RaftState != raft.StateLeader && st.Lead != raft.None && nodeOf(st.Lead) == node {
		q.election.dead, q.election.until = st.Lead, now.Add(q.cfg.Tick)
		check(q.node.ForgetLeader())
		if q.votes() {
			q.election.hastes = maxHastes
			q.hasten(0)
		}
	}
	q.run(out)
}

// Resign has the leader hand over to another voter, if one is there: as before a
// stop that was asked for. Until it has, and for an election timeout at most, it
// takes no proposals. On another node it does nothing.
func (q *Quorum) Resign(now clock.Instant, out *Out) {
	q.now = now
	if q.Leading() {
		q.handOver()
	}
	q.run(out)
}

// handOver gives the lead to the voter that is there and has the most.
func (q *Quorum) handOver() {
	var to, match uint64
	for _, id := range q.members.ids(true) {
		if p, ok := q.progress(id); ok && q.isThere(id) && p.Match > match && nodeOf(id) != q.cfg.ID {
			to, match = id, p.Match
		}
	}
	if to != 0 && q.node.BasicStatus().LeadTransferee == raft.None {
		q.node.TransferLeader(to)
	}
}

// hasten plans a candidacy, a few ticks after it would be this node's turn.
func (q *Quorum) hasten(ticks int) {
	for _, id := range q.members.ids(true) {
		if id == q.id {
			break
		}
		if id != q.election.dead {
			ticks++
		}
	}
	q.election.at = q.now.Add(time.Duration(ticks)*q.cfg.Tick + time.Duration(q.rand.Int64N(int64(q.cfg.Tick)/2+1)))
}

// campaignInHaste is due at election.at.
func (q *Quorum) campaignInHaste() {
	e := &q.election
	e.at = clock.Never
	switch st := q.node.BasicStatus(); {
	case st.Lead != raft.None || !q.mayCampaign():
		e.hastes = 0
	case q.saving != nil: // perhaps a vote for another
		e.at = q.now.Add(q.cfg.Tick)
	default:
		e.elapsed = 0
		check(q.node.Campaign())
		if e.hastes--; e.hastes > 0 {
			q.hasten(1)
		}
	}
}

// lateWord reports whether m is what a leader said before its process died, and
// was on the way. If it is alive after all it is heard a tick later.
func (q *Quorum) lateWord(m *raftpb.Message) bool {
	switch m.GetType() {
	case raftpb.MsgApp, raftpb.MsgHeartbeat, raftpb.MsgSnap:
		return m.GetFrom() == q.election.dead && q.now < q.election.until
	}
	return false
}

// leaderHeard restarts the timers.
func (q *Quorum) leaderHeard() {
	e := &q.election
	e.elapsed, e.quiet, e.hastes, e.at = 0, 0, 0, clock.Never
}

// voted gives whom this node voted for the time to win.
func (q *Quorum) voted() {
	e := &q.election
	if e.elapsed = 0; e.at != clock.Never {
		q.hasten(1)
	}
}
