package link

import (
	"cmp"
	"fmt"
	"math"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/metadata"
)

// quotaSync is the part of a syncer that copies quotas.
type quotaSync struct{ *syncRound }

// syncQuotas follows the quotas of users and client ids.
func (s *quotaSync) syncQuotas() error {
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
		case !exists && s.wasDeletedHere(&q):
			s.note(quotaSubject(q), "not copied, since it was deleted here: to restore it, use pawl quota set")
		default:
			changes = append(changes, q)
		}
	}
	for q := range s.image.Quotas().All() {
		if removal := (metadata.ClientQuota{Entity: q.Entity, Key: q.Key}); !onSource[removal] && s.isCopy(q) {
			if changes = append(changes, removal); s.mode == dryRun {
				s.note(quotaSubject(*q), "%s: to keep it, use pawl quota set", removedHere)
			}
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

func (s *quotaSync) sourceQuotas() (quotas []metadata.ClientQuota, err error) {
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
				s.note(fmt.Sprintf("quota of %s %s", part.Type, name), "not copied, since links copy only those of users and client ids")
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
