package partition

import (
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/internal/local"
	"github.com/pawlbroker/pawl/broker/partition/replica"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

var errSelfFencing = fmt.Errorf("%w: the broker is fencing itself, because its followers cannot fetch from it", replica.ErrNotLeader)

// SetSoleVoter says whether this node is the only voter of the metadata quorum.
func (t *Table) SetSoleVoter(isSoleVoter bool) { t.reachability.isSoleVoter = isSoleVoter }

// ShouldSelfFence reports whether writes fail because followers cannot fetch from this broker, while the controller hears
// from them. The broker should then give up its leaderships.
func (t *Table) ShouldSelfFence() bool { return t.reachability.unreachable }

// CancelSelfFence ends a handover that no other broker can complete. It counts as one that has not helped.
func (t *Table) CancelSelfFence() {
	r := &t.reachability
	r.unreachable = false
	for id, s := range r.stalls { //pawl:unordered the entries are independent
		r.stalls[id] = stall{record.NoEpoch, s.highWatermark}
	}
}

// reachability decides whether a broker that its followers cannot reach hands over its leaderships by self-fencing. That discards
// the uncommitted records of all its partitions, so none of them may have been acknowledged.
type reachability struct {
	*local.Catalog
	isSoleVoter bool // the only controller cannot be fenced
	unreachable bool
	warned      string                  // the last logged reason not to hand over in the current fault
	stalls      map[storage.LogID]stall // the partitions for which it has handed over, until they commit
	// retryFrom is when an ISR without this broker begins to show that the others can replicate, so that a handover may be
	// repeated. Such an ISR must be newer than the last handover, or have outlasted the first by MaxLag.
	retryFrom clock.Instant
	// mayBeFencedUntil outlasts a handover, since the controller may have acted on it already. A lease shows that it has not.
	mayBeFencedUntil clock.Instant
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

func (r *reachability) review(now clock.Instant, out *Output) {
	var stalled []*local.Partition
	if !r.isSoleVoter && (r.unreachable || r.MetadataRecent(now)) {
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
	case slices.ContainsFunc(r.SortedPartitions(), r.successorMayLackRecords):
		assert.Reached("partition: leaderships kept for acknowledged records")
		r.warn("self-fencing would discard acknowledged records", out)
	default:
		r.unreachable, r.mayBeFencedUntil = true, now.Add(r.StaleAfter)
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
		isIdle := p.Replica.UnderMinISR() && (p.Cold == nil || !p.Cold.RejectedAcksAll)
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

// successorMayLackRecords reports whether fencing this broker could give p a leader that lacks an acknowledged record.
func (r *reachability) successorMayLackRecords(p *local.Partition) bool {
	if p.Replica.HasFollowers() && p.Replica.HasUncommittedAcks() {
		return true
	}
	state, ok := r.Image.Partition(p.Topic.ID, p.Index)
	if !ok || !p.Topic.Config.UncleanLeaderAllowed {
		return false
	}
	// An unclean election follows if no eligible replica is left. The leader counts on its eligible followers to stay, so
	// those do not fence themselves while another replica lags.
	eligible := slices.Concat(state.ISR, state.ELR)
	if len(eligible) == len(state.Replicas) || !slices.Contains(eligible, r.Node.Self) {
		return false
	}
	canSucceed := func(node metadata.NodeID) bool {
		b := r.Broker(node)
		return node != r.Node.Self && b != nil && b.Active
	}
	return state.Leader != r.Node.Self || !slices.ContainsFunc(eligible, canSucceed)
}

// checkAcksOne returns an error if a write to p must not be acknowledged before its commit, because this broker may be
// about to be fenced.
func (r *reachability) checkAcksOne(p *local.Partition, now clock.Instant) error {
	if (r.unreachable || now < r.mayBeFencedUntil) && p.Replica.HasFollowers() {
		assert.Reached("partition: acks=1 rejected while the broker fences itself")
		return errSelfFencing
	}
	return nil
}

func (r *reachability) warn(reason string, out *Output) {
	if r.warned != reason {
		r.warned = reason
		out.LogEntries = append(out.LogEntries, LogEntry{
			Level: slog.LevelWarn, Text: "followers cannot fetch from this broker, which keeps its leaderships; repair the network",
			Attrs: []slog.Attr{slog.String("reason", reason)},
		})
	}
}
