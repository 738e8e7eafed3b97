// Package apiauth applies ACLs to requests before their handlers run, with the rules and
// error codes of Kafka's KafkaApis and ControllerApis.
//
// A handler never sees a denied resource. A request is either rejected as a whole, or
// reduced to its permitted entries, and the errors of the others are added to the
// response. Listings are filtered on their way out. Produce and Fetch keep their denied
// entries: package partition reports their errors.
//
// The API table (package api) lists the main permission of each API. If that is a cluster
// permission, the API needs no code here. Any other API that is not public is denied until it
// has a rule: a function that authorizes its requests.
//
// A rule receives a *requestCheck, conventionally named c, and is written with these helpers:
//   - The c.authorize methods test one permission, and return an error if it is denied. c.authorizeAPI tests
//     the API's main permission, c.apiACL. None of them rejects the request.
//   - c.requireAllowed rejects the whole request if it is given an error, and otherwise returns true.
//     c.respond answers the request without its handler.
//   - removeDenied removes the denied entries from a list of the request, and adds their errors to the
//     response. partitionByError only divides the list, for a rule that reports the errors itself.
//   - editResponse registers a function that changes the response, after the handler has produced it.
package apiauth

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/access/authorizer"
	"github.com/pawlbroker/pawl/broker/link/linkwire"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/broker/wire/api"
)

// Decision is the outcome of authorizing a request.
type Decision struct {
	// Request is what the handler receives: the original, a copy without the denied entries, or nil.
	Request kmsg.Request
	// Response is the reply if Request is nil. It is nil for an API without error codes.
	Response kmsg.Response
	// ResponseEdits must be applied to the response, in order.
	ResponseEdits []func(kmsg.Response)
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
type Checker struct{ current requestCheck }

// NewChecker returns a checker for a node's configuration.
func NewChecker(cfg metadata.BrokerConfig) *Checker {
	return &Checker{requestCheck{autoCreateTopics: cfg.AutoCreateTopics()}}
}

// Check authorizes a request of the API a for a client that has the permissions in access. It leaves r.Body
// unchanged, and sets the errors of denied batches in r.Produce.
func (k *Checker) Check(a *api.API, r *wire.Request, access *authorizer.Access, image metadata.Image) Decision {
	c := &k.current
	c.Request = r.Body
	c.apiACL = a.ACL
	c.access = access
	c.image = image
	c.batches = r.Produce
	c.listener = r.Listener
	c.principal = r.Principal

	apply, hasRule := rules.Lookup(r.Body)
	_, fromLink := linkwire.FenceOf(r.Body)
	switch {
	case fromLink && a.Key != kmsg.Produce && !c.requireAllowed(c.authorizeCluster(kmsg.ACLOperationAlter)): // produce fails the batches instead
	case hasRule:
		apply(c)
	case a.ACL.Public: // no permission is needed
	case a.ACL.Resource == authorizer.Cluster:
		c.requireAllowed(c.authorizeAPI(authorizer.ClusterName))
	default:
		c.requireAllowed(wire.ErrClusterAuthorization)
	}

	decision := c.Decision
	c.Decision = Decision{}
	c.batches = nil
	return decision
}

var rules api.Registry[func(*requestCheck)]

// registerRule registers the function that authorizes the requests of type R. The response edits that f adds must
// not refer to the requestCheck, because the Checker may reuse it for another request before they run.
func registerRule[R kmsg.Request](f func(*requestCheck, R)) {
	//pawl:allow global only init functions register rules
	rules.Register(api.KeyOf[R](), func(c *requestCheck) { f(c, c.Request.(R)) })
}

// registerResourceRule registers an API that needs only the permission in the API table, on the one resource that name
// extracts from the request.
func registerResourceRule[R kmsg.Request](name func(R) string) {
	registerRule(func(c *requestCheck, req R) { c.requireAllowed(c.authorizeAPI(name(req))) })
}

const (
	read          = kmsg.ACLOperationRead
	write         = kmsg.ACLOperationWrite
	create        = kmsg.ACLOperationCreate
	describe      = kmsg.ACLOperationDescribe
	clusterAction = kmsg.ACLOperationClusterAction
)

// requestCheck is the authorization of one request in progress.
type requestCheck struct {
	Decision
	autoCreateTopics bool    // auto.create.topics.enable
	apiACL           api.ACL // the permission that the API table lists for this API
	access           *authorizer.Access
	image            metadata.Image
	batches          []wire.ProduceEntry // of a Produce request, one per partition
	listener         string              // on which the request arrived
	principal        wire.Principal
}

// authorize returns the resource type's authorization error unless the operation is allowed. It records the
// first denied permission in c.Denial, but does not reject the request; requireAllowed does that.
func (c *requestCheck) authorize(op kmsg.ACLOperation, resource kmsg.ACLResourceType, name string) error {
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

// authorizeAPI checks the permission that the API table lists for the request's API, on the named resource.
func (c *requestCheck) authorizeAPI(name string) error {
	return c.authorize(c.apiACL.Operation, c.apiACL.Resource, name)
}

func (c *requestCheck) authorizeCluster(op kmsg.ACLOperation) error {
	return c.authorize(op, authorizer.Cluster, authorizer.ClusterName)
}

func (c *requestCheck) authorizeTopic(op kmsg.ACLOperation, name string) error {
	return c.authorize(op, authorizer.Topic, name)
}

// authorizeTopicID authorizes an operation on the topic with an id. It rejects an unknown id, since the handler
// may run on newer metadata in which the topic exists.
func (c *requestCheck) authorizeTopicID(op kmsg.ACLOperation, id metadata.TopicID) error {
	t, ok := c.image.LiveTopicByID(id)
	if !ok {
		return metadata.ErrUnknownTopicID
	}
	return c.authorizeTopic(op, t.Name)
}

// requireAllowed reports whether err is nil. If it is not, it rejects the whole request with err.
func (c *requestCheck) requireAllowed(err error) bool {
	if err != nil {
		c.respond(wire.ErrorResponse(c.Request, err))
	}
	return err == nil
}

// respond answers the request with resp, so that its handler does not run.
func (c *requestCheck) respond(resp kmsg.Response) {
	c.Request = nil
	c.Response = resp
}

// editResponse registers a function that changes the response before it is sent.
func editResponse[R kmsg.Response](c *requestCheck, f func(R, *authorizer.Access)) {
	access := c.access
	c.ResponseEdits = append(c.ResponseEdits, func(resp kmsg.Response) { f(resp.(R), access) })
}
