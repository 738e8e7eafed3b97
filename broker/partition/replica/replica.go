// Package replica is the replication state machine of one partition replica. It assigns
// offsets, tracks the synced offset, the high watermark and the ISR, and decides where a
// follower truncates. It does no I/O and reads no clock: methods take values and add the
// resulting actions to an Output.
//
// Leader state is in leader.go, isr.go and quorum.go, follower state in follower.go, and
// divergence detection in epochs.go.
//
// Sources: KIP-101, KIP-279, KIP-320 and KIP-595 (leader epochs and truncation), KIP-497
// and KIP-903 (ISR changes), KIP-966 (the high watermark does not advance below min ISR),
// KIP-98 (acknowledging duplicates).
package replica

import (
	"errors"
	"fmt"
	"slices"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/replica/replicaerr"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/record"
)

var (
	// ErrNotLeader means that another broker leads the partition, or none does.
	ErrNotLeader = replicaerr.ErrNotLeader
	// ErrFencedEpoch means that the request's leader epoch is older than the replica's.
	ErrFencedEpoch = replicaerr.ErrFencedEpoch
	// ErrUnknownEpoch means that the request's leader epoch is newer than the replica's.
	ErrUnknownEpoch = replicaerr.ErrUnknownEpoch
	// ErrUnderMinISR means that the ISR shrank below the minimum after a batch was
	// appended. The batch may still be committed later.
	ErrUnderMinISR = errors.New("in-sync replicas fell below the minimum after the append")
)

// Ticket identifies a pending produce. It is opaque to the replica, which returns it in
// exactly one Done.
type Ticket uint64

// Output collects the actions that result from a call. The caller performs them and resets
// it.
type Output struct {
	Done    []Done    // produces that have completed
	Propose *Proposal // an ISR change to send to the controller, or nil
}

// Done is the result of one produce. Err is nil if it is acknowledged.
type Done struct {
	Ticket Ticket
	Base   record.Offset
	Err    error
}

// role is the replica's role in its leader epoch.
type role uint8

const (
	leaderless role = iota // the partition has no leader, or the replica has resigned
	leading                // this replica is the leader
	following              // another replica is the leader
)

// PartitionState is the state of a partition at one offset of the metadata log.
type PartitionState struct {
	Leader      metadata.NodeID // NoNode if the partition has no leader
	LeaderEpoch record.LeaderEpoch
	Epoch       metadata.PartitionEpoch
	Replicas    []metadata.NodeID // includes this node
	ISR         []metadata.NodeID
	ELR         []metadata.NodeID // eligible leader replicas
	MinISR      int               // from 1 to len(Replicas)
	Recovering  bool              // the leader won an unclean election

	// Adding and Removing are the replicas that a reassignment adds and removes.
	Adding, Removing []metadata.NodeID
	Quorum           metadata.QuorumCommit
	QuorumCommit     bool // the topic has pawl.commit=quorum
}

// Replica is one broker's replica of one partition.
//
// Invariant: logStart <= highWatermark <= synced <= visible <= logEnd.
type Replica struct {
	role role
	// truncating is true while a truncation or reset is in flight. The log end offset is
	// then unknown, and the replica neither appends nor fetches.
	truncating bool
	// inSync is true if the metadata has this replica in the ISR.
	inSync bool
	// hasSyncOnly is true if a produce that needs no commit has joined pending since it was last empty.
	hasSyncOnly bool

	leaderEpoch    record.LeaderEpoch
	partitionEpoch metadata.PartitionEpoch
	leader         metadata.NodeID

	// logStart is the offset of the oldest record.
	logStart record.Offset
	// logEnd is the next offset to assign or fetch. It includes in-flight appends.
	logEnd record.Offset
	// visible is the offset below which followers may fetch. Those records are synced, or
	// will be unless the process crashes: their appends are never rejected.
	visible record.Offset
	// synced is the offset below which the log is durable on the local disk.
	synced record.Offset
	// highWatermark is the offset below which records are known to be committed.
	highWatermark record.Offset

	// epochStartOffset is the leader's log end offset at its election, and 0 in other
	// roles. Until the high watermark reaches it, the leader does not know which records
	// are committed.
	epochStartOffset record.Offset

	// epochs is the leader epoch cache, ascending in both epoch and offset.
	epochs []EpochStart
	// appends are the in-flight appends, oldest first. Those that were in flight when another was rejected are marked
	// willFail. The others cover [synced, logEnd) without gaps.
	appends []pendingAppend
	// pending are the unacknowledged produces, sorted by end offset.
	pending []pendingProduce
	// acksOneEnd bounds the records that this broker may have acknowledged without a commit, even before it started.
	acksOneEnd record.Offset
	// leaderState is nil unless the replica is a leader with followers.
	leaderState *leaderState
	// followerState is nil unless the replica is a follower.
	followerState *followerState
}

