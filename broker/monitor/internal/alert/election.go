package alert

// This file elects the notifier, the one node that sends the cluster's notifications. There are no votes. In
// every round, each node reads the latest Ballot of each peer, and decides whether to claim the role itself.
// A node that claims it is a claimant. An eligible node claims unless it yields to a peer, and a claim that
// stands for two rounds makes it the notifier.
//
// Nodes are compared by class, which says how fit they are to notify, and within a class by node id. Lower is
// better in both. The id only breaks ties: a notifier does not give way to a newcomer of the same class.

import (
	"cmp"
	"slices"
)

// Rank is what the election compares nodes by.
type Rank struct {
	// NoReceivers means that the node has no webhook or Alertmanager to notify.
	NoReceivers bool `json:"noReceivers,omitempty"`
	// Isolated means that the node has had no contact with a controller for longer than an election takes.
	Isolated bool  `json:"isolated,omitempty"`
	Node     int32 `json:"node"`
}

// class ranks a node's fitness to notify, from 0 (best) to 3. Having receivers matters more than
// reaching the controller.
func (r Rank) class() (class int) {
	if r.NoReceivers {
		class = 2
	}
	if r.Isolated {
		class++
	}
	return class
}

// betterThan reports whether r is a better candidate than other.
func (r Rank) betterThan(other Rank) bool {
	return cmp.Or(cmp.Compare(r.class(), other.class()), cmp.Compare(r.Node, other.Node)) < 0
}

// Ballot is what a node tells its peers about the election.
type Ballot struct {
	Rank
	// Eligible is set once the node has run long enough to have received its peers' notification logs.
	Eligible bool `json:"eligible,omitempty"`
	// Claims is set if the node is the notifier or is about to become it. Such a node is a claimant.
	Claims bool `json:"claims,omitempty"`
	// Follows is the best claimant whose ballot the node has received. It lets two nodes that
	// cannot reach each other agree through a third.
	Follows *Rank `json:"follows,omitempty"`
}

// Election chooses the notifier. It does not use the metadata quorum, whose loss must be
// reported too, so each side of a network partition has a notifier. A notifier keeps the
// role until it fails or a node of a better class appears.
type Election struct {
	// Ballot is this node's ballot from the last round, which the caller sends to the peers.
	Ballot    Ballot
	confirmed bool // the claim has stood for a whole round
}

// Round runs one round of the election, with this node's rank and the ballots that it has recently received.
func (e *Election) Round(self Rank, eligible bool, peers []Ballot) {
	claimed := e.Ballot.Claims
	next := Ballot{Rank: self, Eligible: eligible, Claims: eligible}
	for _, p := range peers {
		if p.Claims && (next.Follows == nil || p.betterThan(*next.Follows)) {
			next.Follows = &p.Rank
		}
		if yieldsTo(p, self, claimed, peers) {
			next.Claims = false
		}
	}
	e.Ballot = next
	e.confirmed = claimed && next.Claims
}

// yieldsTo reports whether the ballot of a peer keeps this node from claiming. claimed says whether the node
// claimed in the last round, and peers has all ballots of this round.
func yieldsTo(peer Ballot, self Rank, claimed bool, peers []Ballot) bool {
	// A node that already claims yields only to a better claimant or to an eligible node of a better class.
	// Any other node yields to every claimant and to every better eligible node.
	if peer.Claims && (!claimed || peer.betterThan(self)) {
		return true
	}
	if peer.Eligible && (peer.class() < self.class() || (!claimed && peer.betterThan(self))) {
		return true
	}

	// The peer may follow a claimant whose own ballot has not reached this node. Yield to that claimant if it
	// is better or, unless this node already claims, if it is of the same class.
	claimant := peer.Follows
	if claimant == nil || claimant.Node == self.Node {
		return false
	}
	if slices.ContainsFunc(peers, func(b Ballot) bool { return b.Node == claimant.Node }) {
		return false
	}
	return claimant.betterThan(self) || (!claimed && claimant.class() == self.class())
}

// Notifier returns the elected node, or -1 if none is known.
func (e *Election) Notifier() int32 {
	switch {
	case e.confirmed:
		return e.Ballot.Node
	case e.Ballot.Follows != nil:
		return e.Ballot.Follows.Node
	}
	return -1
}
