package tcp

import (
	"bufio"
	"cmp"
	"container/list"
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"syscall"
	"time"

	"github.com/pawlbroker/pawl/broker/access/audit"
	"github.com/pawlbroker/pawl/broker/server/internal/handshakes"
	"github.com/pawlbroker/pawl/broker/server/security"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/broker/wire/transport"
)

// This file authenticates a connection. Package security runs TLS and verifies SASL credentials, and the
// connection's state machine (c.state) reads and answers the SASL requests. setUpSecurity and beginSASL
// connect the two.
//
// A new connection on a secure listener is pending until it has completed its handshakes. It is in
// listener.pending meanwhile, and is closed if it takes too long, or if the listener needs its place for a
// newer one.

// authentication is the state of a pending connection. Re-authentications do not use it. It is guarded by
// Server.mu.
type authentication struct {
	entry     *list.Element // in listener.pending; nil unless it is in progress
	timer     *time.Timer
	aborted   bool             // abortAuthentication has closed the connection
	handshake *handshakes.Conn // nil on the peer listener, and without TLS
}

// beginAuthentication adds the connection to its listener's pending authentications, and starts the timeout.
// The caller holds Server.mu.
func (c *conn) beginAuthentication() {
	c.auth.entry = c.listener.pending.PushBack(c)
	c.auth.timer = time.AfterFunc(c.listener.Security.Timeout, c.checkAuthenticationTimeout)
}

// pendingFor returns how long the client has taken to authenticate, apart from its wait for this node's CPUs. The
// caller holds Server.mu.
func (c *conn) pendingFor() time.Duration {
	age := c.server.now().Sub(c.acceptedAt)
	if c.auth.handshake == nil {
		return age
	}
	return c.auth.handshake.ClientTime(age)
}

func (c *conn) checkAuthenticationTimeout() {
	c.server.mu.Lock()
	left := c.listener.Security.Timeout - c.pendingFor()
	if left > 0 && c.auth.entry != nil {
		c.auth.timer.Reset(left)
	}
	c.server.mu.Unlock()
	if left <= 0 {
		c.abortAuthentication()
	}
}

// endAuthentication undoes beginAuthentication, and reports whether an authentication was in progress. The
// caller holds Server.mu.
func (c *conn) endAuthentication() bool {
	if c.auth.entry == nil {
		return false
	}
	c.listener.pending.Remove(c.auth.entry)
	c.auth.timer.Stop()
	c.auth.entry = nil
	return true
}

// endAuthenticationIfEstablished ends the authentication once the connection has completed all handshakes. It counts a
// success, unless the connection is that of a peer that was allowed to use plaintext. The reader calls it
// with Server.mu held.
func (c *conn) endAuthenticationIfEstablished() {
	if !c.state.Established() {
		return
	}
	wasPending := c.endAuthentication()
	if wasPending && !c.plaintextPeer {
		c.listener.stats.Authenticated++
	}
}

// abortAuthentication closes the connection if it is still authenticating. It is called at the timeout, or
// earlier to make room for a new connection.
func (c *conn) abortAuthentication() {
	c.server.mu.Lock()
	pending := c.endAuthentication()
	c.auth.aborted = c.auth.aborted || pending
	c.server.mu.Unlock()
	if pending {
		c.close()
	}
}

// closeReason returns why the connection was closed: the reader's error err, or a timeout if the
// authentication was aborted. It also counts a failed authentication.
func (c *conn) closeReason(err error) error {
	c.server.mu.Lock()
	defer c.server.mu.Unlock()
	if c.auth.aborted {
		err = fmt.Errorf("%w: %w", transport.ErrAuthentication, transport.ErrTimeout)
	}
	if errors.Is(err, transport.ErrAuthentication) {
		c.listener.stats.Failed++
	}
	return err
}

// auditFailedLogin logs a connection that ended with transport.ErrAuthentication.
func (c *conn) auditFailedLogin(err error) {
	client := c.state.Client()
	client.Listener = c.listener.stats.Name
	client.Principal = cmp.Or(client.Principal, wire.Principal(c.claimedPrincipal))
	c.server.mu.Lock()
	line, ok := c.server.audit.Line(c.server.now(), audit.LoginFailed, client, slog.String("err", err.Error()))
	c.server.mu.Unlock()
	if ok {
		c.server.log.LogAttrs(context.Background(), line.Level, line.Message, line.Attrs...)
	}
}

