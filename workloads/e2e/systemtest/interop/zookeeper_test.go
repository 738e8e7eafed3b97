//go:build interop

package interop

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

// startZooKeeperKafka starts two brokers of a release with ZooKeeper. The one with the higher id is the controller.
func startZooKeeperKafka(t *testing.T, version string, settings ...string) *kafkaCluster {
	jars := t.TempDir()
	maven(t, "testdata/old-kafka", copyDependencies, "-Dkafka.version="+version, "-DoutputDirectory="+jars)
	k := &kafkaCluster{Cluster: testcluster.New(t, binary, 2), t: t, jars: filepath.Join(jars, "*"), nodes: make([]*child, 2)}
	zookeeper := testcluster.FreeAddress(t)
	host, port, _ := net.SplitHostPort(zookeeper)
	args := java(k.jars, "-Xmx128m", "org.apache.zookeeper.server.ZooKeeperServerMain",
		writeProperties(t, "dataDir="+t.TempDir(), "clientPortAddress="+host, "clientPort="+port, "admin.enableServer=false"))
	startProcess(t, exec.Command(args[0], args[1:]...))
	for _, n := range k.Nodes {
		k.configs = append(k.configs, writeProperties(t, append(settings, fmt.Sprint("broker.id=", n.ID), "log.dirs="+n.Dir, "listeners=PLAINTEXT://"+n.Addr,
			"zookeeper.connect="+zookeeper, "zookeeper.connection.timeout.ms=300000", "log.cleaner.dedupe.buffer.size=4194304",
			"authorizer.class.name=kafka.security.authorizer.AclAuthorizer", "super.users=User:ANONYMOUS", "transaction.state.log.min.isr=1",
			"offsets.topic.num.partitions=2", "offsets.topic.replication.factor=1", "transaction.state.log.num.partitions=2", "transaction.state.log.replication.factor=1")...))
	}
	for _, i := range []int{1, 0} {
		k.start(i)
		k.nodes[i].await(func() error {
			_, err := k.Run("acl", "list", "--brokers", k.Nodes[i].Addr)
			return err
		})
	}
	return k
}

// TestKafkaWithZooKeeper applies a cluster file to Kafka, migrates the result, and prunes it.
func TestKafkaWithZooKeeper(t *testing.T) {
	// With an old protocol version, Kafka has no topic ids.
	for version, protocol := range map[string]string{"2.8.2": "2.8", "3.9.1": "2.7"} {
		t.Run(version, func(t *testing.T) {
			kafka, dir := startZooKeeperKafka(t, version, "inter.broker.protocol.version="+protocol), t.TempDir()
			check(t, os.WriteFile(filepath.Join(dir, "password"), []byte("hunter2"), 0o600))
			apply := func(text string) {
				t.Helper()
				file := filepath.Join(dir, "cluster.yaml")
				check(t, os.WriteFile(file, []byte(text+"\nend: true\n"), 0o600))
				kafka.run("cluster apply --yes --prune --file "+file, "cluster diff --file "+file)
			}
			apply("topics: {orders: {partitions: 1}}")
			apply(`
topics:
  orders: {partitions: 3, replication: 1}
  stock: {partitions: 3, replication: 2, settings: {message.timestamp.difference.max.ms: 86400000}}
users:
  alice: {password: {file: password}}
quotas:
  - {user: alice, consumer_byte_rate: 1000000}
acls:
  - {principal: "User:alice", allow: [read], topic: "*"}`)
			kafka.awaitInSync("orders", "stock")

			dest := startTxnCluster(t, 1, linkSettings...)
			kafka.writeTransactions(3)
			dest.MustRun("link", "create", "old", "--from", kafka.Nodes[0].Addr, "--timeout", "2m")
			kafka.writeTransactions(3)
			kafka.run("group seek billing --topic orders --to 30")
			orders := kafka.AwaitStable("orders")
			kafka.AwaitStable("stock")
			dest.Follow("start/migration.md", "Cut over", dir)
			dest.Follow("start/migration.md", "Finish", dir)
			if got, want := testcluster.Dump(dest.Read("orders")), testcluster.Dump(orders); !slices.Equal(got, want) {
				t.Errorf("topic orders has %d lines, want %d", len(got), len(want))
			}
			for line, pattern := range map[string]string{
				"group describe billing": `orders +2 +30 `, "acl list": "stock", "quota list": "alice", "topic config stock": `after.max.ms +86400000`,
			} {
				if out := dest.MustRun(strings.Fields(line)...); !regexp.MustCompile(pattern).MatchString(out) {
					t.Errorf("pawl %s does not print %q:\n%s", line, pattern, out)
				}
			}
			// These releases accept any timestamp by default.
			check(t, dest.Client().ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Timestamp: time.Now().Add(48 * time.Hour)}).FirstErr())

			apply("topics: {}\nusers: {}\nquotas: []\nacls: []")
		})
	}
}
