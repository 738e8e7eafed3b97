package partition

// A replica that a reassignment adds must copy the partition's log. This file makes such copies yield to live traffic,
// on both the leader and the follower. While a broker takes live appends, the copies take turns, one response at a
// time, and job.Pacer says how long a turn lasts. Only the partition waits, so the in-sync partitions that share its
// Fetch request do not. A partition's copies are in Partition.rare, which holds seldom needed state and may be nil.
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
	"github.com/pawlbroker/pawl/broker/replica"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// minCopyGain is how many times faster than the producers a copy must advance in order to be paced. A slower copy runs
// at full speed, so pacing never keeps a replica from catching up.
const minCopyGain = 8

// A replicaCopy is the copy of a partition to a new replica, as its leader or that replica sees it.
//
// A copy has rounds. Each takes the backlog, the records that were committed when the round began. A new round begins
// only if its backlog is at most half of the last. So the last records are copied without pauses, which the replica
// needs in order to reach the high watermark and join the ISR.
type replicaCopy struct {
	partition *Partition
	follower  metadata.NodeID
	started   bool
	from, to  record.Offset // the backlog of the current round
	// leaderHighWatermark is that of the last response. Only the follower uses it.
	leaderHighWatermark record.Offset

	queued  bool // it is in copyPacer.queue
	hasTurn bool // it may transfer one response

	// A response is timed from its transfer until the follower has synced it.
	timing     bool
	timedFrom  record.Offset // its first offset
	timedSince clock.Instant
}

// yields reports whether the records from offset on must wait for turns. They must if they belong to the round's
// backlog and the copy is outpacing the producers by minCopyGain. It begins a round if one is due.
func (c *replicaCopy) yields(offset, highWatermark record.Offset) bool {
	roundIsDue := offset >= c.to && highWatermark-offset <= (c.to-c.from)/2
	if !c.started || roundIsDue {
		c.started = true
		c.from, c.to = offset, highWatermark
	}
	copied, produced := offset-c.from, highWatermark-c.to // during this round
	return offset < c.to && copied/minCopyGain >= produced
}

// copyPacer gives the turns to all copies from and to this broker.
type copyPacer struct {
	table    *Table
	live     job.Pacer      // counts the appends of leaders and in-sync followers
	queue    []*replicaCopy // wait for a turn, oldest first; some may have ended
	nextTurn clock.Instant

	// The last response is the estimate for the next. Before the first, a turn is the longest possible.
	lastBytes int64
	lastTook  time.Duration
}

func newCopyPacer(t *Table) copyPacer {
	return copyPacer{table: t, lastBytes: 1 << 20, lastTook: job.MaxPause}
}

// assign starts the copies of a partition afresh, after a change of its state. An under-replicated partition gets
// none, so its new replicas copy at full speed.
func (cp *copyPacer) assign(p *Partition, state *metadata.Partition) {
	if p.rare != nil {
		p.rare.copies = nil
	}
	if len(state.Adding) == 0 || len(state.ISR) < len(state.Replicas)-len(state.Adding) {
		return
	}
	self := cp.table.node.Self
	for _, node := range state.Adding {
		if (node == self || state.Leader == self) && !slices.Contains(state.ISR, node) {
			rare := p.ensureRare()
			rare.copies = append(rare.copies, &replicaCopy{partition: p, follower: node})
		}
	}
}

// hasChosenRate reports whether the operator limits the partition's copies: by a replication throttle, or by a plan of
// moves that the controller starts a few at a time. That rate replaces the pacing.
func (cp *copyPacer) hasChosenRate(p *Partition) bool {
	_, planned := cp.table.image.PlannedMove(p.topic.ID, p.index)
	return planned || p.topic.Config.LeaderThrottledReplicas != "" || p.topic.Config.FollowerThrottledReplicas != ""
}

// copyTo returns the partition's copy to a follower, or nil.
func (p *Partition) copyTo(follower metadata.NodeID) *replicaCopy {
	if p.rare == nil {
		return nil
	}
	for _, c := range p.rare.copies {
		if c.follower == follower {
			return c
		}
	}
	return nil
}

// countAppend counts an append as live traffic, unless its replica is catching up.
func (cp *copyPacer) countAppend(p *Partition, batches []record.Batch, now clock.Instant) {
	if !p.outsideISRAndELR {
		cp.live.Appended(batchBytes(batches), time.Duration(now))
	}
}

