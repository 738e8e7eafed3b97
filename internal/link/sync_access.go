package link

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/internal/clustermeta"
	"github.com/pawlbroker/pawl/internal/kclient"
)

const (
	authorizerSetting    = "authorizer.class.name"
	allowEveryoneSetting = "allow.everyone.if.no.acl.found"
)

// syncACLs adds denials first and removes them last, so that an interrupted round grants nothing that neither the old nor
// the new ACLs do.
func (s *syncer) syncACLs() error {
	acls, enforced, err := clustermeta.ReadACLs(s.source.Admin)
	s.lacksDenials = err != nil && s.mode != dryRun
	switch {
	case err != nil || !enforced:
		return err
	case s.destSettings[authorizerSetting] == "":
		s.note(partACLs, "not copied, since this cluster has no %s: every client may read the mirrors", authorizerSetting)
		return nil
	case s.destSettings[allowEveryoneSetting] == "true":
		s.note(partACLs, "this cluster has %s=true: every client may read a mirror without ACLs", allowEveryoneSetting)
	}
	onSource := map[metadata.ACL]bool{}
	added, removed := map[kmsg.ACLPermissionType][]metadata.ACL{}, map[kmsg.ACLPermissionType][]metadata.ACL{}
	for _, a := range acls {
		onSource[a] = true
		if !s.image.ACLs().Contains(a) && s.mayCopy(a) {
			added[a.Permission] = append(added[a.Permission], a)
			s.plan.ACLs++
		}
	}
	for a := range s.image.ACLs().All() {
		if !onSource[*a] && s.isCopy(&metadata.ACLChange{ACL: *a}) && !s.isOfReleasedTopic(*a) {
			removed[a.Permission] = append(removed[a.Permission], *a)
		}
	}
	if s.mode == dryRun {
		return nil
	}
	const allow, deny = kmsg.ACLPermissionTypeAllow, kmsg.ACLPermissionTypeDeny
	err = clustermeta.CreateACLs(s.dest, added[deny])
	if s.lacksDenials = err != nil; !s.lacksDenials {
		err = clustermeta.CreateACLs(s.dest, added[allow])
	}
	// A revocation must not wait for an ACL that this cluster rejects.
	if err = cmp.Or(clustermeta.DeleteACLs(s.dest, removed[allow]), err); err == nil {
		err = clustermeta.DeleteACLs(s.dest, removed[deny])
	}
	if isRejected(err) {
		return fmt.Errorf("%w; remove that ACL on the source, or use --skip acls", err)
	}
	return err
}

func (s *syncer) isOfReleasedTopic(a metadata.ACL) bool {
	return a.Resource == kmsg.ACLResourceTypeTopic && a.Pattern == kmsg.ACLResourcePatternTypeLiteral && s.image.Released(s.link.ID, a.Name)
}

// mayCopy reports whether the link should create an ACL. The source's administrators get no say over this cluster
// itself, and cannot open its own topics.
func (s *syncer) mayCopy(a metadata.ACL) bool {
	subject := fmt.Sprintf("acl %s %s %s on %s %s", a.Principal, a.Permission, a.Operation, a.Resource, a.Name)
	isPrefix := a.Pattern == kmsg.ACLResourcePatternTypePrefixed
	isWildcard := !isPrefix && a.Name == "*"
	switch {
	case a.Resource == kmsg.ACLResourceTypeCluster:
		s.note(subject, "ACLs on the cluster are not copied: add those that you need with pawl acl create")
		return false
	case a.Resource == kmsg.ACLResourceTypeDelegationToken || a.Resource == kmsg.ACLResourceTypeUser:
		s.note(subject, "not copied, since pawl has no delegation tokens")
		return false
	case a.Permission == kmsg.ACLPermissionTypeDeny || a.Resource == kmsg.ACLResourceTypeTransactionalId:
		return true
	case a.Resource == kmsg.ACLResourceTypeGroup:
		return isPrefix || isWildcard || s.selectsGroup(a.Name)
	case !isPrefix && !isWildcard && (!s.selectsTopic(a.Name) || s.isOfReleasedTopic(a)):
		return false
	}
	for t := range s.image.Topics() {
		if !s.owns(t) && !isInternal(t.Name) && (isWildcard || t.Name == a.Name || isPrefix && strings.HasPrefix(t.Name, a.Name)) {
			s.note(subject, "not copied, since it would apply to topic %s, which is not this link's", t.Name)
			return false
		}
	}
	return true
}

