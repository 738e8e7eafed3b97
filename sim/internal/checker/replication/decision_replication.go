package replication

// This file checks the decisions of leaders and followers about each other. broker/partition/replica/PROTOCOL.md has the rules.

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/exempt"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

const (
	checkNameReport    = "a follower reports only synced records of its leader"
	checkNameCommit    = "a commit waits for the reports of the ISR"
	checkNameLearn     = "a follower learns commits only from its leader"
	checkNameAddition  = "only a follower that has caught up is proposed"
	checkNameGrace     = "a new leader removes no follower within the election grace"
	checkNameSupersede = "a replica confirms no superseded leader"
)

// electionGrace is how long the lease of a former leader may outlast an election.
const electionGrace = 550 * time.Millisecond

// epochEvidence is what a replica's process has done and received in its current leader epoch.
type epochEvidence struct {
	isSet   bool // the process has shown a status
	epoch   record.LeaderEpoch
	beganAt clock.Instant // by the node's clock
	// epochStart is the end of the completed appends of earlier epochs that the log still has.
	epochStart record.Offset
	// highWatermark is that of the last status, or -1 if the replica was offline.
	highWatermark   record.Offset
	hasFailedAppend bool

	// A follower's evidence.
	leaderHighWatermark record.Offset // the highest in a response that did not diverge
	reportableEnd       record.Offset // the highest end of the completed appends since its last report

	// A leader's evidence.
	followers map[metadata.NodeID]followerEvidence
	proposals []proposal // those of the latest partition epoch that had any
	// acknowledgedEnd follows the first record of the last batch that it has acknowledged with acks=1.
	acknowledgedEnd record.Offset
}

// followerEvidence is what a leader has received from one follower.
type followerEvidence struct {
	reported    record.Offset // the highest synced offset that it has reported
	confirmedAt clock.Instant // when the latest LeaderCheck that it has confirmed was sent
}

// isrChange is an AlterPartition request.
type isrChange struct{ hasFailed bool }

// proposal is one partition of an isrChange. The controller may have accepted it, unless the request has failed.
type proposal struct {
	request   *isrChange
	epoch     metadata.PartitionEpoch
	isr       []metadata.NodeID
	maxBehind int
}

func logOf(p *metadata.Partition) storage.LogID {
	return storage.LogID{Topic: p.Topic, Partition: p.Index}
}

func isAssigned(p *metadata.Partition, node *nodeState) bool {
	return slices.Contains(p.Replicas, node.id)
}

// replicaIn returns a node's replica if it is in a leader epoch, and otherwise nil.
func (n *nodeState) replicaIn(id storage.LogID, epoch record.LeaderEpoch) *replicaState {
	if replica := n.replicas[id]; replica != nil && replica.process.evidence.isSet && replica.process.evidence.epoch == epoch {
		return replica
	}
	return nil
}

// leaderOf returns the replica that leads a follower's epoch. It returns nil if that has stopped leading, or is offline.
func (c *DecisionChecker) leaderOf(follower *replicaState) *replicaState {
	epoch := follower.process.evidence.epoch
	node, ok := c.partitionModel(follower.id).leaders[epoch]
	if !ok || node == follower.node.id {
		return nil
	}
	if leader := c.nodes[node-1].replicaIn(follower.id, epoch); leader != nil && leader.process.isLeader && !leader.process.corrupt {
		return leader
	}
	return nil
}

// observeStatus starts the evidence of each leader epoch, and checks each advance of the high watermark within it.
func (c *DecisionChecker) observeStatus(replica *replicaState, status *partition.Summary) {
	node, e, end := replica.node, &replica.process.evidence, replica.log.end()
	if !e.isSet || e.epoch != status.LeaderEpoch {
		*e = epochEvidence{isSet: true, epoch: status.LeaderEpoch, beganAt: c.host.Now(node.index()), epochStart: end, highWatermark: -1}
	}
	c.noteFlushSetting(replica)
	e.epochStart, e.reportableEnd = min(e.epochStart, end), max(e.reportableEnd, end)
	before := e.highWatermark
	e.highWatermark = status.HighWatermark
	if status.Corruption != nil {
		e.highWatermark = -1
	}
	// A log that restarts at an offset takes that as its high watermark. A step that applies metadata may commit under
	// a state in between, which the checker does not see.
	if before < 0 || e.highWatermark <= max(before, replica.log.start) || node.imageChanged {
		return
	}
	image := c.Host.Image(node.index())
	p, ok := image.Partition(replica.id.Topic, replica.id.Partition)
	switch {
	case ok && p.Leader == node.id:
		c.checkCommit(replica, p, image.EffectiveMinISR(p))
	case e.highWatermark > e.leaderHighWatermark:
		c.Violate(checkNameLearn, "%s on node %d: the high watermark is %d, but the leader has sent %d",
			replica.name(), node.id, e.highWatermark, e.leaderHighWatermark)
	}
}

