package upgrade

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

// Alice may do everything, except with topics whose names start with "secret". Bob
// may read only the topic "public". Carol has been deleted.
var (
	alice = scram.Auth{User: "alice", Pass: "alice-secret"}
	bob   = scram.Auth{User: "bob", Pass: "bob-secret"}
	carol = scram.Auth{User: "carol", Pass: "carol-secret"}
)

// awaitAccess waits until every node authenticates and authorizes the users as it should.
func (c *cluster) awaitAccess() {
	c.t.Helper()
	if !c.hasSecurity() {
		return
	}
	for _, addr := range c.saslAddrs {
		for _, check := range []struct {
			login sasl.Mechanism
			topic string // does not exist
			want  error
		}{
			{alice.AsSha512Mechanism(), "other", kerr.UnknownTopicOrPartition},
			{alice.AsSha512Mechanism(), "secret-plans", kerr.TopicAuthorizationFailed},
			{bob.AsSha256Mechanism(), "public", kerr.UnknownTopicOrPartition},
			{bob.AsSha256Mechanism(), "other", kerr.TopicAuthorizationFailed},
			{scram.Auth{User: bob.User, Pass: alice.Pass}.AsSha256Mechanism(), "public", kerr.SaslAuthenticationFailed},
			{carol.AsSha512Mechanism(), "public", kerr.SaslAuthenticationFailed},
		} {
			testcluster.Await(c.t, func() error {
				if err := c.describeTopicAs(check.login, addr, check.topic); !errors.Is(err, check.want) {
					return fmt.Errorf("%s, topic %s with %s: got %v, want %v", addr, check.topic, check.login.Name(), err, check.want)
				}
				return nil
			})
		}
	}
}

func (c *cluster) describeTopicAs(login sasl.Mechanism, addr, topic string) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.SASL(login)) // without the cluster's credentials
	if err != nil {
		return err
	}
	defer client.Close()
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
	resp, err := req.RequestWith(c.t.Context(), client.SeedBrokers()[0])
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Topics[0].ErrorCode)
}

// addSecurity adds the users, ACLs and quotas.
func (s state) addSecurity(ctx context.Context, admin *kadm.Client) error {
	users, usersErr := admin.DescribeUserSCRAMs(ctx)
	quotas, quotasErr := admin.DescribeClientQuotas(ctx, false, nil)
	acls, aclsErr := admin.DescribeACLs(ctx, kadm.NewACLs().AnyResource().ResourcePatternType(kadm.ACLPatternAny).
		Allow().AllowHosts().Deny().DenyHosts().Operations(kadm.OpAny))
	err := cmp.Or(usersErr, users.Error(), quotasErr, aclsErr)
	for name, user := range users {
		s.add("users", "%s %v", name, user.CredInfos)
	}
	for _, quota := range quotas {
		for _, value := range quota.Values {
			s.add("quotas", "%s %s=%.0f", quota.Entity, value.Key, value.Value)
		}
	}
	for _, result := range acls {
		err = cmp.Or(err, result.Err)
		for _, acl := range result.Described {
			s.add("ACLs", "%s %s from %s %s on %s %s %s", acl.Permission, acl.Principal, acl.Host, acl.Operation, acl.Pattern, acl.Type, acl.Name)
		}
	}
	return err
}
