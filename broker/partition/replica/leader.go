package replica

import (
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/record"
)

// This file has the leader's side of replication. A follower reports its progress, the offset up to which it
// has synced its log, in a message of its own rather than in its Fetch. The leader keeps the latest report of
// each follower.
//
// Without quorum commit (quorum.go), the high watermark is the lowest synced offset among the leader and these followers:
//   - The members of the maximal ISR (KIP-497). That is the ISR in the metadata, plus the followers that a
//     proposal adds if the controller may have accepted it. A proposal is the leader's request to change the
//     ISR; see isr.go.
//   - The followers outside the ISR that keep up with the leader (holdsBackHW). A follower must reach the high
//     watermark to join the ISR, and under steady load it never would unless the high watermark waited for
//     it.
//
// A proposal is unsettled while the controller may have accepted it without the leader knowing. A new partition
// epoch settles all proposals, and a rejection settles the rejected one.

// Node is the state that all replicas on one broker share. The caller owns it and changes
// it only between calls.
type Node struct {
	// Self is this broker's node id.
	Self metadata.NodeID
	// Epoch is the broker epoch of this process.
	Epoch metadata.BrokerEpoch
	// Brokers are the registered brokers, sorted by id.
	Brokers []Broker
	// MaxLag is how long a follower may lag before it is removed from the ISR. Kafka:
	// replica.lag.time.max.ms.
	MaxLag time.Duration
	// Retry is the backoff before a leader repeats an ISR proposal, and before a follower
	// repeats a progress report.
	Retry time.Duration
}

// Broker is a registered broker.
type Broker struct {
	// ID is the broker's node id.
	ID metadata.NodeID
	// Epoch is the broker epoch of its latest registration.
	Epoch metadata.BrokerEpoch
	// Active is true if the broker is neither fenced nor shutting down. Only an active broker may join an ISR.
	Active bool
	// DiskFull means that the broker has reached its disk reserve.
	DiskFull bool
	// Rack is the broker's broker.rack, or empty.
	Rack string
	// Disconnected means that the broker has no working connection on which it fetches from this one.
	Disconnected bool
	// FetchDue is when the wait of its latest Fetch on such a connection ends, or else ActiveSince. Zero means unknown.
	FetchDue clock.Instant
	// ActiveSince is when this broker learned that the other had become active. It is valid while Active is set.
	ActiveSince clock.Instant
}

// isActive reports whether a broker is active and registered with the given epoch.
func (n *Node) isActive(id metadata.NodeID, epoch metadata.BrokerEpoch) bool {
	b, ok := n.broker(id)
	return ok && b.Active && b.Epoch == epoch
}

func (n *Node) broker(id metadata.NodeID) (Broker, bool) {
	i, ok := slices.BinarySearchFunc(n.Brokers, id, func(b Broker, id metadata.NodeID) int { return int(b.ID) - int(id) })
	if !ok {
		return Broker{}, false
	}
	return n.Brokers[i], true
}

// electionGrace is how long a new leader waits before it removes any follower from the ISR. The wait keeps
// the former leader's reads from being stale. That leader may not know of the election yet, and its lease
// lets it serve reads for up to this long. Nothing new can commit meanwhile, because it is still in the ISR
// and reports no progress until it has stopped leading.
const electionGrace = 550 * time.Millisecond

// maxJoinLag is the lag at which the high watermark begins to wait for a follower that is several reports behind, so
// that it can join the ISR.
const maxJoinLag = 200 * time.Millisecond

// leaderState is the state of a leader that has followers, in one leader epoch.
type leaderState struct {
	// electedAt is when this replica became leader in the epoch. The leader proposes no removal from the ISR until
	// electionGrace has passed since then.
	electedAt clock.Instant
	// followers has one entry for each other replica of the partition, in assignment order.
	followers []followerProgress
	// isrSize is the size of the ISR in the metadata. Proposals do not change it.
	//
	// Invariant: isrSize is 1, for the leader, plus the number of followers with inSync set.
	isrSize int
	// minISR is min.insync.replicas, capped at the number of replicas. The high watermark does not advance while
	// isrSize is below it.
	//
	// Invariant: 1 <= minISR <= len(followers)+1.
	minISR int

	// proposalInFlight is true while a proposal awaits its outcome. The leader makes no other proposal meanwhile.
	proposalInFlight bool
	// outcomeUnknown is true if the controller may have accepted a proposal that is no longer in flight. Only a new
	// partition epoch clears it, so the leader keeps proposing until one arrives, even if it wants the ISR
	// unchanged.
	outcomeUnknown bool
	// retryAt is the end of the backoff after a proposal's outcome, or 0. The leader makes no proposal before then.
	retryAt clock.Instant

	// quorum is the state of quorum commit.
	quorum quorumState
}

