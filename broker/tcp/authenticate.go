package tcp

import (
	"bufio"
	"cmp"
	"container/list"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"time"

	"github.com/pawlbroker/pawl/broker/internal/access/audit"
	"github.com/pawlbroker/pawl/broker/security"
	"github.com/pawlbroker/pawl/broker/transport"
	"github.com/pawlbroker/pawl/broker/wire"
)

// authentication bounds a connection's first authentication. It is guarded by Server.mu.
type authentication struct {
	entry   *list.Element // in listener.pending; nil unless it is in progress
	timer   *time.Timer
	aborted bool
}

// beginAuthentication starts the timeout. The caller holds Server.mu.
func (c *conn) beginAuthentication() {
	c.auth.entry = c.listener.pending.PushBack(c)
	c.auth.timer = time.AfterFunc(c.listener.Security.Timeout, c.abortAuthentication)
}

// endAuthentication reports whether one was in progress. The caller holds Server.mu.
func (c *conn) endAuthentication() bool {
	if c.auth.entry == nil {
		return false
	}
	c.listener.pending.Remove(c.auth.entry)
	c.auth.timer.Stop()
	c.auth.entry = nil
	return true
}

// noteEstablished stops the authentication timeout and counts a success once the connection is established.
// The reader calls it with Server.mu held.
func (c *conn) noteEstablished() {
	if c.state.Established() && c.endAuthentication() && !c.unsecured {
		c.listener.stats.Authenticated++
	}
}

func (c *conn) abortAuthentication() {
	c.s.mu.Lock()
	pending := c.endAuthentication()
	c.auth.aborted = c.auth.aborted || pending
	c.s.mu.Unlock()
	if pending {
		c.close()
	}
}

// closeReason counts a failed authentication, and returns why the connection was closed.
func (c *conn) closeReason(err error) error {
	c.s.mu.Lock()
	defer c.s.mu.Unlock()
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
	client.Listener, client.Principal = c.listener.stats.Name, cmp.Or(client.Principal, wire.Principal(c.claimed))
	c.s.mu.Lock()
	line, ok := c.s.audit.Line(c.s.now(), audit.LoginFailed, client, slog.String("err", err.Error()))
	c.s.mu.Unlock()
	if ok {
		c.s.log.LogAttrs(context.Background(), line.Level, line.Message, line.Attrs...)
	}
}

// secure runs the TLS handshake and sets up SASL, as the listener requires. host is the host name to
// advertise to this client.
func (c *conn) secure(host string) error {
	cfg, raw := c.listener.Security, c.socket
	// A peer's limit is looked up here instead of in the accept loop, because that may wait for DNS.
	if c.isPeer {
		c.perAddress, _ = c.listener.limitsOf(c.address)
	}
	if cfg.AllowPlaintext || cfg.PlaintextFrom != nil {
		start, err := c.in.Peek(wire.PrefixSize + 2)
		if err != nil {
			return err
		}
		// A plaintext peer begins with a PeerHello frame, whose length starts with a zero byte. A TLS
		// record never does.
		plaintext := start[0] == 0 && int16(binary.BigEndian.Uint16(start[wire.PrefixSize:])) == new(wire.PeerHello).Key()
		if c.unsecured = plaintext && (cfg.AllowPlaintext || cfg.PlaintextFrom(c.address)); c.unsecured {
			return nil
		} else if plaintext {
			return fmt.Errorf("%w: a node connects in plaintext from an address that is neither a controller's nor in pawl.peer.plaintext.sources", transport.ErrAuthentication)
		}
		raw = peekedConn{raw, c.in}
	}
	var principal wire.Principal
	if cfg.Protocol.TLS() {
		accepted, err := cfg.Handshake(raw)
		if errors.Is(err, io.EOF) || err != nil && c.end.Load() { // a port check, or a shutdown
			return err
		} else if err != nil {
			c.claimed = security.ClaimedPrincipal(err)
			return fmt.Errorf("%w: TLS: %w", transport.ErrAuthentication, err)
		}
		c.stream, c.tcp, c.in = accepted.Conn, nil, bufio.NewReaderSize(accepted.Conn, readBufferBytes)
		if principal = wire.Principal(accepted.Principal); c.listener.Port == 0 && accepted.ServerName != "" && len(accepted.ServerName) <= maxHostBytes {
			host = accepted.ServerName // the certificate may not list the IP address
		}
	}
	var sasl *transport.SASL
	if cfg.Protocol.SASL() {
		sasl = &transport.SASL{Mechanisms: cfg.Mechanisms, MaxFrameBytes: cfg.MaxFrameBytes, Begin: c.beginSASL}
	}
	c.s.mu.Lock()
	defer c.s.mu.Unlock()
	c.state.Secure(principal, host, sasl)
	c.state.RestrictPeers(cfg.CheckPeer)
	c.noteEstablished()
	return nil
}

const maxHostBytes = 255

func (c *conn) beginSASL(mechanism string, previous wire.Principal) transport.SASLExchange {
	exchange := c.listener.Security.Begin(mechanism, string(previous))
	return func(message []byte) (transport.SASLStep, error) {
		challenge, id, err := exchange(message)
		step := transport.SASLStep{Challenge: challenge, Principal: wire.Principal(id.Principal), NotClient: id.NotClient, Provisional: id.Provisional}
		c.claimed = cmp.Or(id.Principal, security.ClaimedPrincipal(err))
		if c.lastRead = c.s.now(); !id.Expires.IsZero() {
			step.Lifetime = max(time.Until(id.Expires).Round(time.Millisecond), time.Millisecond)
		}
		if previous != wire.Anonymous && step.Principal != wire.Anonymous {
			c.s.mu.Lock()
			defer c.s.mu.Unlock()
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
