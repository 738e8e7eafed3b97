package measure

import (
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/scenariofile"
	"github.com/pawlbroker/pawl/storage"
)

// Limits has the name of each known limit. docs/simulation/scenarios/limits has a scenario with each verdict.
func Limits() map[StallReason]string {
	return map[StallReason]string{
		keepsRecords:  "acks-1",
		noEvidence:    "no-evidence",
		reelected:     "restarted-followers",
		uncleanLeader: "unclean-leader",
		unheardBroker: "unheard-brokers",
		unloaded:      "unloaded-coordinator",
	}
}

// Limit returns the name of the known limit that explains the stall, or "".
func (s Stall) Limit() string { return Limits()[s.Reason] }

// KeepsRecords reports whether the stall is the price of not discarding acknowledged records.
func (s Stall) KeepsRecords() bool { return s.Reason == keepsRecords }

// knownLimit recognizes the cases of docs/known-issues.md in which enough healthy nodes do not resume.
func (r *run) knownLimit(p *metadata.Partition) StallReason {
	isCutOff := func(node metadata.NodeID) bool {
		return node != metadata.NoNode && r.hasLasting(node, scenariofile.Action.OnLinks)
	}
	isUnheard := func(node metadata.NodeID) bool {
		return isCutOff(r.ControllerID()) && r.isHealthy(node) && r.IsFenced(node) && r.Net.DisturbedUntil(r.Controller().Host(), r.Machine(node).Host()) >= r.Kernel.Now()
	}
	hasHandedOver := isCutOff(p.Leader) && r.Reached["partition: handover not repeated"] > 0
	// A restarted leader must assume that it has acknowledged its uncommitted records.
	hasKeptRecords := isCutOff(p.Leader) && r.Reached["partition: leaderships kept for acknowledged records"] > 0
	switch {
	case slices.ContainsFunc(p.Replicas, isUnheard):
		return unheardBroker
	case isCutOff(p.Leader) && isUnloaded(r.Machine(p.Leader), p):
		return unloaded
	case isCutOff(p.Leader) && p.UncleanEpoch > 0 && p.UncleanEpoch == p.LeaderEpoch && len(p.ISR)+len(p.ELR) == 1:
		return uncleanLeader
	case isCutOff(p.Leader) && r.holdsOnlyCopy(r.Machine(p.Leader)):
		return keepsRecords
	case (hasHandedOver || hasKeptRecords) && len(p.Restarted) > 0:
		return reelected
	case hasHandedOver && !r.isBypassed(p.Leader):
		return noEvidence
	}
	return ""
}

// isUnloaded reports whether the leader of an internal partition has inherited uncommitted records.
func isUnloaded(m *cluster.Machine, p *metadata.Partition) bool {
	if m.Node == nil {
		return false
	}
	topic, _ := m.Node.Image().TopicByID(p.Topic)
	status, _ := m.Node.Table().Summary(storage.LogID{Topic: p.Topic, Partition: p.Index})
	return metadata.IsInternal(topic.Name) && p.LeaderEpoch > 0 && len(p.ISR) == 1 && status.HighWatermark < status.LogEnd
}

// isBypassed reports whether other brokers replicate one of a node's partitions without it.
func (r *run) isBypassed(node metadata.NodeID) bool {
	return slices.ContainsFunc(slices.Collect(r.Check.Newest().PartitionsOf(node)), func(p *metadata.Partition) bool {
		return len(p.ISR) > 1 && !slices.Contains(p.ISR, node)
	})
}

// holdsOnlyCopy reports whether fencing a node could elect a replica that lacks acknowledged records.
func (r *run) holdsOnlyCopy(m *cluster.Machine) bool {
	return m.Node != nil && slices.ContainsFunc(r.partitions, func(p partition) bool {
		state, _ := cluster.FindPartition(r.Check.Newest(), p.Partition)
		status, _ := m.Node.Table().Summary(storage.LogID{Topic: state.Topic, Partition: state.Index})
		hasUncommitted := p.Acks != -1 && status.HighWatermark < status.LogEnd
		eligible := slices.Concat(state.ISR, state.ELR)
		risksUnclean := p.Unclean && len(eligible) < len(state.Replicas) && slices.Contains(eligible, m.NodeID())
		return status.Leads && hasUncommitted || risksUnclean
	})
}
