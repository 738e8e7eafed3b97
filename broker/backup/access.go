package backup

// This file reads and restores users, ACLs and quotas. A restore only adds what the cluster lacks.

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/backup/backupwire"
	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/kclient/clustermeta"
	"github.com/pawlbroker/pawl/broker/metadata"
)

// describeUsers returns the SCRAM credentials with their keys. Kafka's API does not reveal keys, so the request asks
// for them with ExportKeys, a tagged field of pawl. A cluster that returns none does not support backups.
func (c *client) describeUsers() (users []User, err error) {
	req := kmsg.NewPtrDescribeUserSCRAMCredentialsRequest()
	backupwire.ExportKeys.Set(&req.UnknownTags)
	resp, err := send[*kmsg.DescribeUserSCRAMCredentialsResponse](c, c.node, req)
	if err != nil {
		return nil, err
	}
	for _, r := range resp.Results {
		for _, info := range r.CredentialInfos {
			keys, ok := backupwire.KeysOf(&info.UnknownTags)
			if !ok {
				return nil, ErrFeatureLevel
			}
			users = append(users, User{Text(r.User), info.Mechanism, info.Iterations, keys.Salt, keys.StoredKey, keys.ServerKey})
		}
	}
	return users, wrapf(kclient.BrokerError(resp.ErrorCode, resp.ErrorMessage), "read the users")
}

// missingUsers returns the credentials that the cluster lacks. It skips those of a user who has a credential that the
// backup lacks, because the password may have been changed after a leak.
func (c *client) missingUsers(users []User) (missing, skipped []User, err error) {
	existing, err := c.describeUsers()
	inBackup := map[string]bool{} // by fingerprint
	for _, u := range users {
		inBackup[u.fingerprint()] = true
	}
	present := map[string]bool{} // by fingerprint
	changed := map[Text]bool{}   // by user name
	for _, u := range existing {
		present[u.fingerprint()] = true
		if !inBackup[u.fingerprint()] {
			changed[u.Name] = true
		}
	}
	absent := slices.DeleteFunc(slices.Clone(users), func(u User) bool { return present[u.fingerprint()] })
	skipped, missing = split(absent, func(u User) bool { return changed[u.Name] })
	return missing, skipped, err
}

func (c *client) addUsers(users []User) error {
	return kclient.ForEach(c.env, len(users), kclient.MaxInFlight, func(i int) error {
		return wrapf(c.addUser(users[i]), "restore user %q", users[i].Name)
	})
}

func (u User) fingerprint() string { return fmt.Sprintf("%q %d %x", u.Name, u.Mechanism, u.StoredKey) }

// addUser creates one credential. The backup has no salted password, only the two keys derived from it. The tagged
// field ImportKeys tells pawl that SaltedPassword holds those keys instead.
func (c *client) addUser(u User) error {
	upsertion := kmsg.AlterUserSCRAMCredentialsRequestUpsertion{
		Name: string(u.Name), Mechanism: u.Mechanism, Iterations: u.Iterations, Salt: u.Salt, SaltedPassword: slices.Concat(u.StoredKey, u.ServerKey),
	}
	backupwire.ImportKeys.Set(&upsertion.UnknownTags)
	req := &kmsg.AlterUserSCRAMCredentialsRequest{Upsertions: []kmsg.AlterUserSCRAMCredentialsRequestUpsertion{upsertion}}
	return c.admin().AlterCredential(req)
}

// describeACLs returns the ACLs, and whether the cluster has an authorizer.
func (c *client) describeACLs() (acls []ACL, enforced bool, err error) {
	listed, enforced, err := clustermeta.ReadACLs(c.admin())
	for _, a := range listed {
		acls = append(acls, ACL{a.Resource, Text(a.Name), a.Pattern, Text(a.Principal), Text(a.Host), a.Operation, a.Permission})
	}
	return acls, enforced, wrapf(err, "read the ACLs")
}

func toMetadata(acls []ACL) (converted []metadata.ACL) {
	for _, a := range acls {
		converted = append(converted, metadata.ACL{
			ResourcePattern: metadata.ResourcePattern{Resource: a.ResourceType, Name: string(a.Resource), Pattern: a.PatternType},
			Principal:       string(a.Principal), Host: string(a.Host), Operation: a.Operation, Permission: a.Permission,
		})
	}
	return converted
}

// addACLs creates ACLs. Those on the cluster come last, since they may take away the permission to continue. Otherwise
// denials come first, so that an interrupted restore grants no more than the backup does.
func (c *client) addACLs(acls []ACL) error {
	var denials, others, onCluster []metadata.ACL
	for _, a := range toMetadata(acls) {
		switch {
		case a.Resource == kmsg.ACLResourceTypeCluster:
			onCluster = append(onCluster, a)
		case a.Permission == kmsg.ACLPermissionTypeDeny:
			denials = append(denials, a)
		default:
			others = append(others, a)
		}
	}
	err := clustermeta.CreateACLs(c.admin(), append(denials, others...))
	if err == nil {
		err = clustermeta.CreateACLs(c.admin(), onCluster)
	}
	return wrapf(err, "restore the ACLs")
}

func (c *client) describeQuotas() (quotas []Quota, err error) {
	resp, err := send[*kmsg.DescribeClientQuotasResponse](c, c.node, kmsg.NewPtrDescribeClientQuotasRequest())
	if err != nil {
		return nil, err
	}
	for _, e := range resp.Entries {
		entity := map[string]*Text{}
		for _, part := range e.Entity {
			entity[part.Type] = (*Text)(part.Name)
		}
		for _, v := range e.Values {
			quotas = append(quotas, Quota{entity, v.Key, v.Value})
		}
	}
	return quotas, wrapf(kclient.BrokerError(resp.ErrorCode, resp.ErrorMessage), "read the quotas")
}

// name identifies a quota, whatever its value.
func (q Quota) name() string {
	entity, _ := json.Marshal(q.Entity) // cannot fail for this type
	return q.Key + " of " + string(entity)
}

func (c *client) missingQuotas(quotas []Quota) ([]Quota, error) {
	existing, err := c.describeQuotas()
	present := map[string]bool{}
	for _, q := range existing {
		present[q.name()] = true
	}
	return slices.DeleteFunc(slices.Clone(quotas), func(q Quota) bool { return present[q.name()] }), err
}

func (c *client) addQuotas(quotas []Quota) error {
	return kclient.ForEach(c.env, len(quotas), kclient.MaxInFlight, func(i int) error {
		return wrapf(c.addQuota(quotas[i]), "restore quota %s", quotas[i].name())
	})
}

func (c *client) addQuota(q Quota) error {
	entry := kmsg.AlterClientQuotasRequestEntry{Ops: []kmsg.AlterClientQuotasRequestEntryOp{{Key: q.Key, Value: q.Value}}}
	for _, kind := range slices.Sorted(maps.Keys(q.Entity)) {
		entry.Entity = append(entry.Entity, kmsg.AlterClientQuotasRequestEntryEntity{Type: kind, Name: (*string)(q.Entity[kind])})
	}
	const validateOnly = false
	return c.admin().AlterQuota(entry, validateOnly)
}
