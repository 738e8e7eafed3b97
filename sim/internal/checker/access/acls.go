// Package access checks authorization and quotas in a simulated cluster. It sees the
// requests of tenants and their responses at each node, and evaluates the node's ACLs and
// quotas with its own code. A tenant is a simulated client that authenticates and is subject
// to ACLs and quotas (package tenant).
//
// A tenant puts a unique label in everything that it writes. The checker finds these
// labels in logs and metadata, and so learns which requests took effect.
package access

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

const (
	opRead     = kmsg.ACLOperationRead
	opDescribe = kmsg.ACLOperationDescribe
)

// policy is what one client may do.
type policy struct {
	acls         metadata.ACLSet
	client       wire.RequestContext
	allowIfNoACL bool
}

func (p policy) allowsTopic(op kmsg.ACLOperation, name string) bool {
	return p.allows(op, kmsg.ACLResourceTypeTopic, name)
}

func (p policy) allowsCluster(op kmsg.ACLOperation) bool {
	return p.allows(op, kmsg.ACLResourceTypeCluster, "kafka-cluster")
}

// allows reports whether the client may perform op on a resource, by Kafka's rules: a matching
// deny wins, an allow of Read, Write, Delete or Alter implies Describe, and a resource without
// any ACL is open only if allowIfNoACL is set.
func (p policy) allows(op kmsg.ACLOperation, resource kmsg.ACLResourceType, name string) bool {
	impliesDescribe := []kmsg.ACLOperation{opRead, kmsg.ACLOperationWrite, kmsg.ACLOperationDelete, kmsg.ACLOperationAlter}
	allowed, hasACL := false, false
	for acl := range p.acls.All() {
		nameMatches := acl.Name == name || acl.Name == "*"
		if acl.Pattern == kmsg.ACLResourcePatternTypePrefixed {
			nameMatches = strings.HasPrefix(name, acl.Name)
		}
		if acl.Resource != resource || !nameMatches {
			continue
		}
		hasACL = true
		principalMatches := acl.Principal == "User:*" || acl.Principal == string(p.client.Principal)
		hostMatches := acl.Host == "*" || acl.Host == p.client.ClientHost
		if !principalMatches || !hostMatches {
			continue
		}
		operationMatches := acl.Operation == op || acl.Operation == kmsg.ACLOperationAll
		if acl.Permission == kmsg.ACLPermissionTypeAllow {
			implied := op == opDescribe && slices.Contains(impliesDescribe, acl.Operation)
			allowed = allowed || operationMatches || implied
		} else if operationMatches {
			return false
		}
	}
	return allowed || !hasACL && p.allowIfNoACL
}
