package replica_test

// This file connects the model to the production controller. A decision commits at once.

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/controller"
	"github.com/pawlbroker/pawl/broker/controller/candidate"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/replica"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/testutil/statetest"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

const leaseTime = 450 * time.Millisecond

type control struct {
	controller *controller.Controller
	reports    candidate.Unclean
	views      []*view             // the metadata after each decision
	proposals  []*replica.Proposal // in flight
}

type view struct {
	*metadata.Partition // nil before the topic exists
	image               metadata.Image
	brokers             []replica.Broker
	minISR              int
	quorumCommit        bool
}

func (c *control) latest() *view { return c.views[len(c.views)-1] }

func (w *world) commit(r controller.Result) {
	if len(r.Records) == 0 {
		return
	}
	old := w.latest()
	image, _, err := metadata.Apply(old.image, old.image.Offset()+1, r.Records)
	w.Require(err == nil, "%v", err)
	v := &view{image: image}
	for b := range image.Brokers() {
		v.brokers = append(v.brokers, replica.Broker{ID: b.Node, Epoch: b.Epoch, Active: b.Active(), Rack: w.nodes[b.Node].rack})
	}
	for t := range image.Topics() {
		v.Partition, _ = image.Partition(t.ID, 0)
		v.minISR = image.EffectiveMinISR(v.Partition)
		v.quorumCommit = slices.Contains(t.Configs, metadata.Config{Name: metadata.CommitConfig, Value: "quorum"})
	}
	w.views = append(w.views, v)
	if old.Partition == nil {
		return
	}
	if v.Epoch != old.Epoch || v.minISR != old.minISR {
		w.Logf("  %d: %v, minimum %d", len(w.views), v.Partition, v.minISR)
	}
	w.Require(v.Leader == old.Leader || v.LeaderEpoch > old.LeaderEpoch, "the leader changes within its epoch")
	for _, id := range v.ISR {
		b, _ := image.Broker(id)
		w.Require(!b.Fenced, "the fenced broker %d is in the ISR", id)
	}
	for _, id := range slices.Concat(old.ISR, old.ELR) {
		wasDeclared := v.Quorum != old.Quorum
		w.Require(slices.Contains(v.Replicas, id) || !v.Quorum.Active() || wasDeclared || w.everDamaged, "member %d is removed under quorum commit", id)
	}
	if v.Leader != old.Leader && v.Leader != metadata.NoNode {
		w.checkElection(old.Partition, v.Partition)
	}
}

func (w *world) request(req kmsg.Request) kmsg.Response {
	req.SetVersion(req.MaxVersion())
	r, ok := w.controller.Decide(w.latest().image, req, w.Rand)
	w.Require(ok, "the controller does not handle %T", req)
	w.commit(r)
	return r.Response
}

func (w *world) bootstrap() {
	cfg := controller.DefaultConfig()
	cfg.Node = metadata.NoNode
	w.controller, w.views = controller.New(cfg), []*view{{}}
	w.controller.CompareUncleanLogs(&w.reports)
	w.commit(controller.Result{Records: []metadata.Record{&metadata.SetFeatureLevel{Level: metadata.NewestLevel}}})
	racks, maxLag := statetest.Pick(w.Case, 1, 1, 2), statetest.Pick(w.Case, time.Second, 240*time.Millisecond)
	for id := range statetest.Between[metadata.NodeID](w.Case, 3, 5) {
		n := &node{w: w, Node: replica.Node{Self: id, MaxLag: maxLag, Retry: 50 * time.Millisecond}, rack: fmt.Sprint(w.IntN(racks))}
		w.nodes = append(w.nodes, n)
		n.register()
		n.sendHeartbeat()
	}
	w.request(&kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{{
		Topic: "t", NumPartitions: -1, ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: w.drawReplicas()}},
		Configs: []kmsg.CreateTopicsRequestTopicConfig{
			{Name: "min.insync.replicas", Value: new(statetest.Pick(w.Case, "1", "2", "2", "3"))},
			{Name: metadata.CommitConfig, Value: new(statetest.Pick(w.Case, "isr", "quorum"))},
			{Name: "unclean.leader.election.enable", Value: new(fmt.Sprint(w.allowsUnclean && w.OneIn(2)))},
		},
	}}})
	each(w.nodes, (*node).boot)
}

func (w *world) drawReplicas() (replicas []int32) {
	for _, i := range w.Perm(len(w.nodes))[:statetest.Between(w.Case, 3, len(w.nodes))] {
		replicas = append(replicas, int32(i))
	}
	return replicas
}