// New returns the replica of a log that holds [start, end), with the high watermark that
// an earlier process recorded. The replica has no leader until Assigned is called. It
// takes ownership of epochs.
func New(start, end, highWatermark record.Offset, epochs []EpochStart) *Replica {
	return &Replica{
		leaderEpoch: record.NoEpoch, partitionEpoch: -1, leader: metadata.NoNode,
		logStart: start, logEnd: end, visible: end, synced: end, highWatermark: max(start, min(highWatermark, end)),
		epochs: epochs, acksOneEnd: end,
	}
}

// Epoch returns the current leader epoch.
func (r *Replica) Epoch() record.LeaderEpoch { return r.leaderEpoch }

// PartitionEpoch returns the newest partition epoch that the replica has applied.
func (r *Replica) PartitionEpoch() metadata.PartitionEpoch { return r.partitionEpoch }

// Leader returns the leader of the current epoch, or NoNode.
func (r *Replica) Leader() metadata.NodeID { return r.leader }

// IsActiveLeader reports whether the replica is the leader and has no truncation in flight, so
// that it can serve requests.
func (r *Replica) IsActiveLeader() bool { return r.role == leading && !r.truncating }

// Leading reports whether the replica is the leader.
func (r *Replica) Leading() bool { return r.role == leading }

// Following reports whether the replica is a follower.
func (r *Replica) Following() bool { return r.role == following }

// InSync reports whether the metadata has the replica in the ISR.
func (r *Replica) InSync() bool { return r.inSync }

// HighWatermarkCurrent reports whether a leader's high watermark has reached its epoch start offset,
// and so is at least as high as any that an earlier leader exposed.
func (r *Replica) HighWatermarkCurrent() bool { return r.highWatermark >= r.epochStartOffset }

// HasFollowers reports whether the replica is a leader with followers.
func (r *Replica) HasFollowers() bool { return r.leaderState != nil }

// LogStart returns the offset of the oldest record.
func (r *Replica) LogStart() record.Offset { return r.logStart }

// LogEnd returns the next offset to assign or fetch.
func (r *Replica) LogEnd() record.Offset { return r.logEnd }

// OnDisk returns the offset below which the log is synced.
func (r *Replica) OnDisk() record.Offset { return r.synced }

// VisibleEnd returns the offset below which followers may fetch. Appends below it may not be
// synced yet, but can no longer be rejected.
func (r *Replica) VisibleEnd() record.Offset { return r.visible }

// HighWatermark returns the first offset that is not known to be committed.
func (r *Replica) HighWatermark() record.Offset { return r.highWatermark }

// Epochs returns the leader epoch cache. The caller must not modify it.
func (r *Replica) Epochs() []EpochStart { return r.epochs }

// Assigned applies a partition state from the metadata. It ignores a state that is not
// newer than the current one.
//
// A new leader epoch fails all pending produces, since their records may or may not
// survive and the client must retry. The exception is a leader that stays leader in the
// next epoch, as when a replica is removed.
func (r *Replica) Assigned(state *PartitionState, n *Node, now clock.Instant, out *Output) {
	stale := state.LeaderEpoch < r.leaderEpoch || (state.LeaderEpoch == r.leaderEpoch && state.Epoch <= r.partitionEpoch)
	if stale {
		return
	}
	if state.LeaderEpoch > r.leaderEpoch || state.Leader != r.leader {
		r.beginEpoch(state, n, now, out)
	}
	r.partitionEpoch = state.Epoch
	wasInSync := r.inSync
	r.inSync = slices.Contains(state.ISR, n.Self)
	// The leader readmits a removed follower to the ISR only after the follower has reported its synced offset again.
	// Send that report now, because an in-sync follower repeats it only after a long backoff.
	if wasInSync && !r.inSync {
		r.ResendProgress()
	}
	// Under quorum commit, the leader's next declaration needs the report too.
	if f := r.followerState; f != nil {
		if f.mayTrail = state.Quorum.Active(); f.mayTrail {
			r.ResendProgress()
		}
	}
	if r.role == leading {
		r.updateLeaderState(state, n, now, out)
	}
	r.checkInvariants()
}