// syncQuotas follows the quotas of users and client ids.
func (s *syncer) syncQuotas() error {
	if !s.source.supports(kmsg.DescribeClientQuotas) {
		s.note(partQuotas, "not copied, since the source cannot list them")
		return nil
	}
	quotas, err := s.sourceQuotas()
	if err != nil {
		return err
	}
	s.plan.Quotas = len(quotas)
	var changes []metadata.ClientQuota
	onSource := map[metadata.ClientQuota]bool{} // without values
	for _, q := range quotas {
		onSource[metadata.ClientQuota{Entity: q.Entity, Key: q.Key}] = true
		switch old, exists := s.image.Quotas().Get(q.Entity, q.Key); {
		case exists && *old == q:
		case exists && !s.isCopy(old):
			s.note(quotaSubject(q), "not copied, since it was set here")
		default:
			changes = append(changes, q)
		}
	}
	for q := range s.image.Quotas().All() {
		if removal := (metadata.ClientQuota{Entity: q.Entity, Key: q.Key}); !onSource[removal] && s.isCopy(q) {
			changes = append(changes, removal)
		}
	}
	for _, q := range changes {
		if err := s.dest.AlterQuota(quotaEntry(q), s.mode == dryRun); isRejected(err) {
			s.note(quotaSubject(q), "not copied: %v", err)
		} else if err != nil {
			return err
		}
	}
	return nil
}

func (s *syncer) sourceQuotas() (quotas []metadata.ClientQuota, err error) {
	resp, err := kclient.Send[*kmsg.DescribeClientQuotasResponse](s.source.Client, s.source.Node, kmsg.NewPtrDescribeClientQuotasRequest())
	if err != nil {
		return nil, err
	}
	for _, entry := range resp.Entries {
		var entity metadata.QuotaEntity
		for _, part := range entry.Entity {
			switch name := (metadata.QuotaName{Present: true, Default: part.Name == nil, Name: *cmp.Or(part.Name, new(string))}); part.Type {
			case "user":
				entity.User = name
			case "client-id":
				entity.ClientID = name
			default:
				s.note(fmt.Sprintf("quota of %s %s", part.Type, name), "not copied, since pawl has quotas only for users and client ids")
				entry.Values = nil
			}
		}
		for _, v := range entry.Values {
			quotas = append(quotas, metadata.ClientQuota{Entity: entity, Key: v.Key, ValueBits: math.Float64bits(v.Value)})
		}
	}
	return quotas, kclient.BrokerError(resp.ErrorCode, resp.ErrorMessage)
}

func quotaSubject(q metadata.ClientQuota) string {
	return fmt.Sprintf("quota %s of user %s, client id %s", q.Key, q.Entity.User, q.Entity.ClientID)
}

func quotaEntry(q metadata.ClientQuota) (entry kmsg.AlterClientQuotasRequestEntry) {
	add := func(kind string, name metadata.QuotaName) {
		if name.Default {
			entry.Entity = append(entry.Entity, kmsg.AlterClientQuotasRequestEntryEntity{Type: kind})
		} else if name.Present {
			entry.Entity = append(entry.Entity, kmsg.AlterClientQuotasRequestEntryEntity{Type: kind, Name: &name.Name})
		}
	}
	add("user", q.Entity.User)
	add("client-id", q.Entity.ClientID)
	entry.Ops = []kmsg.AlterClientQuotasRequestEntryOp{{Key: q.Key, Value: math.Float64frombits(q.ValueBits), Remove: q.ValueBits == 0}}
	return entry
}

// noteUsers lists the source's SCRAM users who cannot log in here. Read permissions do not reveal their keys.
func (s *syncer) noteUsers() error {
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
