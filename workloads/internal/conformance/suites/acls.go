package suites

import (
	"github.com/twmb/franz-go/pkg/kmsg"
	"slices"

	d "github.com/pawlbroker/pawl/workloads/internal/conformance/differential"
)

// This suite creates, describes and deletes valid and invalid ACLs. In the ACL enums, 0 is UNKNOWN, 1
// is ANY, and the pattern type 2 is MATCH.

func init() {
	register(d.Suite{Name: "acls", Weight: 3, Run: administerACLs, Rules: aclRules, Fields: map[string]d.Field{
		"CreateACLs.Results": {Ordered: true},
		"DeleteACLs.Results": {Ordered: true},
	}})
}

// aclRules accept that Kafka closes the connection, or returns UNKNOWN_SERVER_ERROR, for an invalid enum.
var aclRules = []d.Rule{
	{Name: "invalid-acl", Field: "CreateACLs", Kafka: d.Closed, When: hasInvalidBinding, Diverges: true},
	{Name: "invalid-acl", Field: "CreateACLs.Results.ErrorCode", Kafka: "UNKNOWN_SERVER_ERROR", When: hasInvalidBinding, Diverges: true},
	{Name: "invalid-acl", Field: "DeleteACLs", Kafka: d.Closed, Diverges: true, When: func(diff d.Difference) bool {
		return slices.ContainsFunc(diff.Request.(*kmsg.DeleteACLsRequest).Filters, func(f kmsg.DeleteACLsRequestFilter) bool {
			return f.ResourceType == 0 || f.ResourcePatternType == 0 || f.Operation == 0 || f.PermissionType == 0
		})
	}},
	{Name: "invalid-acl", Field: "DescribeACLs", Kafka: d.Closed, When: func(diff d.Difference) bool {
		f := diff.Request.(*kmsg.DescribeACLsRequest)
		return f.ResourceType == 0 || f.ResourcePatternType == 0 || f.Operation == 0 || f.PermissionType == 0
	}},
}

// hasInvalidBinding reports whether an ACL has UNKNOWN or a value that only filters may have.
func hasInvalidBinding(diff d.Difference) bool {
	return slices.ContainsFunc(diff.Request.(*kmsg.CreateACLsRequest).Creations, func(c kmsg.CreateACLsRequestCreation) bool {
		return uint8(c.ResourceType) <= 1 || uint8(c.ResourcePatternType) <= 2 || uint8(c.Operation) <= 1 || uint8(c.PermissionType) <= 1
	})
}

// aclAdmin generates ACLs and filters. Every filter names a principal of this sequence, so that it
// cannot match the ACLs of a concurrent one.
type aclAdmin struct{ *d.Sequence }

func administerACLs(s *d.Sequence) {
	a := aclAdmin{s}
	principals := []string{"User:" + s.Name("a"), "Group:" + s.Name("b"), s.Name("untyped"), ":" + s.Name("c")}
	principal := func() string { return d.Mostly(s, principals[0], principals[1:]...) }
	s.Cleanup(func() {
		req := &kmsg.DeleteACLsRequest{Version: 3}
		for _, principal := range principals {
			req.Filters = append(req.Filters, anyACL(principal))
		}
		s.SendUncompared(req)
	})
	for range 60 {
		switch s.IntN(5) {
		case 0, 1:
			req := d.New[kmsg.CreateACLsRequest](s)
			req.Creations = d.Repeat(s, d.Mostly(s, 1, 0), 3, func() kmsg.CreateACLsRequestCreation { return a.binding(principal()) })
			s.Send(req)
		case 2:
			req := d.New[kmsg.DeleteACLsRequest](s)
			req.Filters = d.Repeat(s, d.Mostly(s, 1, 0), 2, func() kmsg.DeleteACLsRequestFilter { return a.filter(principal()) })
			s.Send(req)
		default:
			f := a.filter(principal())
			s.Send(&kmsg.DescribeACLsRequest{
				Version: s.Version(kmsg.DescribeACLs, 0), ResourceType: f.ResourceType, ResourceName: f.ResourceName,
				ResourcePatternType: f.ResourcePatternType, Principal: f.Principal, Host: f.Host, Operation: f.Operation, PermissionType: f.PermissionType,
			})
		}
	}
}

// anyACL returns the filter that matches every ACL of the principal.
func anyACL(principal string) kmsg.DeleteACLsRequestFilter {
	return kmsg.DeleteACLsRequestFilter{
		ResourceType: kmsg.ACLResourceTypeAny, ResourcePatternType: kmsg.ACLResourcePatternTypeAny, Principal: &principal,
		Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny,
	}
}

// aclEnum returns a value between lowest and highest, or rarely one outside.
func aclEnum[T ~int8](s *d.Sequence, lowest, highest T) T {
	if s.Chance(2) {
		return d.Pick(s, 0, 1, lowest-1, highest+1, -1)
	}
	return lowest + T(s.IntN(int(highest-lowest)+1))
}

// binding returns a random ACL for the principal, which is usually valid. Operation 15 is Kafka's
// highest, TWO_PHASE_COMMIT, which kmsg does not name.
func (a aclAdmin) binding(principal string) kmsg.CreateACLsRequestCreation {
	s := a.Sequence
	return kmsg.CreateACLsRequestCreation{
		ResourceType:        d.Pick(s, kmsg.ACLResourceTypeTopic, aclEnum(s, kmsg.ACLResourceTypeTopic, kmsg.ACLResourceTypeUser)),
		ResourceName:        d.Mostly(s, d.Pick(s, "a", "ab", "*", "kafka-cluster"), "", "a b/é"),
		ResourcePatternType: aclEnum(s, kmsg.ACLResourcePatternTypeLiteral, kmsg.ACLResourcePatternTypePrefixed),
		Principal:           principal,
		Host:                d.Mostly(s, d.Pick(s, "*", "192.0.2.1"), "", "example.com", "2001:db8::1", "192.0.2.0/24", "192.0.2.0/33"),
		Operation:           d.Pick(s, kmsg.ACLOperationRead, aclEnum[kmsg.ACLOperation](s, kmsg.ACLOperationAll, 15)),
		PermissionType:      aclEnum(s, kmsg.ACLPermissionTypeDeny, kmsg.ACLPermissionTypeAllow),
	}
}

// filter returns a random filter for the principal. Each other field either matches anything, as in f, or
// has the value of the random ACL b.
func (a aclAdmin) filter(principal string) kmsg.DeleteACLsRequestFilter {
	s, f, b := a.Sequence, anyACL(principal), a.binding(principal)
	return kmsg.DeleteACLsRequestFilter{
		ResourceType:        d.Pick(s, f.ResourceType, b.ResourceType),
		ResourceName:        d.Pick(s, nil, &b.ResourceName),
		ResourcePatternType: d.Pick(s, f.ResourcePatternType, kmsg.ACLResourcePatternTypeMatch, b.ResourcePatternType),
		Principal:           f.Principal,
		Host:                d.Pick(s, nil, nil, &b.Host),
		Operation:           d.Pick(s, f.Operation, f.Operation, b.Operation),
		PermissionType:      d.Pick(s, f.PermissionType, f.PermissionType, b.PermissionType),
	}
}