// fence fences brokers that may be running. Their leases have expired.
func (w *world) fence(nodes ...*node) {
	var ids []metadata.NodeID
	for _, n := range nodes {
		ids, n.leaseEnd = append(ids, n.Self), 0
	}
	w.commit(w.controller.Fence(w.latest().image, ids))
}

func (w *world) electOnRequest() {
	req := &kmsg.ElectLeadersRequest{}
	if w.allowsUnclean && w.latest().Leader == metadata.NoNode {
		req.ElectionType = 1
	}
	w.request(req)
}

func (w *world) configure() {
	change := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: metadata.CommitConfig, Value: new(statetest.Pick(w.Case, "isr", "quorum"))}
	if w.OneIn(2) {
		change.Name, change.Value = "min.insync.replicas", new(statetest.Pick(w.Case, "1", "2", "3"))
	}
	w.request(&kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "t", Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{change},
	}}})
}

// reassign begins, replaces or cancels a reassignment.
func (w *world) reassign() {
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	req.Topics = []kmsg.AlterPartitionAssignmentsRequestTopic{{
		Topic: "t", Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Replicas: statetest.Pick(w.Case, w.drawReplicas(), nil)}},
	}}
	w.request(req)
}

// completeReassignment acts as the controller does once the leases of the departing replicas have expired.
func (w *world) completeReassignment() {
	if v := w.latest(); v.Reassigning() {
		for _, id := range v.Removing {
			w.nodes[id].leaseEnd = 0
		}
		w.commit(w.controller.CompleteReassignments(v.image, []*metadata.Partition{v.Partition}))
	}
}

func (n *node) register() {
	n.process++
	req := kmsg.NewPtrBrokerRegistrationRequest()
	req.BrokerID, req.IncarnationID, req.LogDirs = int32(n.Self), [16]byte{n.process}, [][16]byte{{1, byte(n.Self), n.directory}}
	req.Listeners = []kmsg.BrokerRegistrationRequestListener{{Name: "PLAINTEXT", Host: "broker", Port: 1 + uint16(n.Self)}}
	req.Features = []kmsg.BrokerRegistrationRequestFeature{
		{Name: metadata.FeatureName, MinSupportedVersion: int16(metadata.FloorLevel), MaxSupportedVersion: int16(metadata.NewestLevel)},
	}
	if n.corrupt {
		wire.SetTagBytes(&req.UnknownTags, wire.TagCorrupt, wire.EncodeCorrupt([]wire.CorruptLog{{Topic: n.w.latest().Topic}}))
	}
	resp := n.w.request(req).(*kmsg.BrokerRegistrationResponse)
	n.w.Require(resp.ErrorCode == 0, "registration fails with %d", resp.ErrorCode)
	n.Epoch = metadata.BrokerEpoch(resp.BrokerEpoch)
}

func (n *node) sendHeartbeat() {
	n.w.request(&kmsg.BrokerHeartbeatRequest{
		BrokerID: int32(n.Self), BrokerEpoch: int64(n.Epoch), CurrentMetadataOffset: math.MaxInt64, WantShutdown: n.stopping,
	})
}

// heartbeat unfences the broker, renews its lease, and reports its log if it knows of no leader.
func (n *node) heartbeat() {
	w := n.w
	if n.stopping || !w.latest().brokers[n.Self].Active {
		n.leaseEnd = 0
		n.sendHeartbeat()
	} else if n.known == len(w.views) {
		n.leaseEnd = w.now.Add(leaseTime)
	}
	if n.view().Leader != metadata.NoNode || n.corrupt || n.r.InFlight() > 0 {
		return
	}
	log := candidate.Log{
		ID: storage.LogID{Topic: n.view().Topic}, LeaderEpoch: n.r.Epoch(), LastEpoch: record.NoEpoch, HighWatermark: n.r.HighWatermark(), End: n.r.LogEnd(),
	}
	for _, e := range n.r.Epochs() {
		log.LastEpoch, log.LastEpochStart = e.Epoch, e.Start
	}
	epoch := n.Epoch
	n.sendRepeatable(n, func() {
		v := w.latest()
		w.Reached("outdated report", v.Leader == metadata.NoNode && (epoch != n.Epoch || log.LeaderEpoch != v.LeaderEpoch))
		n.reported, n.reportedBy = log, epoch
		decoded, _ := candidate.Decode(candidate.Encode([]candidate.Log{log}))
		w.reports.Put(n.Self, epoch, decoded)
		const waitForever = -1
		if elections := w.reports.ReadyElections(v.image, n.Self, waitForever); len(elections) > 0 {
			w.Reached("comparison under ISR commit", !v.Quorum.Active())
			w.Reached("comparison under quorum commit", v.Quorum.Active())
			w.commit(w.controller.ElectCandidates(v.image, elections))
		}
	})
}

