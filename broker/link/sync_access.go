package link

// This file copies ACLs. A wildcard, or a prefix that covers any of this cluster's own resources, becomes a literal ACL
// on each mirrored name that it matches.

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/access/authorizer"
	"github.com/pawlbroker/pawl/broker/kclient/clustermeta"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/metadata/impact"
)

const (
	authorizerSetting    = "authorizer.class.name"
	allowEveryoneSetting = "allow.everyone.if.no.acl.found"
)

// accessSync is the part of a syncer that copies ACLs.
type accessSync struct {
	*syncRound
	// lacksDenials keeps the round from creating mirrors, which the source's denials might have to protect.
	lacksDenials    bool
	lacksAuthorizer bool // the source has ACLs, and only a restart can make this cluster enforce them
}

// syncACLs adds denials first and removes them last, so that an interrupted round grants nothing that neither the old nor
// the new ACLs do.
func (s *accessSync) syncACLs() error {
	acls, enforced, err := clustermeta.ReadACLs(s.source.Admin)
	s.lacksDenials = err != nil && s.mode != dryRun
	switch {
	case err != nil || !enforced:
		return err
	case s.destSettings[authorizerSetting] == "":
		if len(acls) > 0 {
			s.lacksAuthorizer = true
			s.blockPromotion(partACLs, "not copied, since this cluster has no %s, so every client may read the mirrors: set that, or use --skip acls", authorizerSetting)
		}
		return nil
	case s.destSettings[allowEveryoneSetting] == "true":
		s.note(partACLs, "this cluster has %s=true: every client may read a mirror without ACLs", allowEveryoneSetting)
	}
	scope := s.topicScope()
	// A revocation must not wait for a coordinator.
	scopeErr := cmp.Or(s.addGroups(&scope, acls), s.addOwnIDs(&scope, acls))
	s.addGuarded(&scope)
	s.addOrphans(&scope)
	scope.keptGrants = s.keptGrants(acls, scope)
	onSource, wanted := map[metadata.ACL]bool{}, map[metadata.ACL]bool{}
	added, removed := map[kmsg.ACLPermissionType][]metadata.ACL{}, map[kmsg.ACLPermissionType][]metadata.ACL{}
	for _, a := range acls {
		onSource[a] = true
		for _, c := range s.copiesOf(a, scope) {
			if err := authorizer.Validate(c); err != nil {
				s.blockPromotion(aclSubject(a), "not copied, since this cluster rejects it (%v): remove it on the source, or use --skip acls", err)
				if c.Permission == kmsg.ACLPermissionTypeAllow { // a denial's failure must hold back the grants
					continue
				}
			}
			switch {
			case wanted[c] || s.image.ACLs().Contains(c):
			case c.Permission == kmsg.ACLPermissionTypeAllow && scope.isOfOrphan(c):
				s.note(aclSubject(c), "not copied, since the source's topic is no longer the one that was mirrored: if it should apply here, use pawl acl create")
			case s.wasDeletedHere(&metadata.ACLChange{ACL: c}):
				s.note(aclSubject(c), "not copied, since it was deleted here: to restore it, use pawl acl create")
			default:
				added[c.Permission] = append(added[c.Permission], c)
				s.plan.ACLs++
			}
			wanted[c] = true
		}
	}
	const allow, deny = kmsg.ACLPermissionTypeAllow, kmsg.ACLPermissionTypeDeny
	for a := range s.image.ACLs().All() {
		switch {
		case wanted[*a] || s.isOfReleasedTopic(*a) || s.isOfExcludedGroup(*a, scope) || scope.protectsOwn(*a):
		case scope.isOfOrphan(*a):
			s.note(aclSubject(*a), "is only here, and stays, since the source no longer has the topic that was mirrored: unless you want that, use pawl acl delete")
		case s.isCopy(&metadata.ACLChange{ACL: *a}):
			removed[a.Permission] = append(removed[a.Permission], *a)
			if !s.spec.AllAccess {
				added[a.Permission] = append(added[a.Permission], scope.frozenCopies(*a)...)
			}
		case !onSource[*a]:
			s.noteLocalACL(*a, scope)
		}
	}
	s.noteDrift(acls, scope)
	if s.mode == dryRun {
		s.note("super.users", "those of the source need no ACL there, so none is copied for them: list them in super.users here too, or use pawl acl create")
		s.noteRemovals(slices.Concat(removed[allow], removed[deny]), acls)
		return cmp.Or(scopeErr, s.noteEffects(slices.Concat(added[allow], added[deny]), scope))
	}
	err = clustermeta.CreateACLs(s.dest, added[deny])
	if s.lacksDenials = err != nil; !s.lacksDenials {
		err = clustermeta.CreateACLs(s.dest, added[allow])
	}
	// Nor must it wait for an ACL that this cluster rejects.
	if err = cmp.Or(clustermeta.DeleteACLs(s.dest, removed[allow]), err); err == nil {
		err = clustermeta.DeleteACLs(s.dest, removed[deny])
	}
	if isRejected(err) {
		return fmt.Errorf("%w; remove that ACL on the source, or use --skip acls", err)
	}
	return cmp.Or(err, scopeErr)
}