// followerProgress is the leader's view of one follower.
type followerProgress struct {
	// node is the follower's node id.
	node metadata.NodeID
	// assignmentIndex is the follower's index in the assignment, which includes the leader.
	assignmentIndex int16
	// inSync is true if the metadata has the follower in the ISR. It stays true while the follower's removal is only
	// proposed.
	inSync bool
	// inELR is true if the metadata has the follower among the eligible leader replicas (KIP-966), which are outside
	// the ISR but may be elected.
	inELR bool
	// proposedAdd is true if an unsettled proposal adds the follower to the ISR. The controller may then already be
	// able to elect the follower, so the leader treats it as a member of the maximal ISR.
	//
	// Invariant: proposedAdd implies !inSync.
	proposedAdd bool
	// removedFromISR is true from the follower's removal from the ISR until its next report. The leader does not
	// propose to add the follower meanwhile, because the controller may know that it is dead.
	//
	// Invariant: removedFromISR implies !inSync and !holdsBackHW.
	removedFromISR bool
	// holdsBackHW is true if the follower keeps up with the leader. The high watermark then waits for the follower
	// even while it is outside the ISR, unless quorum commit lets it join without that. The flag is cleared when the
	// follower lags for too long, restarts, leaves the ISR, or its broker is inactive or has a full disk.
	holdsBackHW bool
	// proposed is true if an unsettled proposal would leave the follower among the replicas that quorum commit
	// counts. Unlike proposedAdd, it is also set for current members. Under quorum commit, a record commits only
	// once all but quorumState.proposedMaxBehind of the followers with this flag have synced it.
	proposed bool
	// inOtherRack is true if the follower's rack differs from the leader's. If the ISR has such followers, quorum
	// commit waits for at least one of them.
	inOtherRack bool
	// dispensable is true if, under quorum commit, a new leader, a handover or a reassignment may stop waiting for
	// the follower by removing it from the ISR after electionGrace instead of Node.MaxLag; see delaysTransition.
	//
	// Invariant: dispensable implies quorumState.maxBehind > 0.
	dispensable bool

	// brokerEpoch is the broker epoch of the follower's last report in this leader epoch, or
	// noBrokerEpoch. The fields below describe only that process, because a restart may
	// lose records.
	brokerEpoch metadata.BrokerEpoch
	// corrupt is true from the follower's report of a corrupt log until its next accepted progress report.
	//
	// Invariant: corrupt implies durable == -1, so the follower counts as having no records.
	corrupt bool
	// discardedEnd was Replica.visible when the follower reported a corrupt log, and is otherwise 0. refetchedEnd is
	// how far the follower's fetches show that it has replaced that log. The leader ignores a report of an offset in
	// (refetchedEnd, discardedEnd], which may be a delayed report about the discarded log.
	//
	// Invariant: refetchedEnd <= discardedEnd.
	discardedEnd, refetchedEnd record.Offset
	// tiered is Report.Tiered of the follower's last report. If it is true, the follower may join the ISR although
	// its logStart is below the leader's.
	tiered bool
	// durable is the highest synced offset that the follower has reported, or -1 if that is unknown. Below it, the
	// follower's log is on disk and matches the leader's. Only resetProgress lowers it.
	//
	// Invariant: durable <= Replica.visible, because a follower can fetch no further.
	durable record.Offset
	// caughtUpAt is the latest time at which the follower is known to have had all of the leader's synced records,
	// or neverCaughtUp. The follower's lag is measured from it. A member of the ISR that has not reported yet counts
	// as caught up when the leader first sees it in the ISR.
	caughtUpAt clock.Instant
	// logStart is the log start offset in the follower's last report, or 0. The follower may have advanced since.
	logStart record.Offset
	// reportAt is when the follower's last report arrived. It is valid only if syncedAtReport >= 0.
	reportAt clock.Instant
	// syncedAtReport is the leader's synced offset at reportAt, or -1 before the first report. If the next report
	// reaches this offset, the follower counts as caught up at reportAt.
	syncedAtReport record.Offset
	// goal is the leader's synced offset at goalAt. Unlike syncedAtReport, it stays fixed until a report reaches it,
	// so it measures the lag of a follower that is always several reports behind.
	goal record.Offset
	// goalAt is the time of the report that set goal. Both fields are valid only if syncedAtReport >= 0.
	goalAt clock.Instant
}

