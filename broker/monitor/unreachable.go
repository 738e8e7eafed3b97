package monitor

// This file finds pairs of nodes that reach the controller, but not each other. Nothing else shows that until one of
// them has to follow the other. It also explains other problems by the errors of connections between nodes.

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/health"
	"github.com/pawlbroker/pawl/internal/advice"
)

// minUnreachable is longer than the controller takes by default to fence a node that has stopped. At the default
// interval, it has passed at the third tick after the last reply.
const minUnreachable = 12 * time.Second

// unresponsivePeers returns the unfenced peers that have long replied to no ping. runningSince is the end of this node's last pause.
func unresponsivePeers(v *view, runningSince clock.Instant) (nodes []metadata.NodeID) {
	for _, p := range v.peers.list {
		if v.isFenced(p.node) || !v.hasControllerContact() {
			p.repliedAt = v.now
		}
		if v.now.Sub(max(p.repliedAt, p.addedAt, runningSince)) >= max(v.peers.timeout*4/5, minUnreachable) {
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
			Evidence: v.connectionEvidence(from, node),
		})
	}
	return problems
}

// connectionEvidence returns the error, if any, that a node reports of its connections to another.
func (v *view) connectionEvidence(from, to metadata.NodeID) (evidence []string) {
	r := v.recentReport(from)
	if r == nil {
		return nil
	}
	for _, f := range r.PeerFailures {
		switch {
		case f.Node != int32(to):
		case f.Established:
			return []string{fmt.Sprintf("connections from node %d to node %d open, but then break (%s), "+
				"as when the network drops packets above its MTU", from, to, f.Error)}
		default:
			return []string{fmt.Sprintf("node %d cannot connect to node %d (%s)", from, to, f.Error)}
		}
	}
	return nil
}

// explainByConnection replaces a problem's cause by the failing connections between a leader and followers, if there are any.
func (v *view) explainByConnection(p *health.Problem, followers []metadata.NodeID, leader metadata.NodeID) {
	var links []string
	for _, node := range followers {
		if evidence := append(v.connectionEvidence(node, leader), v.connectionEvidence(leader, node)...); len(evidence) > 0 {
			links = append(links, evidence[0])
		}
	}
	if len(links) > 0 {
		p.Cause = strings.Join(links, "; ")
		*p = advised(*p, advice.New("check the network, firewalls and name servers of both nodes, and their --peer-advertise"))
	}
}
