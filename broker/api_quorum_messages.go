package broker

import (
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/quorum"
	"github.com/pawlbroker/pawl/broker/wire"
)

func init() { handle(handleQuorumMessages) }

// handleQuorumMessages passes another node's Raft messages to the office, the component that runs the
// metadata log and the controller. They are dropped while the node recovers or closes; Raft sends them
// again.
func handleQuorumMessages(n *Node, r *Request, req *wire.QuorumMessages) {
	if c := &n.cluster; c.office != nil && n.phase != closing {
		n.learnPeerAddress(r.Peer, req.Address)
		// Without a leader, the sender may be unreachable at its registered address, so note the address
		// that it reports. Only Raft messages count: a second process with the same node id is not a
		// member of the quorum, and sends none.
		if n.Leader() == metadata.NoNode && slices.ContainsFunc(req.Messages, isRaftMessage) {
			if b, ok := c.image().Broker(r.Peer); ok {
				c.knownPeers.Electing(b, req.Address)
			}
		}
		c.office.Received(req, n.env.Clock.Now(), &c.officeOut)
	}
}

// isRaftMessage tells Raft's own messages from the other messages that the quorum exchanges. SortOf returns
// Raft's message type for the former, and a negative number for the latter.
func isRaftMessage(message []byte) bool { return quorum.SortOf(message) > 0 }