func newLeaderState(now clock.Instant) *leaderState { return &leaderState{electedAt: now} }

const (
	noBrokerEpoch metadata.BrokerEpoch = -1       // the follower has not reported; below every real epoch
	neverCaughtUp clock.Instant        = -1 << 62 // caughtUpAt of a follower that has not caught up yet
)

// updateLeaderState applies state, the partition's new state in the metadata, on the leader. It rebuilds the
// list of followers from the assignment, and keeps the progress of those that were already in it.
func (r *Replica) updateLeaderState(state *PartitionState, n *Node, now clock.Instant, out *Output) {
	if r.leaderState == nil {
		r.leaderState = newLeaderState(now)
	}
	ls := r.leaderState
	followers := make([]followerProgress, 0, len(state.Replicas))
	for i, id := range state.Replicas {
		if id == n.Self {
			continue
		}
		f, ok := ls.follower(id)
		if !ok {
			f = &followerProgress{node: id, brokerEpoch: noBrokerEpoch, durable: -1, syncedAtReport: -1, caughtUpAt: neverCaughtUp}
		}
		f.assignmentIndex = int16(i)
		inISR := slices.Contains(state.ISR, id)
		if inISR && !f.inSync && f.durable < 0 {
			f.caughtUpAt = now // allow MaxLag for its first report
		}
		// f.inSync still has the previous state here, so this detects a removal. removedFromISR stays set
		// until the follower reports or is back in the ISR.
		f.removedFromISR = !inISR && (f.removedFromISR || f.inSync)
		f.inSync = inISR
		f.inELR = slices.Contains(state.ELR, id)
		f.proposedAdd = false
		f.holdsBackHW = f.holdsBackHW && !f.removedFromISR && n.isActive(id, f.brokerEpoch)
		followers = append(followers, *f)
	}
	ls.followers = followers
	ls.isrSize, ls.minISR = len(state.ISR), state.MinISR
	ls.updateQuorumState(state, n)
	r.reviewRemoval(now)
	// The new partition epoch settles all earlier proposals: the controller rejects any that it has not
	// applied yet.
	ls.proposalInFlight, ls.outcomeUnknown = false, false
	ls.retryAt = 0
	if len(followers) == 0 {
		r.leaderState = nil
	}
	r.isrChanged(n, now, out)
}

// isrChanged acts on a possible change of the ISR or of its minimum size. Below the minimum, it fails the
// pending produces with acks=all, because their records cannot commit.
func (r *Replica) isrChanged(n *Node, now clock.Instant, out *Output) {
	if r.UnderMinISR() {
		waiting := len(r.pending)
		r.failAwaitingCommit(ErrUnderMinISR, out)
		if waiting > len(r.pending) {
			assert.Reached("replica: ISR below the minimum after append")
		}
	}
	r.advanceHighWatermark(out)
	r.maybeProposeISR(n, now, out)
}

// SetMinISR applies a change of min.insync.replicas.
func (r *Replica) SetMinISR(minISR int, n *Node, now clock.Instant, out *Output) {
	if r.leaderState != nil {
		r.leaderState.minISR = min(minISR, len(r.leaderState.followers)+1)
		r.isrChanged(n, now, out)
	}
}

// UnderMinISR reports whether the replica leads an ISR that is too small to commit
// records.
func (r *Replica) UnderMinISR() bool {
	return r.leaderState != nil && r.leaderState.isrSize < r.leaderState.minISR
}

