package disaster

import (
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/pawlbroker/pawl/broker/backup/backupwire"
	"github.com/pawlbroker/pawl/storage/record"
)

// Each user's password is the user's name.
func login(user string) kgo.Opt {
	return kgo.SASL(scram.Auth{User: user, Pass: user}.AsSha256Mechanism())
}

func loginFlags(user string) string {
	return fmt.Sprintf(" -X security.protocol=SASL_PLAINTEXT -X sasl.mechanism=SCRAM-SHA-256 -X sasl.username=%s -X sasl.password=%[1]s", user)
}

// startSecure starts a node with an authorizer, the super user admin, and further users.
func startSecure(t *testing.T, users ...string) commands { return startAuthorizing(t, false, users...) }

// startAuthorizing is startSecure with a value for allow.everyone.if.no.acl.found.
func startAuthorizing(t *testing.T, allowEveryone bool, users ...string) commands {
	c := newCluster(t, 1, fmt.Sprint("allow.everyone.if.no.acl.found=", allowEveryone), "share.coordinator.state.topic.num.partitions=1", "transaction.state.log.num.partitions=1",
		"listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT", "sasl.enabled.mechanisms=SCRAM-SHA-256",
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:admin",
		"pawl.bootstrap.scram.users=SCRAM-SHA-256=[name=admin,password=admin]")
	c.Credentials = []kgo.Opt{login("admin")}
	c.Start()
	for _, user := range users {
		create := exec.CommandContext(t.Context(), binary, strings.Fields("user create "+user+" --brokers "+c.Nodes[0].Addr+loginFlags("admin"))...)
		create.Stdin = strings.NewReader(user + "\n")
		must(t, create.Run())
	}
	return commands{c, t}
}

func TestBackupOfSecureCluster(t *testing.T) {
	t.Parallel()
	url := "file://" + t.TempDir()
	admin, operator := loginFlags("admin"), loginFlags("operator")
	c := startSecure(t, "operator")
	c.expect(0, "topic create orders --config max.message.bytes=5000"+admin)
	produceValues(t, c.Cluster, "orders", "order", 10)
	for _, line := range []string{
		"topic trim orders --partition 0 --before 3", "group seek billing --topic orders --to 5", "group seek workers --share --topic orders --to 7",
		"group config workers --set share.record.lock.duration.ms=20000", "quota set --user operator consumer_byte_rate=1e8",
		"cluster config --set log.retention.ms=-1",
		"topic config orders --set confluent.value.schema.validation=true", // which its records would not pass
	} {
		c.expect(0, line+admin)
	}

	schemas := populateRegistry(t, c.Cluster)

	// The permissions of docs/operations/backup.md are each needed, and suffice.
	for _, acl := range []string{
		"--cluster --operation Alter --operation AlterConfigs", "--topic * --operation Read --operation DescribeConfigs",
		"--group * --operation Describe --operation DescribeConfigs",
	} {
		c.expect(1, "backup create --to "+url+operator, "AUTHORIZATION_FAILED", "docs/operations/backup.md")
		c.expect(0, "acl create --principal operator "+acl+admin)
	}
	c.expect(0, "backup create --to "+url+operator, "1 topic, 2 groups, 3 schemas")
	c.expect(0, "backup list --json --from "+url, `"schemas":3`)
	c.expect(0, "backup verify --from "+url, "intact")
	awaitLog(t, c.Nodes[0], "export keys")

	restored := startSecure(t)
	restored.expect(0, "backup restore --dry-run --from "+url+admin, "With 3 schemas")
	restored.expect(1, "topic describe __pawl_schemas"+admin, "__pawl_schemas")
	for range 2 {
		restored.expect(0, "backup restore --yes --from "+url+admin, "restored 1 topic and 3 schemas")
		expectSchemas(t, restored.Cluster, schemas)
	}
	if id := registerAvro(t, restored.Cluster, "new", `"bytes"`); id != 5 {
		t.Errorf("a new schema gets id %d, want 5", id)
	}
	for _, line := range []string{"acl list", "quota list", "user list", "group config workers"} {
		want := c.expect(0, line+admin)
		if got := restored.expect(0, line+admin); got != want {
			t.Errorf("pawl %s prints\n%s\nwant\n%s", line, got, want)
		}
	}
	restored.expect(0, "topic config orders"+admin, "5000")
	if err := restored.Client().ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte("text")}).FirstErr(); !errors.Is(err, kerr.InvalidRecord) {
		t.Errorf("a record without a schema gets %v", err)
	}
	restored.expect(0, "cluster config"+admin, "log.retention.ms")
	restored.expect(0, "group describe billing"+admin, "lag 5")
	restored.expect(0, "group describe workers"+admin, "lag 3")
	restored.expect(0, "consume orders --from start --count 1 --format <%o>"+operator, "<3>")

	// The plan finds each missing permission.
	for _, step := range []struct{ advice, acl string }{
		{"Read and AlterConfigs on every group", "--group * --operation Read"},
		{"Read and AlterConfigs on every group", "--group * --operation AlterConfigs"},
		{"Delete and AlterConfigs on every topic", "--topic * --operation Create --operation Write --operation Delete --operation AlterConfigs"},
	} {
		c.expect(1, "backup restore --dry-run --prefix copy. --from "+url+operator, "AUTHORIZATION_FAILED", step.advice)
		c.expect(0, "acl create --principal operator "+step.acl+admin)
	}
	c.expect(0, "backup restore --yes --prefix copy. --from "+url+operator, "restored 1 topic")

	// The two registries now give id 5 different meanings.
	registerAvro(t, c.Cluster, "new", `"double"`)
	c.expect(0, "backup create --keep 1 --yes --to "+url+operator, "4 schemas", "deleted backup")
	restore := "backup restore --yes --topic orders --prefix second. --from " + url + admin
	before := dumpSchemas(t, restored.Cluster)
	restored.expect(1, restore, "id 5", "--skip-schemas")
	restored.expect(1, "topic describe second.orders"+admin, "second.orders")
	restored.expect(2, restore+" --only-schemas", "cannot be combined")
	restored.expect(0, restore+" --skip-schemas", "restored 1 topic from")
	expectSchemas(t, restored.Cluster, before)

	c.expect(0, "acl create --principal operator --deny --topic __pawl_schemas --operation Read"+admin)
	c.expect(1, "backup create --to "+url+operator, "read the schemas in topic __pawl_schemas", "AUTHORIZATION_FAILED", "Read and DescribeConfigs on every topic")
}

