//go:build interop

package interop

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

const migratedTopic = "orders"

// TestMigration follows docs/start/mirrormaker.md, from Apache Kafka to three pawl nodes.
func TestMigration(t *testing.T) {
	jars := fetchJars(t, "testdata/mirrormaker")
	source := startMigrationSource(t)
	source.transaction("aborted", kgo.TryAbort)
	source.transaction("early", kgo.TryCommit)
	source.commitEnd("lagging")
	readByLagging := len(source.records[0])

	source.createQueue()

	target := testcluster.New(t, binary, 3)
	target.Start()
	shipped, err := os.ReadFile("../../../../deploy/mirrormaker.properties")
	source.must(nil, err)
	config := writeProperties(t, string(shipped), "kafka.bootstrap.servers="+source.addr, "pawl.bootstrap.servers="+strings.Join(target.Addrs(), ","))
	args := java(jars, "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "org.apache.kafka.connect.mirror.MirrorMaker", config)
	mirror := startProcess(t, exec.Command(args[0], args[1:]...))
	admin := kadm.NewClient(target.Client())
	mirror.await(func() error {
		return hasTopicConfigs(t.Context(), admin, "retention.ms=-1", "cleanup.policy=compact", "min.cleanable.dirty.ratio=1.0E-4", "remote.log.copy.disable=true")
	})

	// Kafka stays in use during the copy. Then its producers stop and a group catches up.
	source.must(source.admin.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: "max.message.bytes", Value: new("2000000")}}, migratedTopic))
	source.transaction("late", kgo.TryCommit)
	source.commitEnd("current")
	end := len(source.records[0])
	mirror.await(func() error { return hasTopicConfigs(t.Context(), admin, "max.message.bytes=2000000") })
	mirror.await(func() error { return hasOffsetsWithin(t.Context(), admin, "current", end, end) })
	mirror.await(func() error { return hasOffsetsWithin(t.Context(), admin, "lagging", 1, readByLagging) })
	mirror.await(func() error { return hasQueueRecords(t.Context(), admin) })
	mirror.Kill()
	migrateQueue(t, source, target)

	for partition, log := range target.Read(migratedTopic) {
		if got, want := describeRecords(log.Records), describeRecords(source.records[partition]); !slices.Equal(got, want) {
			t.Errorf("partition %d:\n got %q\nwant %q", partition, got, want)
		}
	}
	target.AwaitPartition(migratedTopic, 0, func(p kadm.PartitionDetail) bool { return len(p.ISR) == 3 })
	command{stdin: "after", args: []string{binary, "produce", migratedTopic, "--key", "k", "--brokers", target.Addrs()[0]}}.output(t)
	if got := target.MustRun("consume", migratedTopic, "--group", "current", "--count", "1"); got != "after\n" {
		t.Errorf("the group resumed at %q, want the first record after the migration", got)
	}
}

// migrationSource is Apache Kafka with one topic of two partitions.
type migrationSource struct {
	t        *testing.T
	addr     string
	producer *kgo.Client
	admin    *kadm.Client
	records  [2][]*kgo.Record // committed, by partition
}

func startMigrationSource(t *testing.T) *migrationSource {
	s := &migrationSource{t: t, addr: testcluster.FreeAddress(t)}
	startKafka(t, quickJVM, []string{"PLAINTEXT://" + s.addr}, "offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1",
		"share.coordinator.state.topic.num.partitions=1", "share.coordinator.state.topic.replication.factor=1", "share.coordinator.state.topic.min.isr=1")
	s.producer = franz(t, s.addr, kgo.TransactionalID("shop"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	s.admin = kadm.NewClient(s.producer)
	s.must(s.admin.CreateTopic(t.Context(), int32(len(s.records)), 1, map[string]*string{
		"retention.ms": new("-1"), "cleanup.policy": new("compact"), "min.cleanable.dirty.ratio": new("0.0001"), "remote.log.copy.disable": new("true"),
	}, migratedTopic))
	return s
}

func (s *migrationSource) must(_ any, err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// transaction writes year-old records, some of them tombstones, to each partition.
func (s *migrationSource) transaction(label string, commit kgo.TransactionEndTry) {
	var batch []*kgo.Record
	for i := range 200 {
		r := &kgo.Record{Topic: migratedTopic, Partition: int32(i % len(s.records)), Key: fmt.Append(nil, label, i),
			Timestamp: time.Now().AddDate(-1, 0, 0), Headers: []kgo.RecordHeader{{Key: "phase", Value: []byte(label)}}}
		if i%7 != 0 {
			r.Value = fmt.Append(nil, "\x00\xff", i)
		}
		if batch = append(batch, r); commit {
			s.records[r.Partition] = append(s.records[r.Partition], r)
		}
	}
	s.must(nil, s.producer.BeginTransaction())
	s.must(nil, s.producer.ProduceSync(s.t.Context(), batch...).FirstErr())
	s.must(nil, s.producer.EndTransaction(s.t.Context(), commit))
}

// commitEnd commits the offsets of a group that has consumed every record so far.
func (s *migrationSource) commitEnd(group string) {
	var offsets kadm.Offsets
	for _, records := range s.records {
		last := records[len(records)-1]
		offsets.AddOffset(migratedTopic, last.Partition, last.Offset+1, -1)
	}
	s.must(nil, s.admin.CommitAllOffsets(s.t.Context(), group, offsets))
}

func describeRecords(records []*kgo.Record) (lines []string) {
	for _, r := range records {
		lines = append(lines, fmt.Sprintf("%s %#v %d %s", r.Key, r.Value, r.Timestamp.UnixMilli(), r.Headers))
	}
	return lines
}

func hasTopicConfigs(ctx context.Context, admin *kadm.Client, settings ...string) error {
	described, err := admin.DescribeTopicConfigs(ctx, migratedTopic)
	if err != nil {
		return err
	}
	for _, setting := range settings {
		if !slices.ContainsFunc(described[0].Configs, func(c kadm.Config) bool { return c.Key+"="+c.MaybeValue() == setting }) {
			return fmt.Errorf("the topic lacks %s", setting)
		}
	}
	return nil
}

func hasOffsetsWithin(ctx context.Context, admin *kadm.Client, group string, lowest, highest int) error {
	offsets, err := admin.FetchOffsets(ctx, group)
	if err != nil {
		return err
	}
	for partition := range int32(2) {
		if o, _ := offsets.Lookup(migratedTopic, partition); o.At < int64(lowest) || o.At > int64(highest) {
			return fmt.Errorf("group %s is at %d in partition %d, want %d to %d", group, o.At, partition, lowest, highest)
		}
	}
	return nil
}
