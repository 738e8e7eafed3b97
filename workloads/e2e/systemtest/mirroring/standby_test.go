package mirroring

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

func TestFailover(t *testing.T) {
	t.Parallel()
	primary, standby := start(t, 1), start(t, 3)
	primary.run("topic create orders", "topic create unselected")
	standby.Follow("operations/links.md", "Cluster links", "", "PRIMARY="+primary.Nodes[0].Addr)
	standby.run("link update standby --replication 3 --set segment.ms=5000000")
	primary.run("topic create orders.eu --partitions 3")
	primary.produce("orders.eu", 10)
	standby.awaitCopy(primary, "orders.eu")

	standby.Nodes[0].Kill() // it copies the metadata
	primary.produce("orders.eu", 10)
	primary.run("group seek billing --topic orders.eu --partition 0 --to 15")
	standby.await(0, "group describe billing", `orders.eu +0 +15 +20`)
	standby.Nodes[0].Start()
	standby.AwaitInSync()
	standby.await(0, "link status standby", "lag 0", "!unselected")

	primary.Nodes[0].Kill()
	standby.await(0, "link status standby", "lag unknown", "problem")
	standby.await(1, "link promote standby --timeout 1s", "pawl link failover standby")
	standby.expect(1, "link failover standby", `orders.eu +0 +\d +20`, "may be missing", "not confirmed")
	standby.Follow("operations/links.md", "Failover", "")
	standby.expect(0, "link list", "standby +stopped")
	standby.expect(0, "topic config orders.eu", `retention.ms +-1`, "5000000")
	standby.produce("orders.eu", 1)
	standby.expect(0, "consume orders.eu --group billing --count 6 --format %o,", "15,16,17,18,19,20,")
}

func TestChangedTopicsAreReportedAndKept(t *testing.T) {
	t.Parallel()
	source, dest := start(t, 1), start(t, 1)
	topics := []string{"deleted", "recreated", "trimmed"}
	for _, topic := range topics {
		source.run("topic create " + topic)
		source.produce(topic, 3)
	}
	dest.run("link create old --from " + source.Nodes[0].Addr)
	for _, topic := range topics {
		dest.awaitCopy(source, topic)
	}
	dest.run("link pause old", "topic create taken")
	source.DeleteTopic("deleted")
	source.DeleteTopic("recreated")
	source.produce("trimmed", 5)
	source.run("topic create recreated", "topic create taken", "topic trim trimmed --partition 0 --before 8")
	source.produce("recreated", 5)
	dest.expect(1, "link promote old", "pawl link resume old")
	dest.run("link resume old")
	dest.await(0, "link status old", "deleted +failed", "was deleted on the source", "was re-created on the source", "trimmed-0: lacks 5 offsets", "taken: already exists")
	for _, topic := range topics {
		if got := testcluster.Values(dest.Read(topic)...); len(got) != 3 {
			t.Errorf("the mirror of %s has %q", topic, got)
		}
	}
	dest.expect(1, "link promote old", "topic deleted has failed", "pawl link failover --topic")

	dest.DeleteTopic("recreated")
	dest.run("link failover old --topic deleted,trimmed --yes", "link update old --exclude-topic taken")
	dest.produce("deleted", 1)
	dest.awaitCopy(source, "recreated")
	dest.run("link promote old --dry-run")
	dest.expect(0, "link status old", "recreated +mirroring", "!problem")
	dest.run("link promote old")
}

