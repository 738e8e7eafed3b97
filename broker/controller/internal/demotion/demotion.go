// Package demotion decides how the controller moves leadership off a degrading broker.
// It changes only leaders, never an ISR, so a false prediction cannot reduce durability.
package demotion

import (
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/internal/assert"
)

// Reports says whether each broker's latest heartbeat reported degradation. A broker that
// this controller has not heard from is absent.
type Reports map[metadata.NodeID]bool

// Round returns the metadata records for one periodic round of demotion. The demoted broker is the one,
// recorded in the metadata, that avoids leadership. If that should now be another broker or none, the round
// only records that change. Otherwise it moves at most maxMoves leaderships off the demoted broker.
func Round(image metadata.Image, reports Reports, enabled bool, maxMoves int) []metadata.Record {
	node := metadata.NoNode
	if enabled {
		node = chooseBroker(image, reports)
	}
	switch {
	case node != image.Demoted():
		return []metadata.Record{metadata.DemotionRecord(node)}
	case node == metadata.NoNode:
		return nil
	}
	return moveLeaders(image, reports, node, maxMoves)
}

// chooseBroker returns the broker to demote, or NoNode. At most one is demoted at a time. It stays demoted
// through restarts and controller failovers, until it reports that it is healthy, or until it is down
// while an active broker is degraded.
func chooseBroker(image metadata.Image, reports Reports) metadata.NodeID {
	var degraded []metadata.NodeID
	active := 0
	for b := range image.Brokers() {
		if b.Active() {
			active++
			if reports[b.Node] {
				degraded = append(degraded, b.Node)
			}
		}
	}
	candidate := metadata.NoNode
	// If more than half of the brokers are degraded, the cause is probably shared, and none is chosen.
	if len(degraded) > 0 && 2*len(degraded) <= active {
		candidate = degraded[0]
	}
	// registered is false if no broker is demoted, or the demoted one has been unregistered.
	current, registered := image.Broker(image.Demoted())
	if !registered {
		return candidate
	}
	stillDegraded, reported := reports[current.Node]
	recovered := current.Active() && reported && !stillDegraded
	replaceable := !current.Active() && candidate != metadata.NoNode // it is fenced or shutting down
	if recovered || replaceable {
		return candidate
	}
	return current.Node
}

// moveLeaders moves up to maxMoves leaderships from a broker to the healthy ISR members that lead the
// fewest partitions. It skips partitions that are below their minimum ISR or being reassigned. As in a
// preferred election, the former leader stays in the ISR, which keeps reads under its lease
// linearizable.
func moveLeaders(image metadata.Image, reports Reports, from metadata.NodeID, maxMoves int) (records []metadata.Record) {
	counts := leaderCounts{image: image, byNode: map[metadata.NodeID]int{}}
	for p := range image.PartitionsOf(from) {
		reassigning := len(p.Adding)+len(p.Removing) > 0
		if p.Leader != from || len(p.ISR) < image.EffectiveMinISR(p) || reassigning || p.Quorum.HandingOver() {
			continue
		}
		// A new leader must be another active broker that is not degraded and has disk space for the
		// partition, and the object store if it needs that.
		healthy := slices.DeleteFunc(slices.Clone(p.ISR), func(n metadata.NodeID) bool {
			b, ok := image.Broker(n)
			return n == from || !ok || !b.Active() || image.DirState(n, p.Topic, p.Index).Full || reports[n] || image.LacksStore(p, n)
		})
		if len(healthy) == 0 {
			continue
		}
		assert.Reached("demotion: leadership moved")
		next := *p
		leader := slices.MinFunc(healthy, func(a, b metadata.NodeID) int { return counts.get(a) - counts.get(b) })
		if p.Quorum.Active() {
			next.Quorum.NextLeader = leader // it must catch up first
		} else {
			next.Leader = leader
			next.LeaderEpoch++
		}
		next.Epoch++
		counts.byNode[leader] = counts.get(leader) + 1
		records = append(records, &next)
		if len(records) == maxMoves {
			break
		}
	}
	return records
}

// leaderCounts caches the number of partitions that each broker leads.
type leaderCounts struct {
	image  metadata.Image
	byNode map[metadata.NodeID]int
}

func (c leaderCounts) get(node metadata.NodeID) int {
	n, ok := c.byNode[node]
	if !ok {
		for p := range c.image.PartitionsOf(node) {
			if p.Leader == node {
				n++
			}
		}
		c.byNode[node] = n
	}
	return n
}
