package partition

import (
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/internal/local"
	"github.com/pawlbroker/pawl/broker/replica"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/record"
)

// Unreachable reports whether writes fail because followers cannot fetch from this broker, while the controller hears
// from them. The broker should then give up its leaderships.
func (t *Table) Unreachable() bool { return t.reachability.unreachable }

// AbandonHandover ends a handover that no other broker can complete. It counts as one that has not helped.
func (t *Table) AbandonHandover() {
	r := &t.reachability
	r.unreachable = false
	for id, s := range r.stalls { //pawl:unordered the entries are independent
		r.stalls[id] = stall{record.NoEpoch, s.highWatermark}
	}
}

// reachability decides whether a broker that its followers cannot reach hands over its leaderships by self-fencing. That discards
// the uncommitted records of all its partitions, including those that were acknowledged with acks=1.
type reachability struct {
	*local.Catalog
	unreachable bool
	warned      string                  // the last logged reason not to hand over in the current fault
	stalls      map[storage.LogID]stall // the partitions for which it has handed over, until they commit
	// retryFrom is when an ISR without this broker begins to show that the others can replicate, so that a handover may be
	// repeated. Such an ISR must be newer than the last handover, or have outlasted the first by MaxLag.
	retryFrom clock.Instant
}

// stall is where a partition stood when its leader handed over.
type stall struct {
	leaderEpoch   record.LeaderEpoch
	highWatermark record.Offset
}

// onAssign must be called before the replica applies its next state.
func (r *reachability) onAssign(p *local.Partition, next *metadata.Partition, now clock.Instant) {
	const settleTime = 2 * time.Second // a leader that is cut off too removes its followers one by one
	if !r.unreachable && r.isBypassedIn(next) && next.LeaderEpoch == p.Replica.Epoch() {
		r.retryFrom = now.Add(settleTime)
	}
}

func (r *reachability) isBypassedIn(state *metadata.Partition) bool {
	return len(state.ISR) > 1 && !slices.Contains(state.ISR, r.Node.Self)
}

func (r *reachability) mayRetry(now clock.Instant) bool {
	return now >= r.retryFrom && slices.ContainsFunc(slices.Collect(r.Image.PartitionsOf(r.Node.Self)), r.isBypassedIn)
}

func (r *reachability) review(now clock.Instant, out *Out) {
	var stalled []*local.Partition
	if r.unreachable || r.MetadataRecent(now) {
		stalled = r.stalledPartitions(now)
	}
	continues, repeats := r.unreachable, slices.ContainsFunc(stalled, r.stalledBefore)
	r.unreachable = false
	switch {
	case len(stalled) == 0:
		r.warned = ""
	case repeats && !r.mayRetry(now):
		assert.Reached("partition: handover not repeated")
		r.warn("nothing has committed since it last fenced itself", out)
	case slices.ContainsFunc(r.SortedPartitions(), func(p *local.Partition) bool { return r.wouldLoseOldRecords(p, repeats, now) }):
		r.warn("self-fencing would discard acknowledged records that are older than replica.lag.time.max.ms", out)
	default:
		r.unreachable = true
		if repeats {
			r.retryFrom = clock.Never
		} else if !continues {
			r.retryFrom = now.Add(r.Node.MaxLag)
		}
		maps.DeleteFunc(r.stalls, func(id storage.LogID, s stall) bool {
			p := r.Partition(id)
			return p == nil || p.Replica.HighWatermark() > s.highWatermark
		})
		for _, p := range stalled {
			r.stalls[p.LogID()] = stall{p.Replica.Epoch(), p.Replica.HighWatermark()}
		}
	}
}

// stalledPartitions returns the partitions in which a write with acks=all waits or was rejected, and that the followers
// could commit without this broker.
func (r *reachability) stalledPartitions(now clock.Instant) []*local.Partition {
	disconnected := 0
	for _, b := range r.Node.Brokers {
		if b.Disconnected && b.Active && b.ID != r.Node.Self && !r.Image.DedicatedController(b.ID) {
			disconnected++
		}
	}
	const fewest = 2 // a single follower can be removed, or could not commit alone either
	if disconnected < fewest {
		return nil
	}
	var stalled []*local.Partition
	for _, p := range r.SortedPartitions() {
		isIdle := p.Replica.UnderMinISR() && (p.Rare == nil || !p.Rare.RejectedAcksAll)
		if !isIdle && p.Replica.CutOff(r.NodeFor(p), now) {
			stalled = append(stalled, p)
		}
	}
	return stalled
}

// stalledBefore reports whether this broker has already handed p over, and no leader has committed anything since.
func (r *reachability) stalledBefore(p *local.Partition) bool {
	s, ok := r.stalls[p.LogID()]
	return ok && p.Replica.Epoch() > s.leaderEpoch && p.Replica.HighWatermark() <= s.highWatermark
}

// wouldLoseOldRecords reports whether p's next leader would lack acknowledged records, and has lagged for MaxLag. The
// first handover is a failover, for which a topic may allow an unclean election. A repeated one can come at any later time.
func (r *reachability) wouldLoseOldRecords(p *local.Partition, repeats bool, now clock.Instant) bool {
	hasUncommitted := p.Replica.UnderMinISR() && p.Replica.HasUncommittedAcks()
	risksUnclean := repeats && p.Topic.Config.UncleanLeaderAllowed
	if !hasUncommitted && !risksUnclean {
		return false
	}
	var all, successors []replica.FollowerStatus
	p.Replica.EachFollower(func(f replica.FollowerStatus) {
		all = append(all, f)
		if b := r.Broker(f.Node); f.MayLead && b != nil && b.Active {
			successors = append(successors, f)
		}
	})
	if risksUnclean && len(successors) == 0 {
		successors = all // one that is down may return during the handover
	}
	return slices.ContainsFunc(successors, func(f replica.FollowerStatus) bool {
		lacksCommitted := !f.MayLead && f.Durable < p.Replica.HighWatermark()
		return (hasUncommitted || lacksCommitted) && now >= f.CaughtUpAt.Add(r.Node.MaxLag)
	})
}

func (r *reachability) warn(reason string, out *Out) {
	if r.warned != reason {
		r.warned = reason
		out.Lines = append(out.Lines, Line{
			Level: slog.LevelWarn, Text: "followers cannot fetch from this broker, which keeps its leaderships; repair the network",
			Attrs: []slog.Attr{slog.String("reason", reason)},
		})
	}
}
