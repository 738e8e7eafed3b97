package measure

// This file works out from a scenario's events which nodes still reach each other when the load ends.

import (
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/exempt"
	"github.com/pawlbroker/pawl/sim/scenariofile"
)

// isLinked reports whether no event without an end has broken the link between two nodes.
func (r *run) isLinked(a, b metadata.NodeID) bool {
	breaksFrom := func(node, peer metadata.NodeID) bool {
		return r.hadEvent(node, func(e scenariofile.Event) bool {
			return isLasting(e) && e.Action.OnLinks() && slices.Contains(e.Peers, r.Machine(peer).Index)
		})
	}
	return a == b || !breaksFrom(a, b) && !breaksFrom(b, a)
}

// canVote ignores the voter's links. It is false for a voter whose empty disk the quorum has yet to admit.
func (r *run) canVote(voter metadata.NodeID) bool {
	stopsVoting := func(a scenariofile.Action) bool { return a != scenariofile.UnmountJournal && !a.OnLinks() }
	m := r.Machine(voter)
	wasEmptied := r.Exempt.Holds(exempt.Node(voter), exempt.ReplacedDisk)
	return !r.hasLasting(voter, stopsVoting) && (!wasEmptied || m.Serving() && m.IsSoleVoterWithID())
}

// possibleControllers returns the voters that reach a majority, counting themselves. The others need not reach each other.
func (r *run) possibleControllers() (possible []metadata.NodeID) {
	voters := slices.DeleteFunc(r.NodeIDs()[:r.Scenario.Voters], func(v metadata.NodeID) bool { return !r.canVote(v) })
	for _, candidate := range voters {
		votes := 0
		for _, v := range voters {
			if r.isLinked(candidate, v) {
				votes++
			}
		}
		if 2*votes > r.Scenario.Voters {
			possible = append(possible, candidate)
		}
	}
	return possible
}

func (r *run) hadMajority() bool { return len(r.controllers) > 0 }

// isMutual reports whether an event lists both ends of each link that it breaks.
func isMutual(e scenariofile.Event) bool {
	return e.Action.OnLinks() && !slices.ContainsFunc(e.Peers, func(peer int) bool { return !slices.Contains(e.Nodes, peer) })
}

// hasOwnFault reports whether a node is unhealthy for another reason than a mutual event.
func (r *run) hasOwnFault(node metadata.NodeID) bool {
	return r.hadEvent(node, func(e scenariofile.Event) bool { return isLasting(e) && !isMutual(e) })
}

// usableEnds returns the replicas that only mutual events list, and that their partition can still use: they reach each
// other and a possible controller. It tries each replica as the first, which can miss the largest set among many events.
func (r *run) usableEnds(replicas []metadata.NodeID) (largest []metadata.NodeID) {
	ends := slices.DeleteFunc(slices.Clone(replicas), func(node metadata.NodeID) bool {
		reachesController := slices.ContainsFunc(r.controllers, func(c metadata.NodeID) bool { return r.isLinked(node, c) })
		return r.isHealthy(node) || r.hasOwnFault(node) || !reachesController
	})
	for first := range ends {
		var linked []metadata.NodeID
		for _, node := range slices.Concat(ends[first:], ends[:first]) {
			if !slices.ContainsFunc(linked, func(other metadata.NodeID) bool { return !r.isLinked(node, other) }) {
				linked = append(linked, node)
			}
		}
		if len(linked) > len(largest) {
			largest = linked
		}
	}
	return largest
}

// cannotCommit reports whether no replica of a partition reaches min.insync.replicas working ones, counting itself. Unlike
// the situation FewReplicas, it counts a replica that may work in spite of its fault.
func (r *run) cannotCommit(name history.Partition) bool {
	h := r.history(name)
	stopsReplica := func(a scenariofile.Action) bool {
		return !a.OnLinks() && a != scenariofile.SlowDisk && a != scenariofile.UnmountJournal
	}
	working := slices.DeleteFunc(r.replicas(h), func(node metadata.NodeID) bool { return r.hasLasting(node, stopsReplica) })
	return !slices.ContainsFunc(working, func(leader metadata.NodeID) bool {
		linked := slices.DeleteFunc(slices.Clone(working), func(node metadata.NodeID) bool { return !r.isLinked(leader, node) })
		return len(linked) >= h.MinISR
	})
}

// lacksOnlyLinks reports whether a partition would have enough replicas without the mutual events.
func (r *run) lacksOnlyLinks(h *commitHistory) bool {
	return len(slices.DeleteFunc(r.replicas(h), r.hasOwnFault)) >= h.MinISR
}
