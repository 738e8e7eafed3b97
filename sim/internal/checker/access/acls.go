// Package access checks authorization and quotas in a simulated cluster. It sees the
// requests of tenants and their responses at each node, and evaluates the node's ACLs and
// quotas with its own code. A tenant is a simulated client that authenticates and is subject
// to ACLs and quotas (package tenant).
//
// A tenant puts a unique label, called an effect, in everything that it writes. The checker finds these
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
	read     = kmsg.ACLOperationRead
	describe = kmsg.ACLOperationDescribe
)

// policy is what one client may do.
type policy struct {
	acls         metadata.ACLSet
	client       wire.RequestContext
	allowIfNoACL bool
}

func (p policy) topic(op kmsg.ACLOperation, name string) bool {
	return p.allows(op, kmsg.ACLResourceTypeTopic, name)
}

func (p policy) cluster(op kmsg.ACLOperation) bool {
	return p.allows(op, kmsg.ACLResourceTypeCluster, "kafka-cluster")
}

// allows reports whether the client may perform op on a resource, by Kafka's rules: a matching
// deny wins, an allow of Read, Write, Delete or Alter implies Describe, and a resource without
// any ACL is open only if allowIfNoACL is set.
func (p policy) allows(op kmsg.ACLOperation, resource kmsg.ACLResourceType, name string) bool {
	impliesDescribe := []kmsg.ACLOperation{read, kmsg.ACLOperationWrite, kmsg.ACLOperationDelete, kmsg.ACLOperationAlter}
	allowed, protected := false, false
	for a := range p.acls.All() {
		covers := a.Name == name || a.Name == "*"
		if a.Pattern == kmsg.ACLResourcePatternTypePrefixed {
			covers = strings.HasPrefix(name, a.Name)
		}
		if a.Resource != resource || !covers {
			continue
		}
		protected = true
		// Skip an ACL for another principal or another host.
		if a.Principal != "User:*" && a.Principal != string(p.client.Principal) || a.Host != "*" && a.Host != p.client.ClientHost {
			continue
		}
		named := a.Operation == op || a.Operation == kmsg.ACLOperationAll
		if a.Permission == kmsg.ACLPermissionTypeAllow {
			allowed = allowed || named || op == describe && slices.Contains(impliesDescribe, a.Operation)
		} else if named {
			return false
		}
	}
	return allowed || !protected && p.allowIfNoACL
}