func TestBackupRequestsNeedClusterPermissions(t *testing.T) {
	t.Parallel()
	admin := loginFlags("admin")
	c := startSecure(t, "app")
	c.CreateTopic("orders", 1, "pawl.restore.pending=true")
	for _, resource := range []string{"--topic *", "--group *", "--transactional-id *"} {
		c.expect(0, "acl create --principal app --operation All "+resource+admin)
	}
	c.Credentials = []kgo.Opt{login("app")}
	client := c.Client()
	node := client.Broker(1)
	expectDenied := func(what string, code int16) {
		t.Helper()
		if code != kerr.ClusterAuthorizationFailed.Code {
			t.Errorf("%s: %v", what, kerr.ErrorForCode(code))
		}
	}
	listGroups := kmsg.NewPtrListGroupsRequest()
	backupwire.SetShard(&listGroups.UnknownTags, 0)
	groups, err := listGroups.RequestWith(t.Context(), node)
	must(t, err)
	expectDenied("list a shard's groups", groups.ErrorCode)

	c.expect(0, "acl create --principal app --cluster --operation Describe --operation DescribeConfigs --operation AlterConfigs"+admin)
	describe := kmsg.NewPtrDescribeUserSCRAMCredentialsRequest()
	users, err := describe.RequestWith(t.Context(), node)
	if err != nil || len(users.Results) != 2 || users.Results[0].CredentialInfos[0].UnknownTags.Len() > 0 {
		t.Errorf("describe the users: %+v, %v", users, err)
	}
	backupwire.ExportKeys.Set(&describe.UnknownTags)
	users, err = describe.RequestWith(t.Context(), node)
	must(t, err)
	expectDenied("export keys", users.ErrorCode)

	upsertion := kmsg.AlterUserSCRAMCredentialsRequestUpsertion{Name: "new", Mechanism: 1, Iterations: 4096, Salt: []byte("salt"), SaltedPassword: make([]byte, 64)}
	backupwire.ImportKeys.Set(&upsertion.UnknownTags)
	alter := &kmsg.AlterUserSCRAMCredentialsRequest{Upsertions: []kmsg.AlterUserSCRAMCredentialsRequestUpsertion{upsertion}}
	altered, err := alter.RequestWith(t.Context(), node)
	must(t, err)
	expectDenied("import keys", altered.Results[0].ErrorCode)

	pause := kmsg.NewPtrListTransactionsRequest()
	backupwire.SetShard(&pause.UnknownTags, 0)
	backupwire.SetPause(&pause.UnknownTags, 1000)
	paused, err := pause.RequestWith(t.Context(), node)
	must(t, err)
	expectDenied("pause commits", paused.ErrorCode)

	if err := appendRestored(t, client, "orders", record.Gap(0, 5, 0)); !errors.Is(err, kerr.ClusterAuthorizationFailed) {
		t.Errorf("append with offsets: %v", err)
	}
}
