//go:build interop

package interop

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"hash/crc32"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/conformance"
	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

const (
	standardAuthorizer = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer"
	plainLogin         = "org.apache.kafka.common.security.plain.PlainLoginModule required"
	callerPassword     = "caller-password"

	unauthenticated = "unauthenticated" // skips SASL on the SASL listener
	anonymous       = "anonymous"       // uses the PLAINTEXT listener

	allResources = "topic group transactional-id cluster"
)

// callers are allowed one operation on the cluster, or on the resources of the given
// types whose names begin with "open".
var callers = []struct{ name, operation, resources, host, denied string }{
	{name: unauthenticated},
	{name: anonymous},
	{name: "no-acls"},
	{name: "other-host", operation: "all", resources: allResources, host: "192.0.2.1"},
	{name: "denied", operation: "all", resources: allResources, denied: "all"},
	{name: "describe", operation: "describe", resources: allResources},
	{name: "read", operation: "read", resources: allResources},
	{name: "write", operation: "write", resources: allResources},
	{name: "create", operation: "create", resources: allResources},
	{name: "alter", operation: "alter", resources: allResources},
	{name: "describe-configs", operation: "describe-configs", resources: allResources},
	{name: "alter-configs", operation: "alter-configs", resources: allResources},
	{name: "idempotent-write", operation: "idempotent-write", resources: "cluster"},
	{name: "cluster-action", operation: "cluster-action", resources: "cluster"},
	{name: "groups", operation: "all", resources: "group"},
	{name: "transactions", operation: "all", resources: "transactional-id"},
	{name: "groups-and-transactions", operation: "all", resources: "group transactional-id"},
	{name: "topics", operation: "all", resources: "topic"},
	{name: "delete", operation: "delete", resources: allResources},
	{name: "all-but-describe", operation: "all", resources: allResources, denied: "describe"},
	{name: "all-but-cluster", operation: "all", resources: "topic group transactional-id", host: "127.0.0.1"},
	{name: "all", operation: "all", resources: allResources},
	{name: "admin"},
}

func authorizationSettings() []string {
	jaas := fmt.Sprintf(`%s username="admin" password=%q`, plainLogin, callerPassword)
	for _, c := range callers {
		jaas += fmt.Sprintf(" user_%s=%q", c.name, callerPassword)
	}
	return []string{
		standardAuthorizer, "super.users=User:admin",
		"listener.security.protocol.map=SASL:SASL_PLAINTEXT,PLAINTEXT:PLAINTEXT,CONTROLLER:SASL_PLAINTEXT", "inter.broker.listener.name=SASL",
		"sasl.enabled.mechanisms=PLAIN", "sasl.mechanism.inter.broker.protocol=PLAIN", "sasl.mechanism.controller.protocol=PLAIN",
		"listener.name.sasl.plain.sasl.jaas.config=" + jaas + ";", "listener.name.controller.plain.sasl.jaas.config=" + jaas + ";",
		"connection.failed.authentication.delay.ms=0", "auto.create.topics.enable=false",
		"offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1", "group.initial.rebalance.delay.ms=0",
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func callerACLs(t *testing.T) (acls []kmsg.CreateACLsRequestCreation) {
	for _, c := range callers {
		for resource := range strings.FieldsSeq(c.resources) {
			acl := kmsg.CreateACLsRequestCreation{
				Principal: "User:" + c.name, Host: cmp.Or(c.host, "*"), PermissionType: kmsg.ACLPermissionTypeAllow,
				ResourceName: "open", ResourcePatternType: kmsg.ACLResourcePatternTypePrefixed,
			}
			if resource == "cluster" {
				acl.ResourceName, acl.ResourcePatternType = "kafka-cluster", kmsg.ACLResourcePatternTypeLiteral
			}
			check(t, acl.ResourceType.UnmarshalText([]byte(resource)))
			check(t, acl.Operation.UnmarshalText([]byte(c.operation)))
			acls = append(acls, acl)
			if c.denied != "" {
				acl.PermissionType = kmsg.ACLPermissionTypeDeny
				check(t, acl.Operation.UnmarshalText([]byte(c.denied)))
				acls = append(acls, acl)
			}
		}
	}
	return acls
}

// createFixtures creates what testdata/authorization.txt refers to.
func createFixtures(t *testing.T, addr string) conformance.TopicIDs {
	ctx, login := t.Context(), kgo.SASL(plain.Auth{User: "admin", Pass: callerPassword}.AsMechanism())
	client := franz(t, addr, login)
	admin := kadm.NewClient(client)
	// Metadata is applied in order, so the ACLs are in force once the topics exist.
	created, err := (&kmsg.CreateACLsRequest{Creations: callerACLs(t)}).RequestWith(ctx, client)
	check(t, err)
	for _, result := range created.Results {
		check(t, kerr.ErrorForCode(result.ErrorCode))
	}
	names, ids := []string{"open", "secret"}, conformance.TopicIDs{"open-missing": {1}, "secret-missing": {2}}
	var offsets kadm.Offsets
	for _, name := range names {
		topic, err := admin.CreateTopic(ctx, 1, 1, nil, name)
		check(t, err)
		ids[name] = topic.ID
		offsets.AddOffset(name, 0, 1, -1)
	}
	for _, name := range names {
		producer := franz(t, addr, login, kgo.TransactionalID(name), kgo.TransactionTimeout(15*time.Minute))
		check(t, producer.BeginTransaction())
		check(t, producer.ProduceSync(ctx, &kgo.Record{Topic: "open"}, &kgo.Record{Topic: "secret"}).FirstErr())
		testcluster.Await(t, func() error { return admin.CommitAllOffsets(ctx, name, offsets) })
		keepMember(t, client, "open-reads-"+name, name)
	}
	return ids
}

// keepMember joins a consumer group and sends heartbeats until the test ends.
func keepMember(t *testing.T, client *kgo.Client, group, topic string) {
	req := &kmsg.ConsumerGroupHeartbeatRequest{
		Group: group, MemberID: "member", RebalanceTimeoutMillis: 600_000,
		SubscribedTopicNames: []string{topic}, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
	}
	testcluster.Await(t, func() error {
		resp, err := req.RequestWith(t.Context(), client)
		if err != nil {
			return err
		}
		if req.MemberEpoch = resp.MemberEpoch; resp.Assignment == nil || len(resp.Assignment.Topics) == 0 {
			return fmt.Errorf("group %s has no assignment: error code %d", group, resp.ErrorCode)
		}
		return nil
	})
	go func() {
		for tick := time.Tick(5 * time.Second); t.Context().Err() == nil; <-tick {
			req.RequestWith(t.Context(), client) // an expired member shows as a difference
		}
	}()
}

// base64Batch returns a batch of one record.
func base64Batch(transactional bool) string {
	now := time.Now().UnixMilli()
	batch := kmsg.RecordBatch{
		Magic: 2, FirstTimestamp: now, MaxTimestamp: now, ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1,
		NumRecords: 1, Records: (&kmsg.Record{Length: 6}).AppendTo(nil),
	}
	if transactional {
		batch.Attributes, batch.ProducerID, batch.ProducerEpoch, batch.FirstSequence = 0x10, 999999, 0, 0
	}
	const lengthEnd, crcEnd = 12, 21
	encoded := batch.AppendTo(nil)
	batch.Length, batch.CRC = int32(len(encoded)-lengthEnd), int32(crc32.Checksum(encoded[crcEnd:], crc32.MakeTable(crc32.Castagnoli)))
	return base64.StdEncoding.EncodeToString(batch.AppendTo(nil))
}
