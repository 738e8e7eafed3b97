//go:build interop

package interop

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

// kafkaCluster is Apache Kafka on the addresses of a pawl cluster that never starts, whose clients therefore reach it.
type kafkaCluster struct {
	*testcluster.Cluster
	t       *testing.T
	jars    string
	configs []string
	nodes   []*child
	secure  []string // the addresses with TLS and SASL
}

// startKafkaCluster enables ACLs. Clients of the plaintext listeners are super users, and so is admin.
func startKafkaCluster(t *testing.T, size int, a *authority) *kafkaCluster {
	k := &kafkaCluster{Cluster: testcluster.New(t, binary, size), t: t, jars: fetchJars(t, "testdata/kafka"), nodes: make([]*child, size)}
	var voters []string
	for _, n := range k.Nodes {
		voters = append(voters, fmt.Sprintf("%d@%s", n.ID, n.PeerAddr))
	}
	for i, n := range k.Nodes {
		k.secure = append(k.secure, testcluster.FreeAddress(t))
		settings := append(a.tlsSettings(), "process.roles=broker,controller", fmt.Sprint("node.id=", n.ID), "log.dirs="+n.Dir,
			"listeners=PLAINTEXT://"+n.Addr+",SASL_SSL://"+k.secure[i]+",CONTROLLER://"+n.PeerAddr, "controller.listener.names=CONTROLLER",
			"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SASL_SSL:SASL_SSL,CONTROLLER:PLAINTEXT", "controller.quorum.voters="+strings.Join(voters, ","),
			standardAuthorizer, "super.users=User:ANONYMOUS;User:admin", "sasl.enabled.mechanisms=SCRAM-SHA-512",
			"listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config="+scramLogin+";", "group.initial.rebalance.delay.ms=0",
			"log.cleaner.backoff.ms=500", "log.cleaner.dedupe.buffer.size=4194304", "initial.broker.registration.timeout.ms=300000",
			fmt.Sprint("default.replication.factor=", size), "transaction.state.log.min.isr=1", "share.coordinator.state.topic.min.isr=1")
		for _, topic := range []string{"offsets.topic", "transaction.state.log", "share.coordinator.state.topic"} {
			settings = append(settings, fmt.Sprint(topic, ".num.partitions=", size), fmt.Sprint(topic, ".replication.factor=", size))
		}
		k.configs = append(k.configs, writeProperties(t, settings...))
		format := java(k.jars, "kafka.tools.StorageTool", "format", "--cluster-id", "cGF3bC1iZW5jaC1rYWZrYQ", "--config", k.configs[i])
		for _, user := range []string{"admin", "link"} {
			format = append(format, "--add-scram", fmt.Sprintf("SCRAM-SHA-512=[name=%s,password=%s]", user, passwordOf(user)))
		}
		command{args: format}.output(t)
	}
	for i := range size {
		k.start(i)
	}
	k.awaitInSync()
	return k
}

func (k *kafkaCluster) start(i int) {
	args := java(k.jars, "-Xmx512m", "kafka.Kafka", k.configs[i])
	k.nodes[i] = startProcess(k.t, exec.Command(args[0], args[1:]...))
}

func (k *kafkaCluster) awaitInSync(topics ...string) {
	k.t.Helper()
	k.nodes[0].await(func() error { return testcluster.InSync(k.t.Context(), k.Addrs(), topics...) })
}

func (k *kafkaCluster) run(lines ...string) {
	k.t.Helper()
	for _, line := range lines {
		k.MustRun(strings.Fields(line + " --timeout 2m")...)
	}
}

// manual returns a function that follows a section of the migration page.
func (k *kafkaCluster) manual(a *authority, dest *testcluster.Cluster) func(heading string) string {
	dir := k.t.TempDir()
	for _, user := range []string{"admin", "link"} {
		properties := a.javaProperties(login{protocol: "SASL_SSL", mechanism: "SCRAM-SHA-512", user: user})
		check(k.t, os.Rename(writeProperties(k.t, properties...), filepath.Join(dir, user+".properties")))
	}
	return func(heading string) string {
		k.t.Helper()
		out := dest.Follow("start/migration.md", heading, dir, "KAFKA="+strings.Join(k.secure, ","))
		if heading == "Prepare" { // Kafka's brokers apply ACLs a little later
			dest.AwaitOutput("ACLs on the cluster", "link", "create", "old", "--dry-run", "--from", k.secure[0], "--from-config", filepath.Join(dir, "link.properties"))
		}
		return out
	}
}

// writeTransactions writes to three partitions of the topics orders and stock, and aborts every third transaction.
func (k *kafkaCluster) writeTransactions(n int) {
	k.t.Helper()
	testcluster.Await(k.t, func() error {
		client := k.Client(kgo.TransactionalID("shop"), kgo.ProducerBatchCompression(kgo.ZstdCompression()))
		defer client.Close()
		for ; n > 0; n-- {
			var records []*kgo.Record
			for i := range int32(120) {
				records = append(records, &kgo.Record{
					Topic: []string{"orders", "stock"}[i%2], Partition: i % 3, Key: fmt.Append(nil, (int(i)+n)%50), Value: fmt.Append(nil, time.Now()),
					Headers: []kgo.RecordHeader{{Key: "n", Value: fmt.Append(nil, n)}},
				})
			}
			if err := cmp.Or(client.BeginTransaction(), client.ProduceSync(k.t.Context(), records...).FirstErr()); err != nil {
				return err
			}
			if err := client.EndTransaction(k.t.Context(), n%3 != 1); err != nil {
				return err
			}
		}
		return nil
	})
}

