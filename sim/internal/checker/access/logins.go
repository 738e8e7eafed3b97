package access

import (
	"crypto/hmac"
	"crypto/sha256"
	"errors"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/access/gate"
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/broker/wire/transport"
	"github.com/pawlbroker/pawl/sim/internal/client/tenant"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
)

// This file checks authentication. The simulator does not run the real SASL mechanisms. verifyCredential
// stands in for them, with one message per login. Its result then goes through two production components:
// package gate, which decides whether a verified login is admitted and for how long, and the transport,
// which enforces that on the connection.
//
// The checker notes independently when each login must expire, and whether it may be used for client
// requests at all. checkSession compares every request with those notes.

const (
	checkSessions    = "requests need a live session"
	checkCredentials = "only current credentials log in"
	checkListeners   = "clients get their own listener's addresses"
)

// loginSession is the checker's record of the latest login on a connection.
type loginSession struct {
	principal wire.Principal
	expires   clock.Instant
	// forbidden, if not empty, is the reason why the node must serve no client request under
	// this login.
	forbidden string
	token     string // the id of its delegation token, if any
}

// SASL returns the SASL settings of a new connection, which verify each login, pass it to the gate, and
// record it as a session if it is admitted. It implements cluster.Cluster.SASL.
func (c *Checker) SASL(m *cluster.Machine, conn uint64, peerListener bool) *transport.SASL {
	// The gate is told that nodes log in as the user of tenant 0, so that this tenant can try their
	// credentials. If ACLs do not deny by default, nothing else keeps clients off the peer listener, so the
	// gate admits only that user there.
	g := gate.Gate{Nodes: []string{"User:" + tenant.User(0)}, NodesOnly: peerListener && c.Config.Access.AllowIfNoACL == 1}
	begin := func(mechanism string, _ wire.Principal) transport.SASLExchange {
		return func(message []byte) (transport.SASLStep, error) {
			login, forbidden, err := c.verifyCredential(m, mechanism, message, peerListener)
			var granted gate.Session
			if err == nil {
				granted, err = g.Admit(login, c.reauthAfter)
			}
			if err != nil {
				c.countFailure(err)
				return transport.SASLStep{}, err
			}
			// Compute the expiry independently of the gate: the shorter of the credential's lifetime and
			// connections.max.reauth.ms, where 0 means no limit.
			s := loginSession{principal: wire.Principal(login.Principal), expires: clock.Never, forbidden: forbidden}
			for _, limit := range []time.Duration{login.Lifetime, c.reauthAfter} {
				if limit > 0 {
					s.expires = min(s.expires, c.Kernel.Now().Add(limit))
				}
			}
			if _, isReauthentication := c.processes[m.Index].logins[conn]; isReauthentication {
				c.Count("access: re-authenticated")
			}
			step := transport.SASLStep{Principal: s.principal, Lifetime: granted.Lifetime, ClientErr: granted.ClientErr}
			if mechanism == tenant.Token {
				s.token, _, _ = strings.Cut(string(message), "\x00")
				step.CheckToken = func() error {
					_, err := tokenLogin(m, s.token)
					return err
				}
			}
			c.processes[m.Index].logins[conn] = s
			c.Count("access: login by " + mechanism)
			return step, nil
		}
	}
	return &transport.SASL{Mechanisms: []string{tenant.Plain, tenant.SCRAM, tenant.OAuth, tenant.Token}, MaxFrameBytes: 1 << 10, Begin: begin}
}

func (c *Checker) countFailure(err error) {
	if errors.Is(err, gate.ErrUnavailable) {
		c.Count("access: login deferred")
	} else {
		c.Count("access: login failed")
	}
}

