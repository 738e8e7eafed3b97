// Package metalog checks the metadata log: the elections of its Raft quorum, that all nodes apply the same images, and
// that each partition's leader, ISR and ELR are valid. Nodes are indexed from 0.
package metalog

import (
	"maps"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/quorum"
)

// Host gives the checker what only the simulator knows.
type Host struct {
	Violate func(check, format string, args ...any)
	// HeartbeatsArrived reports whether a node's heartbeats must have reached the active controller in time.
	HeartbeatsArrived func(metadata.NodeID) bool
	// MayLag reports whether a fault explains that a follower has fallen behind its leader.
	MayLag func(leader, follower metadata.NodeID) bool
}

// Checker checks the metadata of one run.
type Checker struct {
	host        Host
	offsets     []metadata.Offset // of each running process's image, by node index
	imageHashes map[metadata.Offset]uint64
	newest      metadata.Image
	raftLeaders map[quorum.Term]metadata.NodeID
	votes       map[quorum.Vote]uint64 // the candidate, by voter and term

	lostQuorumOffset metadata.Offset // the last metadata offset of a lost quorum, or 0
	lostQuorumTerm   quorum.Term     // the last term of that quorum
}

// New returns a checker for a cluster of the given size.
func New(nodes int, host Host) *Checker {
	return &Checker{
		host: host, offsets: make([]metadata.Offset, nodes), imageHashes: map[metadata.Offset]uint64{},
		raftLeaders: map[quorum.Term]metadata.NodeID{}, votes: map[quorum.Vote]uint64{},
	}
}

// Offset returns the offset of the last image that a node's process has shown, or 0.
func (c *Checker) Offset(nodeIndex int) metadata.Offset { return c.offsets[nodeIndex] }

// ProcessExited records that a node's next process may start with an older image.
func (c *Checker) ProcessExited(nodeIndex int) { c.offsets[nodeIndex] = 0 }

// CheckImage checks a node's image, and reports whether it is newer than any before it.
func (c *Checker) CheckImage(nodeIndex int, image metadata.Image) (isNewest bool) {
	node, offset := metadata.NodeID(nodeIndex+1), image.Offset()
	if offset < c.offsets[nodeIndex] {
		c.host.Violate("metadata offset is monotonic", "node %d: from offset %d to %d", node, c.offsets[nodeIndex], offset)
	}
	c.offsets[nodeIndex] = offset
	if hash, ok := c.imageHashes[offset]; ok && hash != image.Hash() && offset > c.lostQuorumOffset {
		c.host.Violate("nodes agree on metadata", "node %d at offset %d: %#x, another has %#x", node, offset, image.Hash(), hash)
	}
	c.imageHashes[offset] = image.Hash()
	if offset <= c.newest.Offset() {
		return false
	}
	previous := c.newest
	c.newest = image
	c.checkFencing(previous, image)
	return true
}

// Newest returns the newest metadata image that any node has had.
func (c *Checker) Newest() metadata.Image { return c.newest }

// checkFencing checks that no broker was fenced although the controller received its heartbeats in time.
// It looks at brokers that were active in the previous image and are fenced in the new one, and exempts
// those that have registered again or are shutting down.
func (c *Checker) checkFencing(previous, image metadata.Image) {
	for b := range image.Brokers() {
		old, ok := previous.Broker(b.Node)
		if !ok || !b.Fenced || !old.Active() || old.Epoch != b.Epoch || b.InShutdown {
			continue
		}
		if c.host.HeartbeatsArrived(b.Node) {
			c.host.Violate("live brokers are not fenced", "node %d at offset %d", b.Node, image.Offset())
		}
	}
}

// Leading records that a node is the Raft leader in a term, and checks that it is the only
// one.
func (c *Checker) Leading(nodeIndex int, term quorum.Term) {
	id := metadata.NodeID(nodeIndex + 1)
	if other, ok := c.raftLeaders[term]; ok && other != id && term > c.lostQuorumTerm {
		c.host.Violate("one controller per term", "nodes %d and %d in term %d", other, id, term)
	}
	c.raftLeaders[term] = id
}

// Voted checks that a voter votes for one candidate per term. Across a restart, only its
// persisted vote ensures that.
func (c *Checker) Voted(v quorum.Vote) {
	ballot := quorum.Vote{Voter: v.Voter, Term: v.Term}
	if other, ok := c.votes[ballot]; ok && other != v.Candidate && v.Term > c.lostQuorumTerm {
		c.host.Violate("one vote per term", "%x votes for %x in term %d, after %x", v.Voter, v.Candidate, v.Term, other)
	}
	c.votes[ballot] = v.Candidate
}

// ForgetCandidacies forgets a node's votes for itself after its files were altered. No other node need have heard of
// such a vote, so the node cannot be blamed for voting again in that term.
func (c *Checker) ForgetCandidacies(node metadata.NodeID) {
	maps.DeleteFunc(c.votes, func(v quorum.Vote, candidate uint64) bool {
		return candidate == v.Voter && metadata.NodeID(v.Node()) == node
	})
}

// QuorumLost records that a majority of the metadata quorum's voters has lost its disks. The emptied nodes may
// then bootstrap a new quorum, which uses the terms and offsets of the lost one again. So the checks that those
// are unique exempt all that have been used so far. The recovered quorum, which later replaces both, has greater
// terms and offsets.
func (c *Checker) QuorumLost() {
	c.lostQuorumOffset = c.newest.Offset()
	for term := range c.raftLeaders { //pawl:unordered a maximum
		c.lostQuorumTerm = max(c.lostQuorumTerm, term)
	}
}

// BeforeRecovery reports whether metadata at an offset is that of the lost quorum or of a
// bootstrapped one, and not of the recovered quorum.
func (c *Checker) BeforeRecovery(offset metadata.Offset) bool {
	return c.lostQuorumOffset > 0 && offset <= c.lostQuorumOffset
}

// HasLostQuorum reports whether QuorumLost was called.
func (c *Checker) HasLostQuorum() bool { return c.lostQuorumOffset > 0 }
