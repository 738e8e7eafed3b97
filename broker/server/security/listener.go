package security

import (
	"cmp"
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/pawlbroker/pawl/broker/access/gate"
	"github.com/pawlbroker/pawl/broker/server/security/internal/kerberos"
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

// Protocol returns a listener's protocol: its entry in listener.security.protocol.map, or else its name. It
// reports false if that is not a valid protocol.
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

var mechanisms = []string{plainMechanism, scram256Mechanism, scram512Mechanism, oauthMechanism, kerberos.Mechanism}

// Listener is the security configuration of one listener: a client listener, or the peer listener, to which
// other nodes connect.
type Listener struct {
	Name       string
	Protocol   Protocol
	Mechanisms []string // the enabled SASL mechanisms
	// AllowPlaintext admits plaintext connections besides secure ones. It is set on the peer listener while a
	// running cluster is being secured (pawl.peer.security.mode).
	AllowPlaintext bool
	// PlaintextFrom, if set, reports whether a node at an IP address may use plaintext. It may block.
	PlaintextFrom func(ip string) bool
	// Proxies are the addresses whose connections begin with a header of the PROXY protocol.
	Proxies []netip.Prefix

	// These limits apply to connections that have not authenticated: the time that they have to do so, their
	// number, and the size of their requests.
	Timeout                   time.Duration
	MaxPending, MaxFrameBytes int
	// CheckPeer is set on a peer listener that authenticates. It rejects a principal that
	// is not a node's. With Options.DeniesByDefault, such a principal may still log in, as a client.
	CheckPeer func(principal string) error
	// MaxConnections and ConnectionsPerSecond are zero if the listener has no own limit in the node's
	// configuration. Limits has the present values.
	MaxConnections, ConnectionsPerSecond int
	// AdvertisedHost, if the caller sets it before serving, is a host that dynamic key stores must keep covering.
	AdvertisedHost string

	settings  settings
	tls       *TLS                // nil without TLS
	verifiers map[string]verifier // the server side of each SASL mechanism, by name
	gate      gate.Gate           // decides whether a verified principal may log in
	// forClients is false on the peer listener, whose logins do not wait for the slots of package handshakes.
	forClients bool
}

func newListener(s settings, protocol Protocol) *Listener {
	return &Listener{
		Name:                 s.listener,
		Protocol:             protocol,
		settings:             s,
		verifiers:            map[string]verifier{},
		Timeout:              time.Duration(s.getInt("pawl.authentication.timeout.ms")) * time.Millisecond,
		MaxPending:           int(s.getInt("pawl.authentication.max.pending")),
		MaxFrameBytes:        int(s.getInt("sasl.server.max.receive.size")),
		MaxConnections:       int(s.getInt(s.scopedKey("max.connections"))),
		ConnectionsPerSecond: int(s.getInt(s.scopedKey("max.connection.creation.rate"))),
	}
}

func newClientListener(s settings, protocol Protocol, o Options) (l *Listener, err error) {
	l = newListener(s, protocol)
	l.forClients = true
	if l.Proxies, err = s.getRanges(proxySourcesKey); err != nil {
		return nil, err
	}
	if protocol.TLS() {
		if l.tls, err = newServerTLS(s, l.clientAuth(o.Log), o.Log); err != nil {
			return nil, err
		}
	}
	if protocol.SASL() {
		err = l.enableMechanisms(splitList(cmp.Or(s.get("sasl.enabled.mechanisms"), s.defaultMechanism()), ","), nodeLogin{}, o)
	}
	return l, err
}

// clientAuth returns the value of ssl.client.auth that applies. A SASL listener ignores the global setting,
// and honours only the form with its listener.name prefix (KIP-684).
func (l *Listener) clientAuth(log *slog.Logger) string {
	const key = "ssl.client.auth"
	value := l.settings.get(key)
	if l.Protocol.SASL() && l.settings.effectiveKey(key) == key && !strings.EqualFold(value, "none") {
		log.Warn("ssl.client.auth applies to a SASL_SSL listener only with the listener's prefix",
			slog.String("key", l.settings.scopedKey(key)))
		return "none"
	}
	return value
}

// enableMechanisms creates the verifiers of the named SASL mechanisms. On the peer listener they also accept self,
// the nodes' own login.
func (l *Listener) enableMechanisms(names []string, self nodeLogin, o Options) error {
	if len(names) == 0 {
		return l.settings.errorf("sasl.enabled.mechanisms", "required, because listener %s uses SASL", l.Name)
	}
	for _, name := range names {
		name = strings.ToUpper(name)
		if l.verifiers[name] != nil {
			continue
		}
		s := l.settings.withMechanism(name)
		options, err := s.jaasOptions()
		if !slices.Contains(mechanisms, name) {
			return s.errorf("sasl.enabled.mechanisms", "pawl has no mechanism %s; want %s", name, strings.Join(mechanisms, ", "))
		}
		if err != nil {
			return err
		}
		switch name {
		case plainMechanism:
			l.verifiers[name], err = newPlainVerifier(s, options, self, o.Log)
		case kerberos.Mechanism:
			l.verifiers[name], err = newKerberosVerifier(s, options, o)
		case oauthMechanism:
			l.verifiers[name], err = newTokenVerifier(s, options, l.forClients, o.Log)
		default:
			l.verifiers[name] = newSCRAMVerifier(name, self, o)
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
	authenticates := l.Protocol.SASL() || l.needsCertificate()
	return l.AllowPlaintext || !authenticates
}

// NeedsMetadata reports whether some of the listener's users are kept in the metadata log, or its stores are meant
// to be named there.
func (l *Listener) NeedsMetadata() bool {
	hasDynamicStores := l.tls != nil && l.settings.dynamic != nil && l.settings.get(storesDirKey) != ""
	return hasDynamicStores || l.verifiers[scram256Mechanism] != nil || l.verifiers[scram512Mechanism] != nil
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

// Handshake runs the server side of TLS. Unless SASL follows, it also derives the principal from the client's
// certificate and has the gate admit it. The caller limits its time by closing raw.
func (l *Listener) Handshake(raw net.Conn) (accepted Accepted, err error) {
	var principal string
	cfg := l.tls.ServerConfig()
	if !l.Protocol.SASL() {
		cfg = l.tls.identifyingConfig(&principal)
	}
	conn, err := handshake(context.Background(), raw, tls.Server, cfg)
	if err != nil {
		return accepted, err
	}
	if !l.Protocol.SASL() {
		_, err = l.admit(Identity{Principal: principal}, noSessionLimit)
	}
	return Accepted{Conn: conn, Principal: principal, ServerName: conn.ConnectionState().ServerName}, err
}
