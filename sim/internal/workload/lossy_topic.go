package workload

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/client/producer"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/internal/exempt"
	"github.com/pawlbroker/pawl/sim/swarm"
	"github.com/pawlbroker/pawl/storage"
)

const (
	// LossyTopic is the topic that trades durability for availability or speed.
	LossyTopic      = "lax"
	lossyPartitions = 2
)

// lossyTopic is the workload that writes and reads a topic that may lose acknowledged records. The run
// selects the cause: unclean leader elections, or appends that are not synced. The checker is told which
// loss to allow, and still reports any other.
func lossyTopic(s *Set) hooks {
	mode := s.Config.LossyTopic()
	if mode == swarm.NoLossyTopic || mode != swarm.Unsynced && len(s.Machines) == 1 {
		return hooks{}
	}
	s.LossyTopics[LossyTopic] = mode != swarm.Unsynced // whether the topic may have unclean elections
	for i := range int32(lossyPartitions) {
		p := history.Partition{Topic: LossyTopic, Index: i}
		if mode != swarm.Unsynced {
			s.Check.AllowSingleCopy(p) // one replica may hold the only copy of committed records
		}
		// Tell the checker which loss to allow. With swarm.UncleanByOperator, none is allowed until the client
		// requests an election, so the client tells the checker itself at that moment.
		if mode == swarm.UncleanByConfig {
			s.Check.AllowUncleanElection(p)
		}
	}
	return hooks{
		topics: []kafka.NewTopic{newLossyTopic(s)},
		start:  func() { startLossyClient(s) },
		// repair runs every second while faults are off. It requests the elections that need an operator.
		repair: func() {
			for i := range int32(lossyPartitions) {
				if p, ok := s.LossyPartition(i); ok && p.Leader == metadata.NoNode && needsOperator(s, p) {
					justifyElection(s, s.Machine(p.Replicas[0]), p, "give %s a leader by an unclean election", exempt.Corruption()...)
					s.Lossy.Elect(i)
				}
			}
			electLossyReplicas(s, LossyTopic, s.Lossy.ElectReplica)
		},
		count: func(counts map[string]int64) {
			counts["unclean election"] = s.Check.Unclean
			counts["operator: unclean election"] = s.Lossy.Forced
			counts["log cut short by the power"] = s.Check.Shortened
			counts["committed records lost with the power"] = s.Check.Forgone
		},
	}
}

// needsOperator reports whether a partition without a leader needs a request for an unclean election: all nodes are back,
// and too few eligible replicas have their logs.
func needsOperator(s *Set, p *metadata.Partition) bool {
	online := slices.DeleteFunc(slices.Clone(p.ELR), func(node metadata.NodeID) bool { return s.Check.Newest().Offline(node, p) })
	switch s.Config.LossyTopic() {
	case swarm.Unsynced:
		return s.AllServing() && len(online) == 0 && s.Config.IntervalMillis(swarm.Wipe) > 0
	case swarm.UncleanByOperator:
		return s.AllServing() && (len(online) <= int(p.Quorum.MaxBehind) || s.AnyReplicaOffline(p))
	}
	return false
}

// justifyElection is JustifyRepair for a partition, whose name completes the description.
func justifyElection(s *Set, m *cluster.Machine, p *metadata.Partition, description string, justifications ...exempt.Name) {
	name := cluster.PartitionName(s.Check.Newest(), p)
	m.JustifyRepair(fmt.Sprintf(description, name), exempt.Partition(name), justifications...)
}

func newLossyTopic(s *Set) kafka.NewTopic {
	run := &s.Config
	t := s.NewTopic(LossyTopic, lossyPartitions)
	if run.LossyTopic() == swarm.Unsynced {
		s.makeUnsynced(t)
		return t
	}
	t.Replication = int16(min(run.LossyReplicas, run.Nodes))
	t.Configs["min.insync.replicas"] = "1"
	if run.LossyTopic() == swarm.UncleanByConfig {
		t.Configs["unclean.leader.election.enable"] = "true"
	}
	return t
}

// makeUnsynced gives a topic pawl.flush=os, and lets it lose what a power cut takes.
func (s *Set) makeUnsynced(t kafka.NewTopic) {
	t.Configs["pawl.flush"] = "os"
	if millis := s.Config.Cleanup.FlushMillis; millis > 0 {
		t.Configs["flush.ms"] = fmt.Sprint(millis)
	}
	if messages := s.Config.Cleanup.FlushMessages; messages > 0 {
		t.Configs["flush.messages"] = fmt.Sprint(messages)
	}
	for i := range t.Partitions {
		s.Check.AllowUnsyncedAppends(history.Partition{Topic: t.Name, Index: i})
	}
}

// startLossyClient starts the client that writes and reads the topic. With Force it also requests unclean elections,
// and announces each to the checker through Forcing.
func startLossyClient(s *Set) {
	cfg := s.clientConfig()
	if s.Config.LossyTopic() == swarm.Unsynced {
		cfg.MaxPause = 0
	}
	id, conns := s.newClient()
	topic := producer.LossyTopic{
		Name:       LossyTopic,
		Partitions: lossyPartitions,
		Force:      s.Config.LossyTopic() == swarm.UncleanByOperator,
		Forcing:    s.Check.AllowUncleanElection,
	}
	s.Lossy = producer.NewLossy(s.Kernel, conns, s.schedule.ForClient("gambler"), id, topic, s.Check, cfg)
	s.background = append(s.background, s.Lossy)
}

