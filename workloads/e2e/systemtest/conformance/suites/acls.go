package suites

import (
	"github.com/twmb/franz-go/pkg/kmsg"
	"slices"

	d "github.com/pawlbroker/pawl/workloads/e2e/systemtest/conformance/differential"
)

// This suite creates, describes and deletes valid and invalid ACLs. Each run of it is a sequence: a seeded series of
// requests that go to both Kafka and pawl, whose responses are compared.

// Values that all ACL enums share.
const (
	aclUnknown = 0
	aclAny     = 1
)

// aclTwoPhaseCommit is Kafka's highest operation, which kmsg does not name.
const aclTwoPhaseCommit = 15

func init() {
	register(d.Suite{Name: "acls", Weight: 3, Run: administerACLs, Rules: aclRules, Fields: map[string]d.Field{
		"CreateACLs.Results": {Ordered: true},
		"DeleteACLs.Results": {Ordered: true},
	}})
}

// aclRules accept that Kafka closes the connection, or returns UNKNOWN_SERVER_ERROR, for an invalid enum. A rule with
// Diverges also ends the sequence, because the two brokers may then hold different ACLs.
var aclRules = []d.Rule{
	{Name: "invalid-acl", Field: "CreateACLs", Kafka: d.Closed, When: hasInvalidBinding, Diverges: true},
	{Name: "invalid-acl", Field: "CreateACLs.Results.ErrorCode", Kafka: "UNKNOWN_SERVER_ERROR", When: hasInvalidBinding, Diverges: true},
	{Name: "invalid-acl", Field: "DeleteACLs", Kafka: d.Closed, Diverges: true, When: func(diff d.Difference) bool {
		return slices.ContainsFunc(diff.Request.(*kmsg.DeleteACLsRequest).Filters, func(f kmsg.DeleteACLsRequestFilter) bool {
			return f.ResourceType == aclUnknown || f.ResourcePatternType == aclUnknown || f.Operation == aclUnknown || f.PermissionType == aclUnknown
		})
	}},
	{Name: "invalid-acl", Field: "DescribeACLs", Kafka: d.Closed, When: func(diff d.Difference) bool {
		f := diff.Request.(*kmsg.DescribeACLsRequest)
		return f.ResourceType == aclUnknown || f.ResourcePatternType == aclUnknown || f.Operation == aclUnknown || f.PermissionType == aclUnknown
	}},
}

// hasInvalidBinding reports whether an ACL has UNKNOWN or a value that only filters may have.
func hasInvalidBinding(diff d.Difference) bool {
	return slices.ContainsFunc(diff.Request.(*kmsg.CreateACLsRequest).Creations, func(c kmsg.CreateACLsRequestCreation) bool {
		return uint8(c.ResourceType) <= aclAny || uint8(c.ResourcePatternType) <= uint8(kmsg.ACLResourcePatternTypeMatch) ||
			uint8(c.Operation) <= aclAny || uint8(c.PermissionType) <= aclAny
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
			req.Filters = append(req.Filters, matchAllFilter(principal))
		}
		s.SendUncompared(req)
	})
	for range 60 {
		switch s.IntN(5) {
		case 0, 1:
			req := d.New[kmsg.CreateACLsRequest](s)
			req.Creations = d.RandomSlice(s, d.Mostly(s, 1, 0), 3, func() kmsg.CreateACLsRequestCreation {
				return a.randomBinding(principal())
			})
			s.Send(req)
		case 2:
			req := d.New[kmsg.DeleteACLsRequest](s)
			req.Filters = d.RandomSlice(s, d.Mostly(s, 1, 0), 2, func() kmsg.DeleteACLsRequestFilter { return a.randomFilter(principal()) })
			s.Send(req)
		default:
			f := a.randomFilter(principal())
			s.Send(&kmsg.DescribeACLsRequest{
				Version:             s.Version(kmsg.DescribeACLs, 0),
				ResourceType:        f.ResourceType,
				ResourceName:        f.ResourceName,
				ResourcePatternType: f.ResourcePatternType,
				Principal:           f.Principal,
				Host:                f.Host,
				Operation:           f.Operation,
				PermissionType:      f.PermissionType,
			})
		}
	}
}

// matchAllFilter returns the filter that matches every ACL of the principal.
func matchAllFilter(principal string) kmsg.DeleteACLsRequestFilter {
	return kmsg.DeleteACLsRequestFilter{
		ResourceType: kmsg.ACLResourceTypeAny, ResourcePatternType: kmsg.ACLResourcePatternTypeAny, Principal: &principal,
		Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny,
	}
}

// randomACLEnum returns a value between lowest and highest, or rarely one outside.
func randomACLEnum[T ~int8](s *d.Sequence, lowest, highest T) T {
	if s.Chance(2) {
		return d.Pick(s, aclUnknown, aclAny, lowest-1, highest+1, -1)
	}
	return lowest + T(s.IntN(int(highest-lowest)+1))
}

// randomBinding returns a random ACL for the principal, which is usually valid.
func (a aclAdmin) randomBinding(principal string) kmsg.CreateACLsRequestCreation {
	s := a.Sequence
	return kmsg.CreateACLsRequestCreation{
		ResourceType:        d.Pick(s, kmsg.ACLResourceTypeTopic, randomACLEnum(s, kmsg.ACLResourceTypeTopic, kmsg.ACLResourceTypeUser)),
		ResourceName:        d.Mostly(s, d.Pick(s, "a", "ab", "*", "kafka-cluster"), "", "a b/é"),
		ResourcePatternType: randomACLEnum(s, kmsg.ACLResourcePatternTypeLiteral, kmsg.ACLResourcePatternTypePrefixed),
		Principal:           principal,
		Host:                d.Mostly(s, d.Pick(s, "*", "192.0.2.1"), "", "example.com", "2001:db8::1", "192.0.2.0/24", "192.0.2.0/33"),
		Operation:           d.Pick(s, kmsg.ACLOperationRead, randomACLEnum[kmsg.ACLOperation](s, kmsg.ACLOperationAll, aclTwoPhaseCommit)),
		PermissionType:      randomACLEnum(s, kmsg.ACLPermissionTypeDeny, kmsg.ACLPermissionTypeAllow),
	}
}

// randomFilter returns a random filter for the principal. Each other field either matches anything, or
// has the value of a random ACL.
func (a aclAdmin) randomFilter(principal string) kmsg.DeleteACLsRequestFilter {
	s := a.Sequence
	wildcard := matchAllFilter(principal)
	acl := a.randomBinding(principal)
	return kmsg.DeleteACLsRequestFilter{
		ResourceType:        d.Pick(s, wildcard.ResourceType, acl.ResourceType),
		ResourceName:        d.Pick(s, nil, &acl.ResourceName),
		ResourcePatternType: d.Pick(s, wildcard.ResourcePatternType, kmsg.ACLResourcePatternTypeMatch, acl.ResourcePatternType),
		Principal:           wildcard.Principal,
		Host:                d.Pick(s, nil, nil, &acl.Host),
		Operation:           d.Pick(s, wildcard.Operation, wildcard.Operation, acl.Operation),
		PermissionType:      d.Pick(s, wildcard.PermissionType, wildcard.PermissionType, acl.PermissionType),
	}
}
