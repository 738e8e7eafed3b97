package transport

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/assert"
)

// phase selects how a connection's frames are handled. A connection starts in phaseSASL if its listener uses
// SASL. After that, one on a client listener is in phaseClient. One on the peer listener, to which other
// nodes connect, is in phaseHello until its first frame shows whether it is a node's (phasePeer) or a Kafka
// client's.
//
// The first two phases are handshakes. Their frames are small, share one deadline and, except for
// ApiVersions, are answered here without reaching the node.
type phase uint8

const (
	phaseHello  phase = iota // expects a hello, the frame with which another node identifies itself
	phaseSASL                // authenticates a client, or a peer before its hello
	phaseClient              // serves a Kafka client, under admission control
	phasePeer                // serves another node, without admission control
)

func (p phase) isHandshake() bool { return p < phaseClient }

// Conn is one inbound connection. The host, which owns the socket, calls Close after any error.
//
// A client's frame passes through the stages below, and Need tells the host's reader which call is next. The
// reservations are admission control (admission.go), which bounds the memory of all clients' requests. Frames
// of peers and of handshakes skip them.
//   - Filled receives the header, and Step reserves the memory for the frame.
//   - Filled receives the body. For a large frame, Step then reserves the memory for decoding it.
//   - Decode decodes the frame, and Step returns the request, which the host passes to the node.
//
// The request is then pending until the host takes its response to send it. The reader stops before a new
// request if the connection has too many pending ones (the in-flight limit), or if it is muted because the
// client has exceeded a quota (KIP-219).
type Conn struct {
	server   *Server
	id       uint64
	endpoint Endpoint

	// These fields belong to the reader.
	input        // the frame that is arriving: need, header, received, size and frame
	phase        phase
	peer         metadata.NodeID     // wire.NoPeer before phasePeer
	context      wire.RequestContext // the listener, host and principal that each request carries
	reserveBytes int64               // bytes to reserve before the next step: reading the frame, or decoding it
	decoded      bool                // the current frame is decoded into request or response
	request      broker.Request
	response     *wire.Response // set if decoding has produced the response, as for SASL or a rejection
	deadline     clock.Instant  // zero until the reader waits
	closeErr     error          // why the connection closes once the current response is sent
	sasl         saslSession
	unmuteAt     clock.Instant                // mutedUntil while the reader waits for that time, and otherwise 0
	checkPeer    func(principal string) error // nil if any principal may be a peer

	// These fields are shared between goroutines, under the host's mutex.
	controller         controllerClient // state of a Kafka client on the peer listener
	delegated          bool             // the connection is a DelegatedClient's
	reserved           reservation      // memory held by the request being read
	waitsForMemory     bool             // waiting in a pool's queue for memory
	atInFlightLimit    bool             // the reader has stopped until a response is sent
	pending            pendingRequests  // requests whose responses have not been taken
	sending            int              // responses between Take and Sent
	finalResponseTaken bool             // a response that closes the connection was taken
	closed             bool
	lastFrameAt        clock.Instant // when the last frame was handled
	mutedUntil         clock.Instant // when the connection's latest mute ends
}

// Peer returns the node at the other end, or wire.NoPeer.
func (c *Conn) Peer() metadata.NodeID { return c.peer }

// Waits reports whether the reader waits for request memory, or for the responses to its own earlier requests.
func (c *Conn) Waits() (forMemory, forResponses bool) { return c.waitsForMemory, c.atInFlightLimit }

// IsProduce reports whether the frame to be decoded is a Produce request, which
// may take Config.MaxDecompressed bytes to validate.
func (c *Conn) IsProduce() bool { return c.apiKey() == kmsg.Produce && !c.phase.isHandshake() }

func (c *Conn) apiKey() kmsg.Key {
	return kmsg.Key(binary.BigEndian.Uint16(c.header[wire.PrefixSize:]))
}

