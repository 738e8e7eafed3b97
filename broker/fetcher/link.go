package fetcher

import (
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/internal/list"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// fetchPosition is the position from which a partition is fetched.
type fetchPosition struct {
	offset      record.Offset
	logStart    record.Offset
	leaderEpoch record.LeaderEpoch
	lastEpoch   record.LeaderEpoch // of the record before offset
}

func positionOf(p Follow) fetchPosition {
	return fetchPosition{p.Offset, p.LogStart, p.LeaderEpoch, p.LastFetchedEpoch}
}

// same reports whether data fetched at p is valid at q. The log start offset does not
// matter for that.
func (p fetchPosition) same(q fetchPosition) bool {
	p.logStart = q.logStart
	return p == q
}

// link is the fetch state of one partition at one leader. After the partition stops being
// followed, the link remains until it is removed from the leader's session.
//
// Invariant: a dirty link is in leader.dirty exactly once. Any other link is up to date in
// the leader's session.
type link struct {
	leader         *leader
	log            storage.LogID
	want           fetchPosition // from the last Follow: where to fetch next
	removed        bool          // no longer followed from this leader
	paused         bool          // set by the last Follow
	awaitingFollow bool          // the last response changed the log; wait for the new position

	failures int           // consecutive errors
	retryAt  clock.Instant // after an error; 0 if it is not backing off

	sent         fetchPosition // position in the leader's session, once the last Fetch has arrived
	inSession    bool          // the leader's session includes the partition
	needsResend  bool          // the leader must send its last response for the partition again
	counted      bool          // included in leader.active
	dirty        bool          // queued in leader.dirty, for the next Fetch to update the session
	lastResponse uint64        // call number of the last response that listed the partition

	orderLink list.Link[link] // in the leader's order
}

// active reports whether the partition is fetchable.
func (k *link) active() bool { return !k.removed && !k.paused && !k.awaitingFollow && k.retryAt == 0 }

// settled reports whether the link is up to date in the leader's session: a fetchable partition is in it at
// the wanted position, and any other is not in it. A removed link is never settled, because the next Fetch
// must still drop it.
func (k *link) settled() bool {
	if !k.active() {
		return !k.inSession && !k.removed
	}
	return k.inSession && k.sent == k.want && !k.needsResend
}

// changed must be called after any change that can affect active or settled. It updates the leader's count
// of fetchable partitions, and queues the link for the next Fetch unless it is settled.
func (k *link) changed(f *Fetcher, now clock.Instant) {
	l := k.leader
	if a := k.active(); a != k.counted {
		k.counted = a
		if a {
			l.active++
		} else {
			l.active--
		}
	}
	if k.settled() {
		return
	}
	if !k.dirty {
		k.dirty = true
		l.dirty = append(l.dirty, k)
	}
	// The Fetch in flight may wait long at the leader, without this partition's update. Schedule a nudge, a
	// request that makes the leader complete it.
	if k.active() && l.inFlight != 0 && l.nudgeAt == 0 {
		l.nudgeAt = now.Add(f.cfg.NudgeAfter)
	}
}
