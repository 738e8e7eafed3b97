package transport

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/broker/wire/api"
)

const (
	// maxControllerClients keeps most of maxPeerConns for the nodes. It applies to privileged
	// principals and to the others separately.
	maxControllerClients = 128
	// maxControllerClientsPerUser applies to each authenticated principal that is not privileged.
	maxControllerClientsPerUser = 32
)

// controllerClient is the state of a Kafka client on the peer listener (KIP-919). That is the port on which nodes connect
// to each other, and which Kafka calls the controller listener. A node introduces itself there with a hello (PeerHello).
//
// A client starts with ApiVersions or another of its requests instead. It keeps its own
// principal, is subject to admission control and ACLs like any client, may use only a
// controller's client APIs, and cannot become a peer.
type controllerClient struct {
	detected bool // the connection has sent a client's request; only the reader uses this field
	// These fields are set once it is counted in Server.controllerClients. A privileged principal is a
	// node's or a super user.
	counted, privileged bool
	principal           wire.Principal
}

// controllerClients counts the clients on the peer listener.
type controllerClients struct {
	privileged, others int
	byUser             map[wire.Principal]int // connections of each unprivileged principal
}

// add counts a client, or returns ErrLimit if that would exceed a limit.
func (cc *controllerClients) add(client controllerClient) error {
	switch {
	case client.privileged && cc.privileged < maxControllerClients:
		cc.privileged++
	case client.privileged || cc.others == maxControllerClients:
		return fmt.Errorf("%w: %d clients on the controller listener", ErrLimit, maxControllerClients)
	case client.principal != wire.Anonymous && cc.byUser[client.principal] == maxControllerClientsPerUser:
		return fmt.Errorf("%w: %s has %d connections to the controller listener", ErrLimit, client.principal, maxControllerClientsPerUser)
	default:
		cc.others++
		cc.byUser[client.principal]++
	}
	return nil
}

func (cc *controllerClients) remove(client controllerClient) {
	switch {
	case !client.counted:
	case client.privileged:
		cc.privileged--
	default:
		cc.others--
		cc.byUser[client.principal]--
		if cc.byUser[client.principal] == 0 {
			delete(cc.byUser, client.principal)
		}
	}
}

// checkPeerListenerKey checks the API key of a request on the peer listener, from a connection that has
// not completed a peer handshake. ApiVersions, or one of the controller's APIs in place of the hello, marks the
// connection as a Kafka client's, which is then limited to those APIs.
func (c *Conn) checkPeerListenerKey() error {
	key := c.apiKey()
	isLogin := key == kmsg.SASLHandshake || key == kmsg.SASLAuthenticate // nodes send these too
	replacesHello := c.phase == phaseHello && api.OnControllerListener(key) && !isLogin
	switch {
	case c.sasl.rawTokens: // a SASL token without a Kafka header has no API key
	case c.controller.detected && !api.OnControllerListener(key):
		return fmt.Errorf("%w: %s (key %d) is not served on the controller listener; use a client listener",
			wire.ErrUnsupportedVersion, key.Name(), key)
	case key == kmsg.ApiVersions && c.phase.isHandshake(), replacesHello:
		c.controller.detected = true
		c.sasl.isClient = true
		c.context.Listener = wire.ControllerListener
		// The connection may already have logged in with a credential that is valid only for nodes.
		if err := c.sasl.granted.ClientErr; err != nil {
			return fmt.Errorf("%w: %w", ErrAuthentication, err)
		}
		if c.phase == phaseHello { // a client sends no hello
			c.phase = phaseClient
		}
	}
	return nil
}

// needsClientLimitCheck reports whether the connection is an authenticated client of the peer listener to
// which the connection limits have not been applied yet.
func (c *Conn) needsClientLimitCheck() bool {
	return c.controller.detected && !c.controller.counted && c.phase == phaseClient
}

// admitControllerClient applies the connection limits to an authenticated client.
func (c *Conn) admitControllerClient() (err error) {
	client := controllerClient{detected: true, counted: true, principal: c.context.Principal}
	if admit := c.endpoint.AdmitClient; admit != nil {
		if client.privileged, err = admit(client.principal); err != nil {
			return err
		}
	}
	if err = c.server.controllerClients.add(client); err == nil {
		c.controller = client
	}
	return err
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
	c.closeErr = fmt.Errorf("%w: %w", ErrAuthentication, err)
	c.respondToHello(wire.PeerHello{Node: wire.NoPeer, Refused: err.Error()})
	return true
}
