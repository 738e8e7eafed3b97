package security

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"

	"github.com/pawlbroker/pawl/broker/access/gate"
	"github.com/pawlbroker/pawl/broker/server/security/internal/kerberos"
)

// This file secures the connections between nodes. newPeer configures the peer listener, and Peer.Connect
// opens a connection to that of another node. All nodes are assumed to have the same settings, so a node can
// check its own certificate as the others will.
//
// Authenticating does not make the other side a node. Its principal must also be in gate.Nodes, which has
// pawl.peer.principals and this node's own principal: that of its SASL user or, without SASL, of its
// certificate.

// Peer is the security of the connections between nodes, in both directions.
type Peer struct {
	Listener *Listener // for inbound connections; outbound ones use the same settings

	dialPlaintext bool             // outbound connections are plaintext, whatever the listener's protocol
	credentials   *nodeCredentials // nil without SASL
	clientTLS     []*TLS           // the result of Node.certificateListeners, if certificates identify nodes

	// These fields exempt dedicated controllers from the listener's security; see plaintext_controllers.go.
	plaintextAddrs   []string       // their host:port addresses
	plaintextSources []netip.Prefix // other addresses from which they may connect
}

// peerListenerOf chooses the listener whose settings protect peer connections, and returns its name and the
// key of its SASL mechanism. Peer connections carry the traffic of Kafka's controller and inter-broker
// listeners, so the stronger one applies. That is the controller listener, unless it lacks TLS and the
// inter-broker listener has TLS or is the only one with SASL.
func peerListenerOf(controller, interBroker string, inUse map[string]Protocol) (name, mechanismKey string) {
	controllerProtocol := inUse[controller]
	brokerProtocol := inUse[interBroker]
	onlyBrokerHasSASL := brokerProtocol.SASL() && !controllerProtocol.SASL()
	if !controllerProtocol.TLS() && (brokerProtocol.TLS() || onlyBrokerHasSASL) {
		return interBroker, "sasl.mechanism.inter.broker.protocol"
	}
	return controller, "sasl.mechanism.controller.protocol"
}

// newPeer configures the connections between nodes from the settings of the listener s.listener.
//
// pawl.peer.security.mode secures a running cluster in three rolling restarts. With accept, a node admits
// both plaintext and secure connections, and opens plaintext ones. With connect it opens secure ones, and
// with require it also stops admitting plaintext.
func newPeer(s settings, protocol Protocol, mechanismKey string, o Options) (p *Peer, err error) {
	l := newListener(s, protocol)
	mode := strings.ToLower(s.get("pawl.peer.security.mode"))
	p = &Peer{Listener: l, dialPlaintext: mode == "accept"}
	// The gate's Nodes are the principals that count as nodes. Any other principal may log in here as a client,
	// but only if ACLs deny by default and so limit what it can do.
	l.gate = gate.Gate{
		NodesOnly:  !o.DeniesByDefault && protocol != Plaintext,
		Nodes:      splitList(s.get("pawl.peer.principals"), ";"),
		SuperUsers: o.SuperUsers,
	}
	l.AllowPlaintext = mode != "require"
	if protocol != Plaintext {
		l.CheckPeer = l.gate.CheckNode
	}
	l.MaxConnections, l.ConnectionsPerSecond = 0, 0 // as in Kafka, client limits must not stall replication

	for _, key := range []string{"pawl.peer.principals", "pawl.peer.security.mode"} {
		if protocol == Plaintext && s.props[key] != "" {
			return nil, s.errorf(key, "nodes do not authenticate, because listener %s is PLAINTEXT; "+
				"give it a secure protocol in listener.security.protocol.map, as with %[1]s:SSL, or remove this setting", l.Name)
		}
	}
	for _, principal := range l.gate.Nodes {
		if !strings.HasPrefix(principal, "User:") {
			return nil, s.errorf("pawl.peer.principals", "want User:NAME, not %q", principal)
		}
	}

	if protocol.TLS() {
		err = p.useTLS(o)
	}
	if protocol.SASL() && err == nil {
		err = p.useSASL(mechanismKey, o)
	}
	if protocol != Plaintext && o.Clustered && err == nil {
		o.Log.Info("peers must authenticate", slog.String("principals", strings.Join(l.gate.Nodes, ";")), slog.String("mode", mode))
	}
	return p, err
}

