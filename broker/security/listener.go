package security

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"time"
)

// Protocol is one of Kafka's security protocols.
type Protocol string

// Plaintext neither encrypts nor authenticates.
const Plaintext Protocol = "PLAINTEXT"

var protocols = []string{"PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"}

// TLS reports whether connections are encrypted.
func (p Protocol) TLS() bool { return p == "SSL" || p == "SASL_SSL" }

// SASL reports whether connections authenticate by SASL.
func (p Protocol) SASL() bool { return p == "SASL_PLAINTEXT" || p == "SASL_SSL" }

// Protocol returns a listener's entry in listener.security.protocol.map, or else its
// name, and whether that is a protocol.
func (p Properties) Protocol(listener string) (Protocol, bool) {
	protocol := listener
	for _, pair := range splitList(p["listener.security.protocol.map"], ",") {
		if name, mapped, _ := strings.Cut(pair, ":"); strings.EqualFold(strings.TrimSpace(name), listener) {
			protocol = strings.TrimSpace(mapped)
		}
	}
	protocol = strings.ToUpper(protocol)
	return Protocol(protocol), slices.Contains(protocols, protocol)
}

const (
	plainMechanism    = "PLAIN"
	scram256Mechanism = "SCRAM-SHA-256"
	scram512Mechanism = "SCRAM-SHA-512"
	oauthMechanism    = "OAUTHBEARER"
)

var mechanisms = []string{plainMechanism, scram256Mechanism, scram512Mechanism, oauthMechanism}

// ErrCredentials is the error for a wrong password and an unknown user alike.
var ErrCredentials = errors.New("invalid credentials")

// Identity is an authenticated user.
type Identity struct {
	Principal string    // such as "User:alice"
	Expires   time.Time // zero for never
}

// identify rejects a request to act as another user, as Kafka does.
func identify(user, authorizationID string) (Identity, error) {
	if authorizationID != "" && authorizationID != user {
		return Identity{}, errors.New("the authorization id differs from the user name")
	}
	principal, err := principalOf(user)
	return Identity{Principal: principal}, err
}

// Exchange is the server side of one SASL authentication. It is called with each message
// until it returns an error or an identity with a principal. Errors contain no secret.
type Exchange func(message []byte) (challenge []byte, id Identity, err error)

// verifier is the server side of a mechanism.
type verifier interface{ begin() Exchange }

// Listener is the security configuration of one listener.
type Listener struct {
	Name       string
	Protocol   Protocol
	Mechanisms []string
	// AllowPlaintext is set on the peer listener while a cluster is being secured.
	AllowPlaintext bool
	// PlaintextFrom, if set, reports whether a node at an IP address may use plaintext. It may block.
	PlaintextFrom func(ip string) bool

	// These limits apply to connections that have not authenticated.
	Timeout                   time.Duration
	MaxPending, MaxFrameBytes int
	// CheckPeer is set on a peer listener that authenticates. It rejects a principal that
	// is not a node's. See also Options.DeniesByDefault.
	CheckPeer func(principal string) error
	// MaxConnections and ConnectionsPerSecond are zero if the listener has no own limit.
	MaxConnections, ConnectionsPerSecond int

	settings  settings
	tls       *TLS
	verifiers map[string]verifier
	admit     func(principal string) error
}

func newListener(s settings, protocol Protocol) *Listener {
	return &Listener{
		Name: s.listener, Protocol: protocol, settings: s, verifiers: map[string]verifier{}, admit: func(string) error { return nil },
		Timeout:    time.Duration(s.int("pawl.authentication.timeout.ms")) * time.Millisecond,
		MaxPending: int(s.int("pawl.authentication.max.pending")), MaxFrameBytes: int(s.int("sasl.server.max.receive.size")),
		MaxConnections: int(s.int(s.scoped("max.connections"))), ConnectionsPerSecond: int(s.int(s.scoped("max.connection.creation.rate"))),
	}
}

func newClientListener(s settings, protocol Protocol, o Options) (l *Listener, err error) {
	l = newListener(s, protocol)
	if protocol.TLS() {
		if l.tls, err = newServerTLS(s, l.clientAuth(o.Log), o.Log); err != nil {
			return nil, err
		}
	}
	if protocol.SASL() {
		err = l.enable(s.list("sasl.enabled.mechanisms"), login{}, o)
	}
	return l, err
}

