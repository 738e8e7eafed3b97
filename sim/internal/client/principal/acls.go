package principal

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

const (
	// deniedPrefix starts the principals of a Prober, which sends them as its client id.
	deniedPrefix = "User:without-"
	// proberHost is the address of a Prober. It may use every topic, group and transactional id, so that one
	// ACL is enough to take a single permission from each of its principals.
	proberHost = "prober"
)

// A namePrefix selects the resources of one type whose names start with it.
type namePrefix struct {
	resource kmsg.ACLResourceType
	prefix   string
}

// deniedNames each have a principal that may do everything except use them. Probes with those find a check that
// uses the wrong name.
var deniedNames = []namePrefix{{topic, "log"}, {topic, "keyed-"}, {topic, "txn-"}, {group, "members"}, {group, "processors"}, {txnID, "txn-"}, {txnID, "writer-"}}

func (n namePrefix) deniedPrincipal() string {
	return deniedPrefix + n.resource.String() + "-" + n.prefix
}

func (p permission) deniedPrincipal() string { return deniedPrefix + p.String() }

// principalWith returns the principal that has exactly the given permissions.
func principalWith(permissions []permission) wire.Principal {
	var names []string
	for _, p := range permissions {
		names = append(names, p.String())
	}
	return wire.Principal("User:" + strings.Join(names, "+"))
}

// acl returns the ACL for the permission on every resource of its type.
func (p permission) acl(principal string, decision kmsg.ACLPermissionType) metadata.ACL {
	pattern := metadata.ResourcePattern{Resource: p.resource, Pattern: kmsg.ACLResourcePatternTypeLiteral, Name: "*"}
	if p.resource == cluster {
		pattern.Name = "kafka-cluster"
	}
	return metadata.ACL{ResourcePattern: pattern, Principal: principal, Host: "*", Operation: p.operation, Permission: decision}
}

// ACLs returns the ACLs of all principals. Those that deny come first.
func ACLs() []metadata.ACL {
	const allow, deny, all = kmsg.ACLPermissionTypeAllow, kmsg.ACLPermissionTypeDeny, kmsg.ACLOperationAll
	var denials, grants []metadata.ACL
	add := func(list *[]metadata.ACL, acl metadata.ACL) {
		if !slices.Contains(*list, acl) {
			*list = append(*list, acl)
		}
	}
	byAPI := func(a, b requestKind) int {
		return cmp.Or(cmp.Compare(a.api, b.api), cmp.Compare(a.subject, b.subject))
	}
	for _, kind := range slices.SortedFunc(maps.Keys(roles), byAPI) { //pawl:total-order keys of a map are unique
		r := roles[kind]
		for _, p := range slices.Concat(r.required, r.optional) {
			add(&grants, p.acl(string(r.principal), allow))
		}
		for _, p := range r.required {
			add(&denials, p.acl(p.deniedPrincipal(), deny))
			// The other probes get nothing on the cluster, where some permissions replace those on topics.
			if p.resource == cluster {
				add(&grants, permission{cluster, all}.acl(p.deniedPrincipal(), allow))
			}
		}
	}
	for _, n := range deniedNames {
		acl := permission{n.resource, all}.acl(n.deniedPrincipal(), deny)
		acl.Pattern, acl.Name = kmsg.ACLResourcePatternTypePrefixed, n.prefix
		add(&denials, acl)
	}
	for _, resource := range []kmsg.ACLResourceType{topic, group, txnID} {
		acl := permission{resource, all}.acl("User:*", allow)
		acl.Host = proberHost
		add(&grants, acl)
	}
	return append(denials, grants...)
}

// AssignDenied gives a Prober's request its principal, and reports false for the requests of other clients.
func AssignDenied(req *wire.Request) bool {
	if !strings.HasPrefix(req.ClientID, deniedPrefix) {
		return false
	}
	req.Principal, req.ClientHost = wire.Principal(strings.Clone(req.ClientID)), proberHost
	return true
}

// AssignExact gives a request the principal that has exactly the permissions that it needs. A request without a
// role keeps its principal.
func AssignExact(req *wire.Request) {
	if kind, ok := kindOf(req.Body); ok {
		req.Principal = roles[kind].principal
	}
}
