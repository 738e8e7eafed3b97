// Package apiauth applies ACLs to requests before their handlers run, with the rules and
// error codes of Kafka's KafkaApis and ControllerApis.
//
// A handler never sees a denied resource. A request is either rejected as a whole, or
// narrowed to its permitted entries, and the errors of the others are added to the
// response. Listings are filtered on their way out. Produce and Fetch are not narrowed:
// package partition reports their errors.
//
// The API table (package api) lists the main permission of each API. If that is a cluster
// permission, the API needs no code here. Any other API that is not public is denied until it
// has a rule: a function that authorizes its requests.
//
// A rule receives a *check, conventionally named c, and is written with these helpers:
//   - c.topic, c.topicID, c.cluster and c.authorize test one permission, and return an error if it is denied.
//     c.tableACL does the same for the API's main permission, c.acl. None of them rejects the request.
//   - c.require rejects the whole request if it is given an error, and otherwise returns true. c.respond
//     answers the request without its handler.
//   - narrow removes the denied entries from a list of the request, and adds their errors to the response.
//     split only divides the list, for a rule that reports the errors itself.
//   - edit registers a function that changes the response, after the handler has produced it.
package apiauth

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/internal/access/authorizer"
	"github.com/pawlbroker/pawl/broker/internal/protocol/api"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// Decision is the outcome of authorizing a request.
type Decision struct {
	// Request is what the handler receives: the original, a narrowed copy, or nil.
	Request kmsg.Request
	// Response is the reply if Request is nil. It is nil for an API without error codes.
	Response kmsg.Response
	// Edits must be applied to the response, in order.
	Edits []func(kmsg.Response)
	// Denial is the first missing permission, or zero. Filtering a listing is no denial.
	Denial Permission
}

// Permission is an operation on a resource.
type Permission struct {
	Operation kmsg.ACLOperation
	Resource  kmsg.ACLResourceType
	Name      string // may share the request's bytes
}

// Checker authorizes the requests of one node. It is not safe for concurrent use.
type Checker struct{ c check }

// NewChecker returns a checker for a node's configuration.
func NewChecker(cfg metadata.BrokerConfig) *Checker {
	return &Checker{check{autoCreate: cfg.AutoCreateTopics()}}
}

// Check authorizes a request of the API a for a client that has the permissions in access. It leaves r.Body
// unchanged, and sets the errors of denied batches in r.Produce.
func (k *Checker) Check(a *api.API, r *wire.Request, access *authorizer.Access, image metadata.Image) Decision {
	c := &k.c
	c.Request, c.acl, c.access, c.image, c.batches, c.listener = r.Body, a.ACL, access, image, r.Produce, r.Listener
	switch rule, ok := rules.Lookup(r.Body); {
	case ok:
		rule(c)
	case a.ACL.Public: // no permission is needed
	case a.ACL.Resource == authorizer.Cluster:
		c.require(c.tableACL(authorizer.ClusterName))
	default:
		c.require(wire.ErrClusterAuthorization)
	}
	d := c.Decision
	c.Decision, c.batches = Decision{}, nil
	return d
}

var rules api.Registry[func(*check)]

// rule registers the function that authorizes the requests of type R. The response edits that f adds must
// not refer to the check, because the Checker may reuse it for another request before they run.
func rule[R kmsg.Request](f func(*check, R)) {
	//pawl:allow global only init functions register rules
	rules.Register(api.KeyOf[R](), func(c *check) { f(c, c.Request.(R)) })
}

// single registers an API that needs only the permission in the API table, on the one resource that name
// extracts from the request.
func single[R kmsg.Request](name func(R) string) {
	rule(func(c *check, req R) { c.require(c.tableACL(name(req))) })
}

const (
	read          = kmsg.ACLOperationRead
	write         = kmsg.ACLOperationWrite
	create        = kmsg.ACLOperationCreate
	describe      = kmsg.ACLOperationDescribe
	clusterAction = kmsg.ACLOperationClusterAction
)

// check is the authorization of one request in progress.
type check struct {
	Decision
	autoCreate bool    // auto.create.topics.enable
	acl        api.ACL // the permission that the API table lists for this API
	access     *authorizer.Access
	image      metadata.Image
	batches    []wire.ProduceEntry // of a Produce request, one per partition
	listener   string              // on which the request arrived
}

// authorize returns the resource type's authorization error unless the operation is allowed. It records the
// first denied permission in c.Denial, but does not reject the request; require does that.
func (c *check) authorize(op kmsg.ACLOperation, resource kmsg.ACLResourceType, name string) error {
	if c.access.Allows(op, resource, name) {
		return nil
	}
	if c.Denial == (Permission{}) {
		c.Denial = Permission{op, resource, name}
	}
	switch resource {
	case authorizer.Topic:
		return wire.ErrTopicAuthorization
	case authorizer.Group:
		return wire.ErrGroupAuthorization
	case authorizer.TransactionalID:
		return wire.ErrTransactionalIDAuthorization
	}
	return wire.ErrClusterAuthorization
}

// tableACL checks the permission that the API table lists for the request's API (c.acl), on the named
// resource.
func (c *check) tableACL(name string) error {
	return c.authorize(c.acl.Operation, c.acl.Resource, name)
}

func (c *check) cluster(op kmsg.ACLOperation) error {
	return c.authorize(op, authorizer.Cluster, authorizer.ClusterName)
}

func (c *check) topic(op kmsg.ACLOperation, name string) error {
	return c.authorize(op, authorizer.Topic, name)
}

// topicID authorizes an operation on the topic with an id. It rejects an unknown id, since the handler
// may run on newer metadata in which the topic exists.
func (c *check) topicID(op kmsg.ACLOperation, id metadata.TopicID) error {
	t, ok := c.image.TopicByID(id)
	if !ok {
		return metadata.ErrUnknownTopicID
	}
	return c.topic(op, t.Name)
}

// require reports whether err is nil. If it is not, it rejects the whole request with err.
func (c *check) require(err error) bool {
	if err != nil {
		c.respond(wire.ErrorResponse(c.Request, err))
	}
	return err == nil
}

// respond answers the request with resp, so that its handler does not run.
func (c *check) respond(resp kmsg.Response) { c.Request, c.Response = nil, resp }

// edit registers a function that changes the response before it is sent.
func edit[R kmsg.Response](c *check, f func(R, *authorizer.Access)) {
	access := c.access
	c.Edits = append(c.Edits, func(resp kmsg.Response) { f(resp.(R), access) })
}
