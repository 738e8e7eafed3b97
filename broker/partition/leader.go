package partition

import (
	"errors"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/replica"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// This file connects the replicas' ISR logic (package replica) to follower reports, timers and the controller. Each
// call that changes a replica has the same three steps: observeState notes the replica's state, the replica handles the
// event with the cluster state from nodeFor, and applyReplicaOutput acts on its output and on what has changed.

// isrManager runs the replicas' timers and sends their ISR proposals.
type isrManager struct {
	table           *Table
	underReplicated []*Partition                // led by this broker, with an incomplete ISR
	timers          clock.Deadlines[*Partition] // the replicas' timers, including those of followers
}

// BrokerState is an ISR member with its broker epoch (KIP-903).
type BrokerState struct {
	Node  metadata.NodeID
	Epoch metadata.BrokerEpoch
}

// ISRProposal is a leader's request to change an ISR (KIP-497). A partition has at
// most one until Table.HandleISROutcome is called.
type ISRProposal struct {
	Log            storage.LogID
	LeaderEpoch    record.LeaderEpoch
	PartitionEpoch metadata.PartitionEpoch // of the state that is to be changed
	ISR            []BrokerState           // in the order of the replicas
}

// Progress takes a follower's report of its synced offsets.
func (t *Table) Progress(from metadata.NodeID, report *wire.Progress, at Moment, out *Out) {
	for i := range report.Partitions {
		progress := &report.Partitions[i]
		p := t.partition(storage.LogID{Topic: progress.Topic, Partition: progress.Index})
		if p == nil {
			continue
		}
		before := p.observeState()
		var replicaOut replica.Out
		accepted := p.replica.HandleProgress(replica.Report{
			Node: from, BrokerEpoch: report.BrokerEpoch, LeaderEpoch: progress.LeaderEpoch, Durable: progress.Durable, LogStart: progress.LogStart,
		}, t.nodeFor(p), at.Now, &replicaOut)
		if !accepted {
			t.Stats.StaleReports++
			continue
		}
		t.checkFollowerStart(p, progress.LogStart) // in a tiered topic, the follower may lack records that are not uploaded
		t.applyReplicaOutput(p, before, &replicaOut, at, out)
	}
}

// HandleISROutcome takes the outcome of a proposal and reports whether the controller
// rejected it.
func (t *Table) HandleISROutcome(proposal ISRProposal, err error, at Moment, out *Out) (rejected bool) {
	p := t.partition(proposal.Log)
	if p == nil {
		return false
	}
	before := p.observeState()
	var replicaOut replica.Out
	outcome := decisionOf(err)
	proposed := &replica.Proposal{LeaderEpoch: proposal.LeaderEpoch, Epoch: proposal.PartitionEpoch}
	p.replica.HandleProposalOutcome(proposed, outcome, t.nodeFor(p), at.Now, &replicaOut)
	t.applyReplicaOutput(p, before, &replicaOut, at, out)
	return outcome == replica.ProposalRejected
}

// decisionOf classifies the controller's response. Success only means that newer metadata exists: the controller may
// have made a removed replica an eligible leader, so nothing may commit without that replica until the metadata
// arrives. An error that does not say whether the ISR has changed counts as no response.
func decisionOf(err error) replica.ProposalOutcome {
	switch {
	case errors.Is(err, metadata.ErrIneligibleReplica), errors.Is(err, metadata.ErrInvalidRequest):
		return replica.ProposalRejected
	case err == nil, errors.Is(err, metadata.ErrInvalidUpdateVersion), errors.Is(err, metadata.ErrNewLeaderElected),
		errors.Is(err, replica.ErrFencedEpoch), errors.Is(err, metadata.ErrFencedLeaderEpoch),
		errors.Is(err, metadata.ErrUnknownTopicID), errors.Is(err, metadata.ErrUnknownTopic):
		return replica.ProposalSuperseded
	}
	return replica.ProposalUnanswered
}

// propose hands a proposal to the controller.
func (im *isrManager) propose(p *Partition, proposal *replica.Proposal, out *Out) {
	isr := make([]BrokerState, len(proposal.ISR))
	for i, m := range proposal.ISR {
		isr[i] = BrokerState{m.Node, m.Epoch}
	}
	im.table.Stats.ISRProposals++
	out.AlterISR = append(out.AlterISR, ISRProposal{
		Log:            p.logID(),
		LeaderEpoch:    proposal.LeaderEpoch,
		PartitionEpoch: proposal.Epoch,
		ISR:            isr,
	})
}

// schedule updates the partition's timer and its membership of underReplicated. The timer only ever moves
// earlier; the superseded entry stays in timers, and wakeDue skips it.
func (im *isrManager) schedule(p *Partition) {
	if at := p.replica.NextWake(im.table.nodeFor(p)); at < p.wakeAt {
		p.wakeAt = at
		im.timers.Add(at, p)
	}
	underReplicated := p.replica.UnderReplicated()
	switch {
	case underReplicated && p.underReplicatedIndex < 0:
		p.underReplicatedIndex = int32(len(im.underReplicated))
		im.underReplicated = append(im.underReplicated, p)
	case !underReplicated && p.underReplicatedIndex >= 0:
		// Remove p by moving the last element into its place.
		last := im.underReplicated[len(im.underReplicated)-1]
		im.underReplicated[p.underReplicatedIndex], last.underReplicatedIndex = last, p.underReplicatedIndex
		im.underReplicated[len(im.underReplicated)-1] = nil
		im.underReplicated = im.underReplicated[:len(im.underReplicated)-1]
		p.underReplicatedIndex = -1
	}
}

// wakeDue wakes the replicas that are due.
func (im *isrManager) wakeDue(at Moment, out *Out) {
	for {
		p, ok := im.timers.PopDue(at.Now)
		if !ok {
			return
		}
		if p.wakeAt > at.Now || !im.table.stillOpen(p) {
			continue // it was woken or dropped meanwhile
		}
		p.wakeAt = clock.Never
		im.wakeReplica(p, at, out)
	}
}

// wakeReplica lets a replica act on the passage of time or a change of brokers.
func (im *isrManager) wakeReplica(p *Partition, at Moment, out *Out) {
	before := p.observeState()
	var replicaOut replica.Out
	resumed := p.replica.Wake(im.table.nodeFor(p), at.Now, &replicaOut)
	im.table.applyReplicaOutput(p, before, &replicaOut, at, out)
	// resumed means that a follower's pause has ended, so that it may fetch again.
	if resumed {
		im.table.follower.updatePosition(p, at, out)
	}
}
