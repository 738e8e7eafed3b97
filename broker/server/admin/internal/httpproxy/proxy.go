// Package httpproxy serves the part of Confluent's v2 REST API that docs/applications/http-proxy.md describes.
//
// Topology comes from the node's metadata image. Everything else is a Kafka request that is made as the
// caller, so that the brokers apply its ACLs and quotas. The handlers also check ACLs first, for errors
// that name the missing permission.
package httpproxy

import (
	"cmp"
	"context"
	_ "embed"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/registry/registryhttp/schemas"
	"github.com/pawlbroker/pawl/broker/server/admin/web/access"
	"github.com/pawlbroker/pawl/broker/server/admin/web/buffers"
)

// requestTimeout exceeds maxPollTimeout, and is below the HTTP server's write timeout.
const requestTimeout = 45 * time.Second

// Node is what a proxy needs of its broker.
type Node interface {
	Metadata() (metadata.Image, []metadata.NodeID)
	Ready() <-chan struct{}
	NotReady() string
}

// Proxy is the HTTP proxy of one node. It must run inside access.Guard.Service.
type Proxy struct {
	node      Node
	registry  *schemas.Service
	isolation kclient.Isolation // the default
	consumers consumerTable
	mux       *http.ServeMux
}

// endpoint returns the body of a 200 response, or nil for a 204.
type endpoint func(r *request) (any, error)

type route struct {
	method, path string
	endpoint     endpoint
}

const (
	partitionPath = "/topics/{topic}/partitions/{partition}"
	instancePath  = "/consumers/{group}/instances/{instance}"
)

var routes = []route{
	{"GET", "/openapi.json", getOpenAPI},
	{"GET", "/brokers", listBrokers},
	{"GET", "/topics", listTopics},
	{"GET", "/topics/{topic}", getTopic},
	{"POST", "/topics/{topic}", produce},
	{"GET", "/topics/{topic}/partitions", listPartitions},
	{"GET", partitionPath, getPartition},
	{"POST", partitionPath, produce},
	{"GET", partitionPath + "/offsets", getOffsets},
	{"GET", partitionPath + "/records", readRecords},
	{"POST", "/consumers/{group}", createConsumer},
	{"DELETE", instancePath, onConsumer(deleteConsumer)},
	{"GET", instancePath + "/subscription", onConsumer(getSubscription)},
	{"POST", instancePath + "/subscription", onConsumer(subscribe)},
	{"DELETE", instancePath + "/subscription", onConsumer(unsubscribe)},
	{"GET", instancePath + "/assignments", onConsumer(getAssignment)},
	{"POST", instancePath + "/assignments", onConsumer(assign)},
	{"GET", instancePath + "/records", onConsumer(poll)},
	{"GET", instancePath + "/offsets", onConsumer(getCommitted)},
	{"POST", instancePath + "/offsets", onConsumer(commitOffsets)},
	{"POST", instancePath + "/positions", onConsumer(seek)},
	{"POST", instancePath + "/positions/beginning", onConsumer(seekTo(kclient.Earliest))},
	{"POST", instancePath + "/positions/end", onConsumer(seekTo(kclient.Latest))},
}

// New returns a proxy without consumer instances.
func New(node Node, registry *schemas.Service, config metadata.BrokerConfig) *Proxy {
	p := &Proxy{
		node: node, registry: registry,
		consumers: consumerTable{byKey: map[consumerKey]*consumer{}},
		mux:       http.NewServeMux(),
	}
	p.isolation, _ = parseIsolation(config.Text(metadata.IsolationConfig))
	methods := map[string][]string{}
	for _, r := range routes {
		p.mux.Handle(r.method+" "+r.path, p.handler(r.endpoint))
		methods[r.path] = append(methods[r.path], r.method)
	}
	// The mux's own errors are not JSON.
	for path, allowed := range methods {
		list := strings.Join(slices.Sorted(slices.Values(allowed)), ", ")
		p.mux.HandleFunc(path, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Allow", list)
			access.WriteServiceError(w, access.Errorf(http.StatusMethodNotAllowed, "this route allows %s", list))
		})
	}
	p.mux.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) {
		access.WriteServiceError(w, access.Errorf(http.StatusNotFound, "no such route: see /openapi.json"))
	})
	return p
}

// ServeHTTP implements http.Handler.
func (p *Proxy) ServeHTTP(w http.ResponseWriter, r *http.Request) { p.mux.ServeHTTP(w, r) }

// Close removes all consumer instances, and waits until they have left their groups.
func (p *Proxy) Close() { p.consumers.close() }

// responded is the result of an endpoint that has written the response itself.
type responded struct{}

func (p *Proxy) handler(e endpoint) http.HandlerFunc {
	return func(w http.ResponseWriter, req *http.Request) {
		ctx, cancel := context.WithTimeout(req.Context(), requestTimeout)
		defer cancel()
		r := &request{Proxy: p, ctx: ctx, http: req, w: w, caller: access.CallerOf(req)}
		r.hold = buffers.NewHold(ctx, r.caller.Owner())
		defer r.hold.Release()
		var body any
		err := r.checkReady()
		if err == nil {
			body, err = e(r)
		}
		switch {
		case err != nil:
			access.WriteServiceError(w, withCode(err))
		case body == nil:
			w.WriteHeader(http.StatusNoContent)
		case body != responded{}:
			access.WriteServiceJSON(w, http.StatusOK, body)
		}
	}
}

// checkReady fails until the node has its metadata. Topics would otherwise seem not to exist.
func (p *Proxy) checkReady() error {
	select {
	case <-p.node.Ready():
		return nil
	default:
		return access.Errorf(http.StatusServiceUnavailable, "%s", cmp.Or(p.node.NotReady(), "starting"))
	}
}

//go:embed openapi.json
var openAPI []byte

func getOpenAPI(r *request) (any, error) {
	r.w.Header().Set("Content-Type", "application/json")
	access.WriteHeader(r.w, http.StatusOK)
	r.w.Write(openAPI) // fails only if the client has gone
	return responded{}, nil
}