// Filled reports that n bytes were read into Buffer.
func (c *Conn) Filled(n int) (err error) {
	if c.received == 0 && n > 0 {
		c.restartTimer()
	}
	c.received += n
	switch {
	case n == 0 || c.received < wire.PrefixSize: // the frame's length has not arrived
	case c.sasl.isRawGSSAPI() && c.received == wire.PrefixSize && binary.BigEndian.Uint32(c.header[:]) == 0:
		c.need = NeedDecode // an empty message
		return c.sasl.checkFrame(kmsg.SASLAuthenticate)
	case c.received <= headerSize:
		return c.checkHeader()
	case c.frameComplete():
		c.need = NeedDecode
		if c.phase == phaseClient {
			// Growth is the memory that decoding may add. If there is any, Step must reserve it first.
			c.reserveBytes, err = wire.Growth(c.frame)
			if c.reserveBytes > 0 {
				c.need = NeedStep
			}
		}
	}
	return err
}

// checkHeader validates as much of the frame header as has arrived. Once a client's header is complete, it
// computes the memory to reserve.
func (c *Conn) checkHeader() (err error) {
	limit := c.server.cfg.MaxRequestBytes
	switch c.phase {
	case phaseHello:
		limit = wire.MaxHelloFrame
	case phaseSASL:
		limit = c.sasl.cfg.MaxFrameBytes
	}
	// Before the first request, recognize a client that speaks TLS or HTTP to this port.
	if c.pending.total == 0 {
		if err := wire.CheckProtocol(c.header[:]); err != nil {
			return err
		}
	}
	decodeSize := wire.FrameSize
	if c.sasl.rawTokens { // after SaslHandshake version 0, tokens come without a Kafka header
		decodeSize = rawTokenSize
	}
	c.size, err = decodeSize(c.header[:], limit)
	if err != nil || c.received < headerSize {
		return err
	}
	// On the peer listener, the API key tells a Kafka client from a node, and restricts the client's APIs.
	if c.endpoint.Self != nil && c.phase != phasePeer {
		if err := c.checkPeerListenerKey(); err != nil {
			return err
		}
	}
	c.restartTimer()
	switch c.phase {
	case phaseSASL:
		err = c.sasl.checkFrame(c.apiKey()) // only the APIs of authentication are allowed
	case phaseClient:
		c.need = NeedStep
		c.reserveBytes, err = wire.CostWithin(c.header[wire.PrefixSize:], c.size, c.server.cfg.RequestMemory)
	}
	return err
}

// Decode decodes and validates the frame.
func (c *Conn) Decode() (err error) {
	r, limit := &c.request.Request, c.server.cfg.MaxDecompressed
	switch c.phase {
	case phaseHello:
		r.Body, r.Correlation, err = wire.DecodeHello(c.frame)
	case phaseClient, phaseSASL:
		err = c.decodeClient()
	case phasePeer:
		*r, c.response, err = wire.DecodePeer(c.frame, c.peer, limit)
	}
	r.SetContext(c.context)
	c.need = NeedStep
	c.decoded = true
	return err
}

// Step reserves memory for the current frame or, once it is decoded, dispatches it and moves on to the next.
// It reports whether it has set *out to a request for the node. The connection may become Writable.
func (c *Conn) Step(now clock.Instant, out *broker.Request) (ok bool, err error) {
	switch {
	case c.closed:
		return false, cmp.Or(c.closeErr, ErrClosed)
	case c.closeErr != nil && !c.decoded: // the rejection is being sent, and nothing more is read
		return false, nil
	case c.needsClientLimitCheck(): // a Kafka client on the peer listener has not been counted yet
		return false, c.admitControllerClient()
	case !c.decoded:
		c.need = c.reserveMemory(now)
		return false, nil
	}
	if err := c.checkSessionExpiry(now); err != nil { // of the SASL session
		return false, err
	}
	if err := c.sasl.checkToken(now); err != nil {
		return false, err
	}
	if c.phase == phaseHello {
		c.acceptHello(now)
	} else {
		ok, err = c.dispatch(out)
		c.advanceSASL(now)
		// A Kafka client on the peer listener is counted against the connection limits as soon as it has
		// authenticated, because it could otherwise stay idle and never be counted.
		if err == nil && c.needsClientLimitCheck() {
			err = c.admitControllerClient()
		}
	}

	// Prepare for the next frame.
	c.lastFrameAt = now
	c.decoded = false
	c.request, c.response = broker.Request{}, nil
	c.restartTimer()
	c.nextFrame()
	if c.closeErr != nil {
		c.need = NeedResume // until the host has sent the reason and closed
	}
	return ok, err
}

