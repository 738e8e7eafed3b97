//go:build interop

package interop

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

// TestTransactionTools inspects and ends transactions with Apache Kafka's
// kafka-transactions and with pawl txn.
func TestTransactionTools(t *testing.T) {
	jars := fetchJars(t, "testdata/kafka")
	c := startTxnCluster(t, 3)
	c.CreateTopic(txnTopic, 2)
	kafka := func(args string) string {
		tool := java(jars, "org.apache.kafka.tools.TransactionsCommand", "--bootstrap-server", c.Nodes[0].Addr)
		return command{args: append(tool, strings.Fields(args)...)}.output(t)
	}
	pawl := func(args string) string { return c.MustRun(strings.Fields(args)...) }
	expect := func(output, pattern string) {
		t.Helper()
		if !regexp.MustCompile(pattern).MatchString(strings.Join(strings.Fields(output), " ")) {
			t.Errorf("no match for %s in:\n%s", pattern, output)
		}
	}
	expect(pawl("txn list --json"), `^\[\]$`)
	billing, shipping := openTransaction(t, c, "billing", txnTopic, "a"), openTransaction(t, c, "shipping", txnTopic, "b")

	expect(kafka("list"), `billing \d \d+ Ongoing`)
	expect(kafka("describe --transactional-id billing"), `Ongoing 600000 \d+ \d+ orders-\d,orders-\d`)
	expect(kafka("describe-producers --topic orders --partition 0"), `\d{13} 1\b`)
	expect(kafka("find-hanging --topic orders --max-transaction-timeout 0"), `Duration\(min\)$`)
	for _, node := range []string{"1", "2", "3"} { // each follows some partition
		expect(kafka("find-hanging --max-transaction-timeout 0 --broker-id "+node), `Duration\(min\)$`)
	}
	expect(pawl("txn list --state Ongoing"), `billing Ongoing .* shipping Ongoing`)
	expect(pawl("txn describe billing"), `state Ongoing .* orders/0 partition orders/1`)
	expect(pawl("txn find-hanging"), `^no hanging`)
	const onlyNotes = `^(note: topic orders: offsets \d-\d of partition \d are left out, [^;]*; see pawl txn list ?){2}$`
	expect(pawl("consume orders --until-end"), onlyNotes)
	expect(pawl("consume orders --until-end --partition 0 --isolation read_uncommitted"), `^a b$`)

	kafka("abort --topic orders --partition 0 --start-offset 0")
	if logs := c.ReadCommitted(txnTopic); logs[0].End != 1 || logs[1].End != 0 {
		t.Errorf("the last stable offsets are %d and %d, want 1 and 0", logs[0].End, logs[1].End)
	}
	expect(pawl("consume orders --until-end"), onlyNotes)
	kafka("forceTerminateTransaction --transactionalId billing")
	pawl("txn abort shipping")
	for _, producer := range []*kgo.Client{billing, shipping} {
		if producer.EndTransaction(t.Context(), kgo.TryCommit) == nil {
			t.Error("a terminated transaction committed")
		}
	}
	wantValues(t, c.AwaitStable(txnTopic))
}

// Without verification, a classic producer can open a transaction that no coordinator knows.
func TestAbortHangingTransaction(t *testing.T) {
	c := testcluster.New(t, binary, 1, "transaction.partition.verification.enable=false", "transaction.state.log.num.partitions=1")
	c.Start()
	c.CreateTopic(txnTopic, 1)
	batch := record.NewBuilder().Append(record.Timestamp(time.Now().UnixMilli()), nil, []byte("late")).
		Build(record.Options{Producer: &record.Producer{ID: 7777}, Transactional: true})
	req := kmsg.NewPtrProduceRequest()
	req.TransactionID, req.Acks = new("unknown"), -1
	req.Topics = []kmsg.ProduceRequestTopic{{Topic: txnTopic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}}}
	resp, err := req.RequestWith(t.Context(), c.Client(kgo.MaxVersions(kversion.V3_5_0())))
	if err != nil || resp.Topics[0].Partitions[0].ErrorCode != 0 {
		t.Fatalf("produce: %+v, %v", resp, err)
	}
	if out, err := c.Run("txn", "find-hanging"); err == nil || !strings.Contains(out, "7777") {
		t.Fatalf("find-hanging: got %q, %v; want producer 7777 and a failure", out, err)
	}
	c.MustRun("txn", "abort", "--topic", txnTopic, "--partition", "0", "--start-offset", "0")
	wantValues(t, c.AwaitStable(txnTopic))
	c.MustRun("txn", "find-hanging")
}