// checkCommit checks a leader's new high watermark against the ISR of its metadata, and against every ISR that the
// controller may have accepted since.
func (c *DecisionChecker) checkCommit(leader *replicaState, p *metadata.Partition, minISR int) {
	e := &leader.process.evidence
	if len(p.ISR) < minISR {
		c.Violate(checkNameCommit, "the ISR is below its minimum: %s commits %d with a minimum of %d; %v", leader.name(), e.highWatermark, minISR, p)
	}
	if behind := leader.followersBelow(e.highWatermark, p.ISR); len(behind) > int(p.Quorum.MaxBehind) {
		c.Violate(checkNameCommit, "a member has not reported: %s commits %d without %v; %v", leader.name(), e.highWatermark, behind, p)
	}
	for _, proposed := range e.proposals {
		if proposed.epoch != p.Epoch || proposed.request.hasFailed {
			continue
		}
		if behind := leader.followersBelow(e.highWatermark, proposed.isr); len(behind) > proposed.maxBehind {
			c.Violate(checkNameCommit, "a proposed member has not reported: %s commits %d without %v; %v", leader.name(), e.highWatermark, behind, p)
		}
	}
}

// followersBelow returns the followers among nodes that have not reported an offset to a leader.
func (l *replicaState) followersBelow(offset record.Offset, nodes []metadata.NodeID) (behind []metadata.NodeID) {
	for _, node := range nodes {
		if node != l.node.id && l.process.evidence.followers[node].reported < offset {
			behind = append(behind, node)
		}
	}
	return behind
}

// noteFollower adds to a leader's evidence about a follower.
func (e *epochEvidence) noteFollower(node metadata.NodeID, received followerEvidence) {
	if e.followers == nil {
		e.followers = map[metadata.NodeID]followerEvidence{}
	}
	known := e.followers[node]
	e.followers[node] = followerEvidence{max(known.reported, received.reported), max(known.confirmedAt, received.confirmedAt)}
}

// noteProgress records a follower's reports, unless the leader knows that their process has been replaced.
func (c *DecisionChecker) noteProgress(node *nodeState, progress *wire.Progress) {
	if b, ok := c.Host.Image(node.index()).Broker(progress.Node); ok && progress.BrokerEpoch < b.Epoch {
		return
	}
	for _, p := range progress.Partitions {
		if leader := node.replicaIn(storage.LogID{Topic: p.Topic, Partition: p.Index}, p.LeaderEpoch); leader != nil {
			leader.process.evidence.noteFollower(progress.Node, followerEvidence{reported: p.Durable})
		}
	}
}

func (c *DecisionChecker) noteFetched(node *nodeState, fetched *wire.Fetched) {
	for i := range fetched.Partitions {
		p := &fetched.Partitions[i]
		follower := node.replicas[storage.LogID{Topic: p.Topic, Partition: p.Index}]
		if follower != nil && p.Err == nil && p.Diverging.Epoch == record.NoEpoch {
			e := &follower.process.evidence
			e.leaderHighWatermark = max(e.leaderHighWatermark, p.HighWatermark)
		}
	}
}

// checkProgress checks the reports that a follower sends. It may have queued them before its latest truncation.
func (c *DecisionChecker) checkProgress(node *nodeState, progress *wire.Progress) {
	var reporters []*replicaState
	for _, p := range progress.Partitions {
		follower := node.replicaIn(storage.LogID{Topic: p.Topic, Partition: p.Index}, p.LeaderEpoch)
		if follower == nil {
			continue
		}
		reporters = append(reporters, follower)
		if synced := max(follower.process.evidence.reportableEnd, follower.log.end()); p.Durable > synced {
			c.Violate(checkNameReport, "the records are not synced: %s on node %d reports %d, but has synced %d", follower.name(), node.id, p.Durable, synced)
		} else if p.Durable == follower.log.end() && c.endDiverges(follower) && !c.excusesWrongEpoch(follower) {
			c.Violate(checkNameReport, "the leader lacks the records: %s on node %d reports %d in epoch %d", follower.name(), node.id, p.Durable, p.LeaderEpoch)
		}
	}
	for _, follower := range reporters {
		follower.process.evidence.reportableEnd = follower.log.end()
	}
}

