package transport

// This file is a connection's part in delegation tokens; see package delegation.

import (
	"errors"
	"fmt"
	"time"

	"github.com/pawlbroker/pawl/broker/access/delegation"
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/wire"
)

// tokenCheckInterval is how long a silent connection may outlive its token.
const tokenCheckInterval = time.Second

// errTokenOnPeerListener keeps a token whose owner is the nodes' user from joining the cluster.
var errTokenOnPeerListener = errors.New("the peer listener accepts no delegation tokens")

// screenTokenRequest takes the HMAC out of a decoded token request. It rejects the request if the client has itself
// logged in with a token, which could otherwise obtain its own successor.
func (c *Conn) screenTokenRequest() {
	req := c.request.Body
	delegation.Key(c.server.cfg.TokenKey).Verify(req)
	if c.sasl.granted.CheckToken != nil {
		c.response = &wire.Response{Body: delegation.ErrorResponse(req, c.context.Principal, wire.ErrTokenRequestNotAllowed)}
	}
}

// checkToken returns an error if the client has logged in with a token that has expired since. A re-authentication, which
// may present another credential, goes on.
func (s *saslSession) checkToken(now clock.Instant) error {
	s.checkTokenAt = 0
	if s.granted.CheckToken == nil || s.exchange != nil {
		return nil
	}
	s.checkTokenAt = now.Add(tokenCheckInterval)
	if err := s.granted.CheckToken(); err != nil {
		return fmt.Errorf("%w: %w", ErrAuthentication, err)
	}
	return nil
}
