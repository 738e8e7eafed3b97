// Package api describes every API that pawl serves: its versions, its route, its
// error response and the ACL that it requires.
//
// To add an API, add a row to the table in table.go, and a file to the package that
// the row's Route names. That file registers its handler in an init function.
package api

import (
	"iter"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// API is one row of the table.
type API struct {
	Key kmsg.Key
	// Client is the versions served to clients, or nil if only nodes use the API.
	Client *Versions
	// Peer is how nodes send the API to each other, or nil if they do not.
	Peer *Peer

	Route Route
	// RouteBy, if set, chooses the route from the request's content instead.
	RouteBy func(kmsg.Request) Route
	// AnyPhase is set if the API is also served while the node starts and stops.
	AnyPhase bool

	// Errors builds the response to a request that fails as a whole. It is nil for
	// those of pawl's private APIs that have no error codes.
	Errors ErrorFunc
	ACL    ACL
}

// Versions is an inclusive range of versions.
type Versions struct {
	Advertised int16 // the lowest version in ApiVersions; at most Min
	Min, Max   int16
}

// Peer describes an API on the connections between nodes. Versions are not
// negotiated there: the sender must check the feature level before it uses an API
// that an older release lacks.
type Peer struct {
	Version int16
	Link    Link
	OneWay  bool // there is no response
	// Sender, if set, returns the node id in a request, which must match the
	// connection's.
	Sender func(kmsg.Request) int32
}

// Link is one of the connections between two nodes. Each class of traffic has its own, to avoid
// head-of-line blocking. wire.Link describes them.
type Link uint8

// The links.
const (
	ControlLink Link = iota
	FetchLink
	ForwardLink
	TransactionLink
	MarkerLink
	ShareStateLink
	DeadLetterLink
	SchemaLink
	// HealthLink is separate because a report can take many packets, and a heartbeat must not wait for them.
	HealthLink
)

// Route names the component that handles a request.
type Route uint8

const (
	// NoRoute is the route of an API that is not in the table.
	NoRoute Route = iota
	// Connection requests are handled before they reach the node.
	Connection
	// Node handlers are in package broker, or in the component of a feature (see package wiring).
	Node
	// Image handlers are methods of controller.View. They read this node's metadata image.
	Image
	// Partition handlers are in package partition.
	Partition
	// Controller requests are forwarded to the active controller. Their handlers are in
	// package controller, or in the controller runtime (package quorumcontroller) if they need the quorum.
	Controller
	// GroupCoordinator requests go to the coordinator of the groups that they name.
	GroupCoordinator
	// TransactionCoordinator handlers are in package transaction.
	TransactionCoordinator
	// ShareCoordinator handlers are in package sharestate.
	ShareCoordinator
	// SchemaCoordinator requests are forwarded to the node that runs package schemastore.
	SchemaCoordinator
)

// ACL is the main permission that Kafka requires for an API. Package apiauth
// enforces it, together with any further ones.
type ACL struct {
	Operation kmsg.ACLOperation
	// Resource is ACLResourceTypeAny if the request names the resource type.
	Resource kmsg.ACLResourceType
	// Public is set instead if no permission is required.
	Public bool
}

// byKey has the rows of the table at the positions that position gives their keys, and nil elsewhere.
var byKey = func() (rows [2 * keysPerRange]*API) {
	for _, a := range table {
		rows[position(a.Key.Int16())] = a
	}
	return rows
}()

// Kafka's keys count from 0 and pawl's own from PeerHello. Each range has room for keysPerRange keys.
const keysPerRange = 128

// position numbers the keys of both ranges densely, so that a lookup needs no hashing. It returns -1 for any other key.
func position(key int16) int {
	switch own := int(key) - int(PeerHello); {
	case key >= 0 && key < keysPerRange:
		return int(key)
	case own >= 0 && own < keysPerRange:
		return keysPerRange + own
	}
	return -1
}

// All returns the rows in key order. They must not be modified.
func All() iter.Seq[*API] { return slices.Values(table) }

// Lookup returns the row of a key. The row of an unknown key is empty.
func Lookup(key int16) *API {
	if i := position(key); i >= 0 && byKey[i] != nil {
		return byKey[i]
	}
	return &API{Key: kmsg.Key(key)}
}

// RouteOf returns the route of a request.
func RouteOf(req kmsg.Request) Route { return Lookup(req.Key()).RouteOf(req) }

// RouteOf returns the route of a request of this API.
func (a *API) RouteOf(req kmsg.Request) Route {
	if a.RouteBy != nil {
		return a.RouteBy(req)
	}
	return a.Route
}
