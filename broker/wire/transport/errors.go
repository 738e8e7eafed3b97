package transport

import "errors"

// Reasons to close a connection, in addition to wire's decoding errors.
var (
	// ErrClosed means that this side has closed the connection.
	ErrClosed = errors.New("connection closed")
	// ErrIdle means that a client connection was unused for IdleTimeout.
	ErrIdle = errors.New("connection idle")
	// ErrTimeout means that a request, response or handshake did not arrive in time.
	ErrTimeout = errors.New("timed out")
	// ErrHandshake means that the other side is not a valid peer, or rejected this node.
	ErrHandshake = errors.New("peer handshake failed")
	// ErrAuthentication means that the other side has not proven its identity.
	ErrAuthentication = errors.New("authentication failed")
	// ErrLimit means that there are too many connections or peer requests.
	ErrLimit = errors.New("limit exceeded")

	errPeerRestarted = errors.New("peer has restarted")
)