// AtMinISR reports whether the replica leads an ISR of exactly the minimum size.
func (r *Replica) AtMinISR() bool {
	return r.leaderState != nil && r.leaderState.isrSize == r.leaderState.minISR
}

func (ls *leaderState) follower(id metadata.NodeID) (*followerProgress, bool) {
	for i := range ls.followers {
		if ls.followers[i].node == id {
			return &ls.followers[i], true
		}
	}
	return nil, false
}

// highWatermark computes the new high watermark from the leader's synced offset, the current high watermark
// and the followers' reports. The result may be below the current one, or -1 if a follower has not reported,
// and the caller then ignores it.
//
// The high watermark does not advance while the ISR is below the minimum, because an eligible leader replica
// must have all committed records (KIP-966).
func (ls *leaderState) highWatermark(synced, highWatermark record.Offset) record.Offset {
	if ls.isrSize < ls.minISR {
		return highWatermark
	}
	end := synced
	for i := range ls.followers {
		if f := &ls.followers[i]; f.inSync || f.proposedAdd || f.holdsBackHW {
			end = min(end, f.durable)
		}
	}
	return end
}

// markCaughtUp is called before the leader's synced offset moves past end. Followers that
// have reached end were caught up until now.
func (ls *leaderState) markCaughtUp(end record.Offset, now clock.Instant) {
	for i := range ls.followers {
		if f := &ls.followers[i]; f.durable >= end {
			f.caughtUpAt = now
		}
	}
}

// Report is a follower's progress report.
type Report struct {
	// Node is the follower's node id.
	Node metadata.NodeID
	// BrokerEpoch identifies the process that sent the report.
	BrokerEpoch metadata.BrokerEpoch
	// LeaderEpoch is the leader epoch in which the follower's log was matched.
	LeaderEpoch record.LeaderEpoch
	// Durable is the offset below which the follower's log is synced and matches the leader's.
	Durable record.Offset
	// LogStart is the follower's log start offset.
	LogStart record.Offset
	// Tiered says that the partition's log start offset is in the metadata, so LogStart may be below the leader's.
	Tiered bool
}

// HandleProgress handles a follower's progress report and returns whether it was accepted. It
// ignores a report with a stale broker epoch or another leader epoch, because the
// follower's log may have been truncated since (KIP-903, KIP-320).
func (r *Replica) HandleProgress(report Report, n *Node, now clock.Instant, out *Output) bool {
	if !r.IsActiveLeader() || r.leaderState == nil || report.LeaderEpoch != r.leaderEpoch {
		return false
	}
	// A follower can have fetched only the records below r.visible, so a higher offset is invalid.
	if report.Durable < 0 || report.Durable > r.visible {
		return false
	}
	f, ok := r.leaderState.follower(report.Node)
	if !ok || f.isStaleEpoch(report.BrokerEpoch, n) {
		return false
	}
	if report.BrokerEpoch == f.brokerEpoch && f.refetchedEnd < report.Durable && report.Durable <= f.discardedEnd {
		return false
	}

	// On the first report of a process, forget the progress of its predecessor.
	if report.BrokerEpoch > f.brokerEpoch {
		f.resetProgress(report.BrokerEpoch)
		if !f.inSync {
			f.caughtUpAt = neverCaughtUp
		}
	}
	if report.Durable > r.synced {
		assert.Reached("replica: follower synced ahead of its leader")
	}
	f.corrupt, f.removedFromISR = false, false

	r.recordReport(f, report, n, now)
	r.reviewRemoval(now)
	r.advanceHighWatermark(out)
	r.maybeProposeISR(n, now, out)
	r.checkInvariants()
	return true
}

