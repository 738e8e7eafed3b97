package broker

import (
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/access/delegation"
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/internal/wiring"
	"github.com/pawlbroker/pawl/broker/membership/forward"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

func (c *cluster) forwarderHooks() wiring.Hooks {
	return wiring.Hooks{
		NextWake: c.forwarder.NextWake,
		Wake:     func(now clock.Instant) { c.forwarder.Wake(now, &c.forwarderOut) },
		Flush:    c.flushForwarder,
		Response: func(r wiring.Response) {
			c.forwarder.HandleResponse(r.Seq, r.Body, r.Err, c.node.Now(), &c.forwarderOut)
		},
	}
}

// flushForwarder sends the forwarder's calls and passes each finished request's result to its callback.
func (c *cluster) flushForwarder() bool {
	out := c.forwarderOut
	c.forwarderOut = forward.Output{}
	for _, call := range out.Calls {
		// If this node is the controller, dispatch the client's request directly, without its Envelope.
		if call.To == c.node.ID && call.Inner != nil {
			inner := *call.Inner
			inner.Forwarded = true
			c.call(forwarderID, call.To, call.Seq, inner)
			continue
		}
		c.call(forwarderID, call.To, call.Seq, wire.Request{Body: call.Req})
	}
	for _, result := range out.Answers {
		callback := result.Asker.(responseCallback) // Asker is the token that was passed with the request
		callback(result)
	}
	return len(out.Calls)+len(out.Answers) > 0
}

// responseCallback receives the result of a request to the active controller. The node passes
// one as the forward.Token of every such request.
type responseCallback func(forward.Result)

// callController implements wiring.Node.CallController.
func (c *cluster) callController(req kmsg.Request, done func(kmsg.Response)) {
	callback := responseCallback(func(result forward.Result) { done(result.Response) })
	c.forwarder.SendInternal(req, callback, c.node.Now(), &c.forwarderOut)
}

// forward sends a client's request to the active controller and relays the response.
func (rt *router) forward(r *Request) {
	// Log levels belong to this node. alterLoggers sets them here, and forwards the request's other
	// resources.
	if req, ok := r.Body.(*kmsg.IncrementalAlterConfigsRequest); ok && slices.ContainsFunc(req.Resources, isLogger) {
		rt.alterLoggers(r, req)
		return
	}
	// This node must have the key too, since it verifies and adds the HMAC.
	if delegation.IsRequest(r.Body) {
		if err := delegation.CheckRequest(r.Body, r.Principal, rt.cfg.Broker); err != nil {
			rt.node.Reply(r.Caller, delegation.ErrorResponse(r.Body, r.Principal, err))
			return
		}
	}
	rt.forwardThen(r, func(resp kmsg.Response) { rt.node.Reply(r.Caller, resp) })
}

// forwardThen sends a client's request to the active controller and passes the response to done.
func (rt *router) forwardThen(r *Request, done func(kmsg.Response)) {
	c := rt.cluster
	relay := func(result forward.Result) { done(rt.forwardedResponse(r, result)) }
	c.forwarder.Forward(&r.Request, responseCallback(relay), rt.node.Now(), &c.forwarderOut)
}

// forwardedResponse returns the controller's response to r, or builds one from the error that prevented
// it.
func (rt *router) forwardedResponse(r *Request, result forward.Result) kmsg.Response {
	switch {
	case result.Err == nil:
		return result.Response
	case errors.Is(result.Err, metadata.ErrNotController):
		// No controller was elected in time, so the local controller runtime builds the response.
		return rt.cluster.controller.LeaderlessResponse(r.Body, *rt.metadataView(r), rt.node.Now(), rt.node.Wall())
	case errors.Is(result.Err, wire.ErrUnsupportedVersion):
		return wire.ErrorResponse(r.Body, fmt.Errorf("%w: the active controller, node %d, runs an older release of pawl",
			result.Err, rt.cluster.leader()))
	}
	return wire.ErrorResponse(r.Body, fmt.Errorf("%w: no response from the active controller; the request may have been applied: %w",
		wire.ErrTimedOut, result.Err))
}
