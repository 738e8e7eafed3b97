package disaster

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/broker/server/franz"
	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

const pipelineKeys = 20

// pipeline has two transactional stages. The feeder writes each number to both partitions of "input". The processor
// copies every input record to "output" and to the compacted "latest". Both abort some transactions.
type pipeline struct {
	cluster   *testcluster.Cluster
	processed atomic.Int64 // committed transactions of the processor
	cancel    context.CancelFunc
	running   sync.WaitGroup
}

// startPipeline feeds the numbers from first up to end.
func startPipeline(t *testing.T, c *testcluster.Cluster, first, end int) *pipeline {
	ctx, cancel := context.WithCancel(t.Context())
	p := &pipeline{cluster: c, cancel: cancel}
	t.Cleanup(p.stop)
	p.running.Go(func() { p.feed(ctx, first, end) })
	p.running.Go(func() {
		for ctx.Err() == nil {
			p.process(ctx)
		}
	})
	return p
}

func (p *pipeline) stop() {
	p.cancel()
	p.running.Wait()
}

// feed moves on after a commit with an unknown outcome, so a number may be missing but is never repeated.
func (p *pipeline) feed(ctx context.Context, first, end int) {
	var client *kgo.Client
	for n := first; n < end && ctx.Err() == nil; n++ {
		if client == nil {
			client = p.cluster.Client(kgo.WithContext(ctx), kgo.TransactionalID("feeder"), kgo.DefaultProduceTopic("input"), kgo.ProducerLinger(0))
		}
		key, value := []byte(strconv.Itoa(n%pipelineKeys)), []byte(strconv.Itoa(n))
		err := client.BeginTransaction()
		if err == nil {
			err = client.ProduceSync(ctx, &kgo.Record{Key: key, Value: value}, &kgo.Record{Partition: 1, Key: key, Value: value}).FirstErr()
		}
		if err == nil {
			err = client.EndTransaction(ctx, kgo.TransactionEndTry(n%7 != 0))
		}
		if err != nil {
			client.Close()
			client = nil
		}
	}
}

// process runs one instance of the processor until it fails.
func (p *pipeline) process(ctx context.Context) {
	session, err := kgo.NewGroupTransactSession(
		kgo.WithContext(ctx), kgo.SeedBrokers(p.cluster.Addrs()...), kgo.MetadataMinAge(100*time.Millisecond), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.TransactionalID("processor"), kgo.ConsumerGroup("processor"), kgo.InstanceID("processor"), kgo.ConsumeTopics("input"),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(50*time.Millisecond), kgo.ProducerLinger(0))
	if err != nil {
		panic(err)
	}
	defer session.Close()
	franz.CloseOnCancel(ctx, session.Client())
	for round := 1; ctx.Err() == nil; round++ {
		var outputs []*kgo.Record
		for _, r := range session.PollRecords(ctx, 10).Records() {
			key := fmt.Appendf(nil, "%d/%s", r.Partition, r.Key)
			outputs = append(outputs, &kgo.Record{Topic: "output", Partition: r.Partition, Value: r.Value}, &kgo.Record{Topic: "latest", Key: key, Value: r.Value})
		}
		if session.Begin() != nil || session.ProduceSync(ctx, outputs...).FirstErr() != nil {
			return
		}
		committed, err := session.End(ctx, kgo.TransactionEndTry(round%9 != 0))
		if err != nil {
			return
		}
		if committed {
			p.processed.Add(1)
		}
	}
}

func (p *pipeline) awaitProgress(t *testing.T) {
	t.Helper()
	goal := p.processed.Load() + 30
	testcluster.Await(t, func() error {
		if n := p.processed.Load(); n < goal {
			return fmt.Errorf("%d transactions have committed, want %d", n, goal)
		}
		return nil
	})
}

// checkResults returns an error unless the outputs are exactly those of the inputs.
func checkResults(c *testcluster.Cluster) error {
	input, output := c.ReadCommitted("input"), c.ReadCommitted("output")
	want, got := map[string]string{}, map[string]string{}
	for i := range input {
		if in, out := testcluster.Values(input[i]), testcluster.Values(output[i]); !slices.Equal(in, out) {
			return fmt.Errorf("partition %d has the inputs %v and the outputs %v", i, in, out)
		}
		for _, r := range input[i].Records {
			want[fmt.Sprintf("%d/%s", i, r.Key)] = string(r.Value)
		}
	}
	for _, r := range c.ReadCommitted("latest")[0].Records {
		got[string(r.Key)] = string(r.Value)
	}
	if fmt.Sprint(got) != fmt.Sprint(want) {
		return fmt.Errorf("the compacted topic has %v, want %v", got, want)
	}
	return nil
}

func TestPipelineFinishesAfterRestore(t *testing.T) {
	t.Parallel()
	for _, size := range []int{3, 1} {
		t.Run(fmt.Sprintf("size %d", size), func(t *testing.T) { testPipeline(t, "file://"+t.TempDir(), size) })
	}
}

// testPipeline backs up three nodes under a pipeline, and finishes it in a new cluster of the given size.
func testPipeline(t *testing.T, url string, size int) {
	settings := []string{"transaction.state.log.num.partitions=3", "log.cleaner.backoff.ms=100"}
	c := newCluster(t, 3, settings...)
	c.Start()
	c.CreateTopic("input", 2)
	c.CreateTopic("output", 2)
	c.CreateTopic("latest", 1, "cleanup.policy=compact", "segment.bytes=2000", "min.cleanable.dirty.ratio=0.01")
	p := startPipeline(t, c, 0, 1<<30)
	p.awaitProgress(t)
	c.MustRun("backup", "create", "--to", url)
	c.Nodes[0].Kill()
	c.Nodes[0].Launch()
	c.MustRun("backup", "create", "--to", url)
	p.awaitProgress(t)
	c.MustRun("backup", "create", "--to", url, "--keep", "1", "--yes")
	p.awaitProgress(t)
	p.stop()
	original := c.Read("input")

	for _, n := range c.Nodes {
		n.Kill()
		wipeDir(t, n)
	}
	c.MustRun("backup", "verify", "--from", url)
	if size != len(c.Nodes) {
		c = newCluster(t, size, settings...)
	}
	c.Start()
	// The empty cluster may have the old id. A schedule that still runs must not expire the backups.
	commands{c, t}.expect(1, "backup create --keep 1 --yes --to "+url, "another cluster", "choose another prefix")
	c.MustRun("backup", "restore", "--from", url, "--yes")

	restored := c.Read("input") // uncommitted reads, too, find only what was committed
	if first, second := testcluster.Values(restored[0]), testcluster.Values(restored[1]); len(first) == 0 || !slices.Equal(first, second) {
		t.Fatalf("a transaction is not whole: the partitions have %v and %v", first, second)
	}
	for _, r := range restored[0].Records {
		same := func(o *kgo.Record) bool {
			return o.Offset == r.Offset && o.Timestamp.Equal(r.Timestamp) && string(o.Value) == string(r.Value)
		}
		if n, _ := strconv.Atoi(string(r.Value)); n%7 == 0 || !slices.ContainsFunc(original[0].Records, same) {
			t.Fatalf("record %s at offset %d was aborted, or had another offset or timestamp", r.Value, r.Offset)
		}
	}
	const next = 7 << 30
	p = startPipeline(t, c, next, next+50)
	testcluster.Await(t, func() error {
		if !slices.Contains(testcluster.Values(c.ReadCommitted("output")[1]), strconv.Itoa(next+48)) {
			return fmt.Errorf("the pipeline has not finished")
		}
		return checkResults(c)
	})
	p.stop()
	c.StopAndCheck()
}