// delays reports whether the records from offset on must not go to the follower yet. If the copy needs a turn, delays
// gives it one if one is due, and otherwise queues it for wake.
func (cp *copyPacer) delays(p *Partition, follower metadata.NodeID, offset, highWatermark record.Offset, now clock.Instant) bool {
	c := p.copyTo(follower)
	if c == nil || !c.yields(offset, highWatermark) || c.hasTurn || cp.hasChosenRate(p) {
		return false
	}
	if len(cp.queue) == 0 && now >= cp.nextTurn {
		cp.beginTurn(c, now)
		return false
	}
	assert.Reached("partition: a reassignment yields to live traffic")
	if !c.queued {
		c.queued = true
		cp.queue = append(cp.queue, c)
	}
	return true
}

// delaysFetch is delays for this broker's next fetch as a follower. The first one is not delayed, because only its
// response tells the backlog.
func (cp *copyPacer) delaysFetch(p *Partition, now clock.Instant) bool {
	c := p.copyTo(cp.table.node.Self)
	return c != nil && c.leaderHighWatermark > 0 && cp.delays(p, c.follower, p.replica.LogEnd(), c.leaderHighWatermark, now)
}

// received takes a response from the leader, before its records are appended.
func (cp *copyPacer) received(p *Partition, resp *wire.FetchedPartition, now clock.Instant) {
	if c := p.copyTo(cp.table.node.Self); c != nil {
		c.leaderHighWatermark = resp.HighWatermark
		cp.transferred(p, c.follower, p.replica.LogEnd(), batchBytes(resp.Batches), now)
	}
}

// beginTurn gives c the turn, which takes no time without live traffic.
func (cp *copyPacer) beginTurn(c *replicaCopy, now clock.Instant) {
	c.hasTurn = true
	cp.nextTurn = now.Add(cp.live.Period(cp.lastBytes, cp.lastTook, time.Duration(now)))
}

// transferred takes a response with records from offset on, which the leader has sent or the follower has received.
func (cp *copyPacer) transferred(p *Partition, follower metadata.NodeID, offset record.Offset, bytes int64, now clock.Instant) {
	c := p.copyTo(follower)
	if c == nil || !c.hasTurn || bytes == 0 {
		return
	}
	c.hasTurn = false
	cp.lastBytes = bytes
	if !c.timing {
		c.timing = true
		c.timedFrom, c.timedSince = offset, now
	}
}

// observeProgress ends the timing of the responses that their followers have synced.
func (cp *copyPacer) observeProgress(p *Partition, now clock.Instant) {
	if p.rare == nil || len(p.rare.copies) == 0 {
		return
	}
	synced := func(follower metadata.NodeID, durable record.Offset) {
		if c := p.copyTo(follower); c != nil && c.timing && durable > c.timedFrom {
			c.timing = false
			cp.lastTook = min(now.Sub(c.timedSince), job.MaxPause) // a follower's outage says nothing about the next
		}
	}
	synced(cp.table.node.Self, p.replica.OnDisk())
	p.replica.EachFollower(func(f replica.FollowerStatus) { synced(f.Node, f.Durable) })
}

func (cp *copyPacer) nextWake() clock.Instant {
	if len(cp.queue) == 0 {
		return clock.Never
	}
	return cp.nextTurn
}

// wake gives out the turns that are due.
func (cp *copyPacer) wake(at Moment, out *Out) {
	for len(cp.queue) > 0 && at.Now >= cp.nextTurn {
		c := cp.queue[0]
		cp.queue[0] = nil
		cp.queue = cp.queue[1:]
		c.queued = false
		p := c.partition
		if !cp.table.stillOpen(p) || p.copyTo(c.follower) != c {
			continue // it has ended, and the assignment that ended it has resumed the partition
		}
		cp.beginTurn(c, at.Now)
		if c.follower == cp.table.node.Self {
			cp.table.follower.resume(p, at, out)
		} else {
			const followersOnly = true
			cp.table.fetches.notify(p, followersOnly, at, out)
		}
	}
}

func batchBytes(batches []record.Batch) (n int64) {
	for _, b := range batches {
		n += int64(len(b))
	}
	return n
}
