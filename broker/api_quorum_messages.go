package broker

import (
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/quorum"
	"github.com/pawlbroker/pawl/broker/wire"
)

func init() { handle(handleQuorumMessages) }

// handleQuorumMessages passes Raft messages to the metadata quorum. They are dropped
// while the node recovers or closes; Raft sends them again.
func handleQuorumMessages(n *Node, r *Request, req *wire.QuorumMessages) {
	if c := &n.cluster; c.office != nil && n.phase != closing {
		n.learnPeerAddress(r.Peer, req.Address)
		// A process with a duplicate node id is not a member, and sends no Raft messages.
		if n.Leader() == metadata.NoNode && slices.ContainsFunc(req.Messages, isRaftMessage) {
			if b, ok := c.image().Broker(r.Peer); ok {
				c.knownPeers.Electing(b, req.Address)
			}
		}
		c.office.Received(req, n.env.Clock.Now(), &c.officeOut)
	}
}

func isRaftMessage(message []byte) bool { return quorum.SortOf(message) > 0 }
