package transport

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/internal/api"
	"github.com/pawlbroker/pawl/broker/wire"
)

// maxControllerClients keeps most of maxPeerConns for the nodes.
const maxControllerClients = 128

// controllerClient is the state of a Kafka client on the peer listener (KIP-919).
//
// Such a client starts with ApiVersions, which a node never sends. It keeps its own
// principal, is subject to admission control and ACLs like any client, may use only a
// controller's client APIs, and cannot become a peer.
type controllerClient struct {
	detected bool // belongs to the reader
	counted  bool // in Server.controllerClients
}

// checkPeerListenerKey inspects the header of a request on the peer listener, unless
// the connection is a peer's.
func (c *Conn) checkPeerListenerKey() error {
	switch key := c.key(); {
	case c.sasl.raw:
	case c.controller.detected && !api.OnControllerListener(key):
		return fmt.Errorf("%w: %s (key %d) is not served on the controller listener; use a client listener", wire.ErrUnsupportedVersion, key.Name(), key)
	case key == kmsg.ApiVersions && c.phase.handshake():
		c.controller.detected, c.context.Listener = true, wire.ControllerListener
		if c.phase == phaseHello {
			c.phase = phaseClient
		}
	}
	return nil
}

// countControllerClient applies maxControllerClients to an authenticated client.
func (c *Conn) countControllerClient() error {
	if c.server.controllerClients >= maxControllerClients {
		return fmt.Errorf("%w: %d clients on the controller listener", ErrLimit, maxControllerClients)
	}
	c.server.controllerClients++
	c.controller.counted = true
	return nil
}

// RestrictPeers sets the check that the connection's principal must pass for its hello
// to be accepted. The reader calls it before any input.
func (c *Conn) RestrictPeers(check func(principal string) error) { c.checkPeer = check }

// rejectNonPeer responds to the hello of a principal that is not a node's, and reports
// whether it has. The response tells nothing about this node.
func (c *Conn) rejectNonPeer() bool {
	if c.checkPeer == nil {
		return false
	}
	err := c.checkPeer(c.context.Principal.String())
	if err == nil {
		return false
	}
	c.rejected = fmt.Errorf("%w: %w", ErrAuthentication, err)
	c.respondToHello(wire.PeerHello{Node: wire.NoPeer, Refused: err.Error()})
	return true
}
