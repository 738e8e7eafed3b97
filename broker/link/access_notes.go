package link

// This file reports where access to this cluster differs from access to the source, or is about to change.

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/metadata/impact"
)

// noteLocalACL reports a grant or a denial that the source lacks, if it applies to something that the link has copied.
// The source may have revoked it since an earlier link.
func (s *accessSync) noteLocalACL(a metadata.ACL, scope accessScope) {
	applies := len(impact.Matching(a.ResourcePattern, scope.mirrored[a.Resource])) > 0 ||
		a.Resource == kmsg.ACLResourceTypeTopic && len(impact.Matching(a.ResourcePattern, scope.released)) > 0 ||
		a.Resource == kmsg.ACLResourceTypeTransactionalId && len(scope.ownTopics) == 0
	verb := "granted"
	if a.Permission == kmsg.ACLPermissionTypeDeny {
		verb = "denied"
	}
	if applies {
		s.note(aclSubject(a), "is %s only here, and not on the source: unless you want that, use pawl acl delete", verb)
	}
}

// noteDrift compares the ACLs that no longer follow the source: those of released topics and of excluded groups. A
// difference blocks nothing, since it is normal to revoke a moved application's access to the source.
func (s *accessSync) noteDrift(onSource []metadata.ACL, scope accessScope) {
	const reason = "and the link no longer copies the ACLs of that name"
	expanded := map[metadata.ACL]bool{}
	for _, a := range onSource {
		for _, name := range impact.Matching(a.ResourcePattern, scope.retained(a.Resource)) {
			literal := onName(a, name)
			if expanded[literal] = true; !s.image.ACLs().Contains(a) && !s.image.ACLs().Contains(literal) {
				s.note(aclSubject(literal), "is only on the source, %s: if it should apply here, use pawl acl create", reason)
			}
		}
	}
	for a := range s.image.ACLs().All() {
		if _, found := slices.BinarySearch(scope.retained(a.Resource), a.Name); found && isLiteral(*a) && !expanded[*a] {
			s.note(aclSubject(*a), "is only here, %s: if its revocation on the source should apply here, use pawl acl delete", reason)
		}
	}
}

// noteRemovals names the copies that an update removes, except those that the source's own pattern replaces.
func (s *accessSync) noteRemovals(removed, onSource []metadata.ACL) {
	for _, a := range removed {
		replaces := func(p metadata.ACL) bool {
			return onName(p, a.Name) == a && len(impact.Matching(p.ResourcePattern, []string{a.Name})) > 0
		}
		if !s.spec.AllAccess || !slices.ContainsFunc(onSource, replaces) {
			s.note(aclSubject(a), "%s: to keep it, use pawl acl create", removedHere)
		}
	}
}

const removedHere = "is removed here, since the link no longer copies it"

// noteEffects says whose access to this cluster's own topics and groups changes with Spec.AllAccess.
func (s *accessSync) noteEffects(added []metadata.ACL, scope accessScope) error {
	if !s.spec.AllAccess {
		return nil
	}
	change := impact.AccessChange{Settings: s.destSettings}
	for a := range s.image.ACLs().All() {
		change.Before = append(change.Before, *a)
	}
	change.After = slices.Concat(change.Before, added)
	var own []impact.Resource
	for _, name := range append(scope.ownTopics, metadata.ConsumerOffsets) {
		own = append(own, impact.Resource{Type: kmsg.ACLResourceTypeTopic, Name: name})
	}
	for _, name := range sortedKeys(scope.ownGroups) {
		own = append(own, impact.Resource{Type: kmsg.ACLResourceTypeGroup, Name: name})
	}
	effects, err := change.Effects(own)
	for _, e := range effects {
		s.note("--all-access", "%s", e)
	}
	return err
}

// noteUsers lists the source's SCRAM users who cannot log in here. Read permissions do not reveal their keys.
func (s *accessSync) noteUsers() error {
	if !s.source.mayDescribe || !s.source.supports(kmsg.DescribeUserSCRAMCredentials) {
		return nil
	}
	resp, err := kclient.Send[*kmsg.DescribeUserSCRAMCredentialsResponse](s.source.Client, s.source.Node, kmsg.NewPtrDescribeUserSCRAMCredentialsRequest())
	if err != nil {
		return err
	}
	for _, user := range resp.Results {
		exists := slices.ContainsFunc(user.CredentialInfos, func(info kmsg.DescribeUserSCRAMCredentialsResponseResultCredentialInfo) bool {
			_, ok := s.image.SCRAMCredential(user.User, metadata.SCRAMMechanism(info.Mechanism))
			return ok
		})
		if !exists {
			s.note("user "+user.User, "passwords cannot be copied: add those that you need with pawl user create")
		}
	}
	return nil
}
