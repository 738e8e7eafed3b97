package transport

import (
	"fmt"
	"slices"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/wire"
)

// This file is the receiving half of a Link, the outbound connection to a peer. It reads response frames and matches
// them with calls, the requests that await a response. The first call of a connection is the hello, which identifies
// this node. The link is up once the peer has accepted it.
//
// A Link does no I/O. The host's reader either reads into Buffer and calls Filled, Decode or Step, whichever Need
// asks for, or it passes the bytes to Feed and lets Next make those calls.

// progressBytes is how much of a large response must arrive per CallTimeout.
const progressBytes = 1 << 20

// Filled reports that n bytes were read into Buffer, and sets what the reader must do next. For each frame, the
// reader calls Step after the header, to match the frame with a call. Once the frame is complete, it calls Decode,
// and then Step again to get the reply.
func (l *Link) Filled(n int) (err error) {
	before := l.received
	l.received += n
	switch {
	case n == 0 || l.received < wire.PrefixSize: // nothing to check yet
	case l.received <= headerSize: // the length has arrived, and perhaps the correlation id
		limit := l.cfg.MaxResponse
		if !l.Up() {
			limit = wire.MaxHelloFrame
		}
		l.size, err = wire.ResponseSize(l.header[:], limit)
		if l.received == headerSize {
			l.need = NeedStep
		}
	case l.frameComplete():
		l.need = NeedDecode
	case l.received/progressBytes > before/progressBytes: // Step extends the call's deadline
		l.need = NeedStep
	}
	return l.wrapHandshakeError(err)
}

// Decode decodes and validates the frame.
func (l *Link) Decode() (err error) {
	l.response, err = wire.DecodeResponse(l.current.Body, l.frame)
	l.need = NeedStep
	return l.wrapHandshakeError(err)
}

// wrapHandshakeError turns a decoding error during the handshake into ErrHandshake. It returns any other err, including
// nil, unchanged.
func (l *Link) wrapHandshakeError(err error) error {
	if err != nil && !l.Up() {
		return fmt.Errorf("%w: %s is not a pawl peer listener: %w", ErrHandshake, l.to, err)
	}
	return err
}

// Step matches the current frame with its call, and returns the reply for the node once the frame is
// decoded. The response to the hello yields no reply. It brings the link up instead, after which Take may
// return the requests that were queued meanwhile.
func (l *Link) Step(now clock.Instant) (reply broker.Event, err error) {
	if l.response == nil {
		return nil, l.wrapHandshakeError(l.matchCall(now))
	}
	if l.Up() {
		reply = broker.PeerReply{From: l.to.ID, Call: l.current.id, Response: l.response}
	} else {
		hello := l.response.(*wire.PeerHelloResponse)
		if err := checkHelloResponse(&l.self, l.to, hello); err != nil {
			return nil, err
		}
		l.state, l.upSince, l.incarnation = linkUp, now, hello.Incarnation
		l.stale = l.stale && l.incarnation != l.successor
		l.duplicateAddress = hello.Duplicate // set if the peer knows another process with this node's id
		l.helloDue = false
	}
	if !wire.IsPartial(l.response) {
		i := l.findCall(l.current.correlation)
		copy(l.calls[1:], l.calls[:i]) // mostly none, so this is cheaper than moving the later calls
		l.calls[0] = pendingCall{}
		l.calls = l.calls[1:]
	}
	if fetched, ok := l.response.(*wire.Fetched); ok {
		fetched.MayStream = true
		if len(l.calls) > 0 { // its response had to wait for this one
			l.calls[0].deadline = l.callDeadline(l.calls[0].Body, now)
		}
	}
	l.current.Body = nil
	l.response = nil
	l.nextFrame()
	return reply, nil
}

func (l *Link) findCall(correlation int32) int {
	return slices.IndexFunc(l.calls, func(c pendingCall) bool { return c.correlation == correlation })
}

// matchCall finds the call to which the arriving frame responds, and extends that call's deadline. It
// runs after the header, and again after every progressBytes of a large response.
func (l *Link) matchCall(now clock.Instant) error {
	id := wire.Correlation(l.header[wire.PrefixSize:])
	i := l.findCall(id)
	switch {
	case i < 0, i > 0 && !(l.Up() && l.self.Unordered):
		return fmt.Errorf("%w: response with unexpected correlation id %d", wire.ErrMalformed, id)
	case l.frameComplete(): // the frame ends with its correlation id
		return fmt.Errorf("%w: empty response", wire.ErrMalformed)
	case l.Up(): // the handshake keeps its original deadline
		l.calls[i].deadline = addSaturating(now, l.cfg.CallTimeout)
	}
	l.current = l.calls[i]
	l.need = NeedInput
	return nil
}

// Next processes the bytes given to Feed and returns the next reply with its
// correlation id, or nil if the link needs input.
func (l *Link) Next(now clock.Instant) (reply broker.Event, correlation int32, err error) {
	for reply == nil && err == nil && (l.need != NeedInput || len(l.backlog) > 0) {
		switch l.need {
		case NeedInput:
			err = l.Filled(l.consume())
		case NeedDecode:
			err = l.Decode()
		default:
			reply, err = l.Step(now)
		}
	}
	return reply, l.current.correlation, err
}
