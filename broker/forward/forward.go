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
	// Glance is a shorter timeout, for two requests that need not wait for an election: DescribeQuorum,
	// which the broker can serve without a controller, and automatic topic creation, which the client
	// retries.
	Glance time.Duration
	// Grace extends the timeout of a request in flight, so that the controller's own timeout
	// response can arrive first.
	Grace time.Duration
	// RetryAfter is the backoff after NOT_CONTROLLER or a failure to send.
	RetryAfter time.Duration
}

// DefaultConfig returns a timeout that fits within the request timeout of Kafka's clients.
func DefaultConfig() Config {
	return Config{Timeout: 25 * time.Second, Glance: 2 * time.Second, Grace: 100 * time.Millisecond, RetryAfter: 20 * time.Millisecond}
}

// Asker is the caller's context for a request. It is opaque, and is returned in the Answer.
type Asker any

// Out collects the effects of a call. The caller acts on it and resets it.
type Out struct {
	Calls   []Call
	Answers []Answer
}

// Call is a request to the active controller.
type Call struct {
	To    metadata.NodeID
	Seq   uint64 // to pass to Table.Answer
	Req   kmsg.Request
	Inner *wire.Request // the client's request if Req is an Envelope, else nil
}

// Answer is the result of a request. Err matches metadata.ErrNotController if there was no
// controller in time, and wire.ErrPeerGone if the outcome is unknown.
type Answer struct {
	Asker    Asker
	Response kmsg.Response
	Err      error
}

// pendingRequest is a request in one of three states: waiting for a controller or a retry (seq
// is 0), in flight (seq is not 0), or completed and waiting for the image to reach offset.
type pendingRequest struct {
	asker   Asker
	request kmsg.Request  // as it is sent
	inner   *wire.Request // the client's request if request is an Envelope; nil for the broker's own
	// timeoutAt ends the wait for a controller. A request in flight gets Config.Grace more.
	timeoutAt clock.Instant
	// applyDeadline ends the wait for the image.
	applyDeadline clock.Instant
	seq           uint64        // of the call in flight, or 0
	retryAt       clock.Instant // when Wake acts on a request that is not in flight

	completed bool
	result    Answer
	offset    metadata.Offset // of the request's effects in the metadata log
}

// Table holds the requests that this broker is forwarding.
type Table struct {
	cfg        Config
	controller metadata.NodeID
	applied    metadata.Offset   // the offset that the local metadata image has reached
	seq        uint64            // the number of the latest call
	pending    []*pendingRequest // oldest first
}

// New returns an empty table.
func New(cfg Config) *Table { return &Table{cfg: cfg, controller: metadata.NoNode} }

// Request forwards a client's request in an Envelope.
func (t *Table) Request(r *wire.Request, asker Asker, now clock.Instant, out *Out) {
	p := &pendingRequest{asker: asker, request: wire.Envelope(r), inner: r, applyDeadline: now.Add(t.cfg.Timeout)}
	p.timeoutAt = now.Add(t.timeout(r.Body))
	t.add(p, out)
}

// Ask sends one of the broker's own requests, which must be safe to repeat.
func (t *Table) Ask(req kmsg.Request, asker Asker, now clock.Instant, out *Out) {
	p := &pendingRequest{asker: asker, request: req, applyDeadline: now.Add(t.cfg.Timeout)}
	p.timeoutAt = p.applyDeadline
	// The broker's own CreateTopics is an automatic topic creation.
	if _, ok := req.(*kmsg.CreateTopicsRequest); ok {
		p.timeoutAt = now.Add(t.cfg.Glance)
	}
	t.add(p, out)
}

// timeout returns how long a client's request waits for a controller.
func (t *Table) timeout(req kmsg.Request) time.Duration {
	if r, ok := req.(kmsg.TimeoutRequest); ok {
		return min(max(time.Duration(r.Timeout())*time.Millisecond, 0), t.cfg.Timeout)
	}
	if _, ok := req.(*kmsg.DescribeQuorumRequest); ok {
		return t.cfg.Glance
	}
	return t.cfg.Timeout
}

func (t *Table) add(p *pendingRequest, out *Out) {
	t.pending = append(t.pending, p)
	t.trySend(p, out)
}

func (t *Table) trySend(p *pendingRequest, out *Out) {
	if t.controller == metadata.NoNode {
		p.retryAt = p.timeoutAt // Leader sends it earlier if a controller is elected
		return
	}
	t.seq++
	p.seq, p.retryAt = t.seq, clock.Never
	out.Calls = append(out.Calls, Call{t.controller, p.seq, p.request, p.inner})
}

// Leader sets the active controller, which may be metadata.NoNode.
func (t *Table) Leader(node metadata.NodeID, out *Out) {
	t.controller = node
	for _, p := range t.pending {
		// Send the waiting requests. The broker's own are sent again even if they are in flight.
		if !p.completed && (p.seq == 0 || p.inner == nil && node != metadata.NoNode) {
			t.trySend(p, out)
		}
	}
}

// Answer handles the response to a Call, or its error.
func (t *Table) Answer(seq uint64, resp any, err error, now clock.Instant, out *Out) {
	i := slices.IndexFunc(t.pending, func(p *pendingRequest) bool { return p.seq == seq })
	if i < 0 {
		return // the request has timed out, or was sent again under another number
	}
	p := t.pending[i]
	p.seq = 0
	response, _ := resp.(kmsg.Response)
	if e, ok := response.(*kmsg.EnvelopeResponse); ok && p.inner != nil {
		// The controller tags the Envelope with the offset that the local image must reach.
		response, p.offset, err = wire.Unwrap(e, p.inner.Body)
	}
	// Retry if the request was certainly not applied: the node is not the controller, as the response or
	// the error says, or a client's request was never sent.
	if (err == nil && notController(response)) || code(err) == code(metadata.ErrNotController) || p.inner != nil && errors.Is(err, wire.ErrNotSent) {
		p.retryAt = min(now.Add(t.cfg.RetryAfter), p.timeoutAt)
		return
	}
	p.completed, p.result, p.retryAt = true, Answer{p.asker, response, err}, p.applyDeadline
	t.deliver(out)
}

func code(err error) int16 {
	if err == nil {
		return 0
	}
	return wire.Code(err)
}

// notController reports whether the response to one of the broker's own requests is
// NOT_CONTROLLER.
func notController(resp kmsg.Response) bool {
	code := wire.Code(metadata.ErrNotController)
	switch r := resp.(type) {
	case *kmsg.AllocateProducerIDsResponse:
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

// Applied sets the offset that the local image has reached.
func (t *Table) Applied(applied metadata.Offset, out *Out) {
	t.applied = applied
	t.deliver(out)
}

// deliver returns the results whose effects the local image includes.
func (t *Table) deliver(out *Out) {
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
func (t *Table) Wake(now clock.Instant, out *Out) {
	for _, p := range t.pending {
		switch {
		case p.seq != 0 && now >= p.timeoutAt.Add(t.cfg.Grace):
			// The call in flight has timed out.
			p.seq, p.completed, p.result = 0, true, Answer{Asker: p.asker, Err: timeoutError(p.inner)}
		case p.seq != 0 || now < p.retryAt: // not due yet
		case p.completed:
			// The image has not caught up by applyDeadline. The response is valid anyway, so let deliver
			// return it.
			p.offset = 0
		case now >= p.timeoutAt:
			p.completed, p.result = true, Answer{Asker: p.asker, Err: metadata.ErrNotController}
		default:
			t.trySend(p, out)
		}
	}
	t.deliver(out)
}
