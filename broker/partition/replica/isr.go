package replica

import (
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/record"
)

// The leader does not change the ISR itself. It sends a Proposal to the controller, and the change takes
// effect when the new partition state arrives with the metadata. This file decides what to propose and when.
//
// It compares three offsets: f.durable, up to which a follower has reported its log as synced; r.synced, the
// same for the leader's own log; and the high watermark. A follower is caught up while f.durable has reached
// r.synced, and f.caughtUpAt is the last time that it was. f.inSync says that the metadata lists it in the
// ISR.

// Member is a member of a proposed ISR, with the broker epoch that the proposal is valid
// for.
//
// Source: KIP-903.
type Member struct {
	Node  metadata.NodeID
	Epoch metadata.BrokerEpoch
}

// Proposal is an ISR change that the leader sends to the controller in an AlterPartition
// request. The caller reports the outcome with HandleProposalOutcome.
//
// Source: KIP-497.
type Proposal struct {
	LeaderEpoch record.LeaderEpoch
	Epoch       metadata.PartitionEpoch // the partition epoch that the proposal is based on
	ISR         []Member                // in assignment order
	// Declares is true if the proposal also declares that at most MaxBehind members of ISR lack any committed record,
	// so that no other replica need be consulted in an election.
	Declares  bool
	MaxBehind int
}

// ProposalOutcome is the outcome of a Proposal.
type ProposalOutcome uint8

const (
	// ProposalRejected means that the controller rejected the proposal and changed nothing.
	ProposalRejected ProposalOutcome = iota
	// ProposalSuperseded means that the controller has a newer partition state, which will arrive with the metadata.
	// That state may be the proposed one, so this is also the outcome of an accepted proposal.
	ProposalSuperseded
	// ProposalUnanswered means that no response arrived. The proposal may have been accepted.
	ProposalUnanswered
)

// maybeProposeISR proposes an ISR without the followers that have lagged for too long and
// with those that have caught up. At most one proposal is in flight.
//
// The high watermark uses the maximal ISR: a follower that is being removed counts until
// the controller agrees, and one that is being added counts at once. Committed records
// are therefore on every replica that the controller may elect, whatever the outcome.
func (r *Replica) maybeProposeISR(n *Node, now clock.Instant, out *Output) {
	ls := r.leaderState
	if ls == nil || r.truncating || ls.proposalInFlight || now < ls.retryAt {
		return
	}
	// If an earlier proposal may have been accepted, propose even an unchanged ISR. Any accepted proposal
	// raises the partition epoch, which ends the uncertainty.
	needsProposal := ls.outcomeUnknown
	declared := r.nextDeclaration(n, now)
	belongs := func(f *followerProgress) bool {
		return r.belongsInISR(f, n, now) || declared.admitsTrailing && r.canJoinTrailing(f)
	}
	for i := range ls.followers {
		f := &ls.followers[i]
		if belongs(f) == f.inSync {
			continue
		}
		needsProposal = true
		if lag := now.Sub(r.lagsSince(f, n)); f.inSync && ls.maxLag(f, n) <= lag && lag < n.MaxLag {
			assert.Reached("replica: disconnected follower removed early")
		}
	}
	if !needsProposal && !declared.replaces(ls) {
		return
	}

	proposal := &Proposal{LeaderEpoch: r.leaderEpoch, Epoch: r.partitionEpoch, ISR: make([]Member, 0, len(ls.followers)+1)}
	// The ISR is listed in assignment order. followers omits the leader, which goes before the first follower
	// whose position in the assignment exceeds its index in followers.
	self := Member{n.Self, n.Epoch}
	selfAdded := false
	for i := range ls.followers {
		f := &ls.followers[i]
		if !selfAdded && int(f.assignmentIndex) > i {
			proposal.ISR = append(proposal.ISR, self)
			selfAdded = true
		}
		if !belongs(f) {
			continue
		}
		f.proposedAdd = f.proposedAdd || !f.inSync // the high watermark waits for it from now on
		proposal.ISR = append(proposal.ISR, Member{f.node, r.brokerEpochOf(f, n)})
	}
	if !selfAdded {
		proposal.ISR = append(proposal.ISR, self)
	}
	ls.declare(declared, proposal)
	ls.proposalInFlight = true
	out.Propose = proposal
}

// belongsInISR reports whether a proposal made now should include the follower.
func (r *Replica) belongsInISR(f *followerProgress, n *Node, now clock.Instant) bool {
	if f.inSync {
		return !r.shouldRemove(f, n, now)
	}
	return r.canJoin(f, n, now)
}

// brokerEpochOf returns the broker epoch to propose for a follower: that of its last
// report, or that of its registration if it has not reported.
func (r *Replica) brokerEpochOf(f *followerProgress, n *Node) metadata.BrokerEpoch {
	if f.brokerEpoch != noBrokerEpoch {
		return f.brokerEpoch
	}
	b, _ := n.broker(f.node)
	return b.Epoch
}

// shouldRemove reports whether an in-sync follower has lagged for too long or has a full
// disk.
func (r *Replica) shouldRemove(f *followerProgress, n *Node, now clock.Instant) bool {
	return (f.durable < r.synced || r.leaderState.excludedForFullDisk(f, n)) && now >= r.removeAt(f, n)
}

