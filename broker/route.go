package broker

import (
	"fmt"
	"log/slog"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/access/admission"
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/controller"
	"github.com/pawlbroker/pawl/broker/coordinator/hosting"
	"github.com/pawlbroker/pawl/broker/internal/component"
	"github.com/pawlbroker/pawl/broker/internal/wiring"
	"github.com/pawlbroker/pawl/broker/link/linkwire"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition"
	"github.com/pawlbroker/pawl/broker/partition/logdir"
	"github.com/pawlbroker/pawl/broker/partition/share"
	"github.com/pawlbroker/pawl/broker/registry/schemanode"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/broker/wire/api"
)

// router admits each request and passes it to the component that serves it. It serves the APIs of the route api.Node
// itself, and forwards those of the controller.
type router struct {
	node      *wiring.Node
	cfg       *Config
	life      *lifecycle
	admission *admission.Pipeline

	// The destinations of requests, apart from the partition table and wiring.Node.Handlers.
	cluster       *cluster
	relay         *relay
	monitoring    *monitoring
	dirs          *logdir.Set
	coordinators  *hosting.Set
	schemas       *schemanode.Router
	shares        *share.Manager
	setLogLevel   func(level string)  // Env.SetLogLevel
	startLinkCall func(linkwire.Call) // Env.LinkCall

	// deferredRequests holds the client requests that wait for the serving phase, in arrival order.
	deferredRequests []Request
	// tasks holds the large requests that are handled in parts, over several Steps.
	tasks component.Tasks[partition.Output]
	// linkCalls holds the operations of the host's link engine, until their clients have polled the results.
	linkCalls linkCalls
	// listing keeps recently fenced brokers in the Metadata responses to librdkafka.
	listing fencedListing
	// exitedUntil has the time until which each peer counts as not running; see observeExit.
	exitedUntil map[metadata.NodeID]clock.Instant
	// logLevel is the current log level. It starts as pawl.log.level, and IncrementalAlterConfigs can change it.
	logLevel string
}

// handlers has this package's handlers of the route api.Node. Components register theirs in wiring.Node.Handlers.
var handlers api.Registry[func(*router, *Request)]

// registerHandler registers the handler of an API with the route api.Node.
func registerHandler[R kmsg.Request](h func(*router, *Request, R)) {
	//pawl:allow global only init functions register handlers
	handlers.Register(api.KeyOf[R](), func(rt *router, r *Request) { h(rt, r, r.Body.(R)) })
}

// handleRequest dispatches a request if the node's phase allows it. An API with
// AnyPhase set is also served while the node starts and stops.
func (rt *router) handleRequest(r *Request) {
	a := api.Lookup(r.Body.Key())
	fromClient := r.Peer == wire.NoPeer
	if !a.AnyPhase {
		// A client's request waits until the node serves. The exception is a health request to a node that
		// cannot finish starting because there is no controller.
		if fromClient && rt.life.phase < serving && !rt.monitoring.mayServeBeforeJoin(r) {
			rt.deferredRequests = append(rt.deferredRequests, *r)
			return
		}
		// Another node's request is rejected during recovery, and every request once the node is stopping.
		if rt.life.phase == recovering || rt.life.phase >= stopping {
			rt.node.Reject(r.ref())
			return
		}
	}
	if !rt.admission.Admit(a, r.ref()) {
		return
	}
	if !fromClient && !r.Forwarded && rt.relay.passOn(r) {
		return
	}
	// The controller rejects the changes of a disputed cluster's metadata.
	if err := rt.cluster.disputed(); err != nil && (a.Key == kmsg.Produce || a.Key == kmsg.OffsetCommit) {
		rt.node.Fail(r.ref(), fmt.Errorf("%w: %w", wire.ErrTimedOut, err))
		return
	}
	if handled := rt.dispatch(a.RouteOf(r.Body), r); !handled {
		rt.node.Log(slog.LevelError, "request without a handler", slog.Int("api_key", int(r.Body.Key())))
		rt.node.Reject(r.ref())
	}
}

