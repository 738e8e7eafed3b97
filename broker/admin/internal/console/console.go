// Package console serves the read-only web console and its JSON API, which
// docs/console.md specifies.
//
// Topology comes from the node's metadata image and health from its monitor, so both
// are available without a quorum. Offsets, groups, transactions and records come from
// Kafka requests to the brokers that have them.
package console

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/url"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/broker/admin/internal/access"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/standalone"
)

const (
	callTimeout = 15 * time.Second
	// These bound the memory and the connections of concurrent calls.
	maxCalls       = 8
	maxRecordCalls = 2
)

// endpoint returns the data of a response. It need not check its query parameters: r.query keeps the first
// invalid one as an error, which replaces the endpoint's result.
type endpoint func(r *request) (any, error)

var endpoints = map[string]endpoint{
	"session":                   getSession,
	"cluster":                   getCluster,
	"nodes":                     requireOnCluster(opDescribe, listNodes),
	"nodes/{node}/configs":      requireOnCluster(opDescribeConfigs, getNodeConfigs),
	"topics":                    listTopics,
	"topics/{topic}":            getTopic,
	"topics/{topic}/partitions": listPartitions,
	"topics/{topic}/configs":    getTopicConfigs,
	"groups":                    listGroups,
	"group":                     getGroup,
	"transactions":              listTransactions,
	"reassignments":             requireOnCluster(opDescribe, listReassignments),
	"health":                    requireOnCluster(opDescribe, getHealth),
	"series":                    requireOnCluster(opDescribe, listSeries),
	"events":                    requireOnCluster(opDescribe, listEvents),
	"forecasts":                 requireOnCluster(opDescribe, listForecasts),
}

// recordEndpoints read record batches, which takes more memory, so they have a lower concurrency limit.
var recordEndpoints = map[string]endpoint{
	"topics/{topic}/records":                      listRecords,
	"topics/{topic}/records/{partition}/{offset}": getRecord,
}

// Register adds the console and its API to mux.
func Register(mux *http.ServeMux, node *standalone.Broker, guard *access.Guard) {
	mux.HandleFunc("GET /{$}", serveAsset)
	mux.HandleFunc("GET /assets/{file...}", serveAsset)
	sameOrigin := http.NewCrossOriginProtection()
	mux.Handle("POST /api/v1/session", sameOrigin.Handler(http.HandlerFunc(guard.Login)))
	mux.Handle("DELETE /api/v1/session", sameOrigin.Handler(http.HandlerFunc(guard.Logout)))
	mux.HandleFunc("GET /api/", func(w http.ResponseWriter, _ *http.Request) {
		access.WriteError(w, access.Errorf(http.StatusNotFound, "no such endpoint: see docs/console.md"))
	})
	register := func(table map[string]endpoint, concurrency int) {
		slots := make(chan struct{}, concurrency)
		for path, e := range table {
			mux.Handle("GET /api/v1/"+path, handler{node, guard, slots, e})
		}
	}
	register(endpoints, maxCalls)
	register(recordEndpoints, maxRecordCalls)
}

// handler serves one endpoint.
type handler struct {
	node     *standalone.Broker
	guard    *access.Guard
	slots    chan struct{} // a semaphore, shared by the endpoints of one table
	endpoint endpoint
}

// envelope is the body of a successful response. Warnings say why Data is incomplete.
type envelope struct {
	Data     any      `json:"data"`
	Warnings []string `json:"warnings"`
}

func (h handler) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	ctx, cancel := context.WithTimeout(req.Context(), callTimeout)
	defer cancel()
	if err := h.serve(w, req.WithContext(ctx)); err != nil {
		access.WriteError(w, err)
	}
}

// serve authenticates the caller, waits for a slot and runs the endpoint. If it returns an error, it has
// written no response.
func (h handler) serve(w http.ResponseWriter, req *http.Request) (err error) {
	if err := h.guard.CheckHost(req); err != nil {
		return err
	}
	r := &request{ctx: req.Context(), node: h.node, pathValue: req.PathValue, failedNodes: map[metadata.NodeID]bool{}}
	if r.caller, err = h.guard.Identify(req); err != nil {
		return err
	}
	if r.query.Values, err = url.ParseQuery(req.URL.RawQuery); err != nil {
		return access.Errorf(http.StatusBadRequest, "invalid query: %v", err)
	}

	select {
	case h.slots <- struct{}{}:
		defer func() { <-h.slots }()
	case <-r.ctx.Done():
		return errors.New("too many concurrent calls: try again")
	}

	r.image, _ = h.node.Metadata()
	// The client connects only if the endpoint sends a request.
	options := append(h.node.ClientOptions(), kgo.ClientID("pawl-console"), kgo.DisableClientMetrics(), kgo.BrokerMaxReadBytes(maxResponseBytes))
	if r.client, err = kgo.NewClient(options...); err != nil {
		return err
	}
	defer r.client.Close()
	data, err := h.endpoint(r)
	if err := cmp.Or(r.query.err, err); err != nil {
		return err
	}
	access.WriteJSON(w, http.StatusOK, envelope{Data: data, Warnings: emptyIfNil(r.warnings)})
	return nil
}

type sessionInfo struct {
	Principal       string            `json:"principal"`
	Authentication  access.AuthMethod `json:"authentication"`
	DescribeCluster bool              `json:"describeCluster"`
	Node            metadata.NodeID   `json:"node"`
}

func getSession(r *request) (any, error) {
	return sessionInfo{
		Principal:       r.caller.Principal,
		Authentication:  r.caller.Method,
		DescribeCluster: r.caller.RequireCluster(opDescribe) == nil,
		Node:            r.node.Identity().Node,
	}, nil
}