// recordReport updates a follower's progress from an accepted report.
func (r *Replica) recordReport(f *followerProgress, report Report, n *Node, now clock.Instant) {
	// As in Kafka, a follower keeps up if it has all that the leader has synced now, or all that the leader
	// had synced at the previous report. In the second case it counts as caught up at the time of that
	// report.
	keepsUp := true
	switch {
	case report.Durable >= r.synced:
		f.caughtUpAt = now
	case f.syncedAtReport >= 0 && report.Durable >= f.syncedAtReport:
		f.caughtUpAt = max(f.caughtUpAt, f.reportAt)
	default:
		keepsUp = false
	}
	// A follower fetches ahead of its syncs, so under steady load it may always be several reports behind. It then
	// keeps up if it reaches its goal quickly.
	hasGoal := f.syncedAtReport >= 0
	if hasGoal && report.Durable >= f.goal {
		f.caughtUpAt = max(f.caughtUpAt, f.goalAt)
		keepsUp = keepsUp || now.Sub(f.goalAt) <= maxJoinLag
	}
	if !hasGoal || report.Durable >= f.goal {
		f.goal, f.goalAt = r.synced, now
	}
	f.durable = max(f.durable, report.Durable)
	f.logStart, f.tiered = report.LogStart, report.Tiered
	f.reportAt, f.syncedAtReport = now, r.synced

	// A follower starts to hold back the high watermark when it keeps up. It stops when it has not been
	// caught up for MaxLag, or cannot join the ISR because its broker is inactive or its disk is full.
	stillHolds := f.holdsBackHW && now < f.caughtUpAt.Add(r.leaderState.maxLag(f, n))
	f.holdsBackHW = (keepsUp || stillHolds) && n.isActive(f.node, f.brokerEpoch) && !n.diskFull(f.node)
}

// isStaleEpoch reports whether this leader or the metadata knows a later broker epoch of the follower.
func (f *followerProgress) isStaleEpoch(epoch metadata.BrokerEpoch, n *Node) bool {
	b, registered := n.broker(f.node)
	return epoch < f.brokerEpoch || (registered && epoch < b.Epoch)
}

// resetProgress discards what the follower has reported, and sets its broker epoch.
func (f *followerProgress) resetProgress(epoch metadata.BrokerEpoch) {
	f.brokerEpoch = epoch
	f.durable, f.syncedAtReport = -1, -1
	f.discardedEnd, f.refetchedEnd = 0, 0
	f.logStart = 0
	f.holdsBackHW = false
}

// HandleCorruptLog handles a follower's report that its log is corrupt, and proposes its removal from
// the ISR. It returns whether the follower may discard the log: it is in neither the ISR nor the ELR, and no
// proposal of this leader can still add it. node must be a follower of this leader (see IsCurrentFollower).
// The follower's reports count again as far as HandleFetch shows that it has the records.
func (r *Replica) HandleCorruptLog(node metadata.NodeID, brokerEpoch metadata.BrokerEpoch, n *Node, now clock.Instant, out *Output) bool {
	f, ok := r.leaderState.follower(node)
	assert.That(ok, "replica: lost log reported by a node that is not a follower")
	f.resetProgress(brokerEpoch)
	f.corrupt = true
	f.discardedEnd = r.visible
	f.caughtUpAt = neverCaughtUp
	r.maybeProposeISR(n, now, out)
	r.checkInvariants()
	return !f.inSync && !f.proposedAdd && !f.inELR
}

// HandleFetch notes that a follower fetches from offset, and that its log matches the leader's up to there.
func (r *Replica) HandleFetch(node metadata.NodeID, offset record.Offset) {
	if r.leaderState == nil {
		return
	}
	if f, ok := r.leaderState.follower(node); ok && f.refetchedEnd < f.discardedEnd {
		f.refetchedEnd = min(offset, f.discardedEnd)
	}
}

// MayStream reports whether the leader may advance a follower's fetch offset by itself. It must not while HandleFetch
// takes that offset as proof that the follower has replaced a discarded log.
func (r *Replica) MayStream(node metadata.NodeID) bool {
	if r.leaderState == nil {
		return false
	}
	f, ok := r.leaderState.follower(node)
	return ok && f.refetchedEnd >= f.discardedEnd
}