// clientAuth returns ssl.client.auth, of which only the listener's own form applies
// together with SASL (KIP-684).
func (l *Listener) clientAuth(log *slog.Logger) string {
	const key = "ssl.client.auth"
	value := l.settings.get(key)
	if l.Protocol.SASL() && l.settings.effective(key) == key && !strings.EqualFold(value, "none") {
		log.Warn("ssl.client.auth applies to a SASL_SSL listener only with the listener's prefix", slog.String("key", l.settings.scoped(key)))
		return "none"
	}
	return value
}

// enable adds mechanisms, which also accept the login self.
func (l *Listener) enable(names []string, self login, o Options) error {
	if len(names) == 0 {
		return l.settings.errorf("sasl.enabled.mechanisms", "required, because listener %s uses SASL", l.Name)
	}
	for _, name := range names {
		if name = strings.ToUpper(name); l.verifiers[name] != nil {
			continue
		}
		s := l.settings.withMechanism(name)
		options, err := s.jaasOptions()
		switch {
		case !slices.Contains(mechanisms, name):
			err = s.errorf("sasl.enabled.mechanisms", "pawl has no mechanism %s; want %s", name, strings.Join(mechanisms, ", "))
		case err != nil:
		case name == plainMechanism:
			l.verifiers[name], err = newPlainUsers(s, options, self)
		case name == oauthMechanism:
			l.verifiers[name], err = newTokenVerifier(s, options, o.Log)
		default:
			l.verifiers[name], err = newSCRAMVerifier(name, o.SCRAM, self)
		}
		if err != nil {
			return err
		}
		l.Mechanisms = append(l.Mechanisms, name)
	}
	return nil
}

// Open reports whether the listener serves connections that have not authenticated.
func (l *Listener) Open() bool {
	return l.AllowPlaintext || !l.Protocol.SASL() && !l.needsCertificate()
}

func (l *Listener) needsCertificate() bool {
	return l.tls != nil && l.tls.base.ClientAuth == tls.RequireAndVerifyClientCert
}

// Accepted is an inbound connection after its TLS handshake.
type Accepted struct {
	Conn       net.Conn
	Principal  string // empty without a client certificate, and if SASL follows
	ServerName string // the host name that the client used, if any
}

// Handshake runs the server side of TLS. The caller limits its time by closing raw.
func (l *Listener) Handshake(raw net.Conn) (a Accepted, err error) {
	conn, err := handshake(context.Background(), raw, tls.Server, l.tls.ServerConfig())
	if err != nil {
		return a, err
	}
	state := conn.ConnectionState()
	if a.Conn, a.ServerName = conn, state.ServerName; l.Protocol.SASL() {
		return a, nil
	}
	a.Principal, err = l.tls.Principal(state)
	return a, cmp.Or(err, l.admit(a.Principal))
}

// Begin starts an authentication by one of the Mechanisms. In a re-authentication previous
// is the principal so far. The identity expires when the session does, and a failure
// returns only after connection.failed.authentication.delay.ms.
func (l *Listener) Begin(mechanism, previous string) Exchange {
	exchange, s := l.verifiers[mechanism].begin(), l.settings.withMechanism(mechanism)
	return func(message []byte) ([]byte, Identity, error) {
		start := time.Now()
		challenge, id, err := exchange(message)
		switch {
		case err != nil:
		case id.Principal == "":
			return challenge, id, nil
		case previous != "" && id.Principal != previous:
			err = fmt.Errorf("%s cannot re-authenticate as %s", previous, id.Principal)
		default:
			err = l.admit(id.Principal)
		}
		if err != nil {
			time.Sleep(time.Duration(s.int("connection.failed.authentication.delay.ms"))*time.Millisecond - time.Since(start))
			return nil, Identity{}, err
		}
		if limit := time.Duration(s.int("connections.max.reauth.ms")) * time.Millisecond; limit > 0 && (id.Expires.IsZero() || time.Until(id.Expires) > limit) {
			id.Expires = time.Now().Add(limit)
		}
		return challenge, id, nil
	}
}
