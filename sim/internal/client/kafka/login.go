package kafka

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/sim/simnet"
)

// This file has the handshake of a new connection: ApiVersions and, if required, a SASL login.

// Login is how a client authenticates on one connection.
type Login struct {
	Mechanism string
	Message   []byte // the single SASL message that the client sends
	// BeforeAPIVersions sends the SASL requests ahead of ApiVersions.
	BeforeAPIVersions bool
	// Reauthenticates makes the client re-authenticate before its session ends (KIP-368).
	Reauthenticates bool
}

// Authenticate makes the client connect to a port that requires SASL. draw returns the login
// of each new connection. After a failure the client reconnects.
func (c *Cluster) Authenticate(port simnet.Port, draw func(*rand.Rand) Login) {
	for _, s := range c.sessions {
		s.port, s.drawLogin = port, draw
	}
}

// Opened starts the handshake of a new connection: ApiVersions in a random version and, if the port requires
// SASL, a newly drawn login before or after it. It implements simnet.Peer.
func (s *Session) Opened(c simnet.ConnID) {
	if c != s.conn {
		return
	}
	apiVersions := kmsg.NewPtrApiVersionsRequest()
	apiVersions.Version = int16(s.rng.IntN(5))
	apiVersions.ClientSoftwareName, apiVersions.ClientSoftwareVersion = "sim", "1.0"
	s.reauthenticateAt = clock.Never
	if s.drawLogin == nil {
		s.handshake(apiVersions)
		return
	}
	s.login = s.drawLogin(s.rng)
	if s.login.BeforeAPIVersions {
		s.handshake(append(s.saslRequests(), apiVersions)...)
	} else {
		s.handshake(append([]kmsg.Request{apiVersions}, s.saslRequests()...)...)
	}
}

func (s *Session) saslRequests() []kmsg.Request {
	return []kmsg.Request{
		&kmsg.SASLHandshakeRequest{Version: 1, Mechanism: s.login.Mechanism},
		&kmsg.SASLAuthenticateRequest{Version: 1, SASLAuthBytes: s.login.Message},
	}
}

// handshake sends the given requests one at a time, each after the previous response. It then
// marks the session ready and sends the queued requests.
func (s *Session) handshake(requests ...kmsg.Request) {
	if len(requests) == 0 {
		s.state = ready
		s.flush()
		return
	}
	s.state = handshaking
	s.lastRequestID++
	p := &pendingRequest{id: s.lastRequestID, req: requests[0], callback: func(resp kmsg.Response, err error) {
		if err != nil {
			return
		}
		stillOpen := s.handleHandshakeResponse(resp)
		if stillOpen {
			s.handshake(requests[1:]...)
		}
	}}
	s.requests[p.id] = p
	s.k.After(s.timeout, s, eventTimeout, p.id)
	s.write(p)
}

// handleHandshakeResponse handles an ApiVersions or SASL response, and reports whether the
// connection is still open.
func (s *Session) handleHandshakeResponse(resp kmsg.Response) bool {
	switch r := resp.(type) {
	case *kmsg.ApiVersionsResponse:
		if r.ErrorCode != 0 || len(r.ApiKeys) == 0 {
			s.abort(fmt.Sprintf("ApiVersions %d: error %d and %d keys", r.Version, r.ErrorCode, len(r.ApiKeys)))
			return false
		}
		s.offeredVersions = make(map[int16]versionRange, len(r.ApiKeys))
		s.chosenVersions = map[int16]int16{}
		for _, k := range r.ApiKeys {
			s.offeredVersions[k.ApiKey] = versionRange{k.MinVersion, k.MaxVersion}
		}
	case *kmsg.SASLHandshakeResponse:
		if r.ErrorCode != 0 {
			s.abort(fmt.Sprintf("SaslHandshake for %s: error %d", s.login.Mechanism, r.ErrorCode))
			return false
		}
	case *kmsg.SASLAuthenticateResponse:
		// A failed login is no violation, since clients also try wrong credentials.
		if r.ErrorCode != 0 {
			s.disconnect()
			return false
		}
		// A client that re-authenticates does so after half of the session's lifetime.
		s.reauthenticateAt = clock.Never
		if s.login.Reauthenticates && r.SessionLifetimeMillis > 0 {
			s.reauthenticateAt = s.k.Now().Add(time.Duration(r.SessionLifetimeMillis) * time.Millisecond / 2)
		}
	}
	return true
}
