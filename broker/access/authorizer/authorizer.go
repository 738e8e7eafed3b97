// Package authorizer evaluates ACLs as Kafka's StandardAuthorizer does (KIP-801).
//
// A super user may do everything. For any other principal a matching DENY wins over
// every ALLOW. Without a matching ALLOW the operation is denied, unless the resource has
// no ACLs at all and allow.everyone.if.no.acl.found is set.
package authorizer

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// The resource types, apart from those of delegation tokens.
const (
	Topic           = kmsg.ACLResourceTypeTopic
	Group           = kmsg.ACLResourceTypeGroup
	Cluster         = kmsg.ACLResourceTypeCluster
	TransactionalID = kmsg.ACLResourceTypeTransactionalId
)

// ClusterName is the name of the only Cluster resource.
const ClusterName = "kafka-cluster"

const (
	wildcard          = "*"
	wildcardPrincipal = "User:*"
)

// Authorizer is a node's authorization settings. It is immutable.
type Authorizer struct {
	enabled      bool
	allowIfNoACL bool
	superUsers   []string
}

// New reads authorizer.class.name, allow.everyone.if.no.acl.found and super.users.
func New(cfg metadata.BrokerConfig) Authorizer {
	a := Authorizer{enabled: cfg.Text("authorizer.class.name") != "", allowIfNoACL: cfg.Bool("allow.everyone.if.no.acl.found")}
	for user := range strings.SplitSeq(cfg.Text("super.users"), ";") {
		a.superUsers = append(a.superUsers, strings.TrimSpace(user))
	}
	return a
}

// Enabled reports whether ACLs are enforced.
func (a Authorizer) Enabled() bool { return a.enabled }

// IsSuperUser reports whether a principal is in super.users or is a node of the cluster.
func (a Authorizer) IsSuperUser(p wire.Principal) bool {
	return p == wire.NodePrincipal || slices.Contains(a.superUsers, p.String())
}

// AccessFor returns what a client may do, or nil if it is unrestricted. The ACLs must be those of a node that has
// caught up with the metadata log.
func (a Authorizer) AccessFor(acls metadata.ACLSet, client wire.RequestContext) *Access {
	if !a.enabled || a.IsSuperUser(client.Principal) {
		return nil
	}
	return &Access{acls: acls, allowIfNoACL: a.allowIfNoACL, principal: client.Principal.String(), host: parseHost(client.ClientHost)}
}

// Access is the permissions of one client under one set of ACLs. A nil *Access is
// unrestricted: there is no authorizer, or the client is a super user.
type Access struct {
	acls         metadata.ACLSet
	allowIfNoACL bool
	principal    string
	host         host
	cached       *decisionCache // set if the Access belongs to a Cache
}

// Allows reports whether the client may perform an operation on a resource.
func (a *Access) Allows(op kmsg.ACLOperation, resource kmsg.ACLResourceType, name string) bool {
	return a.allowedOperations(resource, name).has(op)
}

// AllowsCluster is Allows for the cluster.
func (a *Access) AllowsCluster(op kmsg.ACLOperation) bool { return a.Allows(op, Cluster, ClusterName) }

// AuthorizedOperations returns the bit field that responses report for a resource (KIP-430).
func (a *Access) AuthorizedOperations(resource kmsg.ACLResourceType, name string) int32 {
	return int32(a.allowedOperations(resource, name) & supportedOperations(resource))
}

// allowedOperations returns the set of operations that the client may perform on a resource, from the cache if
// there is one.
func (a *Access) allowedOperations(resource kmsg.ACLResourceType, name string) operationSet {
	switch {
	case a == nil:
		return allOperations
	case a.cached != nil && resource <= TransactionalID: // the resources of delegation tokens are rarely used, and not cached
		return a.cached.allowedOperations(a, resource, name)
	}
	return a.evaluate(resource, name)
}

// evaluate computes the client's allowed operations from the ACLs on the literal, wildcard and prefixed
// patterns that match the resource. An allowed operation may imply others, as READ implies DESCRIBE.
func (a *Access) evaluate(resource kmsg.ACLResourceType, name string) operationSet {
	patterns := a.acls.Patterns(resource, name)
	if len(patterns) == 0 && a.allowIfNoACL {
		return allOperations
	}
	allowed, denied := a.allowedAndDenied(patterns)
	return allowed.withImplied() &^ denied
}

// allowedAndDenied returns the operations that are allowed and denied to the client by the ACLs on these
// patterns.
func (a *Access) allowedAndDenied(patterns []metadata.ResourcePattern) (allowed, denied operationSet) {
	for _, pattern := range patterns {
		for _, principal := range [...]string{a.principal, wildcardPrincipal} {
			for acl := range a.acls.Of(pattern, principal) {
				if !a.host.matches(acl.Host) {
					continue
				}
				if acl.Permission == kmsg.ACLPermissionTypeAllow {
					allowed |= setOf(acl.Operation)
				} else {
					denied |= setOf(acl.Operation)
				}
			}
		}
	}
	return allowed, denied
}

// CanWriteAnyTopic reports whether the client may write to some topic, existing or not. That
// suffices for an idempotent producer (KIP-679).
func (a *Access) CanWriteAnyTopic() bool {
	if a == nil || a.cached == nil {
		return a.hasWritableTopic()
	}
	if a.cached.canWriteAnyTopic == nil {
		a.cached.canWriteAnyTopic = new(a.hasWritableTopic())
	}
	return *a.cached.canWriteAnyTopic
}

// hasWritableTopic is CanWriteAnyTopic without the cache. It takes a sample name from each of the client's
// topic ACLs that covers WRITE, and evaluates that name in full, since a DENY may override the ACL.
func (a *Access) hasWritableTopic() bool {
	const write = kmsg.ACLOperationWrite
	if a.Allows(write, Topic, "") { // only the wildcard matches the empty name
		return true
	}
	for acl := range a.acls.All() {
		appliesToClient := acl.Principal == a.principal || acl.Principal == wildcardPrincipal
		if acl.Resource != Topic || !appliesToClient {
			continue
		}
		name := acl.Name
		if acl.Pattern == kmsg.ACLResourcePatternTypePrefixed {
			// Test a name that has the prefix, but that no DENY on a literal name or a longer prefix
			// matches.
			name += "\x00"
		}
		if setOf(acl.Operation).has(write) && a.Allows(write, Topic, name) {
			return true
		}
	}
	return false
}
