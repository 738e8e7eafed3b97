package quorum

import (
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/pawlbroker/pawl/broker/clock"
)

// election is the election timer, which replaces raft's own.
type election struct {
	elapsed     int // ticks since the last leader message, campaign or granted vote
	timeout     int // the value of elapsed at which this node campaigns
	sinceLeader int // ticks since the last leader message

	earlyAt   clock.Instant // when the next early campaign is due, or clock.Never
	earlyLeft int           // early campaigns that remain

	// deadLeader is the last leader whose process was reported dead. Its messages are
	// dropped before ignoreUntil.
	deadLeader  uint64
	ignoreUntil clock.Instant
}

// maxEarlyCampaigns limits the campaigns that do not wait for an election timeout, as after
// the leader's process has died. The remaining voters campaign in turn, a tick apart plus up
// to half a tick of jitter, so that usually the first wins without a split vote. They retry in
// case the others were not ready.
const maxEarlyCampaigns = 4

func (q *Quorum) randomTimeout() int { return q.cfg.ElectionTicks + q.rand.IntN(q.cfg.ElectionTicks) }

// tick advances raft's clock, and campaigns after an election timeout. Raft's Tick is used
// only on the leader, where it does not depend on raft's random timeout.
func (q *Quorum) tick(out *Out) {
	e := &q.election
	if q.raft.BasicStatus().RaftState == raft.StateLeader {
		e.elapsed, e.sinceLeader = 0, 0
		clear(q.heartbeatSent)
		q.raft.Tick()
		q.recordProgress()
		return
	}
	// TickQuiesced is deprecated, but it ages the leader's lease and, unlike Tick, draws no
	// random number.
	q.raft.TickQuiesced()
	e.elapsed++
	e.sinceLeader++
	if e.sinceLeader == q.cfg.ElectionTicks && q.isSuccessor() {
		e.timeout = e.sinceLeader + 1 // the other voters' ticks may lag by one
	}
	if (e.elapsed >= e.timeout || q.soleVoter()) && q.mayCampaign() {
		e.elapsed, e.timeout = 0, q.randomTimeout()
		check(q.raft.Campaign())
	}
	q.discover(out)
}

// isSuccessor reports whether this node is the last voter other than the leader. It
// campaigns as soon as the others may vote, since a random delay lengthens the outage.
func (q *Quorum) isSuccessor() bool {
	leader := q.raft.BasicStatus().Lead
	for _, id := range slices.Backward(q.members.ids(true)) {
		if id != leader {
			return id == q.id && leader != raft.None
		}
	}
	return false
}

// Suspect reports that a node's process is known to be dead, not merely silent. If that node
// is the leader, this node forgets it, so that it can vote for another, and campaigns early.
// The campaign starts with a pre-vote, which has no effect if a majority still hears the
// leader.
func (q *Quorum) Suspect(node NodeID, now clock.Instant, out *Out) {
	q.now = now
	st := q.raft.BasicStatus()
	if st.RaftState != raft.StateLeader && st.Lead != raft.None && nodeOf(st.Lead) == node {
		q.election.deadLeader, q.election.ignoreUntil = st.Lead, now.Add(q.cfg.Tick)
		check(q.raft.ForgetLeader())
		if q.isVoter() {
			q.election.earlyLeft = maxEarlyCampaigns
			q.scheduleEarlyCampaign(0)
		}
	}
	q.run(out)
}

// Resign transfers leadership to another active voter, if there is one, as before a controlled
// shutdown. The leader accepts no proposals until the transfer ends, which takes at most an
// election timeout. On other nodes Resign does nothing.
func (q *Quorum) Resign(now clock.Instant, out *Out) {
	q.now = now
	if q.Leading() {
		q.transferLeadership()
	}
	q.run(out)
}

// transferLeadership starts a transfer to the active voter with the highest match index.
func (q *Quorum) transferLeadership() {
	var to, match uint64
	for _, id := range q.members.ids(true) {
		if p, ok := q.progress(id); ok && q.isActive(id) && p.Match > match && nodeOf(id) != q.cfg.ID {
			to, match = id, p.Match
		}
	}
	if to != 0 && q.raft.BasicStatus().LeadTransferee == raft.None {
		q.raft.TransferLeader(to)
	}
}

// scheduleEarlyCampaign schedules a campaign for the given number of ticks after this node's
// turn.
func (q *Quorum) scheduleEarlyCampaign(ticks int) {
	for _, id := range q.members.ids(true) {
		if id == q.id {
			break
		}
		if id != q.election.deadLeader {
			ticks++
		}
	}
	q.election.earlyAt = q.now.Add(time.Duration(ticks)*q.cfg.Tick + time.Duration(q.rand.Int64N(int64(q.cfg.Tick)/2+1)))
}

// campaignEarly runs when earlyAt is due.
func (q *Quorum) campaignEarly() {
	e := &q.election
	e.earlyAt = clock.Never
	switch st := q.raft.BasicStatus(); {
	case st.Lead != raft.None || !q.mayCampaign():
		e.earlyLeft = 0
	case q.saving != nil: // the Save may hold a vote for another candidate
		e.earlyAt = q.now.Add(q.cfg.Tick)
	default:
		e.elapsed = 0
		check(q.raft.Campaign())
		if e.earlyLeft--; e.earlyLeft > 0 {
			q.scheduleEarlyCampaign(1)
		}
	}
}

// fromDeadLeader reports whether m was probably in flight when its sender's process died. If
// that leader is alive after all, its messages are accepted again a tick later.
func (q *Quorum) fromDeadLeader(m *raftpb.Message) bool {
	switch m.GetType() {
	case raftpb.MsgApp, raftpb.MsgHeartbeat, raftpb.MsgSnap:
		return m.GetFrom() == q.election.deadLeader && q.now < q.election.ignoreUntil
	}
	return false
}

// resetTimers is called for each message of the current leader.
func (q *Quorum) resetTimers() {
	e := &q.election
	e.elapsed, e.sinceLeader, e.earlyLeft, e.earlyAt = 0, 0, 0, clock.Never
}

// voteGranted delays this node's campaign, so that the candidate it voted for has time to win.
func (q *Quorum) voteGranted() {
	e := &q.election
	if e.elapsed = 0; e.earlyAt != clock.Never {
		q.scheduleEarlyCampaign(1)
	}
}
