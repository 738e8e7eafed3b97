package controller

import (
	"slices"
	"strconv"
	"strings"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// This file has four independent decisions that the active controller makes on a timer, without a request.
// Controller.RunTimers calls them.
//
// Each collects its records in a sequence. sequence.addChange takes a partition's current and requested states, and
// also runs a leader election. Passing the same state twice requests only the election. The mode electionOnline keeps
// the current leader if it can still lead.

// maxChangesPerRound limits the partition changes of one round of preferred elections, as
// in Kafka, and of one round of planned moves.
const maxChangesPerRound = 1000

// ElectPreferredLeaders elects the preferred replica of each partition where it is in sync but not
// the leader. It reports whether partitions remain for another round. Kafka:
// auto.leader.rebalance.enable.
func (c *Controller) ElectPreferredLeaders(image metadata.Image) (res Result, more bool) {
	s := c.newSequence(image)
	for t := range image.AllTopics() {
		for p := range image.Partitions(t.ID) {
			if p.Leader == metadata.NoNode {
				continue
			}
			preferredReplica := p.Replicas[0]
			if p.Leader == preferredReplica || !slices.Contains(p.ISR, preferredReplica) {
				continue
			}
			if len(s.records) == maxChangesPerRound {
				return s.result(nil), true
			}
			s.addChange(p, *p, electionPreferred)
		}
	}
	return s.result(nil), false
}

// ElectLeaderless elects leaders for the leaderless partitions that can have one. That happens if
// the previous controller failed before it committed their elections, or if their topic
// has since enabled unclean elections.
func (c *Controller) ElectLeaderless(image metadata.Image) Result {
	s := c.newSequence(image)
	for p := range image.Leaderless() {
		s.addChange(p, *p, electionOnline)
	}
	return s.result(nil)
}

// PublishMinISR copies min.insync.replicas from the static configurations to the metadata, because all nodes must use
// the same value. That is the controller's or, from LevelClusterDefaults on, the highest of any node.
//
// A lower value lets some partitions commit records again, which the members of their ELRs will lack. Those
// ELRs are therefore cleared before the value is stored.
func (c *Controller) PublishMinISR(image metadata.Image) Result {
	const name = "min.insync.replicas"
	value, isSet := c.cfg.Broker.StaticValue(name)
	old, wasSet := image.BrokerConfig(metadata.ControllerStaticConfig, name)
	if shared := sharedMinISR(image, old); shared > c.cfg.Broker.Int(name) {
		value, isSet = strconv.FormatInt(shared, 10), true
	}
	if isSet == wasSet && value == old {
		return Result{}
	}
	// ControllerStaticConfig is the pseudo node id under which the controller's static settings are stored.
	record := &metadata.ConfigureBroker{Node: metadata.ControllerStaticConfig, Name: name, Value: value, Unset: !isSet}
	s := c.newSequence(image)
	// Apply the record to the scratch image only, to compare each topic's new minimum with that in image.
	s.applyToImage(record)
	for t := range s.image.AllTopics() {
		if s.image.MinISR(t) < image.MinISR(t) {
			s.records = append(s.records, s.clearELRs(image, s.image, t.ID)...)
		}
	}
	s.records = append(s.records, record)
	return s.result(nil)
}

// sharedMinISR returns the highest static min.insync.replicas of the nodes, or 0 below LevelClusterDefaults. It returns
// the published value instead while the higher one would make a partition unwritable.
func sharedMinISR(image metadata.Image, published string) int64 {
	const name = "min.insync.replicas"
	defaults := image.NodeDefaults()
	i := slices.IndexFunc(defaults, func(d metadata.NodeDefault) bool { return d.Name == name && d.Shared })
	if i < 0 {
		return 0
	}
	current, _ := strconv.ParseInt(strings.TrimSpace(published), 10, 64)
	wanted, _ := strconv.ParseInt(defaults[i].Safest, 10, 64)
	if wanted <= max(current, 1) {
		return wanted
	}
	raised := applied(image, &metadata.ConfigureBroker{Node: metadata.ControllerStaticConfig, Name: name, Value: defaults[i].Safest})
	for p := range image.UnderReplicated() {
		if len(p.ISR) >= image.EffectiveMinISR(p) && len(p.ISR) < raised.EffectiveMinISR(p) {
			return current
		}
	}
	return wanted
}

// CompleteReassignments continues the reassignments that were waiting for a former leader's lease to expire. It
// completes each, or drops the replicas that a cancelled or replaced reassignment was adding. partitions comes
// from Sessions.ReadyHandovers.
func (c *Controller) CompleteReassignments(image metadata.Image, partitions []*metadata.Partition) Result {
	s := c.newSequence(image)
	for _, p := range partitions {
		if to, ok := afterHandover(image, p); ok {
			s.addChange(p, to, electionOnline)
		}
	}
	return s.result(nil)
}