// hasReported reports whether the controller has a valid description of the node's log.
func (n *node) hasReported(p *metadata.Partition) bool {
	isCandidate := n.w.latest().brokers[n.Self].Active && slices.Contains(n.w.latest().Replicas, n.Self)
	return isCandidate && n.reportedBy == n.Epoch && n.reported.LeaderEpoch == p.LeaderEpoch && p.Leader == metadata.NoNode
}

// propose sends an ISR change. The leader may time out first, and the request may still arrive.
func (n *node) propose(p *replica.Proposal) {
	change := kmsg.AlterPartitionRequestTopicPartition{LeaderEpoch: int32(p.LeaderEpoch), PartitionEpoch: int32(p.Epoch)}
	for _, m := range p.ISR {
		change.NewEpochISR = append(change.NewEpochISR, kmsg.AlterPartitionRequestTopicPartitionNewEpochISR{BrokerID: int32(m.Node), BrokerEpoch: int64(m.Epoch)})
	}
	if p.Declares {
		wire.SetTag(&change.UnknownTags, wire.TagMaxBehind, int64(p.MaxBehind))
	}
	req := &kmsg.AlterPartitionRequest{
		BrokerID: int32(n.Self), BrokerEpoch: int64(n.Epoch),
		Topics: []kmsg.AlterPartitionRequestTopic{{TopicID: n.view().Topic, Partitions: []kmsg.AlterPartitionRequestTopicPartition{change}}},
	}
	n.checkProposal(p)
	w, proposer := n.w, n.r
	w.proposals = append(w.proposals, p)
	respond := func(outcome replica.ProposalOutcome) {
		if n.r == proposer {
			proposer = nil
			n.r.HandleProposalOutcome(p, outcome, &n.Node, n.w.now, &n.out)
			n.act()
		}
	}
	n.send(n, func() {
		w.proposals = slices.DeleteFunc(w.proposals, func(other *replica.Proposal) bool { return other == p })
		outcome, isCurrent := replica.ProposalSuperseded, w.isCurrent(p)
		if resp := n.w.request(req).(*kmsg.AlterPartitionResponse); resp.ErrorCode == 0 {
			err := wire.ErrorOf(resp.Topics[0].Partitions[0].ErrorCode)
			w.Require(err != nil || isCurrent, "the controller accepts the outdated %+v", p)
			if errors.Is(err, metadata.ErrIneligibleReplica) || errors.Is(err, metadata.ErrInvalidRequest) {
				outcome = replica.ProposalRejected
			}
		}
		respond(outcome)
	})
	if n.w.OneIn(3) {
		respond(replica.ProposalUnanswered)
	}
}

// isCurrent reports whether a proposal has the controller's epochs.
func (c *control) isCurrent(p *replica.Proposal) bool {
	v := c.latest()
	return p.Epoch == v.Epoch && !slices.ContainsFunc(p.ISR, func(m replica.Member) bool { return m.Epoch != v.brokers[m.Node].Epoch })
}

// checkProposal asserts rules 10, 22 and 24 of PROTOCOL.md.
func (n *node) checkProposal(p *replica.Proposal) {
	w, kept := n.w, 0
	epochStart, _ := slices.BinarySearch(n.log, p.LeaderEpoch)
	for _, m := range p.ISR {
		joins := !slices.Contains(n.view().ISR, m.Node)
		if !joins {
			kept++
		}
		if member := w.nodes[m.Node]; member != n && (joins || p.Declares) && w.isCurrent(p) {
			w.Require(member.r.Epoch() == p.LeaderEpoch, "%+v counts on node %d, which is in an earlier epoch", p, m.Node)
			w.Require(member.disk.has(n.log[:epochStart]), "%+v counts on node %d, which lacks earlier epochs", p, m.Node)
		}
	}
	w.Require(kept == len(n.view().ISR) || w.now.Sub(n.epochBeganAt) > leaseTime, "%+v removes a replica that may have a lease", p)
}

// checkPendingProposals asserts that invariant B would hold if the controller accepted any proposal now.
func (w *world) checkPendingProposals() {
	for _, p := range w.proposals {
		spare := int(w.latest().Quorum.MaxBehind)
		if p.Declares {
			spare = p.MaxBehind
		}
		for _, m := range p.ISR {
			if !w.nodes[m.Node].disk.has(w.committed) {
				spare--
			}
		}
		w.Require(spare >= 0 || !w.isCurrent(p), "too many members of %+v lack some of %v", p, w.committed)
	}
}