// endDiverges reports whether a follower's leader is known to lack its last record.
func (c *DecisionChecker) endDiverges(follower *replicaState) bool {
	leader, entries := c.leaderOf(follower), follower.log.entries
	if leader == nil || len(entries) == 0 {
		return false
	}
	last := &entries[len(entries)-1]
	return last.id.next > leader.log.start && !leader.log.hasRecord(last.id.next-1, last.epoch)
}

// excusesWrongEpoch reports whether a fault may have changed a leader epoch in a partition's files, which no CRC covers.
func (c *DecisionChecker) excusesWrongEpoch(replica *replicaState) bool {
	return c.Exempt.Excuses(exempt.Partition(replica.name()), exempt.CorruptHeader)
}

// checkISRChange checks the proposals of an AlterPartition request that are based on the leader's current metadata. The
// controller rejects the others.
func (c *DecisionChecker) checkISRChange(node *nodeState, call broker.CallID, req *kmsg.AlterPartitionRequest) {
	request, image := &isrChange{}, c.Host.Image(node.index())
	c.processes[node.index()].isrChanges[call] = request
	for _, t := range req.Topics {
		for _, requested := range t.Partitions {
			p, ok := image.Partition(t.TopicID, requested.Partition)
			if !ok || p.Epoch != metadata.PartitionEpoch(requested.PartitionEpoch) {
				continue
			}
			proposed := proposal{request: request, epoch: p.Epoch, maxBehind: int(p.Quorum.MaxBehind)}
			if declared, ok := wire.GetTag(&requested.UnknownTags, wire.TagMaxBehind); ok {
				proposed.maxBehind = int(declared)
			}
			for _, member := range requested.NewEpochISR {
				proposed.isr = append(proposed.isr, metadata.NodeID(member.BrokerID))
			}
			c.afterStep(node, func() {
				if leader := node.replicaIn(logOf(p), p.LeaderEpoch); leader != nil {
					c.checkProposal(leader, p, proposed)
				}
			})
		}
	}
}

// checkProposal checks a proposal against the state p that it would replace, and records it for checkCommit.
func (c *DecisionChecker) checkProposal(leader *replicaState, p *metadata.Partition, proposed proposal) {
	e := &leader.process.evidence
	e.proposals = append(slices.DeleteFunc(e.proposals, func(old proposal) bool { return old.epoch != p.Epoch }), proposed)

	added := slices.DeleteFunc(slices.Clone(proposed.isr), func(node metadata.NodeID) bool { return slices.Contains(p.ISR, node) })
	if behind := leader.followersBelow(e.epochStart, added); len(behind) > 0 {
		c.Violate(checkNameAddition, "it lacks records of earlier epochs: %s adds %v below offset %d; %v", leader.name(), behind, e.epochStart, p)
	}
	if behind := leader.followersBelow(e.highWatermark, added); len(behind) > proposed.maxBehind {
		c.Violate(checkNameAddition, "it lacks committed records: %s adds %v below offset %d; %v", leader.name(), behind, e.highWatermark, p)
	}
	removesMember := len(proposed.isr)-len(added) < len(p.ISR)
	if age := c.host.Now(leader.node.index()).Sub(e.beganAt); removesMember && age < electionGrace {
		c.Violate(checkNameGrace, "%s: node %d proposes %v after %v; %v", leader.name(), leader.node.id, proposed.isr, age, p)
	}
}

// noteISRResponse releases a leader from the proposals of a request that has any error.
func (p *processEvidence) noteISRResponse(reply broker.PeerReply) {
	if resp, ok := reply.Response.(*kmsg.AlterPartitionResponse); ok && p.isrChanges[reply.Call] != nil {
		p.isrChanges[reply.Call].hasFailed = len(kafka.ErrorCodes(resp)) > 0
	}
	delete(p.isrChanges, reply.Call)
}

// checkConfirmations checks an electable replica's reply to a LeaderCheck against its metadata.
func (c *DecisionChecker) checkConfirmations(node *nodeState, check *wire.LeaderCheck) {
	if !check.Reply {
		return
	}
	image := c.Host.Image(node.index())
	for _, confirmed := range check.Partitions {
		p, ok := image.Partition(confirmed.Log.Topic, confirmed.Log.Partition)
		if ok && p.LeaderEpoch > confirmed.LeaderEpoch && slices.Contains(slices.Concat(p.ISR, p.ELR), node.id) {
			c.Violate(checkNameSupersede, "%s: node %d confirms epoch %d; %v", node.replica(confirmed.Log).name(), node.id, confirmed.LeaderEpoch, p)
		}
	}
}
