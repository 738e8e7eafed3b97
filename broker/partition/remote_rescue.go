package partition

import (
	"errors"
	"slices"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/partition/internal/local"
	"github.com/pawlbroker/pawl/broker/partition/tier"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// rescues keeps a replica from dropping uploaded records that its leader lacks, until a tier.Manager.Rescue has found
// them in the store. While the store fails, a follower repeats the rescue. It gives up if its leader deletes further
// records, because the store then works for the leader, and the follower's disk would fill.
type rescues struct {
	table   *Table
	retries clock.Deadlines[*local.Partition]
}

// running reports whether the records below start are being rescued. The first call in a leader epoch begins that.
func (r *rescues) running(p *local.Partition, start record.Offset) bool {
	if !p.HasObjects() {
		return false
	}
	if rare, epoch := p.Rare, p.Replica.Epoch(); rare.RescuedIn == nil || *rare.RescuedIn != epoch {
		rare.RescuedIn, rare.RescueBelow = new(epoch), start
		if !rare.Rescuing {
			r.begin(p)
		}
	}
	return p.Rare.Rescuing
}

func (r *rescues) begin(p *local.Partition) {
	rare, log := p.Rare, r.table.replicaLog(p)
	rare.Rescuing = rare.RescueBelow > max(log.Start, rare.Remote.Start) && r.table.tier.Rescue(rare.Remote, *rare.RescuedIn, log)
	rare.Unseen = rare.Unseen && rare.Rescuing
}

// keeps reports whether a follower must keep its records below leaderStart.
func (r *rescues) keeps(p *local.Partition, leaderStart record.Offset) bool {
	running := r.running(p, leaderStart)
	if p.HasObjects() && p.Rare.Unseen {
		return leaderStart <= max(p.Rare.RescueBelow, p.RemoteLog().Start)
	}
	return running
}

// retains reports whether a follower keeps records because its leader has only skipped them, and no retention has
// deleted them.
func (r *rescues) retains(p *local.Partition) bool {
	if !p.HasObjects() || r.table.isShortOfSpace(p) {
		return false
	}
	skipped := &p.RemoteLog().Skipped
	return slices.Contains(skipped.Nodes, p.Replica.Leader()) && max(p.Rare.ExpiredBelow, p.Replica.LogStart()) < min(p.LeaderLogStart, skipped.Below)
}

// expire lets a follower drop the records that it retains, after another rescue, once its local retention has passed all.
func (r *rescues) expire(p *local.Partition, at Moment, out *Out) {
	if !p.Replica.Following() || !p.HasObjects() {
		return
	}
	if r.retains(p) {
		p.Rare.ExpiredBelow = tier.LocalRetention(r.table.replicaLog(p)).ExpiredBelow(at.Cluster)
		if in := p.Rare.RescuedIn; !r.retains(p) && !p.Rare.Rescuing && in != nil && *in == p.Replica.Epoch() {
			r.begin(p)
		}
	}
	r.followLeaderStart(p, out)
}

// delays reports whether a follower must not yet act on a response after which it may discard its log. It waits out a
// failure of the store only if the partition can do without it, since new records have no copy in the store.
func (r *rescues) delays(p *local.Partition, resp *wire.FetchedPartition) bool {
	outOfRange, diverges := errors.Is(resp.Err, storage.ErrOutOfRange), resp.Err == nil && resp.Diverging.Epoch != record.NoEpoch
	// Under quorum commit, a member of the ISR can fall behind the leader's log start too.
	if !outOfRange && !(diverges && p.OutsideISRAndELR) || !r.keeps(p, resp.LogStart) {
		return false
	}
	image := r.table.catalog.Image
	state, ok := image.Partition(p.Topic.ID, p.Index)
	dispensable := ok && !p.Replica.InSync() && len(state.ISR) >= max(2, image.EffectiveMinISR(state))
	return !p.Rare.Unseen || dispensable && (outOfRange || resp.Diverging.End < resp.LogStart)
}

// ended takes the end of a rescue.
func (r *rescues) ended(p *local.Partition, unseen bool, at Moment, out *Out) {
	rare := p.EnsureRare()
	rare.Rescuing, rare.Unseen = false, unseen
	if unseen {
		assert.Reached("partition: replica keeps records that it has not seen in the store")
		r.retries.Add(at.Now.Add(followerBackoff), p)
	}
	r.table.follower.endBackoff(p, at)
	r.followLeaderStart(p, out)
	r.table.leaderResets.resume(p, at, out)
}

func (r *rescues) wake(at Moment, out *Out) {
	for r.retries.Next() <= at.Now {
		p, _ := r.retries.PopDue(at.Now)
		if rare := p.Rare; p.IsOpen() && p.Replica.Following() && rare.Unseen && !rare.Rescuing && *rare.RescuedIn == p.Replica.Epoch() {
			r.begin(p)
			r.followLeaderStart(p, out)
		}
	}
}

// followLeaderStart does nothing in a new leader epoch, whose rescue must begin with the new leader's start.
func (r *rescues) followLeaderStart(p *local.Partition, out *Out) {
	if in := p.Rare.RescuedIn; in != nil && *in == p.Replica.Epoch() {
		r.table.deletions.followLeaderStart(p, out)
	}
}
