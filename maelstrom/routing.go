package maelstrom

import (
	"strings"
	"time"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/maelstrom/internal/mesh"
)

// A Kafka client connects to every broker, but a Maelstrom client only to one node. To keep a partial
// partition from cutting it off, that node relays client requests through a third node when it has no direct
// connection. Raft, heartbeats and replication are never relayed, so the brokers face the partition as it is.

// peerMessage is a frame with its routing information.
type peerMessage struct {
	mesh.Frame
	RelayTo       string `json:"relay_to,omitempty"`       // the node to which the receiver passes the frame
	RelayedFrom   string `json:"relayed_from,omitempty"`   // the node from which the sender got the frame
	HasController bool   `json:"has_controller,omitempty"` // the sender's broker knows an active controller
}

// relaySeparator joins the names of a relay and a destination into a mesh address, such as "n1>n3".
const relaySeparator = ">"

// remoteBroker holds the client connections to another node's broker.
type remoteBroker struct {
	direct        *remoteClient
	relayed       []*remoteClient // one through each other voter; dialed only while direct is down
	hasController bool            // from the node's latest message
}

func newRemoteBroker(n *peerNetwork, c cluster, to member) *remoteBroker {
	b := &remoteBroker{direct: newRemoteClient(n, to.name)}
	for _, relay := range c.voters() {
		if relay != c.self && relay != to {
			b.relayed = append(b.relayed, newRemoteClient(n, relay.name+relaySeparator+to.name))
		}
	}
	return b
}

// client returns an open connection, the direct one if possible, or nil.
func (b *remoteBroker) client() *remoteClient {
	if b.direct.accepted {
		return b.direct
	}
	for _, rc := range b.relayed {
		if rc.accepted {
			return rc
		}
	}
	return nil
}

// tick dials the connections that are needed, and closes the other relayed ones once they are idle.
func (b *remoteBroker) tick(now time.Time) {
	b.direct.tick(now)
	current := b.client()
	for _, rc := range b.relayed {
		if current == nil {
			rc.tick(now)
		} else if rc != current && len(rc.pending) == 0 {
			rc.disconnect()
		}
	}
}

func (b *remoteBroker) disconnect() {
	b.direct.disconnect()
	for _, rc := range b.relayed {
		rc.disconnect()
	}
}

// chooseBroker resolves anyBroker. It prefers the local broker, unless that has lost the controller and
// a connected one has not.
func (n *peerNetwork) chooseBroker() metadata.NodeID {
	if n.hasController.Load() {
		return n.self.Node
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, m := range n.others {
		if b := n.remotes[m.id]; b.hasController && b.direct.accepted {
			return m.id
		}
	}
	return n.self.Node
}

// sendFrame sends a frame to the first node of a mesh address.
func (n *peerNetwork) sendFrame(address string, f mesh.Frame) {
	next, relayTo, _ := strings.Cut(address, relaySeparator)
	n.send(next, peerMessage{Frame: f, RelayTo: relayTo, HasController: n.hasController.Load()})
}

// receive handles a message from another node. It drops those from or for unknown nodes.
func (n *peerNetwork) receive(from string, m peerMessage) {
	n.mu.Lock()
	defer n.mu.Unlock()
	sender := n.remoteNamed(from)
	if n.closed || sender == nil {
		return
	}
	sender.hasController = m.HasController
	switch {
	case m.RelayTo != "":
		if to := n.remoteNamed(m.RelayTo); to != nil && to.direct.accepted {
			n.send(m.RelayTo, peerMessage{Frame: m.Frame, RelayedFrom: from, HasController: n.hasController.Load()})
		}
	case m.RelayedFrom != "":
		n.mesh.Receive(time.Now(), from+relaySeparator+m.RelayedFrom, m.Frame)
	default:
		n.mesh.Receive(time.Now(), from, m.Frame)
	}
}

// remoteNamed returns the broker of another node, or nil.
func (n *peerNetwork) remoteNamed(name string) *remoteBroker {
	for _, m := range n.others {
		if m.name == name {
			return n.remotes[m.id]
		}
	}
	return nil
}
