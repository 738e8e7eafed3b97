package security

// This file authenticates the clients of the node's HTTP server. That server has no users of its own. It
// accepts the passwords, tokens and certificates that would log a client in to one of the node's Kafka
// listeners.
//
// A login has two steps. First the credential is verified, which gives an identity. Then the identity must be admitted
// by a listener's gate, which has the rules for who may log in on that port.

import (
	"crypto/tls"
	"errors"
	"slices"
	"strings"

	"github.com/pawlbroker/pawl/broker/access/gate"
)

// httpListeners returns the listeners whose users may log in over HTTP: the client listeners,
// and on a dedicated controller the peer listener.
func (n *Node) httpListeners() []*Listener {
	if n.isDedicatedController() {
		return append(slices.Clip(n.Listeners), n.Peer.Listener)
	}
	return n.Listeners
}

func (n *Node) isDedicatedController() bool { return n.options.Controller || len(n.Listeners) == 0 }

// HTTPLogins reports which credentials can identify an HTTP client. sasl is true if some listener uses SASL,
// so that its passwords or tokens can.
//
// certificate is true if a client certificate can, which requires that ssl.client.auth asks for one. If some
// listener uses SASL, the global form of that setting is not enough: SASL listeners ignore it, so a
// certificate would grant over HTTP what it grants on no listener. It then also takes an SSL listener that
// accepts certificates, or listener.name.http.ssl.client.auth.
func (n *Node) HTTPLogins() (sasl, certificate bool) {
	const key = "ssl.client.auth"
	props, listeners := n.options.Properties, n.httpListeners()
	sasl = slices.ContainsFunc(listeners, func(l *Listener) bool { return l.Protocol.SASL() })
	hasMutualTLSListener := slices.ContainsFunc(listeners, func(l *Listener) bool {
		return !l.Protocol.SASL() && l.tls != nil && l.tls.base.ClientAuth != tls.NoClientCert
	})
	httpSettings := settings{props: props, listener: httpListener}
	requested := !strings.EqualFold(httpSettings.get(key), "none")
	hasHTTPOverride := props["listener.name.http."+key] != ""
	certificate = requested && (!sasl || hasMutualTLSListener || hasHTTPOverride)
	return sasl, certificate
}

// HTTPLoginNeedsTLS reports whether credentials must not cross the network to the HTTP server in plaintext. That is so
// if every listener that accepts them has TLS, unless pawl.http.tls is explicitly false.
func (n *Node) HTTPLoginNeedsTLS() bool {
	isPlaintext := func(l *Listener) bool { return !l.Protocol.TLS() }
	optedOut := strings.EqualFold(strings.TrimSpace(n.options.Properties["pawl.http.tls"]), "false")
	return !optedOut && !slices.ContainsFunc(n.httpListeners(), isPlaintext)
}

// CheckPassword accepts a password that suffices for a client to log in by PLAIN or SCRAM.
// With SCRAM it takes milliseconds of CPU time.
func (n *Node) CheckPassword(user, password string) (Identity, error) {
	return n.loginHTTP(func(v verifier) (Identity, error) {
		if v, ok := v.(passwordVerifier); ok {
			return v.verifyPassword(user, password)
		}
		return Identity{}, ErrCredentials
	})
}

// CheckToken accepts a token that suffices for a client to log in by OAUTHBEARER.
func (n *Node) CheckToken(token string) (Identity, error) {
	return n.loginHTTP(func(v verifier) (Identity, error) {
		if v, ok := v.(*tokenVerifier); ok {
			return v.verify(token, "")
		}
		return Identity{}, ErrCredentials
	})
}

// loginHTTP calls verify with the verifier of each SASL mechanism, and returns the first identity that is
// verified and admitted. It skips listeners that also require a certificate, where a password or token alone
// does not suffice. If no attempt succeeds, the error is the first of these that applies:
//   - gate.ErrUnavailable, if a mechanism could not check the credential at present;
//   - the gate's error, if the credential was valid but not admitted;
//   - ErrCredentials.
//
// If an attempt named an existing user, ClaimedPrincipal returns that user from the error.
func (n *Node) loginHTTP(verify func(verifier) (Identity, error)) (Identity, error) {
	failure := ErrCredentials
	claimed := ""
	for _, l := range n.httpListeners() {
		if l.needsCertificate() {
			continue
		}
		for _, mechanism := range l.Mechanisms {
			id, err := verify(l.verifiers[mechanism])
			verified := err == nil
			if verified {
				id, err = n.admitHTTP(id)
			}
			if err == nil {
				return id, nil
			}
			// Keep the error that comes first in the order above.
			if errors.Is(err, gate.ErrUnavailable) || (verified && !errors.Is(failure, gate.ErrUnavailable)) {
				failure = err
			}
			if principal := ClaimedPrincipal(err); principal != "" {
				claimed = principal
			}
		}
	}
	if claimed != "" {
		return Identity{}, &loginError{claimed, failure}
	}
	return Identity{}, failure
}

// AdmitCertificate decides the HTTP login of the principal of a verified certificate.
func (n *Node) AdmitCertificate(principal string) error {
	_, err := n.admitHTTP(Identity{Principal: principal})
	return err
}

// admitHTTP decides whether a verified identity may log in over HTTP, by the rules of one listener. All
// client listeners have the same rules, so it uses the first. A dedicated controller uses its peer listener,
// because it does not know what the brokers' client listeners require. An HTTP client is never a node, so an
// identity that only a node may use (NotClient) is rejected.
func (n *Node) admitHTTP(verified Identity) (Identity, error) {
	listener := n.Peer.Listener
	if !n.isDedicatedController() {
		listener = n.Listeners[0]
	}
	id, err := listener.admit(verified, noSessionLimit)
	if err == nil && id.NotClient != nil {
		return Identity{}, &loginError{id.Principal, id.NotClient}
	}
	return id, err
}
