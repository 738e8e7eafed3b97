package broker

import (
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/quorum"
	"github.com/pawlbroker/pawl/broker/wire"
)

func init() { registerHandler(handleQuorumMessages) }

// handleQuorumMessages passes another node's Raft messages to the controller runtime, which runs the metadata
// log. They are dropped while the node recovers or closes; Raft sends them again.
func handleQuorumMessages(rt *router, r *Request, req *wire.QuorumMessages) {
	c := rt.cluster
	if c.controller == nil || rt.life.phase == closing {
		return
	}
	c.learnPeerAddress(r.Peer, req.Address)
	// Without a leader, the sender may be unreachable at its registered address, so note the address
	// that it reports. Only Raft messages count: a second process with the same node id is not a
	// member of the quorum, and sends none.
	if rt.cluster.leader() == metadata.NoNode && slices.ContainsFunc(req.Messages, isRaftMessage) {
		if b, ok := c.image().Broker(r.Peer); ok {
			c.knownPeers.RecordElectionAddress(b, req.Address)
		}
	}
	c.controller.Received(req, rt.node.Now(), &c.controllerOut)
}

// isRaftMessage tells Raft's own messages from the other messages that the quorum exchanges. The former have
// Raft's message types, which are positive, and the latter negative ones.
func isRaftMessage(message []byte) bool { return quorum.KindOf(message) > 0 }
