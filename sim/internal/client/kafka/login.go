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
	// BeforeVersions sends the SASL requests ahead of ApiVersions.
	BeforeVersions bool
	// Renews makes the client re-authenticate before its session ends (KIP-368).
	Renews bool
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
	versions := kmsg.NewPtrApiVersionsRequest()
	versions.Version = int16(s.rng.IntN(5))
	versions.ClientSoftwareName, versions.ClientSoftwareVersion = "sim", "1.0"
	if s.renewAt = clock.Never; s.drawLogin == nil {
		s.handshake(versions)
	} else if s.login = s.drawLogin(s.rng); s.login.BeforeVersions {
		s.handshake(append(s.saslRequests(), versions)...)
	} else {
		s.handshake(append([]kmsg.Request{versions}, s.saslRequests()...)...)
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
	s.state = greeting
	s.lastRequest++
	p := &pending{id: s.lastRequest, req: requests[0], answer: func(resp kmsg.Response, err error) {
		if err == nil && s.handleHandshakeResponse(resp) {
			s.handshake(requests[1:]...)
		}
	}}
	s.requests[p.id] = p
	s.k.After(s.timeout, s, whatTimeout, p.id)
	s.send(p)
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
		s.versions, s.chosen = make(map[int16]versions, len(r.ApiKeys)), map[int16]int16{}
		for _, k := range r.ApiKeys {
			s.versions[k.ApiKey] = versions{k.MinVersion, k.MaxVersion}
		}
	case *kmsg.SASLHandshakeResponse:
		if r.ErrorCode != 0 {
			s.abort(fmt.Sprintf("SaslHandshake for %s: error %d", s.login.Mechanism, r.ErrorCode))
			return false
		}
	case *kmsg.SASLAuthenticateResponse:
		// A failed login is no violation, since clients also try wrong credentials.
		if r.ErrorCode != 0 {
			s.net.Close(s.conn, simnet.Dialer)
			s.lost()
			return false
		}
		// A client that re-authenticates does so after half of the session's lifetime.
		if s.renewAt = clock.Never; s.login.Renews && r.SessionLifetimeMillis > 0 {
			s.renewAt = s.k.Now().Add(time.Duration(r.SessionLifetimeMillis) * time.Millisecond / 2)
		}
	}
	return true
}
