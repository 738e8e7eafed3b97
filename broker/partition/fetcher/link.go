package fetcher

import (
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/internal/list"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// This file tracks, for each partition that this broker follows, the position that it wants to fetch from and the one
// that the leader's fetch session (KIP-227) has. The next incremental Fetch lists the partitions for which they differ.
// The broker sets the wanted position by passing a Follow to Fetcher.Follow.

// fetchPosition is the position from which a partition is fetched.
type fetchPosition struct {
	offset           record.Offset
	logStart         record.Offset
	leaderEpoch      record.LeaderEpoch
	lastFetchedEpoch record.LeaderEpoch // of the record before offset
	throttled        bool
}

func positionOf(p Follow) fetchPosition {
	return fetchPosition{p.Offset, p.LogStart, p.LeaderEpoch, p.LastFetchedEpoch, p.Throttled}
}

func (p *fetchPosition) advance(last record.Batch) {
	p.offset, p.lastFetchedEpoch = last.NextOffset(), last.LeaderEpoch()
}

// equivalent reports whether data fetched at p is valid at q. The log start offset and the throttle do not
// matter for that.
func (p fetchPosition) equivalent(q fetchPosition) bool {
	p.logStart, p.throttled = q.logStart, q.throttled
	return p == q
}

// partitionState is the fetch state of one partition at one leader. After the partition stops being
// followed, its state remains until it is removed from the leader's session.
//
// Invariant: a dirty partition is in leaderState.dirty exactly once. Any other is up to date in the leader's
// session.
type partitionState struct {
	leader         *leaderState
	log            storage.LogID
	wantedPosition fetchPosition // from the last Follow: where to fetch next
	removed        bool          // no longer followed from this leader
	paused         bool          // set by the last Follow
	backlogged     bool          // likewise
	awaitingFollow bool          // the last response changed the log; wait for the new position

	failures int           // consecutive errors
	retryAt  clock.Instant // after an error; 0 if it is not backing off

	sentPosition     fetchPosition // position in the leader's session, once the last Fetch has arrived
	inSession        bool          // the leader's session includes the partition
	needsResend      bool          // the leader must send its last response for the partition again
	countedFetchable bool          // included in leaderState.fetchableCount
	dirty            bool          // queued in leaderState.dirty, for the next Fetch to update the session
	countedStale     bool          // included in leaderState.staleCount
	lastResponse     uint64        // number of the last response that listed the partition
	listedSeq        uint64        // the first call whose streamed responses continue sentPosition, or 0 for none

	orderLink list.Link[partitionState] // in leaderState.order, the order of partitions in a full Fetch
}

// fetchable reports whether the next Fetch should ask for the partition's records.
func (ps *partitionState) fetchable() bool { return ps.accepting() && !ps.backlogged }

// accepting reports whether the caller takes a response for the wanted position.
func (ps *partitionState) accepting() bool {
	return !ps.removed && !ps.paused && !ps.awaitingFollow && ps.retryAt == 0
}

// sessionUpToDate reports whether the partition is up to date in the leader's session: a fetchable partition is in it
// at the wanted position, and any other is not in it. A removed partition is never up to date, because the
// next Fetch must still drop it.
func (ps *partitionState) sessionUpToDate() bool {
	if !ps.fetchable() {
		return !ps.inSession && !ps.removed
	}
	return ps.inSession && ps.sentPosition == ps.wantedPosition && !ps.needsResend
}

// stateChanged must be called after any change that can affect fetchable or sessionUpToDate. It updates the
// leader's count of fetchable partitions, and queues the partition for the next Fetch unless the session is
// up to date.
func (ps *partitionState) stateChanged(f *Fetcher, now clock.Instant) {
	l := ps.leader
	if fetchable := ps.fetchable(); fetchable != ps.countedFetchable {
		ps.countedFetchable = fetchable
		if fetchable {
			l.fetchableCount++
		} else {
			l.fetchableCount--
		}
	}
	ps.setStale(!ps.sessionUpToDate())
	if !ps.countedStale {
		return
	}
	if !ps.dirty {
		ps.dirty = true
		l.dirty = append(l.dirty, ps)
	}
	// The Fetch in flight may wait long at the leader, without this partition's update. Schedule its
	// interruption by an empty Fetch, unless that is already scheduled.
	if ps.fetchable() && l.inFlightSeq != 0 && l.interruptAt == 0 {
		l.interruptAt = now.Add(f.cfg.NudgeAfter)
	}
}

func (ps *partitionState) setStale(stale bool) {
	if stale && !ps.countedStale {
		ps.leader.staleCount++
	} else if !stale && ps.countedStale {
		ps.leader.staleCount--
	}
	ps.countedStale = stale
}
