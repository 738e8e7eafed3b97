package disaster

import (
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

func TestUnfinishedRestoreKeepsItsBackupAndItsState(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	create, restore := "backup create --json --keep 2 --yes --to file://"+dir, "backup restore --yes --from file://"+dir
	c := startSingle(t)
	c.CreateTopic("other", 1)
	c.CreateTopic("orders", 1)
	values := produceValues(t, c.Cluster, "orders", "order", 10)
	var oldest struct{ ID string }
	must(t, json.Unmarshal([]byte(c.expect(0, create)), &oldest))
	c.DeleteTopic("orders")
	c.expect(0, create)

	// A chunk that is corrupt for a while interrupts the restore.
	chunk := awaitFiles(t, dir+"/data/*/*", 1)[0]
	data, err := os.ReadFile(chunk)
	must(t, err)
	must(t, os.WriteFile(chunk, make([]byte, len(data)), 0o600))
	restore += " --topic orders --id " + oldest.ID
	c.expect(1, restore, "is damaged")
	c.expect(1, restore+" --prefix part.", "is damaged")
	c.expect(0, "topic config part.orders --delete pawl.restore.id --delete pawl.restore.pending") // gives that restore up
	must(t, os.WriteFile(chunk, data, 0o600))

	c.expect(0, create+" --dry-run", `"delete":[]`)
	c.expect(0, create, "spares its backup "+oldest.ID, `"deleted":[]`)
	replaced, err := kadm.NewClient(c.Client()).AlterTopicConfigsState(t.Context(), []kadm.AlterConfig{{Name: "retention.ms", Value: new("-1")}}, "orders")
	must(t, err)
	must(t, replaced[0].Err)
	c.expect(1, "topic config orders --delete pawl.restore.pending", "repeat pawl backup restore")
	c.expect(0, restore, "continue")
	expectValues(t, c.Cluster, "orders", values)
	c.expect(0, create, `"deleted":["`+oldest.ID)
}

func TestRestoreKeepsAccessToExistingResources(t *testing.T) {
	t.Parallel()
	url, admin := "file://"+t.TempDir(), loginFlags("admin")
	c := startSecure(t, "app", "leaver", "reader")
	run := func(lines ...string) {
		t.Helper()
		for _, line := range lines {
			c.expect(0, line+admin)
		}
	}
	denial, wildcard := "--principal app --deny --topic * --operation Write", "--principal leaver --topic * --operation Read"
	literal, onGroup := "--principal reader --topic orders --operation Read", "--principal reader --group billing --operation Read"
	run("topic create orders", "group seek billing --topic orders --to 0", "quota set --user app producer_byte_rate=1e8",
		"acl create "+denial, "acl create "+wildcard, "acl create "+literal, "acl create "+onGroup, "backup create --to "+url,
		"acl delete "+denial, "acl delete "+wildcard, "acl delete "+literal, "acl delete "+onGroup,
		"user delete leaver", "user delete reader", "quota delete --user app producer_byte_rate",
		"topic create newer", "acl create --principal app --topic * --operation Write")
	c.DeleteTopic("orders")

	restore := "backup restore --yes --from " + url + admin
	out := c.expect(0, restore, "User:reader gains READ, DESCRIBE on topic orders, group billing", "User:app loses WRITE on topic orders.",
		`not restored: ACL User:app DENY WRITE from * on LITERAL TOPIC "*"`, "not restored: quota producer_byte_rate", "--all-access")
	if strings.Contains(out, "topic newer") {
		t.Error(out)
	}
	c.Credentials = []kgo.Opt{login("app")}
	produceValues(t, c.Cluster, "newer", "event", 1)
	c.expect(0, "topic describe orders"+loginFlags("reader"))
	c.expect(1, "topic describe newer"+loginFlags("leaver"))

	// What is revoked after a finished restore stays revoked, and so does a user who would get at other topics.
	run("acl delete "+literal, "user delete leaver", "acl create "+wildcard)
	if out := c.expect(0, restore, `not restored: user "leaver"`); strings.Contains(out, "Access:") {
		t.Error(out)
	}
	c.expect(0, restore+" --all-access", "User:app loses WRITE on ", "User:leaver gains READ, DESCRIBE on ", "topic newer")
	c.expect(0, "topic describe newer"+loginFlags("leaver"))
	c.expect(0, "quota list"+admin, "producer_byte_rate")
}

func TestRestoreNamesTheCredentialsThatItSkips(t *testing.T) {
	t.Parallel()
	url, admin := "file://"+t.TempDir(), loginFlags("admin")
	startSecure(t, "app").expect(0, "backup create --to "+url+admin)
	startSecure(t, "app").expect(0, "backup restore --yes --from "+url+admin, `not restored: the credentials of user "app"`, " 0 credentials")
}

func TestRestoreWithAPrefixSaysWhoseAccessChanges(t *testing.T) {
	t.Parallel()
	url, admin := "file://"+t.TempDir(), loginFlags("admin")
	c := startSecure(t)
	for _, line := range []string{
		"topic create secret", "acl create --principal bob --topic * --operation Read", "acl create --principal bob --deny --topic secret --operation All",
		"acl create --principal app --topic secret --operation Write", "acl create --principal gone --deny --topic secret --operation Read",
		"group seek g --topic secret --to 0", "acl create --principal bob --group * --operation Read", "acl create --principal bob --deny --group g --operation All",
		"backup create --to " + url, "acl delete --principal gone --deny --topic secret --operation Read",
	} {
		c.expect(0, line+admin)
	}
	c.expect(0, "backup restore --yes --prefix old. --from "+url+admin,
		"User:bob gains READ, DESCRIBE on topic old.secret, group old.g", "User:app loses WRITE, DESCRIBE on topic old.secret")
	c.DeleteTopic("secret")
	c.expect(0, "backup restore --yes --topic secret --from "+url+admin, "not restored with --topic or --prefix: ACL User:gone DENY READ")
}

func TestInterruptedRestoreHasTheACLsThatRestrict(t *testing.T) {
	t.Parallel()
	dir, admin := t.TempDir(), loginFlags("admin")
	restore := "backup restore --yes --from file://" + dir
	source := startSecure(t)
	source.CreateTopic("secret", 1)
	produceValues(t, source.Cluster, "secret", "value", 10)
	source.expect(0, "acl create --principal app --topic secret --operation Read"+admin)
	source.expect(0, "acl create --principal bob --deny --topic * --operation All"+admin)
	source.expect(0, "backup create --to file://"+dir+admin)

	// The ACLs would stop a caller who is no super user, so for that caller they come last.
	open := startAuthorizing(t, true, "other")
	open.expect(0, restore+loginFlags("other"), "clients can use topic secret without the backup's ACLs", "restored 1 topic")

	chunk := awaitFiles(t, dir+"/data/*/*", 1)[0]
	data, err := os.ReadFile(chunk)
	must(t, err)
	must(t, os.WriteFile(chunk, make([]byte, len(data)), 0o600))
	for excluded, allowEveryone := range map[string]bool{"bob": false, "other": true} {
		c := startAuthorizing(t, allowEveryone, excluded)
		c.expect(0, "acl create --principal bob --topic * --operation Read"+admin)
		c.expect(1, restore+admin, "is damaged")
		c.expect(1, "topic describe secret"+loginFlags(excluded), "AUTHORIZATION_FAILED")
	}
}

func TestProducerOutlivesColdRestore(t *testing.T) {
	t.Parallel()
	c := startSingle(t)
	n := c.Nodes[0]
	c.CreateTopic("orders", 1)
	n.Stop()
	cold := copyDir(t, n)
	n.Start()
	produce := func(client *kgo.Client, value string) {
		must(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte(value)}).FirstErr())
	}
	old := c.Client()
	produce(old, "undone")
	n.Stop()
	restoreDir(t, n, cold)
	n.Start()
	fresh := c.Client()
	produce(fresh, "new 1")
	produce(fresh, "new 2")
	produce(old, "old 1")
	produce(fresh, "new 3")
	expectValues(t, c.Cluster, "orders", []string{"new 1", "new 2", "old 1", "new 3"})
}

