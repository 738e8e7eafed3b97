package console

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/server/admin/internal/routing"
	"github.com/pawlbroker/pawl/broker/server/admin/web/access"
	"github.com/pawlbroker/pawl/broker/server/admin/web/buffers"
	"github.com/pawlbroker/pawl/broker/server/franz"
	"github.com/pawlbroker/pawl/broker/server/standalone"
)

const (
	// nodeTimeout is how long a node may take before the response omits its part.
	nodeTimeout = 3 * time.Second
	maxWarnings = 10

	defaultPageSize = 50
	maxPageSize     = 500
	maxPageNumber   = 1_000_000
)

// request is the state of one API call. It belongs to one goroutine.
type request struct {
	ctx       context.Context
	http      *http.Request
	cfg       *Config
	node      *standalone.Broker
	image     metadata.Image
	caller    access.Caller
	hold      *buffers.Hold            // until the response has been written
	pathValue func(name string) string // returns the value of a wildcard in the URL pattern
	query     query

	// client has the node's own permissions, so handlers must authorize the caller themselves. Each call
	// has its own client, since a blocked Kafka request delays its whole connection.
	client      *kgo.Client
	unreachable map[int32]error // the nodes to which a request of this call failed
	warnings    []string

	callerClient *kgo.Client // acts as the caller; nil unless the call is a change
}

// warn records why the response is incomplete.
func (r *request) warn(format string, args ...any) {
	warning := fmt.Sprintf(format, args...)
	if len(r.warnings) < maxWarnings && !slices.Contains(r.warnings, warning) {
		r.warnings = append(r.warnings, warning)
	}
}

// warnOf records an error, if there is one, under a formatted subject. A node that does not respond gets one warning
// for all subjects.
func (r *request) warnOf(err error, format string, args ...any) {
	failed, noResponse := errors.AsType[*kclient.RequestError](err)
	switch {
	case noResponse && errors.Is(err, context.DeadlineExceeded):
		r.warn("node %d did not respond to %s in time", failed.Node, failed.API)
	case noResponse:
		r.warn("node %d did not respond to %s: %v", failed.Node, failed.API, failed.Err)
	case err != nil:
		r.warn("%s: %v", fmt.Sprintf(format, args...), err)
	}
}

// kafka returns r.client as a request-level client. A node that fails is not tried again during the call.
func (r *request) kafka() *kclient.Client {
	return &kclient.Client{
		Runtime:     franz.NewRuntime(r.ctx),
		Transport:   franz.Transport{Context: r.ctx, Client: r.client, Timeout: nodeTimeout},
		Router:      routing.Router{Image: r.image},
		Unreachable: r.unreachable,
	}
}

// sendAll sends each node its request in parallel. A node that fails is left out of the result with a warning.
func sendAll[Response kmsg.Response, Request kmsg.Request](r *request, requests map[int32]Request) map[metadata.NodeID]Response {
	responses := map[metadata.NodeID]Response{}
	requestFor := func(node int32) kmsg.Request { return requests[node] }
	for _, result := range kclient.SendEach[Response](r.kafka(), slices.Sorted(maps.Keys(requests)), requestFor) {
		r.warnOf(result.Err, "node %d", result.Node)
		if result.Err == nil {
			responses[metadata.NodeID(result.Node)] = result.Response
		}
	}
	return responses
}

// broadcast sends a request to every unfenced broker.
func broadcast[Response kmsg.Response, Request kmsg.Request](r *request, newRequest func() Request) map[metadata.NodeID]Response {
	requests := map[int32]Request{}
	for b := range r.image.Brokers() {
		if !b.Fenced && !r.image.DedicatedController(b.Node) {
			requests[int32(b.Node)] = newRequest()
		}
	}
	return sendAll[Response](r, requests)
}

// query parses query parameters and keeps the first error.
type query struct {
	url.Values
	err error
}

func (q *query) reject(format string, args ...any) {
	if q.err == nil {
		q.err = access.Errorf(http.StatusBadRequest, format, args...)
	}
}

// intParam returns an integer parameter, or fallback if it is absent. A value outside [lowest, highest] sets
// q.err. The fallback itself may be outside that range.
func (q *query) intParam(name string, fallback, lowest, highest int64) int64 {
	if q.Get(name) == "" {
		return fallback
	}
	n, err := strconv.ParseInt(q.Get(name), 10, 64)
	if err != nil || n < lowest || n > highest {
		q.reject("%s: want an integer from %d to %d", name, lowest, highest)
		return fallback
	}
	return n
}

// choiceParam returns one of choices, by default the first.
func (q *query) choiceParam(name string, choices ...string) string {
	value := q.Get(name)
	if slices.Contains(choices, value) {
		return value
	}
	if value != "" {
		q.reject("%s: want %s", name, strings.Join(choices, " or "))
	}
	return choices[0]
}

func (q *query) boolParam(name string) bool { return q.choiceParam(name, "false", "true") == "true" }

// matchesSearch reports whether text contains the search parameter, ignoring case.
func (q *query) matchesSearch(text string) bool {
	return strings.Contains(strings.ToLower(text), strings.ToLower(q.Get("search")))
}

// page is a part of a list.
type page[T any] struct {
	Items    []T `json:"items"`
	Total    int `json:"total"`
	Page     int `json:"page"`
	PageSize int `json:"pageSize"`
}

// paginate selects the page that the query names.
func paginate[T any](q *query, all []T) page[T] {
	number := int(q.intParam("page", 1, 1, maxPageNumber))
	size := int(q.intParam("pageSize", defaultPageSize, 1, maxPageSize))
	from := min((number-1)*size, len(all))
	to := min(from+size, len(all))
	return page[T]{Items: emptyIfNil(all[from:to]), Total: len(all), Page: number, PageSize: size}
}

func mapPage[From, To any](p page[From], convert func(From) To) page[To] {
	items := make([]To, len(p.Items))
	for i, item := range p.Items {
		items[i] = convert(item)
	}
	return page[To]{Items: items, Total: p.Total, Page: p.Page, PageSize: p.PageSize}
}

// emptyIfNil makes a nil slice encode as [] rather than null.
func emptyIfNil[T any](s []T) []T {
	if s == nil {
		return []T{}
	}
	return s
}

// lookupOrNil returns nil, which encodes as null, for a missing key.
func lookupOrNil[K comparable, V any](m map[K]V, key K) *V {
	if v, ok := m[key]; ok {
		return &v
	}
	return nil
}

// addOrNil returns a + b, or nil (unknown) if either is nil.
func addOrNil(a, b *int64) *int64 {
	if a == nil || b == nil {
		return nil
	}
	return new(*a + *b)
}
