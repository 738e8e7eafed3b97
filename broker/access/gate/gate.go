// Package gate decides what a verified login grants: whether the principal is admitted, whether as a
// client or only as a node, and for how long.
//
// Nodes log in to each other with the same mechanisms as clients, and a starting node has a circular
// dependency: the users' passwords are in the metadata log, which it can catch up with only once it is
// connected to other nodes. Two kinds of login resolve that. Both admit a node, but never a client:
//
//   - A stale login was checked against the passwords that the node had before it finished replaying the
//     metadata log. The password may have been changed since, so the session is short.
//   - A node password is the one in this node's own JAAS entry, with which it logs in to the other nodes. It
//     is part of the configuration, and so does not depend on the metadata log.
//
// The client listeners, the peer listener, the HTTP server and the simulator all use the package. Verifying a
// credential comes before it, in package security, and ACLs come after it.
package gate

import (
	"errors"
	"fmt"
	"slices"
	"time"
)

// ErrUnavailable means that the node cannot verify a credential at present. The client must
// not be told that it is invalid, since clients do not retry that: a Kafka listener closes the
// connection, and the HTTP server responds with 503.
var ErrUnavailable = errors.New("cannot verify credentials at present")

// ErrStarting is the ErrUnavailable of a node that has not replayed the metadata log.
var ErrStarting = fmt.Errorf("%w: this node has not loaded the users and ACLs yet", ErrUnavailable)

// ErrNodePassword is the error for a client that presents a password meant for nodes.
var ErrNodePassword = errors.New("the password in the JAAS entry admits nodes only, and is not this user's current password")

// staleSessionLifetime bounds the session of a node whose password may be out of date (Login.Stale).
const staleSessionLifetime = 10 * time.Second

// Gate is the admission rules of one listener. The zero value admits every valid login.
type Gate struct {
	// NodesOnly rejects every principal that is not in Nodes. It is set on a listener that accepts the peer
	// listener's credentials, unless the ACLs deny by default and so already keep other principals out.
	NodesOnly bool
	// Nodes are the principals that may act as nodes of the cluster.
	Nodes []string
	// SuperUsers are those of super.users.
	SuperUsers []string
}

// Login is a credential that has been verified.
type Login struct {
	Principal string
	// Lifetime is the time until the credential expires, or zero for never.
	Lifetime time.Duration
	// Stale is set if the user's password is kept in the metadata log, and the node had not
	// replayed that log when it looked the password up.
	Stale bool
	// NodePassword is set if the password matched this node's own JAAS entry, and no stored credential that
	// is known to be current.
	NodePassword bool
}

// Session is what a login grants.
type Session struct {
	// Lifetime is the time until the session ends, or zero for never.
	Lifetime time.Duration
	// ClientErr, if set, restricts the session to a node of the cluster. It is the error that a client
	// gets.
	ClientErr error
	// Provisional is set if a node was admitted by a stale credential. Unlike other nodes, it
	// must log in again after Lifetime.
	Provisional bool
}

// Admit returns the session that a login grants, or the error that rejects it. limit is
// connections.max.reauth.ms, or zero for none.
//
// A stale login of a principal that is not a node fails with ErrStarting, so that the client retries after
// the replay.
func (g *Gate) Admit(login Login, limit time.Duration) (Session, error) {
	session := Session{Lifetime: shorterLifetime(login.Lifetime, limit)}
	notNodeErr := g.CheckNode(login.Principal)
	switch {
	case notNodeErr != nil && login.Stale:
		return Session{}, ErrStarting
	case notNodeErr != nil && g.NodesOnly:
		return Session{}, notNodeErr
	case login.Stale && !login.NodePassword:
		// The node's password may have been changed, so it must log in again soon.
		session.ClientErr = ErrStarting
		session.Lifetime = shorterLifetime(session.Lifetime, staleSessionLifetime)
		session.Provisional = true
	case login.Stale:
		// A node password cannot be out of date, so the session is not shortened.
		session.ClientErr = ErrStarting
	case login.NodePassword:
		session.ClientErr = ErrNodePassword
	}
	return session, nil
}

// CheckNode returns an error unless a principal may act as a node of the cluster.
func (g *Gate) CheckNode(principal string) error {
	if !slices.Contains(g.Nodes, principal) {
		return fmt.Errorf("%s is not in pawl.peer.principals", principal)
	}
	return nil
}

// Privileged reports whether a principal may use the connections that are reserved for
// administrators.
func (g *Gate) Privileged(principal string) bool {
	return slices.Contains(g.Nodes, principal) || slices.Contains(g.SuperUsers, principal)
}

// shorterLifetime returns the shorter of two lifetimes, where zero is unlimited.
func shorterLifetime(a, b time.Duration) time.Duration {
	if a == 0 || (b != 0 && b < a) {
		return b
	}
	return a
}