// electLossyReplicas acts as an operator who follows the health report's advice for a lossy topic, in runs
// whose faults destroy data. The cluster cannot resolve two situations by itself, so the operator requests
// the unclean election of a specific replica:
//   - A follower has committed records that its leader lacks (Diverged). The operator picks either of the
//     two.
//   - The only in-sync replica is offline. The operator picks another replica.
func electLossyReplicas(s *Set, name string, elect func(index int32, node metadata.NodeID)) {
	topic, exists := s.Check.Newest().Topic(name)
	for _, m := range s.Machines {
		if !exists || !s.Config.Destroys() || !m.Serving() {
			continue
		}
		for _, replica := range m.Node.Sample(telemetry.WithPartitions).Partitions {
			p, ok := s.Check.Newest().Partition(topic.ID, replica.Index)
			if !ok || replica.Topic != name || p.Leader == metadata.NoNode {
				continue
			}
			// The stream depends on the partition epoch, so repeated calls make the same choice.
			rng := s.Kernel.Stream("history", uint64(p.Epoch))
			followers := slices.DeleteFunc(slices.Clone(p.Replicas), func(n metadata.NodeID) bool { return n == p.Leader })
			isOfflineSoleISR := replica.Offline && replica.Leader && len(p.ISR) == 1
			switch {
			case replica.Diverged != "":
				s.Count("operator: chose between diverged replicas")
				justifyElection(s, m, p, "choose between the diverged logs of %s", append(exempt.Corruption(), exempt.LateReplica)...)
				candidates := [...]metadata.NodeID{m.NodeID(), p.Leader}
				if !slices.Contains(p.Replicas, m.NodeID()) { // a reassignment has removed it
					candidates[0] = p.Leader
				}
				elect(replica.Index, candidates[rng.IntN(2)])
			// This node is the leader and the whole ISR, and its log is offline after a fault has altered its files, in
			// a run whose cluster must survive that (HealsFiles). Package fault restarts other nodes with an offline
			// log, but leaves this case to an election.
			case isOfflineSoleISR && len(followers) > 0 && s.HealsFiles() && s.Check.WasAltered(m.Index):
				s.Count("operator: replaced an offline leader")
				justifyElection(s, m, p, "replace it as the leader of %s", exempt.AlteredFiles)
				elect(replica.Index, followers[rng.IntN(len(followers))])
			}
		}
	}
}

// confirmLeaders acts as an operator who knows that the leader's files were not altered. The records that a replica keeps after an
// unverified election were then never committed, so the operator confirms the leader. The checkers allow no loss for that.
func (s *Set) confirmLeaders() {
	image := s.Check.Newest()
	hasUnverified := false
	for t := range image.AllTopics() {
		for p := range image.Partitions(t.ID) {
			hasUnverified = hasUnverified || p.UnverifiedEpoch > p.UncleanEpoch
		}
	}
	for _, m := range s.Machines {
		if !hasUnverified || !m.Serving() {
			continue
		}
		for _, replica := range m.Node.Sample(telemetry.WithPartitions).Partitions {
			p, ok := image.Partition(replica.TopicID, replica.Index)
			if !ok || p.UnverifiedEpoch <= p.UncleanEpoch || p.Leader == metadata.NoNode {
				continue
			}
			if !slices.Contains(p.Replicas, m.NodeID()) || replica.Diverged != "" && !s.mustRejoinAlone(m, p) {
				scope := exempt.Partition(cluster.PartitionName(image, p))
				if slices.Contains(p.Replicas, m.NodeID()) && replica.SetAsideFailure == "" { // this very replica must have been late
					scope.Node = m.NodeID()
				}
				m.JustifyRepair(fmt.Sprintf("drop its diverged records of %s by an unclean election of the leader", scope.Partition),
					scope, exempt.LateReplica)
				s.Count("operator: confirmed an unverified leader")
				req := producer.UncleanElection(history.Partition{Topic: replica.Topic, Index: replica.Index}, metadata.NoNode)
				// The request names no node, since it may arrive after a change of leader.
				wire.SetTag(&req.(*kmsg.ElectLeadersRequest).UnknownTags, wire.TagReplica, int64(metadata.NoNode))
				s.Probe.Send(req, func(kmsg.Response, error) {}) // the next repair retries
			}
		}
	}
}

// mustRejoinAlone reports whether a diverged replica has to set its records aside, and so gets no help.
func (s *Set) mustRejoinAlone(m *cluster.Machine, p *metadata.Partition) bool {
	image := s.Check.Newest()
	topic, _ := image.TopicByID(p.Topic)
	// A scenario counts what is readable in the end, and a diverged replica may keep the ISR below its minimum.
	hadOldCopy := s.Scenario != nil && s.Exempt.Holds(exempt.Partition(cluster.PartitionName(image, p)), exempt.LastCopyLost)
	config := s.Check.Host.TopicConfig(m.Index, p.Topic)
	isUnsyncedKeyed := s.Config.Cleanup.Unsynced > 0 && config.PageCache
	mayLoseCommitted := s.LossyTopics[topic.Name] || topic.Name == LossyTopic || isUnsyncedKeyed || hadOldCopy
	usesQuorum := config.QuorumCommit && len(p.Replicas)-len(p.Adding) > max(2, image.EffectiveMinISR(p))
	knowsHighWatermark := s.Check.KnowsHighWatermark(m.Index, storage.LogID{Topic: p.Topic, Partition: p.Index})
	return (knowsHighWatermark || usesQuorum) &&
		!mayLoseCommitted && !m.Corrupted && !slices.Contains(p.Adding, m.NodeID())
}

// LossyPartition returns a partition of LossyTopic from the newest metadata.
func (s *Set) LossyPartition(index int32) (*metadata.Partition, bool) {
	return cluster.FindPartition(s.Check.Newest(), history.Partition{Topic: LossyTopic, Index: index})
}
