package broker

import (
	"fmt"
	"log/slog"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/controller"
	"github.com/pawlbroker/pawl/broker/internal/protocol/api"
	"github.com/pawlbroker/pawl/broker/internal/wiring"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/link/linkwire"
)

// handlers has this package's handlers of the route api.Node. Components register theirs in Node.shared.Handlers.
var handlers api.Registry[func(*Node, *Request)]

// registerHandler registers the handler of an API with the route api.Node.
func registerHandler[R kmsg.Request](h func(*Node, *Request, R)) {
	//pawl:allow global only init functions register handlers
	handlers.Register(api.KeyOf[R](), func(n *Node, r *Request) { h(n, r, r.Body.(R)) })
}

// handleRequest dispatches a request if the node's phase allows it. An API with
// AnyPhase set is also served while the node starts and stops.
func (n *Node) handleRequest(r *Request) {
	a := api.Lookup(r.Body.Key())
	fromClient := r.Peer == wire.NoPeer
	if !a.AnyPhase {
		// A client's request waits until the node serves. The exception is a health request to a node that
		// cannot finish starting because there is no controller.
		if fromClient && n.phase < serving && !n.mayServeBeforeJoin(r) {
			n.deferredRequests = append(n.deferredRequests, *r)
			return
		}
		// Another node's request is rejected during recovery, and every request once the node is stopping.
		if n.phase == recovering || n.phase >= stopping {
			n.reject(r)
			return
		}
	}
	if !n.admission.Admit(a, r.ref()) {
		return
	}
	if !fromClient && !r.Forwarded && n.relayRequest(r) {
		return
	}
	// The controller rejects the changes of a disputed cluster's metadata.
	if err := n.Disputed(); err != nil && (a.Key == kmsg.Produce || a.Key == kmsg.OffsetCommit) {
		n.shared.Fail(r.ref(), fmt.Errorf("%w: %w", wire.ErrTimedOut, err))
		return
	}
	if handled := n.dispatch(a.RouteOf(r.Body), r); !handled {
		n.log(slog.LevelError, "request without a handler", slog.Int("api_key", int(r.Body.Key())))
		n.reject(r)
	}
}

// dispatch passes a request to a component. It reports false if there is no handler.
func (n *Node) dispatch(route api.Route, r *Request) bool {
	c := &n.cluster
	switch route {
	case api.NoRoute, api.Connection: // unknown, or handled by the connection before it reaches the node
		return false
	case api.Partition:
		return n.partitionTable.Handle(r.Caller, &r.Request, n.moment(), &n.out)
	case api.Node:
		if h, ok := n.shared.Handlers.Lookup(r.Body); ok {
			h(r.ref())
			return true
		}
		h, ok := handlers.Lookup(r.Body)
		if ok {
			h(n, r)
		}
		return ok
	case api.Image:
		if r.Peer == wire.NoPeer && n.handleInParts(r) {
			return true
		}
		resp, ok := n.metadataView(r).Answer(r.Body)
		if ok {
			n.reply(r.Caller, resp)
		}
		return ok
	case api.Controller:
		if r.Peer == wire.NoPeer {
			if !n.handleInParts(r) {
				n.forward(r)
			}
		} else {
			view := n.metadataView(r)
			view.AdmitMutation = n.admission.Quotas.MutationLimit(r.ref())
			if now, ok := n.ClusterTime(); ok {
				view.ClusterTime = now
			}
			c.controller.Request(r.Caller, &r.Request, *view, n.env.Clock.Now(), n.env.Clock.Wall(), &c.controllerOut)
		}
	case api.SchemaCoordinator:
		if fence, fromLink := linkwire.FenceOf(r.Body); fromLink {
			if err := fence.Check(n.Image()); err != nil {
				n.shared.Fail(r.ref(), err)
				break
			}
		}
		n.schemas.Handle(r.ref())
	default: // the route of a coordinator, unless its component handles the API itself
		if h, ok := n.shared.Handlers.Lookup(r.Body); ok {
			h(r.ref())
			return true
		}
		return n.coordinators.Handle(route, r.ref())
	}
	return true
}

// ref returns the request as components see it.
func (e *Request) ref() wiring.Request { return wiring.Request{Caller: e.Caller, Request: &e.Request} }

func (n *Node) reply(c Caller, body wire.Body) { n.shared.Reply(c, body) }

func (n *Node) reject(r *Request) { n.shared.Reject(r.ref()) }

// retryDeferredRequests handles the client requests that arrived during startup. Any that cannot be served
// yet are deferred again.
func (n *Node) retryDeferredRequests() {
	deferred := n.deferredRequests
	n.deferredRequests = nil
	for _, r := range deferred {
		n.handleRequest(&r)
	}
}

// rejectDeferredShareFetches rejects those of a closed connection, which would open sessions that nothing ends.
func (n *Node) rejectDeferredShareFetches(conn uint64) {
	orphaned := func(r Request) bool { return r.Caller.Conn == conn && r.Body.Key() == kmsg.ShareFetch.Int16() }
	for i := range n.deferredRequests {
		if r := &n.deferredRequests[i]; orphaned(*r) {
			n.reject(r)
		}
	}
	n.deferredRequests = slices.DeleteFunc(n.deferredRequests, orphaned)
}

// metadataView returns the node's current metadata for a handler of r.
func (n *Node) metadataView(r *Request) *controller.View {
	v := &controller.View{
		Image: n.cluster.image(), Config: n.cfg.Broker, Self: n.cfg.ID, ClusterID: n.cfg.ClusterID,
		Controller: n.Leader(), Context: r.Context(), ClientID: r.ClientID, LogLevel: n.logLevel,
		ListsFenced: n.listing.filter(r, n.env.Clock.Now()),
	}
	if n.partitionTable.MetadataStale() {
		v.Suspended = n.partitionTable.Suspended
	}
	// Without an advertised address, responses name the address that the client connected to.
	if n.cfg.Port == 0 {
		v.Host, v.Port = r.Host, r.Port
	}
	return v
}
