package broker

import (
	"fmt"
	"log/slog"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/controller"
	"github.com/pawlbroker/pawl/broker/internal/protocol/api"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition"
	"github.com/pawlbroker/pawl/broker/wire"
)

// This file takes each request through three steps. Node.handleRequest checks that the node can serve it now, which
// depends on the node's phase: recovering, joining, serving, controlledShutdown, stopping, closing or
// stopped, in that order. Node.admit applies quotas and ACLs. Node.dispatch passes it to the component that
// serves its API, which package api calls its route.

// handlers has the handlers of the route api.Node: those in this package, which may use several components.
var handlers api.Registry[func(*Node, *Request)]

// registerHandler registers the handler of an API with the route api.Node.
func registerHandler[R kmsg.Request](h func(*Node, *Request, R)) {
	//pawl:allow global only init functions register handlers
	handlers.Register(api.KeyOf[R](), func(n *Node, r *Request) { h(n, r, r.Body.(R)) })
}

// handleRequest dispatches a request if the node's phase and the cluster's feature level allow it. An API with
// AnyPhase set is also served while the node starts and stops.
func (n *Node) handleRequest(r Request) {
	a := api.Lookup(r.Body.Key())
	fromClient := r.Peer == wire.NoPeer
	if !a.AnyPhase {
		// A client's request waits until the node serves. The exception is a health request to a node that
		// cannot finish starting because there is no controller.
		if fromClient && n.phase < serving && !n.mayServeBeforeJoin(&r) {
			n.deferredRequests = append(n.deferredRequests, r)
			return
		}
		// Another node's request is rejected during recovery, and every request once the node is stopping.
		if n.phase == recovering || n.phase >= stopping {
			n.reject(&r)
			return
		}
	}
	// A version that needs a higher feature level than the cluster has is rejected, like any other version
	// that was not advertised.
	if fromClient && a.IsGated(r.Body.GetVersion(), n.Image().FeatureLevel()) {
		n.reject(&r)
		return
	}
	if fromClient && n.Image().FeatureLevel() < a.Level {
		n.reply(r.Caller, wire.ErrorResponse(r.Body, belowLevelError(a)))
		return
	}
	if !n.admit(a, &r) {
		return // admit has sent the response
	}
	if handled := n.dispatch(a.RouteOf(r.Body), &r); !handled {
		n.log(slog.LevelError, "request without a handler", slog.Int("api_key", int(r.Body.Key())))
		n.reject(&r)
	}
}

// belowLevelError is the error of an API that the cluster's feature level does not enable yet.
func belowLevelError(a *api.API) error {
	return fmt.Errorf("%w: %s needs %s %d; run pawl cluster upgrade", wire.ErrUnsupportedVersion, a.Key.Name(), metadata.FeatureName, a.Level)
}

// admit records the request for the audit log, charges it to the client's quotas and applies ACLs. It reports
// false if it has responded to the request.
func (n *Node) admit(a *api.API, r *Request) bool {
	n.auditor.begin(r)
	n.quotas.charge(r)
	return !n.authorization.enabled || n.authorization.admit(a, r)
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
		h, ok := handlers.Lookup(r.Body)
		if ok {
			h(n, r)
		}
		return ok
	// Read-only requests are answered from this node's own image of the metadata.
	case api.Image:
		resp, ok := n.metadataView(r).Answer(r.Body)
		if ok {
			n.reply(r.Caller, resp)
		}
		return ok
	// A client's request is forwarded to the active controller. A request from another node, including one
	// that it has forwarded, goes to the controller runtime, which runs the controller while this node leads
	// the metadata log.
	case api.Controller:
		if r.Peer == wire.NoPeer {
			n.forward(r)
		} else {
			view := n.metadataView(r)
			view.AdmitMutation = n.quotas.mutationLimit(r) // the controller mutation quota (KIP-599)
			if now, ok := n.ClusterTime(); ok {
				view.ClusterTime = now
			}
			c.controller.Request(r.Caller, &r.Request, *view, n.env.Clock.Now(), n.env.Clock.Wall(), &c.controllerOut)
		}
	case api.SchemaCoordinator:
		c.schemas.handle(r)
	default: // the route of a coordinator
		return c.coordinators.request(route, r)
	}
	return true
}

func (n *Node) reply(c Caller, body wire.Body) {
	n.out.Replies = append(n.out.Replies, partition.Reply{Caller: c, Response: wire.Response{Body: body}})
}

// reject closes the connection of a request, so that the client reconnects here or
// elsewhere. A forwarded request is retried at the next controller instead.
func (n *Node) reject(r *Request) {
	resp := wire.Response{Close: true}
	if r.Forwarded {
		resp = wire.Response{Err: metadata.ErrNotController}
	}
	n.out.Replies = append(n.out.Replies, partition.Reply{Caller: r.Caller, Response: resp})
}

// metadataView returns the node's current metadata for a handler of r.
func (n *Node) metadataView(r *Request) *controller.View {
	v := &controller.View{
		Image: n.cluster.image(), Config: n.cfg.Broker, Self: n.cfg.ID, ClusterID: n.cfg.ClusterID,
		Controller: n.Leader(), Context: r.Context(), ClientID: r.ClientID, LogLevel: n.logLevel,
	}
	// Without an advertised address, responses name the address that the client connected to.
	if n.cfg.Port == 0 {
		v.Host, v.Port = r.Host, r.Port
	}
	return v
}