func TestLocalChangesWin(t *testing.T) {
	t.Parallel()
	settings := []string{authorizer, "super.users=User:ANONYMOUS"}
	source, dest := start(t, 1, settings...), start(t, 1, settings...)
	source.run("topic create orders", "quota set --user alice consumer_byte_rate=1000000", "acl create --principal mallory --operation read --topic *")
	source.produce("orders", 10)
	source.run("group seek moved --topic orders --to 2", "group seek workers --share --topic orders --to 2")
	dest.run("topic create private", "quota set --user alice consumer_byte_rate=2000000", "acl create --principal local --operation read --topic orders")
	dest.expect(0, "link create old --from "+source.Nodes[0].Addr, "mallory.*copied only for the mirrored topics", "alice.*set here")
	dest.awaitCopy(source, "orders")
	dest.run("group seek moved --topic orders --to 9", "group seek workers --share --topic orders --to 9", "topic config orders --set retention.ms=-1")
	source.run("topic config orders --set retention.ms=7000000 --set segment.ms=5000000", "group seek running --topic orders --to 1")

	consumer := source.Client(kgo.ConsumerGroup("running"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit())
	must(t, consumer.PollFetches(t.Context()).Err())
	dest.await(1, "link promote old --timeout 1s", "group running: is still consuming orders")
	consumer.Close()
	dest.await(1, "link promote old --timeout 1s", "moved: is at offset 9 of orders-0 here, and at 2 on the source", "--exclude-group workers")
	dest.run("link update old --exclude-group moved --exclude-group workers")
	dest.expect(0, "link promote old --topic orders --timeout 2m", "retention.ms=7000000 is not copied")
	dest.expect(0, "group describe moved", `orders +0 +9 `)
	dest.expect(0, "group describe workers", `orders +0 +9 `)
	dest.expect(0, "group describe running", `orders +0 +1 `)
	dest.expect(0, "topic config orders", `retention.ms +-1`, "5000000")
	dest.expect(0, "acl list", "local", "mallory.*orders|orders.*mallory", "!private")
	dest.expect(0, "quota list", "2000000")
}

func TestSchemasKeepTheirIDs(t *testing.T) {
	t.Parallel()
	source, dest, dir := start(t, 1), start(t, 1), t.TempDir()
	register := func(c cluster, subject, avroType string) {
		t.Helper()
		c.run("schema register " + subject + " --file " + writeFile(t, dir, "type.avsc", `"`+avroType+`"`) + c.registry)
	}
	source.run("topic create orders")
	source.produce("orders", 3)
	source.run("topic config orders --set confluent.value.schema.validation=true") // which its records would not pass
	register(source, "a", "int")
	dest.expect(0, "link create old --from "+source.Nodes[0].Addr, "1 schema")
	dest.await(0, "schema get a"+dest.registry, `"int"`)

	deleteSubject := func(c cluster) {
		t.Helper()
		c.run("schema delete a --yes"+c.registry, "schema delete a --permanent --yes"+c.registry)
	}
	deleteSubject(source)
	register(source, "a", "long")
	dest.await(1, "link promote old --timeout 1s", "subject a version 1: has id 2 on the source and 1 here")
	deleteSubject(dest)
	dest.run("link promote old")
	dest.expect(0, "schema get a --json"+dest.registry, `"id":2`, "long")
	dest.awaitCopy(source, "orders")

	register(source, "b", "float")
	register(dest, "c", "string")
	create := "link create second --exclude-topic orders --from " + source.Nodes[0].Addr
	dest.expect(1, create, "problem: schemas", "--skip schemas")
	dest.expect(0, create+" --skip schemas")
}

func TestRedriveAfterAFailover(t *testing.T) {
	t.Parallel()
	source, dest := start(t, 1), start(t, 1)
	source.run("topic create jobs", "topic create dlq.jobs --config errors.deadletterqueue.group.enable=true")
	source.produce("jobs", 2)
	source.run("group config w --set errors.deadletterqueue.topic.name=dlq.jobs", "group seek w --share --topic jobs --to start",
		"consume jobs --group w --share --ack reject --count 2")
	source.await(0, "group describe w", "lag 0")
	dest.run("link create old --from " + source.Nodes[0].Addr)
	dest.awaitCopy(source, "jobs")
	dest.awaitCopy(source, "dlq.jobs")
	dest.await(0, "group describe w", "jobs +0 +2")
	dest.run("link failover old --yes", "link delete old")
	dest.expect(0, "group redrive w", "sent 2 records back to topic jobs")
}