// The producer's transactional id is missing from the copy, or has an older epoch there and may get a new instance.
func TestColdRestoreFencesANewerTransactionalProducer(t *testing.T) {
	t.Parallel()
	c := startSingle(t)
	n := c.Nodes[0]
	c.CreateTopic("first", 1)
	c.CreateTopic("second", 1)
	initialize := func(id string) {
		_, _, err := c.Client(kgo.TransactionalID(id)).ProducerID(t.Context())
		must(t, err)
	}
	initialize("known")
	initialize("replaced")
	n.Stop()
	cold := copyDir(t, n)
	n.Start()
	produce := func(client *kgo.Client, topic string) error {
		return client.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Value: []byte("part")}).FirstErr()
	}
	producers := []*kgo.Client{c.Client(kgo.TransactionalID("known")), c.Client(kgo.TransactionalID("new")), c.Client(kgo.TransactionalID("replaced"))}
	for _, p := range producers {
		must(t, p.BeginTransaction())
		must(t, produce(p, "first"))
	}
	n.Stop()
	restoreDir(t, n, cold)
	n.Start()
	initialize("replaced")
	for i, p := range producers {
		if produce(p, "second") == nil || p.EndTransaction(t.Context(), kgo.TryCommit) == nil {
			t.Errorf("producer %d continues a transaction whose first record is undone", i)
		}
	}
}

