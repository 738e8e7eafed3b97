package incident

// This file works out what stays stopped without some nodes, by counting replicas and voters. It assumes that every replica
// was in sync, and that the preferred leaders led.

import (
	"slices"

	"github.com/pawlbroker/pawl/sim/scenariofile"
)

// metadataLog stands for the controller among the topics that stop.
const metadataLog = "__cluster_metadata"

// The effects of a finding.
const (
	losesRecords   = "loses records"
	stops          = "stops"
	stopsConsumers = "stops for consumers" // it may still take writes
)

// The causes that counting finds.
const (
	noReplica    = "a partition has no replica elsewhere"
	belowMinISR  = "fewer than min.insync.replicas remain"
	noMajority   = "no majority of the voters remains"
	noComparison = "too few replicas remain for an election under quorum commit"
)

// failure is the sudden and lasting loss of some nodes.
type failure struct {
	nodes       []scenariofile.Node
	isDown      []bool // by node
	hasMajority bool
}

func (in Incident) failure() failure {
	s := in.layout.scenario
	f, voters := failure{nodes: s.Nodes, isDown: make([]bool, len(s.Nodes))}, s.Voters
	for _, node := range in.victims.nodes {
		f.isDown[node] = true
		if node < s.Voters {
			voters--
		}
	}
	f.hasMajority = 2*voters > s.Voters
	return f
}

// harmTo returns the zero harm if the partitions resume.
func (f failure) harmTo(p placement) harm {
	leader, size, remaining := p.replicas[0], len(p.replicas), 0
	for _, node := range p.replicas {
		if !f.isDown[node] {
			remaining++
		}
	}
	minISR, writeQuorum := min(p.config.MinISR, size), size
	if p.config.QuorumCommit {
		writeQuorum = max(size/2+1, minISR)
	}
	withoutCommits := stopsConsumers
	if p.config.Acks == -1 {
		withoutCommits = stops
	}
	switch {
	case remaining == size:
		return harm{}
	case remaining == 0:
		return harm{stops, noReplica}
	case remaining < minISR && withoutCommits == stops:
		return harm{stops, belowMinISR}
	case !f.hasMajority && (f.isDown[leader] || remaining < writeQuorum): // only a controller changes the leader or the ISR
		return harm{stops, noMajority}
	case !f.hasMajority && f.takesOtherZones(p):
		return harm{withoutCommits, noMajority}
	case !f.hasMajority: // without a lease, every replica must confirm a read
		return harm{stopsConsumers, noMajority}
	case f.isDown[leader] && remaining <= size-writeQuorum && !p.config.Unclean:
		return harm{stops, noComparison}
	case remaining < minISR:
		return harm{stopsConsumers, belowMinISR}
	}
	return harm{}
}

// takesOtherZones reports whether there are followers outside the leader's zone, and all are down. A write quorum needs one.
func (f failure) takesOtherZones(p placement) bool {
	others := slices.DeleteFunc(slices.Clone(p.replicas), func(node int) bool { return f.nodes[node].Zone == f.nodes[p.replicas[0]].Zone })
	return len(others) > 0 && !slices.ContainsFunc(others, func(node int) bool { return !f.isDown[node] })
}

// IsCounted reports whether counting finds the incident's stops: one node or zone of a user's layout is gone for good.
func (in Incident) IsCounted() bool { return in.examinesTopics() && in.fault != scenariofile.SlowDisk }

// examinesTopics reports whether one node or zone of a user's layout has a lasting fault.
func (in Incident) examinesTopics() bool {
	return in.layout.isUsers() && in.single() && !in.fault.OnLinks()
}

// countStops returns the topics that stop without the victims. A controlled shutdown may spare some of them, if its
// handovers finish in time.
func (in Incident) countStops() topicsByHarm {
	f, found := in.failure(), topicsByHarm{}
	if !f.hasMajority {
		found.add(harm{stops, noMajority}, metadataLog)
	}
	for _, p := range in.layout.placements {
		if h := f.harmTo(p); h != (harm{}) {
			found.add(h, p.names...)
		}
	}
	return found
}
