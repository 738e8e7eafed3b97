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
	if cold, epoch := p.Cold, p.Replica.Epoch(); cold.RescuedIn == nil || *cold.RescuedIn != epoch {
		cold.RescuedIn, cold.RescueBelow = new(epoch), start
		if !cold.Rescuing {
			r.begin(p)
		}
	}
	return p.Cold.Rescuing
}

func (r *rescues) begin(p *local.Partition) {
	cold, log := p.Cold, r.table.replicaLog(p)
	cold.Rescuing = cold.RescueBelow > max(log.Start, cold.Remote.Start) && r.table.tier.Rescue(cold.Remote, *cold.RescuedIn, log)
	cold.Unseen = cold.Unseen && cold.Rescuing
}

// keeps reports whether a follower must keep its records below leaderStart.
func (r *rescues) keeps(p *local.Partition, leaderStart record.Offset) bool {
	running := r.running(p, leaderStart)
	if p.HasObjects() && p.Cold.Unseen {
		return leaderStart <= max(p.Cold.RescueBelow, p.RemoteLog().Start)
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
	return slices.Contains(skipped.Nodes, p.Replica.Leader()) && max(p.Cold.ExpiredBelow, p.Replica.LogStart()) < min(p.LeaderLogStart, skipped.Below)
}

// expire lets a follower drop the records that it retains, after another rescue, once its local retention has passed all.
func (r *rescues) expire(p *local.Partition, at EventTime, out *Output) {
	if !p.Replica.Following() || !p.HasObjects() {
		return
	}
	if r.retains(p) {
		p.Cold.ExpiredBelow = tier.LocalRetention(r.table.replicaLog(p)).ExpiredBelow(at.Cluster)
		if in := p.Cold.RescuedIn; !r.retains(p) && !p.Cold.Rescuing && in != nil && *in == p.Replica.Epoch() {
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
	return !p.Cold.Unseen || dispensable && (outOfRange || resp.Diverging.End < resp.LogStart)
}

// ended takes the end of a rescue.
func (r *rescues) ended(p *local.Partition, unseen bool, at EventTime, out *Output) {
	cold := p.EnsureCold()
	cold.Rescuing, cold.Unseen = false, unseen
	if unseen {
		assert.Reached("partition: replica keeps records that it has not seen in the store")
		r.retries.Add(at.Now.Add(followerBackoff), p)
	}
	r.table.follower.endBackoff(p, at)
	r.followLeaderStart(p, out)
	r.table.leaderResets.resume(p, at, out)
}

func (r *rescues) wake(at EventTime, out *Output) {
	for r.retries.Next() <= at.Now {
		p, _ := r.retries.PopDue(at.Now)
		if cold := p.Cold; p.IsOpen() && p.Replica.Following() && cold.Unseen && !cold.Rescuing && *cold.RescuedIn == p.Replica.Epoch() {
			r.begin(p)
			r.followLeaderStart(p, out)
		}
	}
}

// followLeaderStart does nothing in a new leader epoch, whose rescue must begin with the new leader's start.
func (r *rescues) followLeaderStart(p *local.Partition, out *Output) {
	if in := p.Cold.RescuedIn; in != nil && *in == p.Replica.Epoch() {
		r.table.deletions.followLeaderStart(p, out)
	}
}
