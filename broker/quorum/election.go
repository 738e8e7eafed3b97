package quorum

import (
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/pawlbroker/pawl/broker/clock"
)

// election is the election timer, which replaces raft's own. Besides the campaign after an election timeout,
// it runs early campaigns, which start within a few ticks when there is known to be no leader.
type election struct {
	self     *localNode
	writer   *writer   // saves raft's state to disk
	recovery *recovery // keeps a restarted node, whose files may have lost votes or entries, out of elections for a time

	elapsedTicks     int // ticks since the last leader message, campaign or granted vote
	timeoutTicks     int // the value of elapsedTicks at which this node campaigns
	ticksSinceLeader int // ticks since the last leader message

	earlyCampaignAt    clock.Instant // when the next early campaign is due, or clock.Never
	earlyCampaignsLeft int           // early campaigns that remain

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

func (e *election) randomTimeout() int {
	return e.self.cfg.ElectionTicks + e.self.rand.IntN(e.self.cfg.ElectionTicks)
}

// tickLeader keeps the timers at zero while this node leads.
func (e *election) tickLeader() { e.elapsedTicks, e.ticksSinceLeader = 0, 0 }

// tickFollower advances the timers of any other node, and campaigns after an election timeout.
func (e *election) tickFollower() {
	// TickQuiesced is deprecated, but it ages the leader's lease and, unlike Tick, draws no
	// random number.
	e.self.raft.TickQuiesced()
	e.elapsedTicks++
	e.ticksSinceLeader++
	if e.ticksSinceLeader == e.self.cfg.ElectionTicks && e.isSuccessor() {
		e.timeoutTicks = e.ticksSinceLeader + 1 // the other voters' ticks may lag by one
	}
	// A sole voter has no leader to wait for. A restarted voter must not campaign until recovery allows it.
	due := e.elapsedTicks >= e.timeoutTicks || e.self.isSoleVoter()
	switch {
	case !due:
	case e.recovery.mayCampaign():
		e.elapsedTicks = 0
		e.timeoutTicks = e.randomTimeout()
		assertNoError(e.self.raft.Campaign())
	case e.recovery.phase == catchingUp:
		// Raft forgets a silent leader only in a campaign, and recovery would wait for its entries without limit.
		assertNoError(e.self.raft.ForgetLeader())
	}
}

// forgetSilentLeader makes a learner forget a leader that has been silent for an election timeout. A voter does so
// when it campaigns.
func (e *election) forgetSilentLeader() {
	if !e.self.isVoter() && e.ticksSinceLeader >= e.self.cfg.ElectionTicks {
		assertNoError(e.self.raft.ForgetLeader())
	}
}

// hasLeaderOtherThan reports whether this node leads, or has heard from a leader other than id
// within an election timeout.
func (e *election) hasLeaderOtherThan(id uint64) bool {
	leader := e.self.raft.BasicStatus().Lead
	return leader != raft.None && leader != id && e.ticksSinceLeader < e.self.cfg.ElectionTicks
}

// isSuccessor reports whether this node has the highest raft id among the voters other than the leader.
// That one voter campaigns right after the election timeout, without the usual random delay, which would
// lengthen the outage.
func (e *election) isSuccessor() bool {
	leader := e.self.raft.BasicStatus().Lead
	for _, id := range slices.Backward(e.self.members.voterIDs()) {
		if id != leader {
			return id == e.self.id && leader != raft.None
		}
	}
	return false
}

// Suspect reports that a node's process is known to be dead, not merely silent. If that node
// is the leader, this node forgets it, so that it can vote for another, and campaigns early.
// The campaign starts with a pre-vote, which has no effect if a majority still hears the
// leader. No change of the voters relies on the node until it is heard from again.
func (q *Quorum) Suspect(node NodeID, now clock.Instant, out *Output) {
	q.self.now = now
	q.liveness.recordDown(node)
	q.election.suspect(node)
	q.run(out)
}

// Resign transfers leadership to another active voter, if there is one, as before a controlled
// shutdown. The leader accepts no proposals until the transfer ends, which takes at most an
// election timeout. On other nodes Resign does nothing.
func (q *Quorum) Resign(now clock.Instant, out *Output) {
	q.self.now = now
	if q.Leading() {
		q.reconfig.transferLeadership()
	}
	q.run(out)
}

// suspect forgets the leader and schedules an early campaign, if node is the leader.
func (e *election) suspect(node NodeID) {
	st := e.self.raft.BasicStatus()
	if st.RaftState != raft.StateLeader && st.Lead != raft.None && nodeOf(st.Lead) == node {
		e.deadLeader = st.Lead
		e.ignoreUntil = e.self.now.Add(e.self.cfg.Tick)
		assertNoError(e.self.raft.ForgetLeader())
		if e.self.isVoter() {
			e.earlyCampaignsLeft = maxEarlyCampaigns
			e.scheduleEarlyCampaign(0)
		}
	}
}

// scheduleEarlyCampaign schedules a campaign after the given number of ticks, plus one tick for each voter
// with a lower raft id other than the dead leader, plus jitter.
func (e *election) scheduleEarlyCampaign(ticks int) {
	for _, id := range e.self.members.voterIDs() {
		if id == e.self.id {
			break
		}
		if id != e.deadLeader {
			ticks++
		}
	}
	delay := time.Duration(ticks) * e.self.cfg.Tick
	jitter := time.Duration(e.self.rand.Int64N(int64(e.self.cfg.Tick)/2 + 1))
	e.earlyCampaignAt = e.self.now.Add(delay + jitter)
}

// campaignEarly runs when earlyCampaignAt is due.
func (e *election) campaignEarly() {
	e.earlyCampaignAt = clock.Never
	st := e.self.raft.BasicStatus()
	switch {
	// A leader has been elected, or this node may not campaign: cancel the remaining campaigns.
	case st.Lead != raft.None || !e.recovery.mayCampaign():
		e.earlyCampaignsLeft = 0
	case e.writer.inFlight != nil: // the write in progress may hold a vote for another candidate
		e.earlyCampaignAt = e.self.now.Add(e.self.cfg.Tick)
	default:
		e.elapsedTicks = 0
		assertNoError(e.self.raft.Campaign())
		e.earlyCampaignsLeft--
		if e.earlyCampaignsLeft > 0 {
			e.scheduleEarlyCampaign(1)
		}
	}
}

// fromDeadLeader reports whether m was probably in flight when its sender's process died. If
// that leader is alive after all, its messages are accepted again a tick later.
func (e *election) fromDeadLeader(m *raftpb.Message) bool {
	return isLeaderMessage(m) && m.GetFrom() == e.deadLeader && e.self.now < e.ignoreUntil
}

// resetTimers is called for each message of the current leader.
func (e *election) resetTimers() {
	e.elapsedTicks, e.ticksSinceLeader = 0, 0
	e.earlyCampaignsLeft = 0
	e.earlyCampaignAt = clock.Never
}

// rejoined restarts the timer when recovery lets this node take part again. A voter campaigns
// early if recovery has found no leader.
func (e *election) rejoined(hasLeader bool) {
	e.elapsedTicks = 0
	if !hasLeader && e.self.isVoter() {
		e.earlyCampaignsLeft = maxEarlyCampaigns
		e.scheduleEarlyCampaign(1)
	}
}

// scheduleFirstCampaign schedules the first campaign of the node that has bootstrapped the quorum.
func (e *election) scheduleFirstCampaign() {
	e.earlyCampaignsLeft = maxEarlyCampaigns
	e.earlyCampaignAt = e.self.now.Add(e.self.cfg.Tick / 2) // the others must save the membership first
}

// preVoteReceived restarts the timer, since on a slow link the vote needs a timeout of its own.
func (e *election) preVoteReceived() { e.elapsedTicks = 0 }

// voteGranted delays this node's campaign, so that the candidate it voted for has time to win.
func (e *election) voteGranted() {
	e.elapsedTicks = 0
	if e.earlyCampaignAt != clock.Never { // postpone the early campaign too
		e.scheduleEarlyCampaign(1)
	}
}
