package partition

import (
	"errors"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/internal/local"
	"github.com/pawlbroker/pawl/broker/partition/replica"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage"
)

// isrManager runs the replicas' timers and sends their ISR proposals.
type isrManager struct {
	*local.Catalog
	table           *Table
	underReplicated []*local.Partition                // led by this broker, with an incomplete ISR
	timers          clock.Deadlines[*local.Partition] // the replicas' timers, including those of followers
}

// Progress takes a follower's report of its synced offsets.
func (t *Table) Progress(from metadata.NodeID, report *wire.Progress, at EventTime, out *Output) {
	for i := range report.Partitions {
		progress := &report.Partitions[i]
		p := t.catalog.Partition(storage.LogID{Topic: progress.Topic, Partition: progress.Index})
		if p == nil {
			continue
		}
		before := observeState(p)
		oldStart := reportedStart(p, from)
		var replicaOut replica.Output
		accepted := p.Replica.HandleProgress(replica.Report{
			Node: from, BrokerEpoch: report.BrokerEpoch, LeaderEpoch: progress.LeaderEpoch, Durable: progress.Durable, LogStart: progress.LogStart,
			Tiered: p.HasObjects(),
		}, t.catalog.NodeFor(p), at.Now, &replicaOut)
		if !accepted {
			t.Stats.StaleReports++
			continue
		}
		t.checkFollowerStart(p, oldStart, progress.LogStart)
		t.applyReplicaOutput(p, before, &replicaOut, at, out)
		t.throttles.observeProgress(p, from, at, out)
	}
}

// HandleISROutcome takes the outcome of a proposal and reports whether the controller
// rejected it.
func (t *Table) HandleISROutcome(proposal ISRProposal, err error, at EventTime, out *Output) (rejected bool) {
	p := t.catalog.Partition(proposal.Log)
	if p == nil {
		return false
	}
	before := observeState(p)
	var replicaOut replica.Output
	outcome := decisionOf(err)
	proposed := &replica.Proposal{LeaderEpoch: proposal.LeaderEpoch, Epoch: proposal.PartitionEpoch}
	p.Replica.HandleProposalOutcome(proposed, outcome, t.catalog.NodeFor(p), at.Now, &replicaOut)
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

func (im *isrManager) propose(p *local.Partition, proposal *replica.Proposal, out *Output) {
	isr := make([]BrokerState, len(proposal.ISR))
	for i, m := range proposal.ISR {
		isr[i] = BrokerState{Node: m.Node, Epoch: m.Epoch}
	}
	im.Stats.ISRProposals++
	out.AlterISR = append(out.AlterISR, ISRProposal{
		Log:            p.LogID(),
		LeaderEpoch:    proposal.LeaderEpoch,
		PartitionEpoch: proposal.Epoch,
		ISR:            isr,
		Declares:       proposal.Declares,
		MaxBehind:      proposal.MaxBehind,
	})
}

// schedule updates the partition's timer and its membership of underReplicated. The timer only ever moves
// earlier; the superseded entry stays in timers, and wakeDue skips it.
func (im *isrManager) schedule(p *local.Partition) {
	if at := p.Replica.NextWake(im.NodeFor(p)); at < p.WakeAt {
		p.WakeAt = at
		im.timers.Add(at, p)
	}
	underReplicated := p.Replica.UnderReplicated()
	switch {
	case underReplicated && p.UnderReplicatedIndex < 0:
		p.UnderReplicatedIndex = int32(len(im.underReplicated))
		im.underReplicated = append(im.underReplicated, p)
	case !underReplicated && p.UnderReplicatedIndex >= 0:
		last := im.underReplicated[len(im.underReplicated)-1]
		im.underReplicated[p.UnderReplicatedIndex], last.UnderReplicatedIndex = last, p.UnderReplicatedIndex
		im.underReplicated[len(im.underReplicated)-1] = nil
		im.underReplicated = im.underReplicated[:len(im.underReplicated)-1]
		p.UnderReplicatedIndex = -1
	}
}

func (im *isrManager) wakeDue(at EventTime, out *Output) {
	for {
		p, ok := im.timers.PopDue(at.Now)
		if !ok {
			return
		}
		if p.WakeAt > at.Now || !p.IsOpen() {
			continue // it was woken or dropped meanwhile
		}
		p.WakeAt = clock.Never
		im.wakeReplica(p, at, out)
	}
}

// wakeReplica lets a replica act on the passage of time or a change of brokers.
func (im *isrManager) wakeReplica(p *local.Partition, at EventTime, out *Output) {
	before := observeState(p)
	var replicaOut replica.Output
	resumed := p.Replica.Wake(im.NodeFor(p), at.Now, &replicaOut)
	im.table.applyReplicaOutput(p, before, &replicaOut, at, out)
	if resumed {
		im.table.follower.updatePosition(p, at, out)
	}
}