// reserveMemory reserves the memory for the next step of the current frame. It returns NeedResume if the
// connection must wait: for memory, for a quota mute to end, or for in-flight requests to complete.
func (c *Conn) reserveMemory(now clock.Instant) Need {
	a := &c.server.admission
	c.unmuteAt = 0
	askedForMemory := c.waitsForMemory || c.reserved != reservation{}
	pool := decodePool
	if !c.frameComplete() {
		pool = a.poolFor(c.reserveBytes, c.IsProduce())
	}
	askedThisPool := c.waitsForMemory || c.reserved[pool] > 0
	switch {
	// The frames of produces are freed by their appends, so waiting for their responses would only slow the producer.
	case !askedThisPool && !c.IsProduce() && c.InFlight() > 0 && !a.pools[pool].allowsPipelining(c.reserveBytes):
		c.atInFlightLimit = true
	case c.frameComplete(): // the body has arrived, and needs memory for decoding
		if a.acquire(c, pool, c.reserveBytes) {
			return NeedDecode
		}
	// In the remaining cases only the header has arrived. A mute and the in-flight limit hold back a request
	// only before it asks for memory. Once it has queued for memory or been granted some, it goes ahead,
	// because memory that it held unused would block other connections.
	case !askedForMemory && now < c.mutedUntil:
		c.unmuteAt = c.mutedUntil
	case !askedForMemory && c.pending.len() >= c.server.inFlightLimit():
		assert.Reached("transport: connection at its in-flight limit")
		c.atInFlightLimit = true
	case a.acquire(c, pool, c.reserveBytes):
		return NeedInput
	}
	return NeedResume
}

// dispatch registers the decoded request as pending. It sets *out and reports true, unless decoding has
// already produced the response.
func (c *Conn) dispatch(out *broker.Request) (ok bool, err error) {
	r := &c.request
	r.Caller = wire.Caller{Conn: c.id, Seq: math.MaxUint64}
	r.Host, r.Port = c.endpoint.Host, c.endpoint.Port
	// A one-way request gets no response, so it is not pending and keeps the placeholder Seq.
	if c.response != nil || !wire.OneWay(r.Body) {
		p := pendingRequest{correlation: r.Correlation, forwarded: r.Forwarded}
		if c.phase == phaseClient {
			// The reservation covered the worst case. Held returns what the decoded request really needs of
			// each of the two steps, and the rest is released. The frame of a Produce may be freed while
			// the request waits for replication, so stateBytes is what it needs without the frame.
			cost, growth := r.Held()
			p.stateBytes = cost + growth
			p.reserved = c.server.admission.shrinkReservation(c, cost, growth)
			if c.IsProduce() {
				p.isProduce = true
				p.produceFrame = c.frame
				p.stateBytes -= r.Size
			}
		} else if c.pending.len() >= maxPeerInFlight {
			// Waiting could deadlock: pending requests may depend on later ones.
			return false, fmt.Errorf("%w: too many requests in flight", ErrLimit)
		}
		r.Caller.Seq = c.pending.add(p, c.endpoint.Unordered)
	}
	if c.response != nil {
		c.pending.complete(r.Caller.Seq, *c.response)
		return false, nil
	}
	*out = *r
	return true, nil
}

