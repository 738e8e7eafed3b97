package security

import (
	"errors"
	"fmt"
	"time"

	"github.com/pawlbroker/pawl/broker/access/gate"
	"github.com/pawlbroker/pawl/broker/server/internal/handshakes"
)

// This file has what all logins share. A verifier checks a credential and returns an Identity. Listener.admit
// then asks the listener's gate whether that identity may log in, and adds the gate's restrictions to it.
// Listener.Begin runs both steps for SASL.

// ErrCredentials is the error for a wrong password and an unknown user alike.
var ErrCredentials = errors.New("invalid credentials")

// Identity is an authenticated user.
//
// Nodes must log in to each other before they can read the metadata log, which holds the SCRAM credentials. A
// node therefore also accepts two kinds of login that are too weak for a client. The verifier marks them with
// staleMetadata and usedNodePassword, from which the gate derives NotClient and Provisional.
type Identity struct {
	Principal string    // such as "User:alice"
	Expires   time.Time // zero for never
	// NotClient is nil if a client may use the identity. Otherwise only a node may, and a client's connection
	// is rejected with this error.
	NotClient error
	// Provisional makes a node log in again at Expires, because its password may have been changed. Without
	// it, a node's connection stays open past Expires.
	Provisional bool

	// staleMetadata means that the password was checked before this node had caught up with the metadata log, so
	// the stored credential may be out of date.
	staleMetadata bool
	// usedNodePassword means that the password is one of those in this node's own JAAS entry, and is not known
	// to be the user's current one.
	usedNodePassword bool
	// token is nil unless the credential is a delegation token.
	token *usedToken
}

// newIdentity returns the identity of an authenticated user. As in Kafka, it rejects an authorization id that
// names another user.
func newIdentity(user, authorizationID string) (Identity, error) {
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

// passwordVerifier is a verifier that can also check a password outside SASL.
type passwordVerifier interface {
	verifyPassword(user, password string) (Identity, error)
}

// loginError is the error of a failed login together with the principal that the client claimed to be, which
// the audit log reports.
type loginError struct {
	principal string
	error
}

func (e *loginError) Unwrap() error { return e.error }

// failedLogin returns err as a loginError if the user exists, and otherwise unchanged. A name that is not a
// user's may be a password that was typed into the wrong field, so it must not reach the log.
func failedLogin(user string, exists bool, err error) error {
	if !exists {
		return err
	}
	return &loginError{"User:" + user, err}
}

// ClaimedPrincipal returns the principal whose login failed with err, or "" if it is unknown.
func ClaimedPrincipal(err error) string {
	if e, ok := errors.AsType[*loginError](err); ok {
		return e.principal
	}
	return ""
}

// noSessionLimit is the limit for admit that does not shorten the session.
const noSessionLimit time.Duration = 0

// admit asks the listener's gate whether a verified identity may log in. It returns the identity with
// NotClient, Provisional and Expires as the gate has decided them. Every login on every port ends here. limit
// is the longest session to grant, or noSessionLimit.
func (l *Listener) admit(id Identity, limit time.Duration) (Identity, error) {
	now := time.Now()
	attempt := gate.Login{Principal: id.Principal, Stale: id.staleMetadata, NodePassword: id.usedNodePassword}
	if !id.Expires.IsZero() {
		// The gate takes a zero lifetime as unlimited, so a credential that has just expired gets 1 ns.
		attempt.Lifetime = max(id.Expires.Sub(now), time.Nanosecond)
	}
	session, err := l.gate.Admit(attempt, limit)
	if err != nil {
		return Identity{}, &loginError{id.Principal, err}
	}
	id.NotClient = session.ClientErr
	id.Provisional = session.Provisional
	if session.Lifetime != 0 {
		id.Expires = now.Add(session.Lifetime)
	}
	return id, nil
}

// Begin starts a SASL authentication by mechanism, which must be one of l.Mechanisms. In a re-authentication,
// previous is the connection's principal, and the exchange fails for any other. Otherwise previous is empty.
//
// The identity that the exchange returns has been admitted, and its Expires is the end of the session. A
// failure is returned only once connection.failed.authentication.delay.ms has passed since the message
// arrived, so that the response time does not reveal the cause.
func (l *Listener) Begin(mechanism, previous string) Exchange {
	exchange := l.verifiers[mechanism].begin()
	if l.forClients && mechanism != oauthMechanism { // tokenVerifier takes its slot once it has fetched the keys
		exchange = withSlot(exchange)
	}
	s := l.settings.withMechanism(mechanism)
	return func(message []byte) ([]byte, Identity, error) {
		start := time.Now()
		challenge, id, err := exchange(message)
		switch {
		case err != nil: // returned below, after the delay
		case id.Principal == "": // the exchange needs another message
			return challenge, id, nil
		case previous != "" && id.Principal != previous:
			err = fmt.Errorf("%s cannot re-authenticate as %s", previous, id.Principal)
		default:
			maxSession := time.Duration(s.getInt("connections.max.reauth.ms")) * time.Millisecond
			id, err = l.admit(id, maxSession)
		}
		if err != nil {
			delay := time.Duration(s.getInt("connection.failed.authentication.delay.ms")) * time.Millisecond
			time.Sleep(delay - time.Since(start))
			return nil, Identity{}, err
		}
		return challenge, id, nil
	}
}

// withSlot makes each step of an exchange wait for a slot of package handshakes.
func withSlot(exchange Exchange) Exchange {
	return func(message []byte) ([]byte, Identity, error) {
		handshakes.Acquire()
		defer handshakes.Release()
		return exchange(message)
	}
}

// Privileged reports whether a principal is a node's or a super user.
func (l *Listener) Privileged(principal string) bool { return l.gate.Privileged(principal) }
