//go:build interop

package interop

import (
	"bufio"
	"fmt"
	"io"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

// TestProducers runs the same scenarios with the driver of each client.
func TestProducers(t *testing.T) {
	for name, prepare := range map[string]func(*testing.T) []string{
		"java":       func(t *testing.T) []string { return java(buildJavaClients(t), "Driver") },
		"librdkafka": func(t *testing.T) []string { return []string{build(t, "librdkafka"), "driver"} },
		"sarama":     func(t *testing.T) []string { return []string{build(t, "clients"), "driver"} },
	} {
		t.Run(name, func(t *testing.T) {
			program := prepare(t)
			t.Run("transactions", func(t *testing.T) { testTransactions(t, program) })
			t.Run("re-created topic", func(t *testing.T) { testRecreatedTopic(t, program) })
		})
	}
}

const txnTopic = "orders"

func startTxnCluster(t *testing.T, size int, settings ...string) *testcluster.Cluster {
	settings = append(settings, "transaction.state.log.num.partitions=3", "auto.create.topics.enable=false", fmt.Sprint("default.replication.factor=", size))
	c := testcluster.New(t, binary, size, settings...)
	c.Start()
	return c
}

func testTransactions(t *testing.T, program []string) {
	c := startTxnCluster(t, 3)
	c.CreateTopic(txnTopic, 2)
	first, second := startDriver(t, c, program), startDriver(t, c, program)
	first.do("init billing", "begin", "send one", "offset 1", "commit")
	first.do("begin", "send aborted", "offset 2", "abort")
	wantStableOffset(t, c, 1)

	first.do("begin", "send zombie", "offset 3")
	second.do("init billing")
	if reply := first.try("commit"); !regexp.MustCompile(`(?i)^error .*(fence|epoch|code = 90)`).MatchString(reply) { // sarama has no text for PRODUCER_FENCED
		t.Errorf("the commit of a fenced producer: %s", reply)
	}
	wantStableOffset(t, c, 1)

	// An open transaction outlives all brokers. No offsets are sent afterwards, because
	// librdkafka then hangs: https://github.com/confluentinc/librdkafka/issues/5511.
	second.do("begin", "send two", "offset 4")
	for _, n := range c.Nodes {
		n.Kill()
	}
	c.Start()
	c.AwaitInSync()
	wantValues(t, c.ReadCommitted(txnTopic), "one")
	second.do("commit")

	second.do("begin", "send three", "commit")
	if reply := second.try("read three"); reply != "ok one two three" {
		t.Errorf("read_committed: %s", reply)
	}
	wantValues(t, c.AwaitStable(txnTopic), "one", "two", "three")
	wantValues(t, c.Read(txnTopic), "one", "aborted", "zombie", "two", "three")
	wantStableOffset(t, c, 4)
}

// testRecreatedTopic has an idempotent producer continue its sequence numbers in a
// log that has no trace of it. librdkafka treats a rejection as fatal.
func testRecreatedTopic(t *testing.T, program []string) {
	c := startTxnCluster(t, 1)
	c.CreateTopic(txnTopic, 2)
	producer := startDriver(t, c, program)
	producer.do("init", "send a", "send b", "send c")
	c.DeleteTopic(txnTopic)
	c.CreateTopic(txnTopic, 2)
	c.Nodes[0].Stop()
	c.Start()
	producer.do("send d", "send e")
	wantValues(t, c.Read(txnTopic), "d", "e")
}

// wantValues checks that each partition holds exactly the values.
func wantValues(t *testing.T, logs []testcluster.Log, want ...string) {
	t.Helper()
	for p, log := range logs {
		if got := testcluster.Values(log); !slices.Equal(got, want) {
			t.Errorf("partition %d has %q, want %q", p, got, want)
		}
	}
}

func wantStableOffset(t *testing.T, c *testcluster.Cluster, want int64) {
	t.Helper()
	admin := kadm.NewClient(c.Client())
	var offsets kadm.OffsetResponses
	testcluster.Await(t, func() (err error) {
		if offsets, err = admin.FetchOffsets(kadm.RequireStable(t.Context()), txnTopic); err != nil {
			return err
		}
		return offsets.Error()
	})
	if got := offsets[txnTopic][0].At; got != want {
		t.Errorf("the committed offset is %d, want %d", got, want)
	}
}

// openTransaction writes a value to partitions 0 and 1 and leaves the transaction open.
func openTransaction(t *testing.T, c *testcluster.Cluster, id, topic, value string) *kgo.Client {
	t.Helper()
	client := c.Client(kgo.TransactionalID(id), kgo.TransactionTimeout(10*time.Minute), kgo.DefaultProduceTopic(topic))
	if err := client.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	if err := client.ProduceSync(t.Context(), kgo.StringRecord(value), &kgo.Record{Partition: 1, Value: []byte(value)}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	return client
}

// driver controls a client program; see the package doc.
type driver struct {
	*child
	commands io.Writer
	replies  *bufio.Scanner
}

func startDriver(t *testing.T, c *testcluster.Cluster, program []string) driver {
	t.Helper()
	cmd := exec.Command(program[0], program[1:]...)
	cmd.Args = append(cmd.Args, strings.Join(c.Addrs(), ","), txnTopic)
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	return driver{startProcess(t, cmd), in, bufio.NewScanner(out)}
}

func (d driver) try(command string) (reply string) {
	d.t.Helper()
	defer time.AfterFunc(patience, d.Kill).Stop()
	fmt.Fprintln(d.commands, command)
	if !d.replies.Scan() {
		d.t.Fatalf("%s: no reply", command)
	}
	return strings.TrimSpace(d.replies.Text())
}

// do runs commands that must succeed.
func (d driver) do(commands ...string) {
	d.t.Helper()
	for _, command := range commands {
		if reply := d.try(command); reply != "ok" {
			d.t.Fatalf("%s: %s", command, reply)
		}
	}
}