// Next runs the stages on the bytes given to Feed, for a host that does not read into Buffer itself. It
// reports whether it has set *out to a request. Otherwise the connection needs input or waits to be resumed.
func (c *Conn) Next(now clock.Instant, out *broker.Request) (ok bool, err error) {
	for !ok && err == nil {
		switch c.need {
		case NeedInput:
			if len(c.backlog) == 0 {
				return false, nil
			}
			err = c.Filled(c.consume())
		case NeedDecode:
			err = c.Decode()
		default:
			ok, err = c.Step(now, out)
			if c.need == NeedResume {
				return false, err
			}
		}
	}
	return ok, err
}

// restartTimer lets the next call of Deadline start a new timeout. A handshake keeps its one deadline.
func (c *Conn) restartTimer() {
	if !c.phase.isHandshake() {
		c.deadline = 0
	}
}

// Deadline returns when to call Expire, or clock.Never. The host calls it
// whenever it starts to wait; a timeout runs from the first such call.
func (c *Conn) Deadline(now clock.Instant) clock.Instant {
	if c.sasl.checkTokenAt != 0 && c.need == NeedInput {
		return min(c.timeoutAt(now), c.sasl.checkTokenAt)
	}
	return c.timeoutAt(now)
}

// timeoutAt returns when the current timeout or mute ends, or clock.Never.
func (c *Conn) timeoutAt(now clock.Instant) clock.Instant {
	cfg := &c.server.cfg
	switch {
	case c.unmuteAt != 0:
		return c.unmuteAt
	// No timeout runs while the connection waits for this node, or between the requests of a peer.
	case c.need != NeedInput, c.phase == phasePeer && c.received == 0:
		return clock.Never
	case c.deadline != 0: // a timeout is already running
	case c.phase == phaseClient && c.received == 0:
		c.deadline = addSaturating(now, cfg.IdleTimeout)
	default:
		transferTime := time.Duration(int64(c.size)/cfg.MinBytesPerSecond) * time.Second
		c.deadline = addSaturating(addSaturating(now, cfg.FrameTimeout), transferTime)
	}
	return c.deadline
}

// addSaturating is now plus d, or clock.Never if that overflows.
func addSaturating(now clock.Instant, d time.Duration) clock.Instant {
	return now.Add(min(d, clock.Never.Sub(now)))
}

// Expire returns ErrIdle or ErrTimeout if the connection has timed out, and ErrAuthentication if its delegation
// token has expired. It resumes a connection that is no longer muted.
func (c *Conn) Expire(now clock.Instant) error {
	switch {
	case now < c.Deadline(now):
		return nil
	case now < c.timeoutAt(now):
		return c.sasl.checkToken(now)
	case c.unmuteAt != 0:
		a := &c.server.admission
		c.unmuteAt = 0
		a.resumed = append(a.resumed, c)
	case c.phase == phaseSASL && c.sasl.expiresAt != 0 && c.InFlight() > 0:
		c.deadline = 0 // a re-authentication waits behind an earlier request
	case c.received > 0 || c.phase.isHandshake():
		return fmt.Errorf("%w after %d bytes of a request", ErrTimeout, c.received)
	case c.Idle():
		return ErrIdle
	}
	c.restartTimer() // the connection is not idle, so it gets a new timeout
	return nil
}

// Close releases the connection's resources, and reports whether it was open.
// Produce requests keep their memory until the node replies, since their batches
// may be on the way to the disk. The host tells the node with broker.ConnClosed.
func (c *Conn) Close() bool {
	if c.closed {
		return false
	}
	s := c.server
	c.closed = true
	switch {
	case c.endpoint.Self == nil: // Self is set only on the peer listener
		s.clientCount--
	case c.delegated:
		s.delegatedCount--
	default:
		s.peerCount--
		s.knownPeers.remove(c)
		s.controllerClients.remove(c.controller)
	}
	s.admission.cancel(c)
	s.admission.release(c.pending.dropAll())
	s.removeIfDrained(c) // the server keeps c while a Produce is pending
	return true
}
