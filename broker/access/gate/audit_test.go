package gate_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/server/security"
)

func TestAuditLog(t *testing.T) {
	t.Parallel()
	const secret = "hunter2"
	nodes := newCluster(t, 1, threeNodes[:1], props{
		"listener.security.protocol.map": "CLIENT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT", "sasl.enabled.mechanisms": "PLAIN",
		"listener.name.client.plain.sasl.jaas.config": plainModule + "user_admin=" + secret + " user_alice=" + secret + ";",
	}, withACLs, "super.users=User:admin", "pawl.log.level=ERROR", "offsets.topic.num.partitions=1", "offsets.topic.replication.factor=1")
	start(nodes...)
	awaitReady(nodes...)
	n, ctx := nodes[0], t.Context()
	connect := func(user string) *kgo.Client {
		options, err := security.ClientOptions(credential{mechanism: "PLAIN", user: user, secret: secret}.settings())
		check(t, err)
		return newClient(t, append(options, kgo.SeedBrokers(n.Addr()), kgo.AllowAutoTopicCreation())...)
	}
	client := connect("admin")
	admin, alice := kadm.NewClient(client), kadm.NewClient(connect("alice"))
	get := func(user, password, path string) {
		req, _ := http.NewRequest(http.MethodGet, "http://"+n.http.HTTP+path, nil)
		req.SetBasicAuth(user, password)
		resp, err := http.DefaultClient.Do(req)
		check(t, err)
		resp.Body.Close()
	}
	set := func(name, value string) []kadm.AlterConfig { return []kadm.AlterConfig{{Name: name, Value: &value}} }
	acls := kadm.NewACLs().Topics("t").Allow("User:bob").AllowHosts("*").ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpRead)
	offsets := kadm.Offsets{"t": {0: {Topic: "t", LeaderEpoch: -1}}}

	// The calls' results are in the lines.
	for _, x := range []struct {
		do   func()
		want string
	}{
		{func() { admin.CreateTopic(ctx, 2, 1, map[string]*string{"retention.ms": new("5000000")}, "t") },
			"change User:admin CLIENT CreateTopics TOPIC t partitions=2 replicas=1 retention.ms=5000000 OK"},
		{func() { admin.CreateTopic(ctx, 2, 1, nil, "t") }, "change User:admin CLIENT CreateTopics TOPIC t partitions=2 replicas=1 TOPIC_ALREADY_EXISTS"},
		{func() { client.ProduceSync(ctx, &kgo.Record{Topic: "auto"}) }, "change User:admin CLIENT CreateTopics TOPIC auto partitions=1 replicas=1 OK"},
		{func() { admin.UpdatePartitions(ctx, 3, "t") }, "change User:admin CLIENT CreatePartitions TOPIC t partitions=3 OK"},
		{func() { admin.AlterTopicConfigs(ctx, set("retention.ms", "6000000"), "t") }, "change User:admin CLIENT IncrementalAlterConfigs TOPIC t retention.ms=6000000 OK"},
		{func() { admin.AlterTopicConfigsState(ctx, set("retention.ms", "7000000"), "t") }, "change User:admin CLIENT AlterConfigs TOPIC t replace retention.ms=7000000 OK"},
		{func() { admin.AlterBrokerConfigs(ctx, set("ssl.keystore.pasword", secret), 1) }, "change User:admin CLIENT IncrementalAlterConfigs BROKER 1 ssl.keystore.pasword=[hidden] INVALID_REQUEST"},
		{func() { admin.CreateACLs(ctx, acls) }, "change User:admin CLIENT CreateACLs TOPIC t ALLOW READ pattern=LITERAL host=* principal=User:bob OK"},
		{func() { admin.DeleteACLs(ctx, acls) }, "change User:admin CLIENT DeleteACLs TOPIC t ALLOW READ pattern=LITERAL host=* principal=User:bob OK"},
		{func() {
			admin.AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{{User: "bob", Mechanism: kadm.ScramSha256, Iterations: 4096, Salt: []byte(secret), SaltedPassword: []byte(secret)}})
		}, "change User:admin CLIENT AlterUserSCRAMCredentials USER bob set SCRAM-SHA-256 OK"},
		{func() {
			admin.AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{{
				Entity: kadm.ClientQuotaEntity{{Type: "user", Name: new("bob")}}, Ops: []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 1e6}},
			}})
		}, "change User:admin CLIENT AlterClientQuotas QUOTA user=\"bob\" producer_byte_rate=1000000 OK"},
		{func() { admin.DeleteRecords(ctx, offsets) }, "change User:admin CLIENT DeleteRecords TOPIC t partition=0 low_watermark=0 OK"},
		{func() { admin.AlterPartitionAssignments(ctx, kadm.AlterPartitionAssignmentsReq{"t": {0: {1}}}) },
			"change User:admin CLIENT AlterPartitionAssignments TOPIC t partition=0 replicas=[1] OK"},
		{func() { admin.ElectLeaders(ctx, kadm.ElectLiveReplica, kadm.TopicsSet{"t": {0: {}}}) },
			"change User:admin CLIENT ElectLeaders TOPIC t partition=0 election=unclean ELECTION_NOT_NEEDED"},
		{func() {
			admin.CommitOffsets(ctx, "g", offsets)
			admin.DeleteOffsets(ctx, "g", kadm.TopicsSet{"t": {0: {}}})
		},
			"change User:admin CLIENT OffsetDelete GROUP g topic=t partition=0 OK"},
		{func() { admin.CommitOffsets(ctx, "g", offsets); admin.DeleteGroups(ctx, "g") }, "change User:admin CLIENT DeleteGroups GROUP g OK"},
		{func() { (&kmsg.UnregisterBrokerRequest{BrokerID: 7}).RequestWith(ctx, client) }, "change User:admin CLIENT UnregisterBroker BROKER 7 BROKER_ID_NOT_REGISTERED"},
		{func() { alice.DeleteTopics(ctx, "t") }, "denial User:alice CLIENT DeleteTopics DESCRIBE TOPIC t"},
		{func() { get("alice", secret, "/api/v1/topics/t") }, "denial User:alice http /api/v1/topics/t DESCRIBE TOPIC t"},
		{func() { admin.DeleteTopics(ctx, "t") }, "change User:admin CLIENT DeleteTopics TOPIC t OK"},
		{func() {
			loginAt(t, n.Addr(), credential{mechanism: "PLAIN", user: "alice", secret: secret + "!"}, false)
		}, "login User:alice CLIENT"},
		{func() { loginAt(t, n.Addr(), credential{mechanism: "PLAIN", user: secret, secret: "alice"}, false) }, "login User:ANONYMOUS CLIENT"},
		{func() { get("alice", secret+"!", "/metrics") }, "login User:alice http"},
		{func() { get(secret, "alice", "/metrics") }, "login User:ANONYMOUS http"},
	} {
		x.do()
		await(t, x.want, func() bool {
			return slices.ContainsFunc(n.audited(), func(line map[string]any) bool { return line["address"] == "127.0.0.1" && summary(line) == x.want })
		})
	}
	before := len(n.audited())
	admin.ValidateCreateTopics(ctx, 1, 1, nil, "checked")
	admin.ListTopics(ctx)
	if lines := n.audited(); len(lines) != before {
		t.Errorf("requests that change nothing are audited: %v", lines[before:])
	}
	if strings.Contains(n.logged(), secret) {
		t.Error("the log has a secret")
	}
}

func summary(line map[string]any) string {
	var words []string
	for _, key := range []string{"audit", "principal", "listener", "api", "operation", "resource_type", "resource", "detail", "result"} {
		if value := line[key]; value != nil && value != "" {
			words = append(words, fmt.Sprint(value))
		}
	}
	return strings.Join(words, " ")
}