func isLiteral(a metadata.ACL) bool {
	return a.Pattern == kmsg.ACLResourcePatternTypeLiteral && a.Name != "*"
}

func (s *accessSync) isOfReleasedTopic(a metadata.ACL) bool {
	return a.Resource == kmsg.ACLResourceTypeTopic && isLiteral(a) && s.image.Released(s.link.ID, a.Name)
}

// isOfExcludedGroup reports whether an ACL is a copy for a group that the link no longer selects. It stays, since the
// group's application may have moved here, unless the group reads this cluster's own topics.
func (s *accessSync) isOfExcludedGroup(a metadata.ACL, scope accessScope) bool {
	return a.Resource == kmsg.ACLResourceTypeGroup && isLiteral(a) && !s.spec.AllAccess && !s.selectsGroup(a.Name) &&
		!scope.ownGroups[a.Name] && s.isCopy(&metadata.ACLChange{ACL: a})
}

func aclSubject(a metadata.ACL) string {
	if a.Pattern == kmsg.ACLResourcePatternTypePrefixed {
		a.Name += "*"
	}
	return fmt.Sprintf("acl %s %s %s on %s %s", a.Principal, a.Permission, a.Operation, a.Resource, a.Name)
}

const (
	accessAdvice        = "add those that you need with pawl acl create, or use --all-access"
	blockedAccessAdvice = "add it with pawl acl create, or use --all-access; to do without it, use --skip acls, which keeps the ACLs that are copied so far"
)

func onName(a metadata.ACL, name string) metadata.ACL {
	a.Pattern, a.Name = kmsg.ACLResourcePatternTypeLiteral, name
	return a
}

// isLocal reports whether this cluster has an ACL that is not the link's.
func (s *accessSync) isLocal(a metadata.ACL) bool {
	return s.image.ACLs().Contains(a) && !s.isCopy(&metadata.ACLChange{ACL: a})
}

// copiesOf returns the ACLs that stand for one of the source's. Its administrators get no say over this cluster itself.
func (s *accessSync) copiesOf(a metadata.ACL, scope accessScope) (copies []metadata.ACL) {
	isCopied := s.image.ACLs().Contains(a) && s.isCopy(&metadata.ACLChange{ACL: a})
	switch {
	case a.Resource == kmsg.ACLResourceTypeCluster:
		if !s.image.ACLs().Contains(a) {
			s.note(aclSubject(a), "ACLs on the cluster are not copied: add those that you need with pawl acl create")
		}
		return nil
	case a.Resource == kmsg.ACLResourceTypeDelegationToken || a.Resource == kmsg.ACLResourceTypeUser:
		s.note(aclSubject(a), "not copied, since delegation tokens belong to one cluster")
		return nil
	case s.isOfReleasedTopic(a):
		return nil
	case s.spec.AllAccess || s.keepsPattern(a, scope):
		return []metadata.ACL{a}
	case a.Permission == kmsg.ACLPermissionTypeAllow && isPrefix(a.ResourcePattern) && s.wasRevoked(a):
		return []metadata.ACL{a} // the caller reports that, and its literals must not take its place
	// Without topics of its own, the cluster has no producer to fence. One that has moved here keeps its access, and so
	// does one that the source names in full.
	case a.Resource == kmsg.ACLResourceTypeTransactionalId && (len(scope.ownTopics) == 0 || isCopied && (len(scope.released) > 0 || isLiteral(a))):
		return []metadata.ACL{a}
	}
	names := impact.Matching(a.ResourcePattern, scope.mirrored[a.Resource])
	if a.Permission == kmsg.ACLPermissionTypeDeny {
		copies = s.denialsWithinGrants(a, scope)
		names = append(names, where(impact.Matching(a.ResourcePattern, scope.guarded[a.Resource]), func(name string) bool {
			return isCopied || s.isCopy(&metadata.ACLChange{ACL: onName(a, name)}) && s.image.ACLs().Contains(onName(a, name))
		})...)
	}
	for _, name := range names {
		copies = append(copies, onName(a, name))
	}
	var lacking []string
	if a.Resource == kmsg.ACLResourceTypeGroup {
		lacking = where(impact.Matching(a.ResourcePattern, scope.sharedGroups), func(name string) bool { return !s.isLocal(onName(a, name)) })
	}
	isSelected := a.Resource == kmsg.ACLResourceTypeTopic && s.selectsTopic(a.Name) || a.Resource == kmsg.ACLResourceTypeGroup && s.selectsGroup(a.Name)
	switch {
	case s.isLocal(a):
	case a.Resource == kmsg.ACLResourceTypeTransactionalId:
		s.blockPromotion(aclSubject(a), "not copied, since it could apply to the producers of this cluster's own topics: %s", blockedAccessAdvice)
	case len(lacking) > 0:
		s.blockPromotion(aclSubject(a), "not copied for group %s, which also reads this cluster's own topics: %s", lacking[0], blockedAccessAdvice)
	case !isLiteral(a):
		s.note(aclSubject(a), "copied only for the mirrored topics and groups, and not for those that clients create here: %s", accessAdvice)
	case len(copies) == 0 && isSelected:
		s.note(aclSubject(a), "not copied, since the link does not mirror that name: %s", accessAdvice)
	}
	return copies
}
