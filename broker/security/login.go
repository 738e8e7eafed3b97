package security

import (
	"errors"
	"fmt"
	"time"

	"github.com/pawlbroker/pawl/broker/gate"
)

// ErrCredentials is the error for a wrong password and an unknown user alike.
var ErrCredentials = errors.New("invalid credentials")

// Identity is an authenticated user.
type Identity struct {
	Principal string    // such as "User:alice"
	Expires   time.Time // zero for never
	// NotClient, if set, restricts the identity to connections between nodes. It is the error that a client
	// gets.
	NotClient error
	// Provisional is set if a node was admitted by a credential that may be out of date. Unlike other
	// nodes, it must log in again at Expires.
	Provisional bool

	// stale means that the credential was checked before the node had caught up with the metadata log.
	// nodePassword means that only a password in the node's own JAAS entry vouches for the login.
	stale, nodePassword bool // see gate.Login
}

// identify returns the identity of an authenticated user. As in Kafka, it rejects an authorization id that
// names another user.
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

// passwordVerifier is a verifier that can also check a password outside SASL.
type passwordVerifier interface {
	verifyPassword(user, password string) (Identity, error)
}

// loginError is the failed login of a principal that exists.
type loginError struct {
	principal string
	error
}

func (e *loginError) Unwrap() error { return e.error }

// failedLogin returns err, with the user's principal attached for ClaimedPrincipal if the user exists. Any
// other name may be a password that was typed into the wrong field, and must not be logged.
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

// admit has the listener's gate decide whether a verified identity may log in, and for how long. Every
// login on every port ends here. limit bounds the session unless it is zero.
func (l *Listener) admit(id Identity, limit time.Duration) (Identity, error) {
	now, login := time.Now(), gate.Login{Principal: id.Principal, Stale: id.stale, NodePassword: id.nodePassword}
	if !id.Expires.IsZero() {
		// A lifetime of zero would mean never, so a credential that has just expired gets the shortest one.
		login.Lifetime = max(id.Expires.Sub(now), time.Nanosecond)
	}
	session, err := l.gate.Admit(login, limit)
	if err != nil {
		return Identity{}, &loginError{id.Principal, err}
	}
	if id.NotClient, id.Provisional = session.NotClient, session.Provisional; session.Lifetime != 0 {
		id.Expires = now.Add(session.Lifetime)
	}
	return id, nil
}

// Begin starts an authentication by mechanism, which must be one of l.Mechanisms. previous is the
// connection's principal in a re-authentication, and otherwise empty. The identity expires when the session
// does. A failure returns only after connection.failed.authentication.delay.ms, counted from the arrival of
// the message, so that the time does not reveal its cause.
func (l *Listener) Begin(mechanism, previous string) Exchange {
	exchange, s := l.verifiers[mechanism].begin(), l.settings.withMechanism(mechanism)
	return func(message []byte) ([]byte, Identity, error) {
		start := time.Now()
		challenge, id, err := exchange(message)
		switch {
		case err != nil:
		case id.Principal == "": // the exchange needs another message
			return challenge, id, nil
		case previous != "" && id.Principal != previous:
			err = fmt.Errorf("%s cannot re-authenticate as %s", previous, id.Principal)
		default:
			id, err = l.admit(id, time.Duration(s.int("connections.max.reauth.ms"))*time.Millisecond)
		}
		if err != nil {
			time.Sleep(time.Duration(s.int("connection.failed.authentication.delay.ms"))*time.Millisecond - time.Since(start))
			return nil, Identity{}, err
		}
		return challenge, id, nil
	}
}

// Privileged reports whether a principal is a node's or a super user.
func (l *Listener) Privileged(principal string) bool { return l.gate.Privileged(principal) }