// useTLS configures TLS between nodes. It checks the node's certificate, now and on every reload, so that the
// node never uses one that its peers would reject. Without SASL, the certificate is what identifies a node,
// so every peer must present one.
func (p *Peer) useTLS(o Options) (err error) {
	l := p.Listener
	clientAuth := "required"
	if l.Protocol.SASL() || !o.Clustered {
		clientAuth = l.clientAuth(o.Log)
	}
	l.tls, err = newServerTLS(l.settings, clientAuth, o.Log)
	if err != nil || !o.Clustered {
		return err
	}
	// A reloaded key store or trust store replaces the current one only if its validate function accepts it.
	l.tls.keyStore.validate = func(m *loadedStore) error { return p.checkKeyPair(m.pair) }
	if l.tls.trustStore != nil {
		l.tls.trustStore.validate = p.checkTrust
	}
	pair := l.tls.keyStore.get().pair
	if err = p.checkKeyPair(pair); err != nil {
		return l.settings.errorf(l.tls.keyStore.settingKey, "%w", err)
	}
	if !l.Protocol.SASL() {
		own, _ := l.tls.principalOf(pair.Leaf) // checked above
		l.gate.Nodes = append(l.gate.Nodes, own)
		// A new certificate must also map to a principal that the nodes accept.
		l.tls.keyStore.validate = func(m *loadedStore) error {
			principal, _ := l.tls.principalOf(m.pair.Leaf)
			return cmp.Or(p.checkKeyPair(m.pair), p.Listener.gate.CheckNode(principal))
		}
	}
	return nil
}

// checkTrust checks a reloaded trust store. It must verify either the node's current certificate or the one
// now in the key store's file, because both files may change together.
func (p *Peer) checkTrust(trust *loadedStore) error {
	keys := p.Listener.tls.keyStore
	current := keys.current.Load()
	if next, err := keys.load(current, nil); err == nil && verifyKeyPair(next.pair, trust.pool) == nil {
		return nil
	}
	if err := verifyKeyPair(current.pair, trust.pool); err != nil {
		return fmt.Errorf("the trust store would reject the node's own certificate: %w", err)
	}
	return nil
}

func verifyKeyPair(pair *tls.Certificate, roots *x509.CertPool) error {
	chain, err := x509.ParseCertificates(bytes.Join(pair.Certificate, nil))
	if err != nil {
		return err
	}
	return verifyChain(chain, roots)
}

// checkKeyPair rejects a certificate that a node with the same settings would reject.
func (p *Peer) checkKeyPair(pair *tls.Certificate) error {
	t := p.Listener.tls
	err := verifyKeyPair(pair, t.trustStore.get().pool)
	if err == nil && t.base.ClientAuth != tls.NoClientCert {
		err = checkUsage(pair.Leaf, x509.ExtKeyUsageClientAuth, "clientAuth")
	}
	if err == nil && !p.Listener.Protocol.SASL() {
		_, err = t.principalOf(pair.Leaf)
	}
	if err != nil {
		return fmt.Errorf("other nodes with this trust store would reject the certificate: %w", err)
	}
	return nil
}

// useSASL configures SASL between nodes, with the mechanism that the setting mechanismKey names.
func (p *Peer) useSASL(mechanismKey string, o Options) (err error) {
	s := p.Listener.settings
	name := strings.ToUpper(cmp.Or(s.get(mechanismKey), s.defaultMechanism()))
	// A single node never connects to a peer, so it needs no credentials. It continues below only to report a
	// mistake in the settings. An unknown mechanism is one. So is a missing mechanism, unless the peer listener
	// merely shares the settings of a client listener.
	isClientListener := slices.Contains(o.Listeners, s.listener)
	mechanismOK := slices.Contains(mechanisms, name) || (name == "" && isClientListener)
	if !o.Clustered && mechanismOK {
		return nil
	}
	if p.credentials, err = newNodeCredentials(s.withMechanism(name), mechanismKey, o.Log); err != nil {
		return err
	}
	l, self := p.Listener, p.credentials.login
	if self.user != "" {
		l.gate.Nodes = append(l.gate.Nodes, "User:"+self.user)
	}
	if len(l.gate.Nodes) == 0 && name != kerberos.Mechanism {
		return s.errorf("pawl.peer.principals", "required, because nodes authenticate by %s", name)
	}
	// Accept the nodes' own mechanism, and any that are enabled with this listener's prefix.
	err = l.enableMechanisms(append(s.getList(s.scopedKey("sasl.enabled.mechanisms")), name), self, o)
	if v, ok := l.verifiers[name].(*kerberosVerifier); ok && err == nil {
		own, err := v.rules.principal(v.keytab.Principal)
		if err != nil {
			return s.errorf(localRulesKey, "other nodes would reject this one: %w", err)
		}
		l.gate.Nodes = append(l.gate.Nodes, own)
	}
	return err
}