// Wake runs the timers that are due, and acts on changes of Node.Brokers. On a follower it ends an expired
// pause in fetching, and reports whether it did. On a leader it ends the backoff between ISR proposals, and
// reevaluates the high watermark and the ISR.
func (r *Replica) Wake(n *Node, now clock.Instant, out *Output) (resumed bool) {
	if f := r.followerState; f != nil && f.pausedUntil > 0 && now >= f.pausedUntil {
		f.pausedUntil = 0
		resumed = true
	}
	if r.leaderState == nil {
		return resumed
	}
	if r.leaderState.retryAt <= now {
		r.leaderState.retryAt = 0
	}
	// A follower stops holding back the high watermark if its disk is full, its broker is inactive, or it is
	// behind and has not been caught up for MaxLag.
	for i := range r.leaderState.followers {
		f := &r.leaderState.followers[i]
		recentlyCaughtUp := f.durable >= r.synced || now < f.caughtUpAt.Add(r.leaderState.maxLag(f, n))
		f.holdsBackHW = f.holdsBackHW && !n.diskFull(f.node) && n.isActive(f.node, f.brokerEpoch) && recentlyCaughtUp
	}
	r.reviewRemoval(now)
	r.advanceHighWatermark(out)
	r.maybeProposeISR(n, now, out)
	r.checkInvariants()
	return resumed
}

// UnderReplicated reports whether the replica leads a partition with a replica outside the ISR.
func (r *Replica) UnderReplicated() bool {
	return r.leaderState != nil && r.leaderState.isrSize <= len(r.leaderState.followers)
}

// FollowerStatus is the leader's view of one follower's progress.
type FollowerStatus struct {
	// Node is the follower's node id.
	Node metadata.NodeID
	// InSync is true if the metadata has the follower in the ISR.
	InSync bool
	// MayLead is true if the follower is in the maximal ISR or in the ELR. InSync implies it.
	MayLead bool
	// Durable is the follower's synced offset, or -1 if that is unknown.
	Durable record.Offset
	// LogStart is a lower bound of the follower's log start offset.
	LogStart record.Offset
	// Trails is true if the follower is in the ISR but is not known to have every committed record. Only quorum
	// commit allows that.
	Trails bool
	// CaughtUpAt is when the follower last had all of the leader's synced records, or when the leader was elected if
	// that is later.
	CaughtUpAt clock.Instant
}

// EachFollower calls visit for each follower. It does nothing unless the replica is the leader.
func (r *Replica) EachFollower(visit func(FollowerStatus)) {
	if r.leaderState == nil {
		return
	}
	for i := range r.leaderState.followers {
		f := &r.leaderState.followers[i]
		mayLead := f.inSync || f.proposedAdd || f.inELR
		visit(FollowerStatus{
			Node: f.node, InSync: f.inSync, MayLead: mayLead, Durable: f.durable, LogStart: f.logStart,
			Trails:     f.inSync && r.leaderState.quorum.maxBehind > 0 && max(f.durable, r.logStart) < r.highWatermark,
			CaughtUpAt: max(f.caughtUpAt, r.leaderState.electedAt),
		})
	}
}

// MayAwait reports whether commits may wait for a follower: it is in the maximal ISR or the ELR, or it holds back the
// high watermark in order to join the ISR.
func (r *Replica) MayAwait(node metadata.NodeID) bool {
	if r.leaderState == nil {
		return false
	}
	f, ok := r.leaderState.follower(node)
	return ok && (f.inSync || f.proposedAdd || f.inELR || f.holdsBackHW)
}

// IsCurrentFollower reports whether node is a follower of this leader and epoch is not a stale broker
// epoch of that node.
func (r *Replica) IsCurrentFollower(node metadata.NodeID, epoch metadata.BrokerEpoch, n *Node) bool {
	if r.leaderState == nil {
		return false
	}
	f, ok := r.leaderState.follower(node)
	return ok && !f.isStaleEpoch(epoch, n)
}

func (r *Replica) checkLeaderState() {
	if r.leaderState == nil {
		return
	}
	assert.That(r.role == leading, "replica: leader state does not match the role")
	members := 1
	for i := range r.leaderState.followers {
		f := &r.leaderState.followers[i]
		assert.That(f.durable <= r.visible, "replica: follower is ahead of the leader")
		if f.inSync {
			members++
		}
	}
	assert.That(members == r.leaderState.isrSize, "replica: follower state does not match the ISR")
}
