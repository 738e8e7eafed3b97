package controller

import (
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// This file has four independent decisions that the active controller makes on a timer, without a request.
// Controller.Due calls them.

// maxChangesPerRound limits the partition changes of one round of preferred elections, as
// in Kafka, and of one round of planned moves.
const maxChangesPerRound = 1000

// Rebalance elects the preferred replica of each partition where it is in sync but not
// the leader. It reports whether partitions remain for another round. Kafka:
// auto.leader.rebalance.enable.
func (c *Controller) Rebalance(m metadata.Image) (res Result, more bool) {
	s := c.sequence(m)
	for t := range m.Topics() {
		for p := range m.Partitions(t.ID) {
			if p.Leader == metadata.NoNode || p.Leader == p.Replicas[0] || !slices.Contains(p.ISR, p.Replicas[0]) {
				continue
			}
			if len(s.records) == maxChangesPerRound {
				return s.result(nil), true
			}
			s.addChange(p, *p, preferred)
		}
	}
	return s.result(nil), false
}

// Mend elects leaders for the leaderless partitions that can have one. That happens if
// the previous controller failed before it committed their elections, or if their topic
// has since enabled unclean elections.
func (c *Controller) Mend(m metadata.Image) Result {
	s := c.sequence(m)
	for p := range m.Leaderless() {
		s.addChange(p, *p, online)
	}
	return s.result(nil)
}

// Adopt copies min.insync.replicas from the controller's static configuration to the metadata, because all
// nodes must use the same value.
//
// A lower value lets some partitions commit records again, which the members of their ELRs will lack. Those
// ELRs are therefore cleared before the value is stored.
func (c *Controller) Adopt(m metadata.Image) Result {
	const name = "min.insync.replicas"
	value, set := c.cfg.Broker.Given(name)
	old, was := m.BrokerConfig(metadata.OwnFile, name)
	if set == was && value == old {
		return Result{}
	}
	// OwnFile is the pseudo node id under which the controller's static settings are stored.
	record := &metadata.ConfigureBroker{Node: metadata.OwnFile, Name: name, Value: value, Unset: !set}
	s := c.sequence(m)
	// Apply the record to the scratch image only, to compare each topic's new minimum with that in m.
	s.preview(record)
	for t := range s.image.Topics() {
		if s.image.MinISR(t) < m.MinISR(t) {
			s.records = append(s.records, clearELRs(s.image, t.ID)...)
		}
	}
	s.records = append(s.records, record)
	return s.result(nil)
}

// Finish continues the reassignments that were waiting for a former leader's lease to expire. It completes
// each, or drops the replicas that a cancelled or replaced reassignment was adding. partitions comes from
// Sessions.HandedOver.
func (c *Controller) Finish(m metadata.Image, partitions []*metadata.Partition) Result {
	s := c.sequence(m)
	for _, p := range partitions {
		if done, ok := afterHandover(m, p); ok {
			s.addChange(p, done, online)
		}
	}
	return s.result(nil)
}