// dispatch passes a request to a component. It reports false if there is no handler.
func (rt *router) dispatch(route api.Route, r *Request) bool {
	c := rt.cluster
	switch route {
	case api.NoRoute, api.Connection: // unknown, or handled by the connection before it reaches the node
		return false
	case api.Partition:
		return rt.node.Table.Handle(r.Caller, &r.Request, rt.node.EventTime(), rt.node.Output)
	case api.Node:
		if h, ok := rt.node.Handlers.Lookup(r.Body); ok {
			h(r.ref())
			return true
		}
		h, ok := handlers.Lookup(r.Body)
		if ok {
			h(rt, r)
		}
		return ok
	case api.Image:
		if r.Peer == wire.NoPeer && rt.handleInParts(r) {
			return true
		}
		resp, ok := rt.metadataView(r).Answer(r.Body)
		if ok {
			rt.node.Reply(r.Caller, resp)
		}
		return ok
	case api.Controller:
		if r.Peer == wire.NoPeer {
			if !rt.handleInParts(r) {
				rt.forward(r)
			}
		} else {
			view := rt.metadataView(r)
			view.AdmitMutation = rt.admission.Quotas.MutationLimit(r.ref())
			if now, ok := rt.cluster.time(); ok {
				view.ClusterTime = now
			}
			c.controller.Request(r.Caller, &r.Request, *view, rt.node.Now(), rt.node.Wall(), &c.controllerOut)
		}
	case api.SchemaCoordinator:
		if fence, fromLink := linkwire.FenceOf(r.Body); fromLink {
			if err := fence.Check(rt.node.Image()); err != nil {
				rt.node.Fail(r.ref(), err)
				break
			}
		}
		rt.schemas.Handle(r.ref())
	default: // the route of a coordinator, unless its component handles the API itself
		if h, ok := rt.node.Handlers.Lookup(r.Body); ok {
			h(r.ref())
			return true
		}
		return rt.coordinators.Handle(route, r.ref())
	}
	return true
}

// ref returns the request as components see it.
func (e *Request) ref() wiring.Request { return wiring.Request{Caller: e.Caller, Request: &e.Request} }

// retryDeferredRequests handles the client requests that arrived during startup. Any that cannot be served
// yet are deferred again.
func (rt *router) retryDeferredRequests() {
	deferred := rt.deferredRequests
	rt.deferredRequests = nil
	for _, r := range deferred {
		rt.handleRequest(&r)
	}
}

// connClosed forgets a connection. It rejects its deferred ShareFetch requests, which would open sessions that nothing ends.
func (rt *router) connClosed(conn uint64) {
	delete(rt.listing.librdkafka, conn)
	orphaned := func(r Request) bool { return r.Caller.Conn == conn && r.Body.Key() == kmsg.ShareFetch.Int16() }
	for i := range rt.deferredRequests {
		if r := &rt.deferredRequests[i]; orphaned(*r) {
			rt.node.Reject(r.ref())
		}
	}
	rt.deferredRequests = slices.DeleteFunc(rt.deferredRequests, orphaned)
}

// metadataView returns the node's current metadata for a handler of r.
func (rt *router) metadataView(r *Request) *controller.View {
	v := &controller.View{
		Image: rt.node.Image(), Config: rt.cfg.Broker, Self: rt.node.ID, ClusterID: rt.cfg.ClusterID,
		Controller: rt.cluster.leader(), Context: r.Context(), ClientID: r.ClientID, LogLevel: rt.logLevel,
		ListsFenced: rt.listing.filter(r, rt.node.Now()),
	}
	if rt.node.Table.MetadataStale() {
		v.Suspended = rt.node.Table.Suspended
	}
	// Without an advertised address, responses name the address that the client connected to.
	if rt.cfg.Port == 0 {
		v.Host, v.Port = r.Host, r.Port
	}
	return v
}