func TestColdRestoreRepeatsNoSchemaID(t *testing.T) {
	t.Parallel()
	c := startSingle(t)
	n := c.Nodes[0]
	c.CreateTopic("orders", 1)
	n.Stop()
	issued := map[string]bool{}
	for range 2 { // the first copy has no registry
		cold := copyDir(t, n)
		for range 2 {
			restoreDir(t, n, cold)
			n.Start()
			name := fmt.Sprint("s", len(issued))
			id := fmt.Sprint(registerAvro(t, c.Cluster, name, `{"type":"fixed","size":1,"name":"`+name+`"}`))
			if issued[id] {
				t.Fatalf("id %s is issued again", id)
			}
			issued[id] = true
			n.Stop()
		}
	}
}

func TestReplicationFactorDuringMove(t *testing.T) {
	t.Parallel()
	url := "file://" + t.TempDir()
	c := commands{newCluster(t, 3), t}
	c.Start()
	c.expect(0, "topic create orders --partitions 1 --replication 1")
	c.expect(0, "cluster move orders 0 --to 1")
	c.Nodes[2].Stop()
	c.expect(0, "cluster move orders 0 --to 3 --no-wait")
	c.expect(0, "cluster export", "replication: 1")
	c.expect(0, "backup create --to "+url)
	c.expect(0, "backup restore --dry-run --json --prefix copy. --from "+url, `"replication":1`)
}

func TestRestoreOpensNoTopicInTheTrash(t *testing.T) {
	t.Parallel()
	url, admin := "file://"+t.TempDir(), loginFlags("admin")
	source, c := startSecure(t), startSecure(t)
	for _, line := range []string{"topic create orders", "acl create --principal bob --operation Read --topic *", "backup create --to " + url} {
		source.expect(0, line+admin)
	}
	for _, line := range []string{"cluster config --set pawl.trash.retention.ms=3600000", "topic create payroll", "topic delete payroll"} {
		c.expect(0, line+admin)
	}
	c.expect(0, "backup restore --yes --from "+url+admin, `not restored: ACL User:bob ALLOW READ from * on LITERAL TOPIC "*"`)
}
