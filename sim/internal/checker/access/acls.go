// Package access checks authorization and quotas in a simulated cluster. It sees the
// requests of tenants and their responses at each node, and evaluates the node's ACLs and
// quotas with its own code. A tenant is a simulated client that authenticates and is subject
// to ACLs and quotas (package tenant).
//
// A tenant puts a unique label in everything that it writes. The checker finds these
// labels in logs and metadata, and so learns which requests took effect.
package access

import (
	"iter"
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

func (p policy) allows(op kmsg.ACLOperation, resource kmsg.ACLResourceType, name string) bool {
	return Allows(p.acls.All(), p.allowIfNoACL, p.client, op, resource, name)
}

// Covers reports whether a pattern applies to a name.
func Covers(p metadata.ResourcePattern, name string) bool {
	if p.Pattern == kmsg.ACLResourcePatternTypePrefixed {
		return strings.HasPrefix(name, p.Name)
	}
	return p.Name == name || p.Name == "*"
}

// Allows reports whether a client may perform op on a resource, by Kafka's rules: a matching deny wins, an allow may imply
// Describe or DescribeConfigs, and a resource without any ACL is open only if allowIfNoACL is set.
func Allows(acls iter.Seq[*metadata.ACL], allowIfNoACL bool, client wire.RequestContext,
	op kmsg.ACLOperation, resource kmsg.ACLResourceType, name string) bool {
	impliesDescribe := []kmsg.ACLOperation{opRead, kmsg.ACLOperationWrite, kmsg.ACLOperationDelete, kmsg.ACLOperationAlter}
	allowed, hasACL := false, false
	for acl := range acls {
		if acl.Resource != resource || !Covers(acl.ResourcePattern, name) {
			continue
		}
		hasACL = true
		principalMatches := acl.Principal == "User:*" || acl.Principal == string(client.Principal)
		hostMatches := acl.Host == "*" || acl.Host == client.ClientHost
		if !principalMatches || !hostMatches {
			continue
		}
		operationMatches := acl.Operation == op || acl.Operation == kmsg.ACLOperationAll
		if acl.Permission == kmsg.ACLPermissionTypeAllow {
			implied := op == opDescribe && slices.Contains(impliesDescribe, acl.Operation) ||
				op == kmsg.ACLOperationDescribeConfigs && acl.Operation == kmsg.ACLOperationAlterConfigs
			allowed = allowed || operationMatches || implied
		} else if operationMatches {
			return false
		}
	}
	return allowed || !hasACL && allowIfNoACL
}