// beginEpoch starts a leader epoch and takes the role that state assigns.
func (r *Replica) beginEpoch(state *PartitionState, n *Node, now clock.Instant, out *Output) {
	// Pending produces fail unless this replica has led without interruption. If an epoch was skipped,
	// another replica may have led in it.
	if r.role != leading || state.Leader != r.leader || state.LeaderEpoch > r.leaderEpoch+1 {
		r.failPending(0, ErrNotLeader, out)
	}
	r.leaderEpoch, r.leader = state.LeaderEpoch, state.Leader
	r.leaderState, r.followerState = nil, nil
	switch state.Leader {
	case n.Self:
		r.role, r.epochStartOffset = leading, r.logEnd
		r.leaderState = newLeaderState(now)
	case metadata.NoNode:
		r.role, r.epochStartOffset = leaderless, 0
	default:
		r.role, r.epochStartOffset = following, 0
		r.followerState = newFollowerState()
	}
}

// Resign makes the replica neither leader nor follower, and fails its pending produces
// with err.
func (r *Replica) Resign(err error, out *Output) {
	r.role, r.leader = leaderless, metadata.NoNode
	r.leaderState, r.followerState = nil, nil
	r.failPending(0, err, out)
}

// InFlight returns the number of appends, truncations and resets whose results have not
// arrived.
func (r *Replica) InFlight() int {
	if r.truncating {
		return len(r.appends) + 1
	}
	return len(r.appends)
}

// CheckLeader returns an error unless the replica is the leader and a request's current
// leader epoch matches its own. NoEpoch matches every epoch.
//
// Source: KIP-320.
func (r *Replica) CheckLeader(current record.LeaderEpoch) error {
	if err := r.CheckEpoch(current); err != nil {
		return err
	}
	if !r.IsActiveLeader() {
		return ErrNotLeader
	}
	return nil
}

// CheckEpoch is CheckLeader for requests that a follower may serve too.
func (r *Replica) CheckEpoch(current record.LeaderEpoch) error {
	switch {
	case current == record.NoEpoch:
	case current < r.leaderEpoch:
		return fmt.Errorf("%w: request has %d, partition has %d", ErrFencedEpoch, current, r.leaderEpoch)
	case current > r.leaderEpoch:
		return fmt.Errorf("%w: request has %d, partition has %d", ErrUnknownEpoch, current, r.leaderEpoch)
	}
	return nil
}

// NextWake returns when the replica's next timer expires, or clock.Never. The caller must then call Wake.
func (r *Replica) NextWake(n *Node) clock.Instant {
	switch r.role {
	case leading:
		return r.leaderNextWake(n)
	case following:
		return r.followerState.nextWake(r.truncating)
	}
	return clock.Never
}

// checkInvariants asserts the invariants of the fields.
func (r *Replica) checkInvariants() {
	assert.That(r.logStart <= r.highWatermark, "replica: high watermark below log start")
	assert.That(r.highWatermark <= r.synced, "replica: high watermark above the synced offset")
	assert.That(r.synced <= r.visible, "replica: synced offset above the offset visible to followers")
	assert.That(r.visible <= r.logEnd, "replica: offset visible to followers above the log end offset")
	if !assert.Slow {
		return
	}
	// The remaining checks take linear time, so they run only in builds that set assert.Slow.
	end := r.synced
	for _, inFlight := range r.appends {
		if !inFlight.willFail {
			assert.That(inFlight.base == end, "replica: appends in flight leave a gap")
			end = inFlight.next
		}
	}
	assert.That(end == r.logEnd, "replica: appends in flight do not reach the log end")
	for i, p := range r.pending {
		assert.That(i == 0 || r.pending[i-1].next() <= p.next(), "replica: pending produces out of order")
		assert.That(!p.acksOne || r.hasSyncOnly, "replica: pending acks=1 produce beyond its bound")
	}
	for i := 1; i < len(r.epochs); i++ {
		assert.That(r.epochs[i-1].Epoch < r.epochs[i].Epoch && r.epochs[i-1].Start <= r.epochs[i].Start, "replica: epochs out of order")
	}
	r.checkLeaderState()
}
