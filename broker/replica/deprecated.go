package replica

import (
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage/record"
)

// This file keeps the released names of declarations that have been renamed.

// Deprecated: Use LogMatches.
const Agrees = LogMatches

// Deprecated: Use ProposalOutcome.
type Decision = ProposalOutcome

// Deprecated: Use LogDiverges.
const Diverges = LogDiverges

// Deprecated: Use LogMatch.
type Judgement = LogMatch

// Deprecated: Use FollowerStatus.
type Lag = FollowerStatus

// Deprecated: Use ProposalSuperseded.
const Outdated = ProposalSuperseded

// Deprecated: Use ProposalRejected.
const Refused = ProposalRejected

// Deprecated: Use PartitionState.
type Term = PartitionState

// Deprecated: Use ProposalUnanswered.
const Unanswered = ProposalUnanswered

// Deprecated: Use LogMatchUnknown.
const Unsure = LogMatchUnknown

// Deprecated: Use MarkMatched.
func (r *Replica) Agreed(highWatermark record.Offset, out *Out) { r.MarkMatched(highWatermark, out) }

// Deprecated: Use HandleProposalOutcome.
func (r *Replica) Decided(proposal *Proposal, outcome ProposalOutcome, n *Node, now clock.Instant, out *Out) {
	r.HandleProposalOutcome(proposal, outcome, n, now, out)
}

// Deprecated: Use ClearMatched.
func (r *Replica) Doubt() { r.ClearMatched() }

// Deprecated: Use AppendFetched.
func (r *Replica) Extend(batches []record.Batch) error { return r.AppendFetched(batches) }

// Deprecated: Use FetchesFrom.
func (r *Replica) Fetches(from metadata.NodeID, epoch record.LeaderEpoch) bool {
	return r.FetchesFrom(from, epoch)
}

// Deprecated: Use HasFollowers.
func (r *Replica) Followed() bool { return r.HasFollowers() }

// Deprecated: Use ResendProgress.
func (r *Replica) Forget() { r.ResendProgress() }

// Deprecated: Use EpochDeleted.
func (r *Replica) Forgot(lastFetchedEpoch record.LeaderEpoch) bool {
	return r.EpochDeleted(lastFetchedEpoch)
}

// Deprecated: Use CheckDivergence.
func (r *Replica) Judge(offset record.Offset, lastFetchedEpoch record.LeaderEpoch) (LogMatch, Divergence) {
	return r.CheckDivergence(offset, lastFetchedEpoch)
}

// Deprecated: Use IsCurrentFollower.
func (r *Replica) Knows(node metadata.NodeID, epoch metadata.BrokerEpoch, n *Node) bool {
	return r.IsCurrentFollower(node, epoch, n)
}

// Deprecated: Use EachFollower.
func (r *Replica) Lags(visit func(FollowerStatus)) { r.EachFollower(visit) }

// Deprecated: Use IsActiveLeader.
func (r *Replica) Leads() bool { return r.IsActiveLeader() }

// Deprecated: Use HandleCorruptLog and HandleFetch.
func (r *Replica) Lost(node metadata.NodeID, brokerEpoch metadata.BrokerEpoch, n *Node, now clock.Instant, out *Out) bool {
	return r.HandleCorruptFollower(node, brokerEpoch, n, now, out)
}

// Deprecated: Use LogStartAdvanced.
func (r *Replica) Raised(start record.Offset, epochs []EpochStart) bool {
	return r.LogStartAdvanced(start, epochs)
}

// Deprecated: Use AppendFailed.
func (r *Replica) Rejected(err error, retryAt clock.Instant, out *Out) record.Offset {
	return r.AppendFailed(err, retryAt, out)
}

// Deprecated: Use HandleProgress.
func (r *Replica) Reported(report Report, n *Node, now clock.Instant, out *Out) bool {
	return r.HandleProgress(report, n, now, out)
}

// Deprecated: Use Wake.
func (r *Replica) Review(n *Node, now clock.Instant, out *Out) (resumed bool) {
	return r.Wake(n, now, out)
}

// Deprecated: Use NextWake.
func (r *Replica) ReviewAt(n *Node) clock.Instant { return r.NextWake(n) }

// Deprecated: Use HighWatermarkCurrent.
func (r *Replica) Settled() bool { return r.HighWatermarkCurrent() }

// Deprecated: Use UnderReplicated.
func (r *Replica) Short() bool { return r.UnderReplicated() }

// Deprecated: Use MakeVisible.
func (r *Replica) Show(next record.Offset) { r.MakeVisible(next) }

// Deprecated: Use VisibleEnd.
func (r *Replica) Shown() record.Offset { return r.VisibleEnd() }

// Deprecated: Use AppendSynced.
func (r *Replica) Written(now clock.Instant, out *Out) { r.AppendSynced(now, out) }

// HandleCorruptFollower is HandleCorruptLog for a caller that does not call HandleFetch. It accepts the follower's next
// report, which the caller must therefore not deliver late.
//
// Deprecated: Use HandleCorruptLog and HandleFetch.
func (r *Replica) HandleCorruptFollower(node metadata.NodeID, brokerEpoch metadata.BrokerEpoch, n *Node, now clock.Instant, out *Out) bool {
	defer r.HandleFetch(node, r.visible)
	return r.HandleCorruptLog(node, brokerEpoch, n, now, out)
}
