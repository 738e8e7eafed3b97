package monitor

// This file finds pairs of nodes that reach the controller, but not each other. Nothing else shows that until one of
// them has to follow the other.

import (
	"fmt"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/health"
	"github.com/pawlbroker/pawl/broker/metadata"
)

// minUnreachable is longer than the controller takes by default to fence a node that has stopped.
const minUnreachable = 15 * time.Second

// unresponsivePeers returns the unfenced peers that have long replied to no ping. runningSince is the end of this node's last pause.
func unresponsivePeers(v *view, runningSince clock.Instant) (nodes []metadata.NodeID) {
	for _, p := range v.peers.list {
		if v.isFenced(p.node) || !v.hasControllerContact() {
			p.repliedAt = v.now
		}
		if v.now.Sub(max(p.repliedAt, p.addedAt, runningSince)) >= max(v.peers.timeout, minUnreachable) {
			nodes = append(nodes, p.node)
		}
	}
	return nodes
}

// cannotReach returns the nodes that do not respond to a node, unless either has been fenced since its report.
func (v *view) cannotReach(node metadata.NodeID) []metadata.NodeID {
	r := v.recentReport(node)
	if r == nil || v.isFenced(node) {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(r.CannotReach), v.isFenced)
}

func unreachableNodes(v *view, from metadata.NodeID) (problems []health.Problem) {
	for _, node := range v.cannotReach(from) {
		problems = append(problems, health.Problem{
			Kind: health.NodeUnreachable, Resource: nodeResource(node), Text: fmt.Sprintf("the node does not respond to node %d", from),
			Cause:    fmt.Sprintf("nodes %d and %d reach the controller, but not each other, so neither can follow the other", min(from, node), max(from, node)),
			NextStep: `find "cannot connect to peer" in their logs, and correct the network, --peer-advertise or pawl.peer.principals`,
		})
	}
	return problems
}
