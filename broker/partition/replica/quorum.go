package replica

import (
	"slices"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage/record"
)

// This file has the leader's side of quorum commit. The leader declares to the controller how many members of the ISR
// may lack a committed record. An election then compares that many logs, plus one. The leader honours the declaration
// in its metadata and all that it has proposed since, so the election is safe whichever of them the controller has.

// quorumState is the part of leaderState for quorum commit.
type quorumState struct {
	// enabled is true if the topic has pawl.commit=quorum.
	enabled bool
	// handingOver is true while the controller waits to move the leadership, and removalDue while a reassignment is
	// ready to remove replicas. Both need every member to have every committed record, so the leader then commits on
	// the whole ISR and declares 0.
	handingOver, removalDue bool
	// removalDeferred is true while a member that the reassignment keeps has been behind for electionGrace. Commits
	// then need only a write quorum again, so that the reassignment waits instead of the producers.
	//
	// Invariant: removalDeferred implies removalDue.
	removalDeferred bool
	// inherited is true while the declaration in the metadata is that of an earlier leader epoch. The high watermark
	// does not advance until this leader's own declaration has replaced it.
	inherited bool
	// hasELR is true while the declaration in the metadata also counts replicas that have left the ISR for the ELR.
	// The leader then proposes a new declaration without them.
	hasELR bool
	// majority is the size of a majority of the replicas. During a reassignment it is that of the original or of the
	// target replicas, whichever is larger.
	majority int
	// maxBehind is the declaration in the metadata: how many members of the ISR and ELR may lack a committed record.
	// It is 0 without a declaration.
	maxBehind int
	// proposedMaxBehind is the lowest maxBehind that any unsettled proposal would put in the metadata. It applies to
	// the followers with proposed set, and has no effect if there are none.
	proposedMaxBehind int
}

// inUse reports whether the rules of this file apply.
func (q *quorumState) inUse() bool { return q.enabled || q.maxBehind > 0 }

// SetQuorumCommit applies a change of pawl.commit.
func (r *Replica) SetQuorumCommit(enabled bool, n *Node, now clock.Instant, out *Output) {
	if ls := r.leaderState; ls != nil && ls.quorum.enabled != enabled {
		ls.quorum.enabled = enabled
		r.isrChanged(n, now, out)
	}
}

// updateQuorumState applies a partition state. ls.followers must be up to date.
func (ls *leaderState) updateQuorumState(state *PartitionState, n *Node) {
	awaited := func(id metadata.NodeID) bool {
		return !slices.Contains(state.ISR, id) && !slices.Contains(state.Removing, id)
	}
	abandoned := func(id metadata.NodeID) bool { return slices.Contains(state.Adding, id) }
	removalDue := len(state.Removing) > 0 && !slices.ContainsFunc(state.Replicas, awaited) || slices.ContainsFunc(state.Removing, abandoned)
	q := quorumState{
		enabled:     state.QuorumCommit,
		handingOver: state.Quorum.HandingOver(),
		removalDue:  removalDue,
		inherited:   state.Quorum.Active() && state.Quorum.Epoch != state.LeaderEpoch,
		hasELR:      state.Quorum.Active() && len(state.ELR) > 0,
		majority:    (len(state.Replicas)-min(len(state.Adding), len(state.Removing)))/2 + 1,
		maxBehind:   int(state.Quorum.MaxBehind),
	}
	self, _ := n.broker(n.Self)
	for i := range ls.followers {
		f := &ls.followers[i]
		b, _ := n.broker(f.node)
		f.proposed, f.inOtherRack = false, b.Rack != self.Rack
		f.dispensable = q.maxBehind > 0 && (q.inherited || state.Quorum.HandingOver() || removalDue && slices.Contains(state.Removing, f.node))
	}
	ls.quorum = q
}

// writeQuorum returns the number of copies that a commit needs, if the ISR has that many members.
func (ls *leaderState) writeQuorum() int { return max(ls.quorum.majority, ls.minISR) }

// wantedMaxBehind returns how many members of an ISR of the given size a commit need not wait for.
func (ls *leaderState) wantedMaxBehind(isrSize int) int {
	if q := &ls.quorum; !q.enabled || q.handingOver || q.removalDue && !q.removalDeferred {
		return 0
	}
	return max(0, isrSize-ls.writeQuorum())
}

// isMember reports whether the declaration in the metadata counts a follower.
func (ls *leaderState) isMember(f *followerProgress) bool {
	return f.inSync || f.inELR && ls.quorum.maxBehind > 0
}

// quorumHighWatermark is highWatermark for quorum commit.
func (ls *leaderState) quorumHighWatermark(synced, highWatermark record.Offset) record.Offset {
	q := &ls.quorum
	if ls.isrSize < ls.minISR || q.inherited {
		return highWatermark
	}
	// A follower that can join without having caught up need not hold commits back.
	awaitsJoiners := ls.wantedMaxBehind(ls.isrSize+1) == 0
	inSync := func(f *followerProgress) bool { return f.inSync || f.holdsBackHW && awaitsJoiners }
	return min(
		synced,
		ls.syncedOnAllBut(ls.wantedMaxBehind(ls.isrSize), inSync),
		ls.syncedOnAllBut(q.maxBehind, ls.isMember),
		ls.syncedOnAllBut(q.proposedMaxBehind, func(f *followerProgress) bool { return f.proposed }),
		ls.syncedInOtherRack(),
	)
}

