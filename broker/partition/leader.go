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

// isrManager runs the replicas' timers and sends their ISR proposals.
type isrManager struct {
	table           *Table
	underReplicated []*Partition                // led by this broker, with an incomplete ISR
	reviews         clock.Deadlines[*Partition] // the replicas' timers, including those of followers
}

// BrokerState is an ISR member with its broker epoch (KIP-903).
type BrokerState struct {
	Node  metadata.NodeID
	Epoch metadata.BrokerEpoch
}

// ISRProposal is a leader's request to change an ISR (KIP-497). A partition has at
// most one until Table.ISRDecided is called.
type ISRProposal struct {
	Log            storage.LogID
	LeaderEpoch    record.LeaderEpoch
	PartitionEpoch metadata.PartitionEpoch // of the state that is to be changed
	ISR            []BrokerState           // in the order of the replicas
}

// Progress takes a follower's report of its synced offsets.
func (t *Table) Progress(from metadata.NodeID, report *wire.Progress, at Moment, out *Out) {
	for i := range report.Partitions {
		q := &report.Partitions[i]
		p := t.partition(storage.LogID{Topic: q.Topic, Partition: q.Index})
		if p == nil {
			continue
		}
		was := p.observe()
		var ro replica.Out
		counts := p.replica.Reported(replica.Report{
			Node: from, BrokerEpoch: report.BrokerEpoch, LeaderEpoch: q.LeaderEpoch, Durable: q.Durable, LogStart: q.LogStart,
		}, t.nodeFor(p), at.Now, &ro)
		if !counts {
			t.Stats.StaleReports++
			continue
		}
		t.apply(p, was, &ro, at, out)
	}
}

// ISRDecided takes the outcome of a proposal and reports whether the controller
// rejected it.
func (t *Table) ISRDecided(decided ISRProposal, err error, at Moment, out *Out) (rejected bool) {
	p := t.partition(decided.Log)
	if p == nil {
		return false
	}
	was := p.observe()
	var ro replica.Out
	d := decisionOf(err)
	p.replica.Decided(&replica.Proposal{LeaderEpoch: decided.LeaderEpoch, Epoch: decided.PartitionEpoch}, d, t.nodeFor(p), at.Now, &ro)
	t.apply(p, was, &ro, at, out)
	return d == replica.Refused
}

// decisionOf classifies the controller's response. Success only means that newer
// metadata exists: the controller may have made a removed replica an eligible leader,
// so nothing may commit without that replica until the metadata arrives.
func decisionOf(err error) replica.Decision {
	switch {
	case errors.Is(err, metadata.ErrIneligibleReplica), errors.Is(err, metadata.ErrInvalidRequest):
		return replica.Refused
	case err == nil, errors.Is(err, metadata.ErrInvalidUpdateVersion), errors.Is(err, metadata.ErrNewLeaderElected),
		errors.Is(err, replica.ErrFencedEpoch), errors.Is(err, metadata.ErrFencedLeaderEpoch),
		errors.Is(err, metadata.ErrUnknownTopicID), errors.Is(err, metadata.ErrUnknownTopic):
		return replica.Outdated
	}
	return replica.Unanswered
}

// propose hands a proposal to the controller.
func (im *isrManager) propose(p *Partition, pr *replica.Proposal, out *Out) {
	isr := make([]BrokerState, len(pr.ISR))
	for i, m := range pr.ISR {
		isr[i] = BrokerState{m.Node, m.Epoch}
	}
	im.table.Stats.ISRProposals++
	out.AlterISR = append(out.AlterISR, ISRProposal{Log: p.log(), LeaderEpoch: pr.LeaderEpoch, PartitionEpoch: pr.Epoch, ISR: isr})
}

// schedule updates the partition's timer and its membership of underReplicated. The timer only ever moves
// earlier; the superseded entry stays in reviews, and reviewDue skips it.
func (im *isrManager) schedule(p *Partition) {
	if at := p.replica.ReviewAt(im.table.nodeFor(p)); at < p.reviewAt {
		p.reviewAt = at
		im.reviews.Add(at, p)
	}
	// Short means that this broker leads the partition and some replica is outside the ISR.
	switch short := p.replica.Short(); {
	case short && p.listIndex < 0:
		p.listIndex = int32(len(im.underReplicated))
		im.underReplicated = append(im.underReplicated, p)
	case !short && p.listIndex >= 0:
		// Remove p by moving the last element into its place.
		last := im.underReplicated[len(im.underReplicated)-1]
		im.underReplicated[p.listIndex], last.listIndex = last, p.listIndex
		im.underReplicated[len(im.underReplicated)-1] = nil
		im.underReplicated = im.underReplicated[:len(im.underReplicated)-1]
		p.listIndex = -1
	}
}

// reviewDue reviews the partitions that are due.
func (im *isrManager) reviewDue(at Moment, out *Out) {
	for {
		p, ok := im.reviews.Due(at.Now)
		if !ok {
			return
		}
		if p.reviewAt > at.Now || im.table.partition(p.log()) != p {
			continue // it was reviewed or dropped meanwhile
		}
		p.reviewAt = clock.Never
		im.review(p, at, out)
	}
}

// review lets a replica act on the passage of time or a change of brokers.
func (im *isrManager) review(p *Partition, at Moment, out *Out) {
	was := p.observe()
	var ro replica.Out
	resumed := p.replica.Review(im.table.nodeFor(p), at.Now, &ro)
	im.table.apply(p, was, &ro, at, out)
	// resumed means that a follower's pause has ended, so that it may fetch again.
	if resumed {
		im.table.follower.updatePosition(p, at, out)
	}
}
