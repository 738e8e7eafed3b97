package link

// This file decides which of the source's ACLs are copied as they are, although they cover more than what is mirrored.

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/metadata/impact"
)

func isPrefix(p metadata.ResourcePattern) bool {
	return p.Pattern == kmsg.ACLResourcePatternTypePrefixed
}

// covers reports whether outer matches every name that inner matches.
func covers(outer, inner metadata.ResourcePattern) bool {
	switch {
	case outer.Resource != inner.Resource:
		return false
	case isPrefix(outer):
		return strings.HasPrefix(inner.Name, outer.Name)
	}
	return outer.Name == "*" || outer == inner
}

// keepsPattern reports whether a prefix, or the name of a transactional id, is copied as it is.
func (s *accessSync) keepsPattern(a metadata.ACL, scope accessScope) bool {
	namesID := a.Resource == kmsg.ACLResourceTypeTransactionalId && isLiteral(a)
	return (isPrefix(a.ResourcePattern) || namesID) && s.isConfined(a, scope)
}

// isConfined reports whether an ACL leaves alone what is this cluster's own, or no longer follows the source.
func (s *accessSync) isConfined(a metadata.ACL, scope accessScope) bool {
	matching := func(names []string) []string { return impact.Matching(a.ResourcePattern, names) }
	onTopics := a.Resource == kmsg.ACLResourceTypeTopic
	if onTopics && len(matching(internalTopics)) > 0 {
		return false
	}
	own, known := scope.own[a.Resource]
	if s.image.ACLs().Contains(a) && s.isCopy(&metadata.ACLChange{ACL: a}) {
		// An application that has moved here creates names under its prefixes, and must keep its access to them.
		hasMoved := len(scope.released) > 0 && (!onTopics || len(matching(scope.released)) > 0)
		return hasMoved || len(matching(own)) == 0
	}
	wasRevoked := slices.ContainsFunc(matching(scope.mirrored[a.Resource]), func(name string) bool {
		return s.wasRevoked(onName(a, name))
	})
	return known && !wasRevoked && len(matching(own)) == 0 && len(scope.frozenCopies(a)) == 0
}

// wasRevoked reports whether an operator has deleted the copy of an ACL on this cluster.
func (s *accessSync) wasRevoked(a metadata.ACL) bool {
	return !s.image.ACLs().Contains(a) && s.wasDeletedHere(&metadata.ACLChange{ACL: a})
}

// protectsOwn reports whether an ACL is a denial without which a kept grant would open this cluster's own resources.
func (scope accessScope) protectsOwn(a metadata.ACL) bool {
	if a.Permission != kmsg.ACLPermissionTypeDeny {
		return false
	}
	own := impact.Matching(a.ResourcePattern, scope.own[a.Resource])
	return slices.ContainsFunc(scope.keptGrants, func(grant metadata.ResourcePattern) bool {
		return grant.Resource == a.Resource && len(impact.Matching(grant, own)) > 0
	})
}

// keptGrants returns the patterns of the grants for which keepsPattern is true.
func (s *accessSync) keptGrants(acls []metadata.ACL, scope accessScope) (patterns []metadata.ResourcePattern) {
	for _, a := range acls {
		if a.Permission == kmsg.ACLPermissionTypeAllow && s.keepsPattern(a, scope) {
			patterns = append(patterns, a.ResourcePattern)
		}
	}
	return slices.Compact(patterns)
}

// denialsWithinGrants returns the parts of a denial that overlap the kept grants. Without them, those grants would
// allow more here than on the source.
func (s *accessSync) denialsWithinGrants(denial metadata.ACL, scope accessScope) (parts []metadata.ACL) {
	for _, grant := range scope.keptGrants {
		part := denial
		if covers(denial.ResourcePattern, grant) {
			part.ResourcePattern = grant
		}
		if covers(grant, part.ResourcePattern) && s.isConfined(part, scope) {
			parts = append(parts, part)
		}
	}
	return parts
}

// frozenCopies returns an ACL as literals on those of its names whose ACLs no longer follow the source.
func (scope accessScope) frozenCopies(a metadata.ACL) (copies []metadata.ACL) {
	for _, name := range impact.Matching(a.ResourcePattern, scope.retained(a.Resource)) {
		copies = append(copies, onName(a, name))
	}
	for _, name := range impact.Matching(a.ResourcePattern, scope.mirrored[a.Resource]) {
		if scope.isOfOrphan(onName(a, name)) {
			copies = append(copies, onName(a, name))
		}
	}
	return copies
}