// setUpSecurity runs the TLS handshake and sets up SASL, as the listener requires. host is the host name to
// advertise to this client.
func (c *conn) setUpSecurity(host string) error {
	cfg := c.listener.Security
	raw := c.socket
	// Kafka clients may also connect to the peer listener, and the connection limit of their address then
	// applies. The lookup may wait for DNS, so it is done here, where it cannot hold up the accept loop and
	// thereby other nodes.
	if c.isPeer {
		c.addressLimit, _ = c.listener.limitsOf(c.address)
	}

	// A secure peer listener may also admit plaintext, from all nodes or from some addresses.
	if cfg.AllowPlaintext || cfg.PlaintextFrom != nil {
		plaintext, err := c.startsWithPlaintextHello()
		if err != nil {
			return err
		}
		if plaintext {
			c.plaintextPeer = cfg.AllowPlaintext || cfg.PlaintextFrom(c.address)
			if c.plaintextPeer {
				return nil
			}
			return fmt.Errorf("%w: a node connects in plaintext from an address that is neither a controller's nor in pawl.peer.plaintext.sources",
				transport.ErrAuthentication)
		}
	}
	if c.in.Buffered() > 0 {
		raw = peekedConn{raw, c.in}
	}

	var principal wire.Principal
	if cfg.Protocol.TLS() {
		accepted, err := c.startTLS(raw)
		if err != nil {
			return err
		}
		principal = wire.Principal(accepted.Principal)
		// Without a configured address, advertise the name that the client asked for (SNI) instead of the
		// local IP address, which the certificate may not list.
		if c.listener.Port == 0 && accepted.ServerName != "" && len(accepted.ServerName) <= maxHostBytes {
			host = accepted.ServerName
		}
	}

	var sasl *transport.SASL
	if cfg.Protocol.SASL() {
		sasl = &transport.SASL{Mechanisms: cfg.Mechanisms, MaxFrameBytes: cfg.MaxFrameBytes, Begin: c.beginSASL}
	}
	c.server.mu.Lock()
	defer c.server.mu.Unlock()
	c.state.Secure(principal, host, sasl)
	c.state.RestrictPeers(cfg.CheckPeer) // only a node's principal may complete the peer handshake
	c.endAuthenticationIfEstablished()
	return nil
}

// startTLS runs the TLS handshake on raw, and makes all further I/O go through TLS.
func (c *conn) startTLS(raw net.Conn) (security.Accepted, error) {
	if !c.isPeer {
		c.server.mu.Lock()
		c.auth.handshake = c.listener.handshakes.Wrap(raw)
		raw = c.auth.handshake
		c.server.mu.Unlock()
	}
	accepted, err := c.listener.Security.Handshake(raw)
	if notTLS, ok := errors.AsType[tls.RecordHeaderError](err); ok && notTLS.Conn != nil {
		err = cmp.Or(wire.CheckProtocol(notTLS.RecordHeader[:]), err) // names HTTP and the PROXY protocol
	}
	if err != nil {
		// A client that only tests the port or exits, or a shutdown of the listener, does not count as a failed login.
		hasLeft := errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
		if hasLeft || c.stopping.Load() {
			return accepted, err
		}
		c.claimedPrincipal = security.ClaimedPrincipal(err)
		return accepted, fmt.Errorf("%w: TLS: %w", transport.ErrAuthentication, err)
	}
	c.stream = accepted.Conn
	c.in = bufio.NewReaderSize(accepted.Conn, readBufferBytes)
	c.tcp = nil // keeps the writer from using sendfile
	return accepted, nil
}

// startsWithPlaintextHello peeks at the frame length and the API key to tell whether the connection is a plaintext
// peer's. That begins with a PeerHello frame, whose length starts with a zero byte. A TLS record never does, and SASL
// begins with another key.
func (c *conn) startsWithPlaintextHello() (bool, error) {
	const apiKeyBytes = 2
	start, err := c.in.Peek(wire.PrefixSize + apiKeyBytes)
	if err != nil {
		return false, err
	}
	apiKey := int16(binary.BigEndian.Uint16(start[wire.PrefixSize:]))
	return start[0] == 0 && apiKey == new(wire.PeerHello).Key(), nil
}

const maxHostBytes = 255

// beginSASL starts a SASL exchange of package security, and adapts it for the state machine. previous is
// wire.Anonymous unless this is a re-authentication.
func (c *conn) beginSASL(mechanism string, previous wire.Principal) transport.SASLExchange {
	exchange := c.listener.Security.Begin(mechanism, string(previous))
	return func(message []byte) (transport.SASLStep, error) {
		challenge, id, err := exchange(message)
		step := transport.SASLStep{
			Challenge:   challenge,
			Principal:   wire.Principal(id.Principal),
			ClientErr:   id.NotClient,
			Provisional: id.Provisional,
			CheckToken:  id.TokenCheck(),
		}
		c.claimedPrincipal = cmp.Or(id.Principal, security.ClaimedPrincipal(err))
		// The state machine counts the session's lifetime from lastRead, which is out of date if the exchange
		// has blocked. The lifetime is at least 1 ms, because zero would mean unlimited.
		c.lastRead = c.server.now()
		if !id.Expires.IsZero() {
			step.Lifetime = max(time.Until(id.Expires).Round(time.Millisecond), time.Millisecond)
		}
		if previous != wire.Anonymous && step.Principal != wire.Anonymous {
			c.server.mu.Lock()
			defer c.server.mu.Unlock()
			c.listener.stats.Reauthenticated++
		}
		return step, err
	}
}

// peekedConn reads through the buffer that holds the first bytes of a connection.
type peekedConn struct {
	net.Conn
	in *bufio.Reader
}

func (c peekedConn) Read(p []byte) (int, error) { return c.in.Read(p) }
