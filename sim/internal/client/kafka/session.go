package kafka

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime/debug" //pawl:allow runtime the stack of a panic, for the trace's text only
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/sim/kernel"
	"github.com/pawlbroker/pawl/sim/simnet"
)

var (
	// ErrNotSent means that the request was not sent and has no effect.
	ErrNotSent = errors.New("not sent")
	// ErrNoAnswer means that the connection closed or timed out after the request was sent.
	ErrNoAnswer = errors.New("no response")
	// ErrProtocol means that the node violated the protocol.
	ErrProtocol = errors.New("protocol violation")
)

// Answer receives a response or one of the errors above. With acks=0 both are nil once the
// request is sent.
type Answer func(resp kmsg.Response, err error)

// Session is a connection to one node that reconnects on demand. Clients that share one have
// their requests pipelined.
type Session struct {
	k        *kernel.Kernel
	net      *simnet.Net
	rng      *rand.Rand
	name     string
	from, to simnet.Host
	timeout  time.Duration
	format   *kmsg.RequestFormatter
	violate  func(what string) // reports a protocol violation

	// These fields are for Cluster.Authenticate.
	port      simnet.Port
	drawLogin func(*rand.Rand) Login // nil without SASL
	login     Login                  // of this connection
	renewAt   clock.Instant          // when to re-authenticate (KIP-368)

	state       state
	conn        simnet.ConnID
	versions    map[int16]versions // the versions that the node offers, by API
	required    map[int16]versions // the versions that Cluster.Require allows, by API
	chosen      map[int16]int16    // the versions in use on this connection
	correlation int32              // the correlation id of the latest request sent
	waiting     []*pending         // not sent yet
	inFlight    []*pending         // sent, oldest first
	// requests has every unfinished request by its id. lastRequest is the latest id given out.
	requests    map[uint64]*pending
	lastRequest uint64
	in          []byte // the received start of an incomplete frame
	epochs      epochs // leader epochs seen on this connection
	failFast    bool   // queued requests fail with the connection
	unchecked   bool   // responses are not checked against the protocol
	earlyFetch  int32  // see checkFetch; 0 until a Fetch has returned too early
}

// state is the state of a session's connection.
type state uint8

const (
	down    state = iota
	pausing       // before it dials again
	dialing
	greeting // waiting for ApiVersions or a login
	ready
)

// maxFrame is the largest response that a client accepts, in bytes.
const maxFrame = 64 << 20

type versions struct{ min, max int16 }

// pending is a request that is queued or in flight.
type pending struct {
	id           uint64
	req          kmsg.Request
	answer       Answer
	correlation  int32
	sent         clock.Instant
	noResponse   bool          // a Produce with acks=0
	stale        func() bool   // reports that it must not be sent any more; may be nil
	fetchSession *fetchSession // of a Fetch; may be nil
	topic        string        // of the fetch session
}

const (
	whatTimeout     kernel.What = iota // the request whose id is the argument has timed out
	whatDialOrFlush                    // dial again after a pause, or send the queued requests if connected
)

// NewSession returns a session that has not connected. timeout bounds the wait for a
// connection or a response, and violate reports protocol violations.
func NewSession(k *kernel.Kernel, net *simnet.Net, client int, from, to simnet.Host, timeout time.Duration, violate func(string)) *Session {
	return &Session{
		k: k, net: net, rng: k.Stream("session", uint64(client), uint64(to)), name: fmt.Sprintf("c%d", client),
		from: from, to: to, timeout: timeout, violate: violate,
		format:   kmsg.NewRequestFormatter(kmsg.FormatterClientID(fmt.Sprintf("sim-%d", client))),
		requests: map[uint64]*pending{}, required: map[int16]versions{},
	}
}

// Ask sends a request in a version that both ends support. The callback is never called from
// within Ask.
func (s *Session) Ask(req kmsg.Request, answer Answer) { s.AskUnless(nil, req, answer) }

// AskUnless is Ask for a request that may become obsolete while it is queued. If stale returns true when the
// request is about to be sent, it fails with ErrNotSent.
func (s *Session) AskUnless(stale func() bool, req kmsg.Request, answer Answer) {
	p := &pending{req: req, answer: answer, stale: stale}
	if r, ok := req.(*kmsg.ProduceRequest); ok {
		p.noResponse = r.Acks == 0
	}
	s.enqueue(p)
}

