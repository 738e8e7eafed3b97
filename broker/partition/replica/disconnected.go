package replica

import (
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
)

// disconnectedLag replaces MaxLag for a follower that cannot fetch. Waiting longer would only stall commits.
func (n *Node) disconnectedLag() time.Duration { return min(n.MaxLag/2, 5*time.Second) }

func (n *Node) disconnected(f *followerProgress) bool {
	b, _ := n.broker(f.node)
	return b.Disconnected
}

// maxLag returns how long commits wait for a follower that lags.
func (ls *leaderState) maxLag(f *followerProgress, n *Node) time.Duration {
	if n.disconnected(f) && ls.connectedMeetMinimum(n) {
		return n.disconnectedLag()
	}
	return n.MaxLag
}

// lagsSince returns when maxLag begins for an ISR member. While a write waits, the shorter time of a disconnected follower
// runs from its missed Fetch, or each idle partition would repeat the wait.
func (r *Replica) lagsSince(f *followerProgress, n *Node) clock.Instant {
	ls, since := r.leaderState, f.caughtUpAt
	if b, _ := n.broker(f.node); b.Disconnected && b.FetchDue > 0 && ls.connectedMeetMinimum(n) && r.awaitsCommit() {
		since = min(since, b.FetchDue)
	}
	return max(since, ls.electedAt)
}

// awaitsCommit reports whether a write with acks=all is pending.
func (r *Replica) awaitsCommit() bool {
	return slices.ContainsFunc(r.pending, func(p pendingProduce) bool { return !p.acksOne })
}

// connectedMeetMinimum reports whether the ISR could commit without its disconnected followers.
func (ls *leaderState) connectedMeetMinimum(n *Node) bool {
	connected := 1 // the leader
	for i := range ls.followers {
		if f := &ls.followers[i]; f.inSync && !n.disconnected(f) {
			connected++
		}
	}
	return connected >= ls.minISR
}

// CutOff reports whether another leader could commit the writes with acks=all that this one cannot. Such a write must be
// waiting, unless the ISR is below its minimum, when none is accepted. Enough followers for a commit must be active but
// disconnected, and one of them must be electable.
func (r *Replica) CutOff(n *Node, now clock.Instant) bool {
	ls := r.leaderState
	if ls == nil || !r.awaitsCommit() && !r.UnderMinISR() || ls.connectedMeetMinimum(n) {
		return false
	}
	stalled, hasSuccessor := 0, false
	for i := range ls.followers {
		f := &ls.followers[i]
		b, _ := n.broker(f.node)
		isMissed := f.durable < r.synced || !f.inSync
		isOverdue := now >= max(f.caughtUpAt, ls.electedAt, b.ActiveSince).Add(n.disconnectedLag())
		if b.Active && b.Disconnected && isMissed && isOverdue {
			stalled++
			hasSuccessor = hasSuccessor || f.inSync || f.inELR
		}
	}
	return hasSuccessor && stalled >= ls.minISR
}

// HasUncommittedAcks reports whether this broker may have acknowledged records that are not committed, or will once it has synced them.
func (r *Replica) HasUncommittedAcks() bool { return r.highWatermark < r.acksOneEnd }