// unlimited is above every offset.
const unlimited = record.Offset(1<<63 - 1)

// syncedOnAllBut returns the highest offset that all but skip of the selected followers have synced.
func (ls *leaderState) syncedOnAllBut(skip int, selected func(*followerProgress) bool) record.Offset {
	ends := make([]record.Offset, 0, 8)
	for i := range ls.followers {
		if f := &ls.followers[i]; selected(f) {
			ends = append(ends, f.durable)
		}
	}
	if skip >= len(ends) {
		return unlimited
	}
	slices.Sort(ends)
	return ends[skip]
}

// syncedInOtherRack returns the highest offset that an in-sync follower outside the leader's rack has synced. It is
// unlimited if there is no such follower.
func (ls *leaderState) syncedInOtherRack() record.Offset {
	end, found := record.Offset(-1), false
	for i := range ls.followers {
		if f := &ls.followers[i]; f.inSync && f.inOtherRack {
			end, found = max(end, f.durable), true
		}
	}
	if !found {
		return unlimited
	}
	return end
}

// A declaration is what a proposal made now can declare about its ISR.
type declaration struct {
	// holds is true if the ISR meets the minimum, all its members have reached epochStartOffset in this epoch, and at most
	// maxBehind of them lack a committed record.
	holds     bool
	maxBehind int
	// admitsTrailing is true if the ISR includes the followers that satisfy canJoinTrailing.
	admitsTrailing bool
}

// nextDeclaration returns the declaration for a proposal made now.
func (r *Replica) nextDeclaration(n *Node, now clock.Instant) declaration {
	ls := r.leaderState
	if !ls.quorum.inUse() {
		return declaration{}
	}
	size, behind, trailing := 1, 0, 0
	for i := range ls.followers {
		switch f := &ls.followers[i]; {
		case !r.belongsInISR(f, n, now):
			if r.canJoinTrailing(f) {
				trailing++
			}
		case f.durable < r.epochStartOffset:
			return declaration{}
		case f.durable < r.highWatermark:
			size, behind = size+1, behind+1
		default:
			size++
		}
	}
	if size < ls.minISR || behind > ls.wantedMaxBehind(size) {
		return declaration{}
	}
	if ls.wantedMaxBehind(size+1) == 0 {
		return declaration{holds: true}
	}
	return declaration{holds: true, maxBehind: ls.wantedMaxBehind(size + trailing), admitsTrailing: true}
}

// canJoinTrailing reports whether a follower may join the ISR as one of the members that commits do not wait for. It must
// keep up, but need not have reached the high watermark. Its log must not be empty, since that may yet restart below the log start offset.
func (r *Replica) canJoinTrailing(f *followerProgress) bool {
	return !f.inSync && f.holdsBackHW && f.durable >= r.epochStartOffset && f.durable > f.logStart && (f.logStart >= r.logStart || f.tiered)
}

// replaces reports whether d changes the state in the metadata, even if the ISR stays.
func (d declaration) replaces(ls *leaderState) bool {
	return d.holds && (d.maxBehind != ls.quorum.maxBehind || ls.quorum.inherited || ls.quorum.hasELR)
}

// declare adds d to a proposal, if it holds and is needed, and binds the leader to what the proposal would put in the metadata.
func (ls *leaderState) declare(d declaration, proposal *Proposal) {
	q := &ls.quorum
	maxBehind := q.maxBehind
	if d.holds && d.maxBehind+q.maxBehind > 0 {
		proposal.Declares, proposal.MaxBehind, maxBehind = true, d.maxBehind, d.maxBehind
	}
	if ls.outcomeUnknown {
		maxBehind = min(maxBehind, q.proposedMaxBehind)
	}
	q.proposedMaxBehind = maxBehind
	for i := range ls.followers {
		f := &ls.followers[i]
		inISR := slices.ContainsFunc(proposal.ISR, func(m Member) bool { return m.Node == f.node })
		// Without a declaration, a follower that leaves the ISR moves to the ELR.
		f.proposed = f.proposed || inISR || !proposal.Declares && ls.isMember(f)
	}
}

// delaysTransition reports whether a follower is the reason why a handover, a reassignment or a new leader waits, although
// a write quorum has caught up without it.
func (r *Replica) delaysTransition(f *followerProgress) bool {
	ls, end := r.leaderState, max(r.highWatermark, r.epochStartOffset)
	if !f.dispensable || f.durable >= end {
		return false
	}
	spare := ls.isrSize - ls.writeQuorum()
	return spare > 0 && ls.syncedOnAllBut(spare, func(f *followerProgress) bool { return f.inSync }) >= end
}

// deferRemovalAt returns when a reassignment stops holding commits back for a member that it keeps, or clock.Never.
func (r *Replica) deferRemovalAt() clock.Instant {
	ls, at := r.leaderState, clock.Never
	for i := 0; ls.quorum.removalDue && i < len(ls.followers); i++ {
		if f := &ls.followers[i]; f.inSync && !f.dispensable && f.durable < r.synced {
			at = min(at, max(f.caughtUpAt, ls.electedAt).Add(electionGrace))
		}
	}
	return at
}

func (r *Replica) reviewRemoval(now clock.Instant) {
	r.leaderState.quorum.removalDeferred = now >= r.deferRemovalAt()
}