func latestValues(logs []testcluster.Log) map[string]string {
	latest := map[string]string{}
	for p, log := range logs {
		for _, r := range log.Records {
			latest[fmt.Sprintf("%d %s", p, r.Key)] = fmt.Sprintf("%d %s", r.Offset, r.Value)
		}
	}
	return latest
}

var linkSettings = []string{standardAuthorizer, "super.users=User:ANONYMOUS", "share.coordinator.state.topic.num.partitions=3"}

// TestLinkFromKafka follows docs/start/migration.md while brokers on both sides are killed.
func TestLinkFromKafka(t *testing.T) {
	a := newAuthority(t)
	kafka := startKafkaCluster(t, 3, a)
	kafka.run("topic create orders --partitions 3 --config min.insync.replicas=2", "topic create jobs",
		"topic create stock --partitions 3 --config cleanup.policy=compact --config segment.ms=200 --config min.cleanable.dirty.ratio=0",
		"topic create dlq.jobs --config errors.deadletterqueue.group.enable=true",
		"acl create --principal alice --consumer --topic orders --group billing", "quota set --user alice consumer_byte_rate=1000000")
	kafka.awaitInSync("orders", "stock", "jobs", "dlq.jobs")
	jobs := kafka.Client(kgo.DefaultProduceTopic("jobs"))
	for i := range 10 {
		check(t, jobs.ProduceSync(t.Context(), kgo.StringRecord(fmt.Sprint(i))).FirstErr())
	}
	testcluster.Await(t, func() error {
		if kafka.writeTransactions(3); len(kafka.Read("stock")[0].Records) >= len(kafka.Read("orders")[0].Records) {
			return errors.New("topic stock is not compacted yet")
		}
		return nil
	})
	kafka.run("topic trim orders --partition 0 --before 7", "group config workers --set errors.deadletterqueue.topic.name=dlq.jobs",
		"group seek workers --share --topic jobs --to 3", "group seek finished --share --topic jobs --to 0", "consume jobs --share --group finished --count 10")

	dest := startTxnCluster(t, 3, linkSettings...)
	follow := kafka.manual(a, dest)
	follow("Prepare")
	if out := follow("Copy"); !strings.Contains(out, "user link: passwords cannot be copied") {
		t.Error("the dry run does not list the users")
	}
	kafka.writeTransactions(10)
	kafka.nodes[0].Kill()
	for _, n := range dest.Nodes {
		kafka.writeTransactions(5)
		n.Kill()
		kafka.writeTransactions(5)
		n.Start()
		dest.AwaitInSync()
	}
	kafka.start(0)
	kafka.awaitInSync()
	kafka.writeTransactions(5)
	kafka.run("group seek billing --topic orders --to 30")
	orders, stock := kafka.AwaitStable("orders"), kafka.AwaitStable("stock")
	follow("Cut over")
	follow("Finish")
	for _, n := range kafka.nodes {
		n.Kill()
	}

	if got, want := testcluster.Dump(dest.Read("orders")), testcluster.Dump(orders); !slices.Equal(got, want) {
		t.Errorf("topic orders has %d lines from %q, want %d from %q", len(got), got[0], len(want), want[0])
	}
	if got, want := latestValues(dest.Read("stock")), latestValues(stock); !maps.Equal(got, want) {
		t.Errorf("topic stock has\n%v\nwant\n%v", got, want)
	}
	for line, pattern := range map[string]string{
		"group describe billing": `orders +2 +30 `, "group describe finished": `jobs +0 +10 `, "acl list": "alice", "quota list": "alice",
		"consume jobs --group workers --share --ack reject --count 7": "^3\n4\n5\n6\n7\n8\n9\n$",
	} {
		if out := dest.MustRun(strings.Fields(line)...); !regexp.MustCompile(pattern).MatchString(out) {
			t.Errorf("pawl %s does not print %q:\n%s", line, pattern, out)
		}
	}
	dest.MustRun("consume", "dlq.jobs", "--from", "start", "--count", "7")
}

// TestLinkMovesApplications starts a word count on Kafka, and resumes it on pawl from its old state.
func TestLinkMovesApplications(t *testing.T) {
	for _, name := range []string{"streams", "flink"} {
		t.Run(name, func(t *testing.T) {
			a, e := newAuthority(t), buildExample(t, name)
			kafka, dest := startKafkaCluster(t, 1, a), startTxnCluster(t, 1, linkSettings...)
			kafka.run("topic create lines --partitions 3", "topic create counts --partitions 3")
			kafka.awaitInSync("lines", "counts")
			follow := kafka.manual(a, dest)
			follow("Prepare")
			follow("Copy")

			e.output = e.committedValues("counts")
			runOn := func(c *testcluster.Cluster) {
				e.cluster, e.args = c, []string{"WordCount", c.Addrs()[0], e.state}
				e.produceInput()
				e.start()
			}
			runOn(kafka.Cluster)
			e.awaitProgress()
			before := e.stopInput()
			e.app.await(func() error { return e.compare(runningCounts(before)) })
			if name == "flink" {
				killAtNextCheckpoint(e)
			} else {
				e.app.Signal(syscall.SIGTERM)
				<-e.app.Exited()
			}
			follow("Cut over")
			follow("Finish")
			kafka.nodes[0].Kill()

			runOn(dest)
			e.finish(func(after []string) []string { return runningCounts(append(before, after...)) })
		})
	}
}
