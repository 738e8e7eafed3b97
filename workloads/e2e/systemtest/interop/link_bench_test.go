//go:build interop

package interop

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/internal/sys/procstat"
	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

var benchLinkMB = flag.Int64("bench-link", 0, "megabytes to copy; TestLinkSpeed runs only if this is set")

const (
	benchRecordsPerMB = 1000
	benchPartitions   = 12
	widePartitions    = 1000
)

// TestLinkSpeed copies a topic from one Apache Kafka node to one pawl node, with MirrorMaker 2 and then with a link.
// It also prints the link's lag at half its rate, and the time to promote 1,000 partitions.
func TestLinkSpeed(t *testing.T) {
	if *benchLinkMB == 0 {
		t.Skip("a benchmark: run make bench SUITE=link")
	}
	addr, records := testcluster.FreeAddress(t), *benchLinkMB*benchRecordsPerMB
	startKafka(t, productionJVM, []string{"PLAINTEXT://" + addr}, "offsets.topic.num.partitions=1", "auto.create.topics.enable=false", "log.index.size.max.bytes=1048576")
	source := franz(t, addr, kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	load := newBenchTopic(t, source, "load", benchPartitions)
	load.produce(t, records, 0)

	t.Run("mirrormaker", func(t *testing.T) {
		dest := startBenchDestination(t)
		shipped, err := os.ReadFile("../../../../deploy/mirrormaker.properties")
		check(t, err)
		config := writeProperties(t, string(shipped), "kafka.bootstrap.servers="+addr, "pawl.bootstrap.servers="+dest.Addrs()[0],
			"topics=load", "offset.lag.max=10000", "pawl.producer.batch.size=524288", "pawl.producer.linger.ms=20")
		args := []string{"-cp", fetchJars(t, "testdata/mirrormaker"), "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "org.apache.kafka.connect.mirror.MirrorMaker", config}
		mirror := startProcess(t, exec.Command("java", slices.Concat(productionJVM, args)...))
		dest.measureCopy("MirrorMaker 2", load, dest.Nodes[0].PID(), mirror.PID())
	})
	t.Run("link", func(t *testing.T) {
		dest := startBenchDestination(t)
		dest.MustRun("link", "create", "bench", "--from", addr, "--topic", "load")
		took := dest.measureCopy("link", load, dest.Nodes[0].PID())
		dest.measureLag(load, records, 2*took)
	})
	t.Run("promote", func(t *testing.T) {
		dest, wide, admin := startBenchDestination(t), newBenchTopic(t, source, "wide", widePartitions), kadm.NewClient(source)
		wide.produce(t, 10*widePartitions, 0)
		ends, err := admin.ListEndOffsets(t.Context(), "wide")
		check(t, cmp.Or(err, ends.Error()))
		check(t, admin.CommitAllOffsets(t.Context(), "readers", ends.Offsets()))
		dest.MustRun("link", "create", "bench", "--from", addr, "--topic", "wide")
		dest.awaitRecords(wide, wide.acked.Load())
		began := time.Now()
		dest.MustRun("link", "promote", "bench")
		fmt.Printf("promotion of %d partitions: %.1f s\n", widePartitions, time.Since(began).Seconds())
	})
}

// benchTopic is a topic of the source.
type benchTopic struct {
	client     *kgo.Client
	name       string
	partitions int32
	acked      atomic.Int64
}

func newBenchTopic(t *testing.T, client *kgo.Client, name string, partitions int32) *benchTopic {
	admin := kadm.NewClient(client)
	_, err := admin.CreateTopic(t.Context(), partitions, 1, nil, name)
	check(t, err)
	testcluster.Await(t, func() error {
		ends, err := admin.ListEndOffsets(t.Context(), name)
		return cmp.Or(err, ends.Error())
	})
	return &benchTopic{client: client, name: name, partitions: partitions}
}

// produce spreads records evenly over at least the given time.
func (b *benchTopic) produce(t *testing.T, records int64, over time.Duration) {
	var pending sync.WaitGroup
	value, began := make([]byte, 1e6/benchRecordsPerMB), time.Now()
	done := func(_ *kgo.Record, err error) {
		defer pending.Done()
		if err == nil {
			b.acked.Add(1)
		} else if !t.Failed() {
			t.Error(err)
		}
	}
	for i := range records {
		if i%benchRecordsPerMB == 0 {
			time.Sleep(over/time.Duration(records)*time.Duration(i) - time.Since(began))
		}
		pending.Add(1)
		b.client.Produce(t.Context(), &kgo.Record{Topic: b.name, Partition: int32(i) % b.partitions, Value: value}, done)
	}
	pending.Wait()
}

type benchDestination struct {
	*testcluster.Cluster
	t     *testing.T
	admin *kadm.Client
}

func startBenchDestination(t *testing.T) benchDestination {
	c := testcluster.New(t, binary, 1)
	c.Start()
	return benchDestination{c, t, kadm.NewClient(c.Client(kgo.MetadataMinAge(10 * time.Millisecond)))}
}

// awaitRecords returns the number of a topic's committed records, once that is at least want.
func (d benchDestination) awaitRecords(topic *benchTopic, want int64) (records int64) {
	for began := time.Now(); records < want; time.Sleep(20 * time.Millisecond) {
		ends, err := d.admin.ListEndOffsets(d.t.Context(), topic.name)
		if time.Since(began) > patience {
			d.t.Fatalf("%d of %d records are copied; error: %v", records, want, err)
		}
		records = 0
		ends.Each(func(o kadm.ListedOffset) { records += max(o.Offset, 0) })
	}
	return records
}

// measureCopy prints the rate and the processes' CPU time after the first third, which warms up the JVMs. It returns
// the time that the whole topic takes at that rate.
func (d benchDestination) measureCopy(name string, topic *benchTopic, pids ...int) time.Duration {
	cpu := func() (sum time.Duration) {
		for _, pid := range pids {
			used, err := procstat.CPU(pid)
			check(d.t, err)
			sum += used
		}
		return sum
	}
	total := topic.acked.Load()
	measured := total - d.awaitRecords(topic, total/3)
	if measured <= 0 {
		d.t.Fatal("the copy was too short to measure; raise -bench-link")
	}
	began, before := time.Now(), cpu()
	d.awaitRecords(topic, total)
	took, mb := time.Since(began), float64(measured)/benchRecordsPerMB
	fmt.Printf("%s: %.0f MB/s, %.2f CPU s/GB including the destination\n", name, mb/took.Seconds(), (cpu()-before).Seconds()/mb*1000)
	return took / time.Duration(measured) * time.Duration(total)
}

// measureLag prints the longest time that the destination takes to reach the source's number of records.
func (d benchDestination) measureLag(topic *benchTopic, records int64, over time.Duration) {
	var producer sync.WaitGroup
	var took, worst time.Duration
	total, began := topic.acked.Load()+records, time.Now()
	producer.Go(func() {
		topic.produce(d.t, records, over)
		took = time.Since(began)
	})
	for copied := int64(0); copied < total && !d.t.Failed(); {
		sampled := time.Now()
		copied = d.awaitRecords(topic, topic.acked.Load())
		worst = max(worst, time.Since(sampled))
	}
	producer.Wait()
	fmt.Printf("link at %.0f MB/s: worst lag %.2f s\n", float64(records)/benchRecordsPerMB/took.Seconds(), worst.Seconds())
}
