package mirroring

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

func login(user, password string) string {
	return fmt.Sprintf("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-256\nsasl.username=%s\nsasl.password=%s\n", user, password)
}

// startSecureSource returns a cluster with ACLs, and the address of its listener for the users admin and link.
func startSecureSource(t *testing.T) (cluster, string) {
	c, secure := configure(t, 1), testcluster.FreeAddress(t)
	c.Nodes[0].Settings = append(c.Nodes[0].Settings, "listeners=PLAINTEXT://"+c.Nodes[0].Addr+",SASL_PLAINTEXT://"+secure,
		"sasl.enabled.mechanisms=SCRAM-SHA-256", authorizer, "super.users=User:admin;User:ANONYMOUS", "log.retention.hours=1000", "message.max.bytes=2000000",
		"pawl.bootstrap.scram.users=SCRAM-SHA-256=[name=admin,password=admin];SCRAM-SHA-256=[name=link,password=s3cr3t]")
	c.Start()
	return c, secure
}

func TestMigration(t *testing.T) {
	t.Parallel()
	source, addr := startSecureSource(t)
	dest, dir := start(t, 1, authorizer, "super.users=User:ANONYMOUS"), t.TempDir()
	follow := func(heading string, patterns ...string) {
		t.Helper()
		if !matches(dest.Follow("start/migration.md", heading, dir, "KAFKA="+addr), patterns...) {
			t.Fatalf("the output does not match %q", patterns)
		}
	}
	source.run("topic create orders --config segment.ms=5000000")
	source.produce("orders", 10)
	source.run("topic trim orders --partition 0 --before 3", "group seek billing --topic orders --to 5", "group seek workers --share --topic orders --to 7",
		"group config workers --set share.record.lock.duration.ms=20000", "quota set --user alice consumer_byte_rate=1000000",
		"acl create --principal alice --principal bob --operation read --topic orders")
	writeFile(t, dir, "admin.properties", login("admin", "admin"))
	right, wrong := writeFile(t, dir, "link.properties", login("link", "s3cr3t")), writeFile(t, dir, "wrong.properties", login("link", "other"))

	create := "link create old --from " + addr + " --from-config "
	dest.expect(1, create+wrong, "SASL_AUTHENTICATION_FAILED", "check the credentials")
	dest.expect(1, create+right+" --topic orders", "topic orders: missing permission Read", "acls: missing permission Describe on the cluster", "--skip quotas", "--skip schemas")
	source.run("acl create --principal link --topic orders --operation Describe")
	dest.expect(1, create+right, "orders: missing permission Read", "orders: missing permission DescribeConfigs")
	source.run("acl create --principal link --topic orders --operation Read,DescribeConfigs")
	dest.expect(0, create+right+" --skip acls,quotas,schemas --dry-run", "Mirror 1 topic")
	dest.expect(0, "link list --json", `^\[\]`)
	dest.expect(0, "topic list", "!orders")

	follow("Prepare")
	follow("Copy", "user link: passwords cannot be copied", "ACLs on the cluster are not copied", "message.max.bytes is 2000000 on the source")
	dest.expect(1, create+right, "already exists")
	dest.expect(1, "link update old --from-config "+wrong, "SASL_AUTHENTICATION_FAILED")
	dest.expect(0, "link update old --from-config "+right)
	dest.expect(0, "link status old --json", "!s3cr3t")
	dest.awaitCopy(source, "orders")
	if err := produce(t, dest.Client(), "orders", 1); !errors.Is(err, kerr.PolicyViolation) {
		t.Fatalf("a write to a mirror: %v", err)
	}
	dest.expect(1, "produce orders --file "+writeFile(t, dir, "line", "a"), "POLICY_VIOLATION", "pawl link promote")
	dest.await(0, "quota list", "alice")
	dest.expect(1, "link delete old", "pawl link promote old")

	txn := source.Client(kgo.TransactionalID("shop"), kgo.TransactionTimeout(10*time.Minute))
	must(t, txn.BeginTransaction())
	must(t, produce(t, txn, "orders", 2))
	dest.await(1, "link promote old --timeout 1s", "orders-0 has an open transaction")
	must(t, txn.EndTransaction(t.Context(), kgo.TryAbort))

	// The promotion includes the last changes.
	source.run("topic create late", "topic add-partitions orders 1", "topic config orders --delete segment.ms", "group seek billing --topic orders --partition 0 --to 6",
		"acl delete --principal bob --operation read --topic orders", "quota delete --user alice consumer_byte_rate")
	source.produce("late", 3)
	follow("Cut over", "0 differences", "promoted 2 topics")
	follow("Finish")
	dest.awaitCopy(source, "orders")
	dest.awaitCopy(source, "late")
	dest.expect(0, "topic config orders", `retention.ms +3600000000`, `max.message.bytes +2000000`, "!5000000")
	dest.expect(0, "acl list", "alice", "!bob", "!kafka-cluster")
	dest.expect(0, "quota list", "!alice")
	dest.expect(0, "group config workers", "20000")
	dest.expect(0, "consume orders --group billing --count 1", "orders6")
	dest.expect(0, "consume orders --group workers --share --count 1", "orders7")
	dest.run("produce orders --partition 0 --file " + writeFile(t, dir, "line", "local"))
	dest.expect(0, "consume orders --partition 0 --from 13 --count 1", "local")

	audited := []string{"!s3cr3t", "action=promote topics=2 whole=true"}
	for _, action := range []string{"create", "update", "attempt-promotion", "delete"} {
		audited = append(audited, `User:ANONYMOUS.*LINK.*resource\W+old\W.*action=`+action)
	}
	dest.awaitLog(audited...)
}

func TestBadInputChangesNothing(t *testing.T) {
	t.Parallel()
	source, dest := start(t, 1), start(t, 1)
	source.run("topic create orders", "topic create other")
	dest.run("topic create orders")
	create := "link create old --from " + source.Nodes[0].Addr
	for line, pattern := range map[string]string{
		"link create old":               "--from is missing",
		"link create old --from kafka":  "HOST:PORT",
		"link status a/b":               "link name",
		"link failover old --topic=":    "--topic is empty",
		create + " --topic orders-*":    "regular expression",
		create + " --exclude-topic a,b": "repeat the flag",
		create + " --skip users":        "want groups",
		create + " --set retention=1":   "want a topic setting",
		create + " --rate -1":           "--rate",
		create + " --from-config /none": "/none",
	} {
		dest.expect(2, line, pattern)
	}
	dest.expect(1, create, "topic orders: already exists here", "--exclude-topic", "discards its records")
	dest.expect(1, create+" --topic other --replication 2", "INVALID_REPLICATION_FACTOR")
	dest.expect(1, "link create old --from "+dest.Nodes[0].Addr, "cannot link to itself")
	dest.await(1, "link create old --timeout 1s --from "+testcluster.FreeAddress(t), "cannot read the source", "connection refused")
	for _, command := range []string{"status", "verify", "pause", "resume", "promote", "failover", "update", "delete"} {
		dest.expect(1, "link "+command+" old", "no such link|does not exist")
	}
	dest.expect(0, "topic list", "!other")
	dest.expect(0, create+" --exclude-topic orders", "Mirror 1 topic")
	dest.expect(1, "link update old --replication 2", "want at most 1")
	dest.await(1, "link create second --dry-run --from "+source.Nodes[0].Addr, "other: already exists here, as a mirror of another link")
	dest.run("link create empty --topic none --from " + source.Nodes[0].Addr)
	dest.expect(1, "link verify empty", "no mirror to compare")
}
