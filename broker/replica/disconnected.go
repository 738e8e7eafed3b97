package replica

import (
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
)

// maxDisconnectedLag replaces Node.MaxLag for a follower that cannot fetch. Waiting longer would only stall commits.
const maxDisconnectedLag = 5 * time.Second

func (n *Node) disconnected(f *followerProgress) bool {
	b, _ := n.broker(f.node)
	return b.Disconnected
}

// maxLag returns how long commits wait for a follower that lags.
func (ls *leaderState) maxLag(f *followerProgress, n *Node) time.Duration {
	if n.disconnected(f) && ls.connectedMeetMinimum(n) {
		return min(n.MaxLag, maxDisconnectedLag)
	}
	return n.MaxLag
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

// CutOff reports whether this leader's commits are stalled by disconnected followers that it cannot spare, and that are
// enough to commit under another leader. One of them must be in the ISR, so each such handover shrinks it, and they end.
// The others may have just been removed, if their connections ended first.
func (r *Replica) CutOff(n *Node, now clock.Instant) bool {
	ls := r.leaderState
	if ls == nil || r.highWatermark >= r.synced || ls.connectedMeetMinimum(n) {
		return false
	}
	stalled, hasSuccessor := 0, false
	for i := range ls.followers {
		f := &ls.followers[i]
		b, _ := n.broker(f.node)
		isOverdue := f.durable < r.synced && now >= max(f.caughtUpAt, ls.electedAt).Add(maxDisconnectedLag)
		if b.Active && b.Disconnected && isOverdue {
			stalled++
			hasSuccessor = hasSuccessor || f.inSync
		}
	}
	return hasSuccessor && stalled >= ls.minISR
}