// enqueue queues a request and starts its timeout. Even on a ready connection it is sent from a later event,
// so that its callback never runs within the caller.
func (s *Session) enqueue(p *pending) {
	s.lastRequest++
	p.id = s.lastRequest
	s.requests[p.id] = p
	s.waiting = append(s.waiting, p)
	s.k.After(s.timeout, s, whatTimeout, p.id)
	switch s.state {
	case down:
		s.dial()
	case ready:
		s.k.After(0, s, whatDialOrFlush, 0)
	}
}

func (s *Session) dial() {
	s.state = dialing
	s.in, s.epochs, s.earlyFetch = nil, epochs{}, 0
	s.conn = s.net.Dial(s.from, s.to, s.port, s)
}

// Happen handles the session's timers. It implements kernel.Handler.
func (s *Session) Happen(what kernel.What, arg uint64) {
	switch what {
	case whatDialOrFlush:
		switch s.state {
		case pausing:
			s.state = down
			if len(s.waiting) > 0 {
				s.dial()
			}
		case ready:
			s.flush()
		}
	case whatTimeout:
		p := s.requests[arg]
		if p == nil {
			return // it has already finished
		}
		s.k.Trace.Event(s.name, "timeout", uint64(p.req.Key()), p.id, 0)
		// A request that is still queued fails as not sent. A connection attempt that has taken that long is
		// abandoned.
		for i, w := range s.waiting {
			if w == p {
				s.waiting = append(s.waiting[:i:i], s.waiting[i+1:]...)
				if s.state == dialing || s.state == greeting {
					s.net.Close(s.conn, simnet.Dialer)
					s.lost()
				}
				s.finish(p, nil, ErrNotSent)
				return
			}
		}
		// The request is in flight. Responses arrive in order, so the whole connection is given up.
		s.net.Close(s.conn, simnet.Dialer)
		s.lost()
	}
}

// finish ends a request: it checks the response, if there is one, and calls the callback.
func (s *Session) finish(p *pending, resp kmsg.Response, err error) {
	delete(s.requests, p.id)
	if resp != nil && !s.unchecked {
		s.checkResponse(p, resp)
	}
	s.deliver(p, resp, err)
}

// deliver calls the request's callback. Callbacks index into the response without checking, so a
// panic means that the response lacks an expected element. deliver reports that as a violation,
// which ends the run.
func (s *Session) deliver(p *pending, resp kmsg.Response, err error) {
	defer func() {
		if v := recover(); v != nil { //pawl:allow recover the run goes on to its end, which this is
			if s.k.Trace.Wanted() {
				s.k.Trace.Say(s.name, string(debug.Stack()))
			}
			s.violate(fmt.Sprintf("malformed %s response: %v", kmsg.NameForKey(p.req.Key()), v))
		}
	}()
	p.answer(resp, err)
}

// lost handles the end of the connection. It fails the requests in flight, and with failFast the queued
// ones, and starts the backoff before the next dial.
func (s *Session) lost() {
	flying, waiting := s.inFlight, s.waiting
	s.inFlight = nil
	if s.failFast {
		s.waiting = nil
	}
	s.state = pausing
	s.conn = 0
	s.k.After(kernel.Between(s.rng, 5*time.Millisecond, 100*time.Millisecond), s, whatDialOrFlush, 0)
	for _, p := range flying {
		if s.requests[p.id] == p {
			s.finish(p, nil, ErrNoAnswer)
		}
	}
	if !s.failFast {
		return
	}
	for _, p := range waiting {
		if s.requests[p.id] == p {
			s.finish(p, nil, ErrNotSent)
		}
	}
}

