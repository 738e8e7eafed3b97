// Package forward sends requests to the active controller. It holds the response to a
// client's request until the local metadata image includes its effects, so that a client
// of one broker reads its own writes.
//
// A request is retried after NOT_CONTROLLER, or if it could not be sent. If the
// connection fails after it was sent, the outcome is unknown and a retry might apply it
// twice, so the caller gets an error. The broker's own requests are safe to repeat and
// are sent again as soon as the controller changes.
//
// Source: KIP-590.
package forward

import (
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// Config configures a Table.
type Config struct {
	// Timeout is how long a request waits for a controller to be elected, unless
	// it has a shorter time limit of its own.
	Timeout time.Duration
	// ShortTimeout is the short timeout, used instead of Timeout for two requests that need not wait for an
	// election: DescribeQuorum, which the broker can serve without a controller, and automatic topic
	// creation, which the client retries.
	ShortTimeout time.Duration
	// Grace extends the timeout of a request in flight, so that the controller's own timeout
	// response can arrive first.
	Grace time.Duration
	// RetryAfter is the backoff after NOT_CONTROLLER or a failure to send.
	RetryAfter time.Duration
}

// DefaultConfig returns a timeout that fits within the request timeout of Kafka's clients.
func DefaultConfig() Config {
	return Config{Timeout: 25 * time.Second, ShortTimeout: 2 * time.Second, Grace: 100 * time.Millisecond, RetryAfter: 20 * time.Millisecond}
}

// Token is the caller's context for a request. It is opaque, and is returned in the Result.
type Token any

// Output collects the effects of a call. The caller acts on it and resets it.
type Output struct {
	Calls   []Call
	Answers []Result // of the requests that have finished
}

// Call is a request to the active controller.
type Call struct {
	To    metadata.NodeID
	Seq   uint64 // to pass to Table.HandleResponse
	Req   kmsg.Request
	Inner *wire.Request // the client's request if Req is an Envelope, else nil
}

// Result is the result of a request. Err matches metadata.ErrNotController if there was no
// controller in time, and wire.ErrPeerGone if the outcome is unknown.
type Result struct {
	Asker    Token // as passed to Forward or SendInternal
	Response kmsg.Response
	Err      error
}

// pendingRequest is a request in one of three states: waiting for a controller or a retry (seq
// is 0), in flight (seq is not 0), or completed and waiting for the image to reach offset.
type pendingRequest struct {
	token   Token
	request kmsg.Request  // as it is sent
	inner   *wire.Request // the client's request if request is an Envelope; nil for the broker's own
	// timeoutAt ends the wait for a controller. A request in flight gets Config.Grace more.
	timeoutAt clock.Instant
	// applyDeadline ends the wait for the image.
	applyDeadline clock.Instant
	seq           uint64        // of the call in flight, or 0
	retryAt       clock.Instant // when Wake acts on a request that is not in flight

	completed bool
	result    Result
	offset    metadata.Offset // of the request's effects in the metadata log
}

// Table holds the requests that this broker is forwarding.
type Table struct {
	cfg        Config
	controller metadata.NodeID
	applied    metadata.Offset   // the offset that the local metadata image has reached
	lastSeq    uint64            // the number of the latest call
	pending    []*pendingRequest // oldest first
}

// New returns an empty table.
func New(cfg Config) *Table { return &Table{cfg: cfg, controller: metadata.NoNode} }

// Forward forwards a client's request in an Envelope.
func (t *Table) Forward(r *wire.Request, token Token, now clock.Instant, out *Output) {
	p := &pendingRequest{token: token, request: wire.Envelope(r), inner: r, applyDeadline: now.Add(t.cfg.Timeout)}
	p.timeoutAt = now.Add(t.timeout(r.Body))
	t.add(p, out)
}

// SendInternal sends one of the broker's own requests, which must be safe to repeat.
func (t *Table) SendInternal(req kmsg.Request, token Token, now clock.Instant, out *Output) {
	p := &pendingRequest{token: token, request: req, applyDeadline: now.Add(t.cfg.Timeout)}
	p.timeoutAt = p.applyDeadline
	// The broker's own CreateTopics is an automatic topic creation.
	if _, ok := req.(*kmsg.CreateTopicsRequest); ok {
		p.timeoutAt = now.Add(t.cfg.ShortTimeout)
	}
	t.add(p, out)
}

// timeout returns how long a client's request waits for a controller.
func (t *Table) timeout(req kmsg.Request) time.Duration {
	if r, ok := req.(kmsg.TimeoutRequest); ok {
		return min(max(time.Duration(r.Timeout())*time.Millisecond, 0), t.cfg.Timeout)
	}
	if _, ok := req.(*kmsg.DescribeQuorumRequest); ok {
		return t.cfg.ShortTimeout
	}
	return t.cfg.Timeout
}

func (t *Table) add(p *pendingRequest, out *Output) {
	t.pending = append(t.pending, p)
	t.trySend(p, out)
}

func (t *Table) trySend(p *pendingRequest, out *Output) {
	if t.controller == metadata.NoNode {
		p.retryAt = p.timeoutAt // SetController sends it earlier if a controller is elected
		return
	}
	t.lastSeq++
	p.seq = t.lastSeq
	p.retryAt = clock.Never
	out.Calls = append(out.Calls, Call{t.controller, p.seq, p.request, p.inner})
}

// SetController sets the active controller, which may be metadata.NoNode.
func (t *Table) SetController(node metadata.NodeID, out *Output) {
	t.controller = node
	for _, p := range t.pending {
		waiting := p.seq == 0
		// The broker's own requests are sent again even if they are in flight.
		resend := p.inner == nil && node != metadata.NoNode
		if !p.completed && (waiting || resend) {
			t.trySend(p, out)
		}
	}
}

// HandleResponse handles the response to a Call, or its error.
func (t *Table) HandleResponse(seq uint64, resp any, err error, now clock.Instant, out *Output) {
	i := slices.IndexFunc(t.pending, func(p *pendingRequest) bool { return p.seq == seq })
	if i < 0 {
		return // the request has timed out, or was sent again under another number
	}
	p := t.pending[i]
	p.seq = 0
	response, _ := resp.(kmsg.Response)
	if envelope, ok := response.(*kmsg.EnvelopeResponse); ok && p.inner != nil {
		// The controller tags the Envelope with the offset that the local image must reach.
		response, p.offset, err = wire.Unwrap(envelope, p.inner.Body)
	}

	// Retry if the request was certainly not applied.
	wrongController := (err == nil && isNotController(response)) || wire.Code(err) == wire.Code(metadata.ErrNotController)
	clientRequestNotSent := p.inner != nil && errors.Is(err, wire.ErrNotSent)
	if wrongController || clientRequestNotSent {
		p.retryAt = min(now.Add(t.cfg.RetryAfter), p.timeoutAt)
		return
	}
	p.completed = true
	p.result = Result{Asker: p.token, Response: response, Err: err}
	p.retryAt = p.applyDeadline
	t.deliver(out)
}

// isNotController reports whether the response to one of the broker's own requests is
// NOT_CONTROLLER.
func isNotController(resp kmsg.Response) bool {
	code := wire.Code(metadata.ErrNotController)
	switch r := resp.(type) {
	case *kmsg.AllocateProducerIDsResponse:
		return r.ErrorCode == code
	case *wire.AlterRemoteLogResponse:
		return r.ErrorCode == code
	case *kmsg.CreateTopicsResponse:
		return len(r.Topics) > 0 && r.Topics[0].ErrorCode == code
	}
	return false
}

// timeoutError returns the error for a request that was sent and got no response. Its outcome
// is unknown, except that DescribeQuorum changes nothing and so fails as if there were no
// controller.
func timeoutError(r *wire.Request) error {
	if r != nil {
		if _, ok := r.Body.(*kmsg.DescribeQuorumRequest); ok {
			return metadata.ErrNotController
		}
	}
	return wire.ErrPeerGone
}

// SetApplied sets the offset that the local image has reached.
func (t *Table) SetApplied(applied metadata.Offset, out *Output) {
	t.applied = applied
	t.deliver(out)
}

// deliver returns the results whose effects the local image includes.
func (t *Table) deliver(out *Output) {
	t.pending = slices.DeleteFunc(t.pending, func(p *pendingRequest) bool {
		if !p.completed || p.offset > t.applied {
			return false
		}
		out.Answers = append(out.Answers, p.result)
		return true
	})
}

// NextWake returns when Wake is due, or clock.Never.
func (t *Table) NextWake() clock.Instant {
	next := clock.Never
	for _, p := range t.pending {
		if p.seq == 0 {
			next = min(next, p.retryAt)
		} else {
			next = min(next, p.timeoutAt.Add(t.cfg.Grace))
		}
	}
	return next
}

// Wake retries and expires the requests that are due.
func (t *Table) Wake(now clock.Instant, out *Output) {
	for _, p := range t.pending {
		switch {
		case p.seq != 0 && now >= p.timeoutAt.Add(t.cfg.Grace):
			// The call in flight has timed out.
			p.seq = 0
			p.completed = true
			p.result = Result{Asker: p.token, Err: timeoutError(p.inner)}
		case p.seq != 0 || now < p.retryAt: // not due yet
		case p.completed:
			// The image has not caught up by applyDeadline. The response is valid anyway, so let deliver
			// return it.
			p.offset = 0
		case now >= p.timeoutAt:
			p.completed = true
			p.result = Result{Asker: p.token, Err: metadata.ErrNotController}
		default:
			t.trySend(p, out)
		}
	}
	t.deliver(out)
}
