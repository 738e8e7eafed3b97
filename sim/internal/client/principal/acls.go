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
	// deniedPrefix starts the name of each principal that a Prober uses. The Prober does not log in: it sends that
	// name as its client id, and AssignDenied makes it the request's principal.
	deniedPrefix = "User:without-"
	// proberHost is the client host of a Prober's requests. ACLs allow this host every topic, group and
	// transactional id, so one deny ACL is enough to take a single permission from each of its principals.
	proberHost = "prober"
)

// A namePrefix selects the resources of one type whose names start with it.
type namePrefix struct {
	resource kmsg.ACLResourceType
	prefix   string
}

// deniedNames lists name prefixes that the workloads use. Each has a principal that is denied the resources with
// that prefix, and allowed all other topics, groups and transactional ids. A request under it exposes a broker
// that authorizes the wrong name.
var deniedNames = []namePrefix{
	{topic, "log"},
	{topic, "keyed-"},
	{topic, "txn-"},
	{group, "members"},
	{group, "processors"},
	{txnID, "txn-"},
	{txnID, "writer-"},
}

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

// ACLs returns the ACLs of all principals, with those that deny first:
//   - The principal of each role is allowed exactly the role's permissions.
//   - For each required permission and each of deniedNames, one principal of the Prober is denied it.
//   - proberHost is allowed everything else on topics, groups and transactional ids.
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
			// A principal that lacks one cluster permission gets all the others. The Prober's remaining principals
			// get none, because a cluster permission such as Create can replace the one on a topic that they are
			// meant to lack.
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

// IsProber reports whether a client id is that of a Prober's request.
func IsProber(clientID string) bool { return strings.HasPrefix(clientID, deniedPrefix) }

// AssignDenied gives a Prober's request its principal, and reports false for the requests of other clients.
func AssignDenied(req *wire.Request) bool {
	if !IsProber(req.ClientID) {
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