// flush sends the queued requests. It re-authenticates first if that is due, and reconnects if
// the node does not offer a required version yet.
func (s *Session) flush() {
	if len(s.waiting) > 0 && s.k.Now() >= s.renewAt {
		s.renewAt = clock.Never
		s.handshake(s.saslRequests()...)
		return
	}
	waiting := s.waiting
	if slices.ContainsFunc(waiting, s.unsupported) {
		s.net.Close(s.conn, simnet.Dialer)
		s.lost()
		return
	}
	s.waiting = nil
	for _, p := range waiting {
		if p.stale != nil && p.stale() {
			s.finish(p, nil, ErrNotSent)
			continue
		}
		// pickVersion sets the request's version. An incremental fetch overrides it with that of the fetch
		// session's first request, because a session identifies topics either by name or by id throughout.
		if s.pickVersion(p.req); p.fetchSession != nil && p.fetchSession.epoch > 0 {
			p.req.SetVersion(p.fetchSession.version)
		}
		s.send(p)
	}
}

func (s *Session) send(p *pending) {
	s.correlation++
	p.correlation, p.sent = s.correlation, s.k.Now()
	frame := s.format.AppendRequest(nil, p.req, p.correlation)
	s.k.Trace.Event(s.name, "ask", uint64(p.req.Key()), uint64(p.req.GetVersion()), uint64(p.correlation))
	if p.noResponse {
		s.net.Send(s.conn, simnet.Dialer, frame)
		s.finish(p, nil, nil)
		return
	}
	s.inFlight = append(s.inFlight, p)
	s.net.Send(s.conn, simnet.Dialer, frame)
}

// Received splits the bytes from the node into frames, each with a 4-byte size prefix, and handles the
// complete ones. It implements simnet.Peer.
func (s *Session) Received(c simnet.ConnID, data []byte) {
	if c != s.conn {
		return
	}
	// Continue an incomplete frame, and wait for more if it is still incomplete.
	if len(s.in) > 0 {
		s.in = append(s.in, data...)
		if data = s.in; len(data) < 4 {
			return
		}
		if size := int(binary.BigEndian.Uint32(data)); size <= maxFrame && len(data) < 4+size {
			return
		}
		s.in = nil // decoded responses refer to the buffer, so it cannot be reused
	}
	for {
		size := 0 // stays 0 if the prefix is incomplete
		if len(data) >= 4 {
			if size = int(binary.BigEndian.Uint32(data)); size < 4 || size > maxFrame {
				s.abort(fmt.Sprintf("frame of %d bytes", size))
				return
			}
		}
		if len(data) < 4+size || size == 0 {
			s.in = append(s.in, data...)
			return
		}
		frame := data[4 : 4+size : 4+size]
		data = data[4+size:]
		if !s.take(frame) {
			return
		}
	}
}

// take handles one response, and reports whether the connection is still open.
func (s *Session) take(frame []byte) bool {
	if len(s.inFlight) == 0 {
		s.abort("response without a request")
		return false
	}
	p := s.inFlight[0]
	if got := int32(binary.BigEndian.Uint32(frame)); got != p.correlation {
		s.abort(fmt.Sprintf("response %d, want %d", got, p.correlation))
		return false
	}
	body := frame[4:]
	resp := p.req.ResponseKind()
	// The header of a flexible response ends with a count of tagged fields, which must be 0. The header of
	// ApiVersions never has one.
	if resp.IsFlexible() && resp.Key() != kmsg.ApiVersions.Int16() {
		if len(body) == 0 || body[0] != 0 {
			s.abort("response header without tags")
			return false
		}
		body = body[1:]
	}
	if err := resp.ReadFrom(body); err != nil {
		s.abort(fmt.Sprintf("%s %d: %v", kmsg.Key(resp.Key()).Name(), resp.GetVersion(), err))
		return false
	}
	s.inFlight = s.inFlight[1:]
	s.k.Trace.Event(s.name, "answer", uint64(resp.Key()), uint64(p.correlation), uint64(len(frame)))
	conn := s.conn
	s.finish(p, resp, nil)
	return s.conn == conn // the callback may have closed the connection
}

// abort reports a protocol violation and closes the connection.
func (s *Session) abort(what string) {
	s.violate(what)
	s.net.Close(s.conn, simnet.Dialer)
	s.lost()
}

// Closed implements simnet.Peer.
func (s *Session) Closed(c simnet.ConnID, why simnet.Reason) {
	if c != s.conn {
		return
	}
	s.k.Trace.Event(s.name, string(why), uint64(c), 0, 0)
	s.lost()
}
