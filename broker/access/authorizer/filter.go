package authorizer

import (
	"fmt"
	"math"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// Validate returns a metadata.ErrInvalidRequest unless an ACL may be created.
func Validate(a metadata.ACL) error {
	// The range checks exclude UNKNOWN and ANY, which come first in Kafka's enumerations.
	var problem string
	switch {
	case a.Resource < Topic || a.Resource > kmsg.ACLResourceTypeUser:
		problem = fmt.Sprintf("invalid resource type %s", a.Resource)
	case a.Pattern != kmsg.ACLResourcePatternTypeLiteral && a.Pattern != kmsg.ACLResourcePatternTypePrefixed:
		problem = fmt.Sprintf("pattern type %s, want LITERAL or PREFIXED", a.Pattern)
	case a.Operation < kmsg.ACLOperationAll || a.Operation > twoPhaseCommit:
		problem = fmt.Sprintf("invalid operation %s", a.Operation)
	case a.Permission != kmsg.ACLPermissionTypeAllow && a.Permission != kmsg.ACLPermissionTypeDeny:
		problem = fmt.Sprintf("permission type %s, want ALLOW or DENY", a.Permission)
	case max(len(a.Name), len(a.Principal), len(a.Host)) > math.MaxInt16:
		problem = fmt.Sprintf("the resource name, principal or host is longer than %d bytes", math.MaxInt16)
	case a.Name == "":
		problem = "the resource name is empty"
	case a.Resource == Cluster && a.Name != ClusterName:
		problem = "the cluster resource must be named " + ClusterName
	case !strings.Contains(a.Principal, ":"):
		problem = fmt.Sprintf("principal %.100q, want a type and a name, such as User:alice", a.Principal)
	case !validHost(a.Host):
		problem = fmt.Sprintf("host %.100q, want *, an IP address or a CIDR range", a.Host)
	default:
		return nil
	}
	return fmt.Errorf("%w: %s", metadata.ErrInvalidRequest, problem)
}

// Filter selects ACLs to describe or delete. A nil or ANY field matches every value.
type Filter kmsg.DeleteACLsRequestFilter

// Validate returns a metadata.ErrInvalidRequest if a field has an unknown value.
func (f *Filter) Validate() error {
	// Each of Kafka's enumerations has UNKNOWN as 0, then ANY, and then the specific values.
	knownResource := kmsg.ACLResourceTypeAny <= f.ResourceType && f.ResourceType <= kmsg.ACLResourceTypeUser
	knownPattern := kmsg.ACLResourcePatternTypeAny <= f.ResourcePatternType && f.ResourcePatternType <= kmsg.ACLResourcePatternTypePrefixed
	knownOperation := kmsg.ACLOperationAny <= f.Operation && f.Operation <= twoPhaseCommit
	knownPermission := kmsg.ACLPermissionTypeAny <= f.PermissionType && f.PermissionType <= kmsg.ACLPermissionTypeAllow
	if !knownResource || !knownPattern || !knownOperation || !knownPermission {
		return fmt.Errorf("%w: the filter has an unknown resource type, pattern type, operation or permission type", metadata.ErrInvalidRequest)
	}
	return nil
}

// Matches reports whether the filter selects an ACL.
func (f *Filter) Matches(a *metadata.ACL) bool {
	return (f.ResourceType == kmsg.ACLResourceTypeAny || f.ResourceType == a.Resource) &&
		f.matchesPattern(a.ResourcePattern) &&
		(f.Principal == nil || *f.Principal == a.Principal) &&
		(f.Host == nil || *f.Host == a.Host) &&
		(f.Operation == kmsg.ACLOperationAny || f.Operation == a.Operation) &&
		(f.PermissionType == kmsg.ACLPermissionTypeAny || f.PermissionType == a.Permission)
}

// matchesPattern compares names exactly, except that MATCH selects every pattern that
// applies to the named resource.
func (f *Filter) matchesPattern(p metadata.ResourcePattern) bool {
	sameName := f.ResourceName == nil || *f.ResourceName == p.Name
	switch {
	case f.ResourcePatternType != kmsg.ACLResourcePatternTypeMatch:
		return sameName && (f.ResourcePatternType == kmsg.ACLResourcePatternTypeAny || f.ResourcePatternType == p.Pattern)
	case p.Pattern == kmsg.ACLResourcePatternTypePrefixed:
		return sameName || strings.HasPrefix(*f.ResourceName, p.Name)
	}
	return sameName || p.Name == wildcard
}