// removeAt returns the time from which a follower that stays behind may be removed from the ISR. That is
// MaxLag after it was last caught up or this replica became leader, whichever is later. For a follower with a
// corrupt log or a full disk, MaxLag does not apply. None is removed within electionGrace of the
// election, while the former leader may still serve reads under its lease.
func (r *Replica) removeAt(f *followerProgress, n *Node) clock.Instant {
	ls := r.leaderState
	graceEnd := ls.electedAt.Add(electionGrace)
	if f.corrupt || ls.excludedForFullDisk(f, n) {
		return graceEnd
	}
	if r.delaysTransition(f) {
		return max(f.caughtUpAt, ls.electedAt).Add(electionGrace)
	}
	lagLimit := r.lagsSince(f, n).Add(ls.maxLag(f, n))
	return max(lagLimit, graceEnd)
}

// canJoin reports whether a follower outside the ISR may be added. Its broker must be active and not be
// excluded for a full disk, and the follower must:
//
//   - have all committed records. A new leader's high watermark may be stale, so the follower must also have
//     reached the offset at which this leader's epoch began (KAFKA-7128);
//   - have been caught up within MaxLag, or it would be removed again at once. Reaching the high watermark
//     does not prove that, because the high watermark stands still while the ISR is below its minimum;
//   - have reported since the controller last removed it from the ISR, because it may be dead;
//   - have reached the leader's log start offset, so that deleted records are deleted on every replica that
//     may lead. That does not apply to the local copies of uploaded records.
func (r *Replica) canJoin(f *followerProgress, n *Node, now clock.Instant) bool {
	if r.leaderState.excludedForFullDisk(f, n) {
		return false
	}
	hasCommitted := f.durable >= r.highWatermark && f.durable >= r.epochStartOffset
	recentlyCaughtUp := f.durable >= r.synced || now < f.caughtUpAt.Add(n.MaxLag)
	reachedLogStart := f.logStart >= r.logStart
	return hasCommitted && recentlyCaughtUp && !f.removedFromISR && (reachedLogStart || f.tiered) && n.isActive(f.node, f.brokerEpoch)
}

// HandleProposalOutcome reports the outcome of a proposal. It never changes the ISR: an accepted proposal
// takes effect when the new partition state arrives, through Assigned. Only the epochs of proposal are used.
func (r *Replica) HandleProposalOutcome(proposal *Proposal, outcome ProposalOutcome, n *Node, now clock.Instant, out *Output) {
	ls := r.leaderState
	if ls == nil || !ls.proposalInFlight || proposal.LeaderEpoch != r.leaderEpoch || proposal.Epoch != r.partitionEpoch {
		return // newer metadata has superseded the proposal
	}
	ls.proposalInFlight = false
	switch outcome {
	case ProposalRejected:
		// The followers that this proposal added no longer hold back the high watermark, unless an earlier
		// proposal has an unknown outcome and may still add them. In that case the leader proposes again, if
		// only the current ISR, to raise the partition epoch.
		assert.Reached("replica: ISR change rejected")
		for i := range ls.followers {
			ls.followers[i].proposedAdd = ls.followers[i].proposedAdd && ls.outcomeUnknown
			ls.followers[i].proposed = ls.followers[i].proposed && ls.outcomeUnknown
		}
		ls.retryAt = now.Add(n.Retry)
	case ProposalSuperseded: // wait longer, since the newer state should arrive and make a retry needless
		ls.outcomeUnknown = true
		ls.retryAt = now.Add(4 * n.Retry)
	case ProposalUnanswered:
		assert.Reached("replica: no response to an ISR change")
		ls.outcomeUnknown = true
		ls.retryAt = now.Add(n.Retry)
	}
	r.isrChanged(n, now, out)
	r.checkInvariants()
}

// leaderNextWake returns when the leader's next timer is due, or clock.Never.
func (r *Replica) leaderNextWake(n *Node) clock.Instant {
	ls := r.leaderState
	if ls == nil || r.truncating {
		return clock.Never
	}
	at := clock.Never
	for i := range ls.followers {
		f := &ls.followers[i]
		// A member that is behind or has a full disk becomes due for removal.
		if f.inSync && (f.durable < r.synced || ls.excludedForFullDisk(f, n)) && !ls.proposalInFlight {
			at = min(at, max(r.removeAt(f, n), ls.retryAt))
		}
		// A follower outside the ISR holds back the high watermark while it keeps up (holdsBackHW), so that it
		// can reach it and join. That ends once it has lagged for MaxLag.
		if f.holdsBackHW && !f.inSync && f.durable < r.synced {
			at = min(at, f.caughtUpAt.Add(ls.maxLag(f, n)))
		}
		// A follower can be added as soon as the backoff after a failed proposal ends.
		if !f.inSync && !ls.proposalInFlight && ls.retryAt > 0 && r.canJoin(f, n, ls.retryAt) {
			at = min(at, ls.retryAt)
		}
	}
	if ls.quorum.enabled && !ls.quorum.removalDeferred {
		at = min(at, r.deferRemovalAt())
	}
	if ls.quorum.inUse() && !ls.proposalInFlight && ls.retryAt > 0 { // a declaration may be due
		at = min(at, ls.retryAt)
	}
	// A proposal whose outcome is unknown is followed by another.
	if ls.outcomeUnknown && !ls.proposalInFlight {
		at = min(at, ls.retryAt)
	}
	return at
}
