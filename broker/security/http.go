package security

// Authentication of HTTP clients with the credentials of the Kafka listeners. A listener's gate (package
// gate) decides whether a verified principal may log in.

import (
	"crypto/tls"
	"errors"
	"slices"
	"strings"

	"github.com/pawlbroker/pawl/broker/gate"
)

// httpListeners returns the listeners whose users may log in over HTTP: the client listeners,
// and on a dedicated controller the peer listener.
func (n *Node) httpListeners() []*Listener {
	if n.dedicatedController() {
		return append(slices.Clip(n.Listeners), n.Peer.Listener)
	}
	return n.Listeners
}

func (n *Node) dedicatedController() bool { return n.options.Controller || len(n.Listeners) == 0 }

// HTTPLogins reports which credentials can identify an HTTP client: the passwords or tokens of a SASL
// listener, and over TLS a client certificate.
//
// A certificate counts only if the HTTP server's ssl.client.auth asks for one. SASL listeners ignore the
// global form of that setting, so it must not let a certificate replace their credentials. If there is a SASL
// listener, a certificate therefore counts only if an SSL listener accepts certificates too, or if the
// setting has the listener.name.http prefix.
func (n *Node) HTTPLogins() (sasl, certificate bool) {
	const key = "ssl.client.auth"
	props, listeners := n.options.Properties, n.httpListeners()
	sasl = slices.ContainsFunc(listeners, func(l *Listener) bool { return l.Protocol.SASL() })
	mutual := slices.ContainsFunc(listeners, func(l *Listener) bool {
		return !l.Protocol.SASL() && l.tls != nil && l.tls.base.ClientAuth != tls.NoClientCert
	})
	requested := !strings.EqualFold(settings{props: props, listener: httpListener}.get(key), "none")
	return sasl, requested && (!sasl || mutual || props["listener.name.http."+key] != "")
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

// loginHTTP calls verify with each SASL mechanism of the listeners that do not also require a certificate,
// and returns the first identity that is verified and admitted. If there is none, the error is
// gate.ErrUnavailable if a mechanism could not decide, the gate's reason if it rejected a valid credential,
// and otherwise ErrCredentials. If a failure named an existing user, ClaimedPrincipal returns it from the
// error.
func (n *Node) loginHTTP(verify func(verifier) (Identity, error)) (Identity, error) {
	failure, claimed := ErrCredentials, ""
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
			if errors.Is(err, gate.ErrUnavailable) || verified && !errors.Is(failure, gate.ErrUnavailable) {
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

// admitHTTP decides whether a verified identity may log in over HTTP. The client listeners all have the same
// gate, so it applies that of the first. A dedicated controller cannot tell what the brokers' listeners
// require, so it applies that of its peer listener. An identity that is valid only for a node (NotClient) is
// rejected.
func (n *Node) admitHTTP(verified Identity) (Identity, error) {
	listener := n.Peer.Listener
	if !n.dedicatedController() {
		listener = n.Listeners[0]
	}
	id, err := listener.admit(verified, 0) // 0: no limit on the session's lifetime
	if err == nil && id.NotClient != nil {
		return Identity{}, &loginError{id.Principal, id.NotClient}
	}
	return id, err
}