// verifyCredential checks the credential in a message of the form "user\x00secret". err is set if it is invalid. If
// it is valid but must not be used for client requests, forbidden gives the reason. Such a login is still
// accepted, because rejecting its requests is the job of the gate, which is under test.
func (c *Checker) verifyCredential(m *cluster.Machine, mechanism string, message []byte, peerListener bool) (login gate.Login, forbidden string, err error) {
	user, secret, _ := strings.Cut(string(message), "\x00")
	login.Principal = "User:" + user
	isNode := peerListener && user == tenant.User(0)
	if peerListener && !isNode && c.Config.Access.AllowIfNoACL == 1 {
		forbidden = "is not a node, and ACLs do not deny by default"
	}
	image := m.Node.Image()
	switch {
	case mechanism == tenant.OAuth:
		// The model of a token is just its lifetime.
		login.Lifetime, err = time.ParseDuration(secret)
	case mechanism == tenant.Plain && secret == tenant.NodePassword && isNode:
		login.NodePassword = true
		forbidden = "has the nodes' password"
	case mechanism == tenant.Plain && secret == tenant.Password: // valid
	case mechanism == tenant.Token:
		login, err = c.verifyToken(m, user, secret)
		if peerListener {
			forbidden = "has a delegation token"
		}
		fallthrough
	case mechanism == tenant.SCRAM && isStoredPassword(image, user, secret):
		// Tokens and SCRAM credentials are in the metadata. A node that is still starting may have an
		// outdated one, which Stale tells the gate. The checker decides that independently, from the cluster's
		// metadata offset when the process started, unless faults have destroyed more than the cluster can
		// repair (LivenessWaived).
		phase, _ := m.Node.Ready()
		login.Stale = phase == "recovering" || phase == "joining"
		if image.Offset() < c.processes[m.Index].startOffset && !c.LivenessWaived() {
			forbidden = "was verified with metadata from before the node's start"
		}
	default:
		err = errors.New("invalid credentials")
	}
	return login, forbidden, err
}

// isStoredPassword reports whether a salted password is the user's (RFC 5802).
func isStoredPassword(image metadata.Image, user, saltedPassword string) bool {
	stored, ok := image.SCRAMCredential(user, metadata.SCRAMSHA256)
	clientKey := hmac.New(sha256.New, []byte(saltedPassword))
	clientKey.Write([]byte("Client Key"))
	return ok && sha256.Sum256(clientKey.Sum(nil)) == [sha256.Size]byte(stored.StoredKey)
}

// checkSession verifies that a request on a SASL listener follows a valid, unexpired login of
// the same principal.
func (c *Checker) checkSession(m *cluster.Machine, req *broker.Request) {
	if req.Listener != cluster.SASLListener && req.Listener != wire.ControllerListener {
		return
	}
	login, loggedIn := c.processes[m.Index].logins[req.Caller.Conn]
	switch {
	case req.Principal == wire.Anonymous && req.Body.Key() == kmsg.ApiVersions.Int16(): // allowed before a login
	case !loggedIn || login.principal != req.Principal:
		c.Check.Violate(checkSessions, "%s admits a request of %s, who has not logged in", m.Name, req.Principal)
	case c.Kernel.Now() > login.expires:
		c.Check.Violate(checkSessions, "%s admits a request of %s %v after the session's end",
			m.Name, req.Principal, c.Kernel.Now().Sub(login.expires))
	case login.forbidden != "":
		c.Check.Violate(checkCredentials, "%s admits a request of %s on listener %s, but the login %s",
			m.Name, req.Principal, req.Listener, login.forbidden)
	case login.token != "":
		c.checkTokenSession(m, req, login.token)
	default:
		c.Count("access: request on listener " + req.Listener)
	}
}

// checkAddresses verifies that a Metadata response to a tenant lists each broker at the address of its SASL listener.
func (c *Checker) checkAddresses(m *cluster.Machine, resp *kmsg.MetadataResponse) {
	for _, b := range resp.Brokers {
		if b.Port != cluster.SASLPort || b.Host != c.Machines[b.NodeID-1].Name {
			c.Check.Violate(checkListeners, "%s gives %s:%d for node %d on listener %s", m.Name, b.Host, b.Port, b.NodeID, cluster.SASLListener)
		}
	}
}
