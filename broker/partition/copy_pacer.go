package partition

// A replica that a reassignment adds must copy the partition's log. Such copies yield to live traffic, on both the
// leader and the follower. While a broker takes live appends, the copies take turns, one response at a time, and
// job.Pacer says how long a turn lasts. Only the partition waits, so the in-sync partitions that share its Fetch
// request do not.
//
// One turn goes as follows:
//
//  1. delays gives a copy the turn, or queues it until wake does.
//  2. transferred sees the copy's response, which uses up the turn, and starts timing it.
//  3. observeProgress sees that the follower has synced the response. Its size and duration decide the length of
//     later turns.

import (
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/internal/local"
	"github.com/pawlbroker/pawl/broker/partition/replica"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// copyPacer gives the turns to all copies from and to this broker.
type copyPacer struct {
	*local.Catalog
	fetches  *fetchHandler
	follower *follower
	live     *liveTraffic
	queue    []*local.ReplicaCopy // wait for a turn, oldest first; some may have ended
	nextTurn clock.Instant

	// The last response is the estimate for the next. Before the first, it is taken to be slow.
	lastBytes int64
	lastTook  time.Duration
}

// assign starts the copies of a partition afresh, after a change of its state. An under-replicated partition gets
// none, so its new replicas copy at full speed.
func (cp *copyPacer) assign(p *local.Partition, state *metadata.Partition) {
	if p.Cold != nil {
		p.Cold.Copies = nil
	}
	if len(state.Adding) == 0 || len(state.ISR) < len(state.Replicas)-len(state.Adding) {
		return
	}
	self := cp.Node.Self
	for _, node := range state.Adding {
		if (node == self || state.Leader == self) && !slices.Contains(state.ISR, node) {
			cold := p.EnsureCold()
			cold.Copies = append(cold.Copies, &local.ReplicaCopy{Partition: p, Follower: node})
		}
	}
}

// hasChosenRate reports whether the operator limits the partition's copies: by a replication throttle, or by a plan of
// moves that the controller starts a few at a time. That rate replaces the pacing.
func (cp *copyPacer) hasChosenRate(p *local.Partition) bool {
	_, planned := cp.Image.PlannedMove(p.Topic.ID, p.Index)
	return planned || p.Topic.Config.LeaderThrottledReplicas != "" || p.Topic.Config.FollowerThrottledReplicas != ""
}

// delays reports whether the records from offset on must not go to the follower yet. If the copy needs a turn, delays
// gives it one if one is due, and otherwise queues it for wake.
func (cp *copyPacer) delays(p *local.Partition, follower metadata.NodeID, offset, highWatermark record.Offset, now clock.Instant) bool {
	c := p.CopyTo(follower)
	if c == nil || !c.Yields(offset, highWatermark) || c.HasTurn || cp.hasChosenRate(p) {
		return false
	}
	if len(cp.queue) == 0 && now >= cp.nextTurn {
		cp.beginTurn(c, now)
		return false
	}
	assert.Reached("partition: a reassignment yields to live traffic")
	if !c.Queued {
		c.Queued = true
		cp.queue = append(cp.queue, c)
	}
	return true
}

// delaysFetch is delays for this broker's next fetch as a follower. The first one is not delayed, because only its
// response tells the backlog.
func (cp *copyPacer) delaysFetch(p *local.Partition, now clock.Instant) bool {
	c := p.CopyTo(cp.Node.Self)
	return c != nil && c.LeaderHighWatermark > 0 && cp.delays(p, c.Follower, p.Replica.LogEnd(), c.LeaderHighWatermark, now)
}

// received takes a response from the leader, before its records are appended.
func (cp *copyPacer) received(p *local.Partition, resp *wire.FetchedPartition, now clock.Instant) {
	if c := p.CopyTo(cp.Node.Self); c != nil {
		c.LeaderHighWatermark = resp.HighWatermark
		cp.transferred(p, c.Follower, p.Replica.LogEnd(), local.BatchBytes(resp.Batches), now)
	}
}

// beginTurn gives c the turn, which takes no time without live traffic.
func (cp *copyPacer) beginTurn(c *local.ReplicaCopy, now clock.Instant) {
	c.HasTurn = true
	period := cp.live.Period(cp.lastBytes, cp.lastTook, time.Duration(now))
	cp.nextTurn = now.Add(min(period, cp.lastTook+job.MaxPause))
}

// transferred takes a response with records from offset on, which the leader has sent or the follower has received.
func (cp *copyPacer) transferred(p *local.Partition, follower metadata.NodeID, offset record.Offset, bytes int64, now clock.Instant) {
	c := p.CopyTo(follower)
	if c == nil || !c.HasTurn || bytes == 0 {
		return
	}
	c.HasTurn = false
	cp.lastBytes = bytes
	if !c.Timing {
		c.Timing = true
		c.TimedFrom, c.TimedSince = offset, now
	}
}

// observeProgress ends the timing of the responses that their followers have synced.
func (cp *copyPacer) observeProgress(p *local.Partition, now clock.Instant) {
	if p.Cold == nil || len(p.Cold.Copies) == 0 {
		return
	}
	synced := func(follower metadata.NodeID, durable record.Offset) {
		if c := p.CopyTo(follower); c != nil && c.Timing && durable > c.TimedFrom {
			c.Timing = false
			cp.lastTook = min(now.Sub(c.TimedSince), job.MaxPause) // a follower's outage says nothing about the next
		}
	}
	synced(cp.Node.Self, p.Replica.OnDisk())
	p.Replica.EachFollower(func(f replica.FollowerStatus) { synced(f.Node, f.Durable) })
}

func (cp *copyPacer) nextWake() clock.Instant {
	if len(cp.queue) == 0 {
		return clock.Never
	}
	return cp.nextTurn
}

// wake gives out the turns that are due.
func (cp *copyPacer) wake(at EventTime, out *Output) {
	for len(cp.queue) > 0 && at.Now >= cp.nextTurn {
		c := cp.queue[0]
		cp.queue[0] = nil
		cp.queue = cp.queue[1:]
		c.Queued = false
		p := c.Partition
		if !p.IsOpen() || p.CopyTo(c.Follower) != c {
			continue // it has ended, and the assignment that ended it has resumed the partition
		}
		cp.beginTurn(c, at.Now)
		if c.Follower == cp.Node.Self {
			cp.follower.resume(p, at, out)
		} else {
			const followersOnly = true
			cp.fetches.notify(p, followersOnly, at, out)
		}
	}
}
