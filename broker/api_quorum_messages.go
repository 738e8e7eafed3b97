package broker

import "github.com/pawlbroker/pawl/broker/wire"

func init() { handle(handleQuorumMessages) }

// handleQuorumMessages passes Raft messages to the metadata quorum. They are dropped
// while the node recovers or closes; Raft sends them again.
func handleQuorumMessages(n *Node, r *Request, req *wire.QuorumMessages) {
	if c := &n.cluster; c.office != nil && n.phase != closing {
		n.met(r.Peer, req.Address)
		c.office.Received(req, n.env.Clock.Now(), &c.officeOut)
	}
}