// Connect runs the client side of TLS and SASL on a new connection to a node on host.
// It closes the connection if that fails or ctx ends first.
func (p *Peer) Connect(ctx context.Context, raw net.Conn, host string) (conn net.Conn, err error) {
	if p.dialPlaintext || p.isPlaintextController(raw, host) {
		return raw, nil
	}
	stop := context.AfterFunc(ctx, func() { raw.Close() })
	conn, err = p.authenticate(ctx, raw, host)
	if stopped := stop(); !stopped { // ctx has already ended and closed the connection
		err = ctx.Err()
	}
	if err != nil {
		raw.Close()
		// The error is not wrapped, because the caller would take a connection reset for a dead peer.
		return nil, fmt.Errorf("%s handshake: %v", p.Listener.Protocol, withoutAddresses(err))
	}
	return conn, nil
}

// withoutAddresses drops the local port, so that repeated failures have the same text.
func withoutAddresses(err error) error {
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Source != nil {
		return op.Err
	}
	return err
}

// authenticate runs TLS and then SASL on an outbound connection, as far as the protocol has them. With TLS
// alone, the other side's certificate must name a node.
func (p *Peer) authenticate(ctx context.Context, conn net.Conn, host string) (net.Conn, error) {
	if t := p.Listener.tls; t != nil {
		secured, err := handshake(ctx, conn, tls.Client, t.clientConfig(host))
		if err != nil {
			return nil, err
		}
		conn = secured
		if p.credentials == nil {
			principal, err := t.Principal(secured.ConnectionState())
			return conn, cmp.Or(err, p.Listener.gate.CheckNode(principal))
		}
	}
	if p.credentials == nil {
		return conn, nil
	}
	return conn, p.credentials.authenticate(ctx, conn, host)
}

// authenticateSASL runs the client side of SASL: one SaslHandshake request, and then SaslAuthenticate
// requests until the mechanism is done.
func authenticateSASL(ctx context.Context, conn net.Conn, mechanism sasl.Mechanism, host string) error {
	handshakeResp := kmsg.SASLHandshakeResponse{Version: 1}
	err := roundTrip(conn, &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: mechanism.Name()}, &handshakeResp)
	if err = cmp.Or(err, kerr.ErrorForCode(handshakeResp.ErrorCode)); err != nil {
		return err
	}
	session, message, err := mechanism.Authenticate(ctx, host)
	if err != nil {
		return err
	}
	for done := false; ; {
		var resp kmsg.SASLAuthenticateResponse
		err := roundTrip(conn, &kmsg.SASLAuthenticateRequest{SASLAuthBytes: message}, &resp)
		if err = cmp.Or(err, kerr.ErrorForCode(resp.ErrorCode)); err != nil || done {
			return err
		}
		done, message, err = session.Challenge(resp.SASLAuthBytes)
		if err != nil || (done && len(message) == 0) { // GSSAPI ends with a message of the client
			return err
		}
	}
}

// roundTrip exchanges a small request and response of a version without tagged fields.
func roundTrip(conn net.Conn, req kmsg.Request, resp kmsg.Response) error {
	const correlationBytes, maxResponseBytes = 4, 16 << 10
	if _, err := conn.Write(kmsg.NewRequestFormatter().AppendRequest(nil, req, 0)); err != nil {
		return err
	}
	var size uint32
	if err := binary.Read(conn, binary.BigEndian, &size); err != nil {
		return err
	}
	if size < correlationBytes || size > maxResponseBytes {
		return fmt.Errorf("invalid response size %d", size)
	}
	frame := make([]byte, size)
	if _, err := io.ReadFull(conn, frame); err != nil {
		return err
	}
	return resp.ReadFrom(frame[correlationBytes:])
}
