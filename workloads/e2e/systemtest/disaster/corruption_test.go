package disaster

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

// produceBatches writes count batches of one record each, and returns their values.
func produceBatches(t *testing.T, c *testcluster.Cluster, topic string, count int) (values []string) {
	t.Helper()
	for i := range count {
		values = append(values, produceValues(t, c, topic, fmt.Sprintf("batch%02d", i), 1)...)
	}
	return values
}

// locateValue returns the segment of a node that holds a value, and the value's position.
func locateValue(t *testing.T, n *testcluster.Node, value string) (segment string, pos int64) {
	t.Helper()
	testcluster.Await(t, func() error {
		names, _ := filepath.Glob(filepath.Join(n.Dir, "logs", "*.log")) // the pattern is valid
		for _, name := range names {
			if data, err := os.ReadFile(name); err == nil && bytes.Contains(data, []byte(value)) {
				segment, pos = name, int64(bytes.Index(data, []byte(value)))
				return nil
			}
		}
		return fmt.Errorf("no segment of node %d holds %q", n.ID, value)
	})
	return segment, pos
}

// corruptValue overwrites the first byte of a value in a node's segment.
func corruptValue(t *testing.T, n *testcluster.Node, value string) {
	t.Helper()
	segment, pos := locateValue(t, n, value)
	f, err := os.OpenFile(segment, os.O_WRONLY, 0)
	must(t, err)
	_, err = f.WriteAt([]byte{'#'}, pos)
	must(t, err)
	must(t, f.Close())
}

// expectRangeRepair checks that every node has all values again, and that none has discarded its log.
func expectRangeRepair(t *testing.T, c *testcluster.Cluster, topic string, values []string) {
	t.Helper()
	for _, n := range c.Nodes {
		for _, value := range values {
			locateValue(t, n, value)
		}
	}
	c.AwaitInSync(topic)
	awaitHealthy(t, c)
	expectValues(t, c, topic, append(values, produceValues(t, c, topic, "after", 1)...))
	for _, n := range c.Nodes {
		if strings.Contains(n.Log(), "discarding corrupt log") {
			t.Errorf("node %d has discarded its log", n.ID)
		}
	}
	c.StopAndCheck()
}

func TestCorruptLeaderWithLaggingFollower(t *testing.T) {
	t.Parallel()
	for name, settings := range map[string][]string{"default scrub": nil, "frequent scrub": {"pawl.scrub.interval.ms=200"}} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, 3, settings...)
			c.Start()
			c.CreateTopic("t", 1, "min.insync.replicas=2", "segment.bytes=400")
			c.AwaitInSync("t")
			leader := c.Leader("t", 0)
			lagging := c.Nodes[int(leader.ID)%len(c.Nodes)]
			lagging.Stop()
			c.AwaitPartition("t", 0, func(p kadm.PartitionDetail) bool { return len(p.ISR) == 2 })
			values := produceBatches(t, c, "t", 10)
			corruptValue(t, leader, values[0])

			lagging.Start()
			awaitLog(t, leader, "corrupt log is whole again")
			expectRangeRepair(t, c, "t", values)
		})
	}
}

func TestReplicasCorruptInDifferentPlaces(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, "pawl.scrub.interval.ms=200")
	c.Start()
	c.CreateTopic("t", 1, "min.insync.replicas=2")
	values := produceBatches(t, c, "t", 6)
	c.AwaitInSync("t")
	c.StopAndCheck()
	for i, n := range c.Nodes { // all in one run of the index
		corruptValue(t, n, values[2*i])
	}
	c.Start()
	expectRangeRepair(t, c, "t", values)
}

func TestReplicasLoseDifferentSegments(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	c.Start()
	c.CreateTopic("t", 1, "min.insync.replicas=2", "segment.bytes=150")
	values := produceBatches(t, c, "t", 6)
	c.AwaitInSync("t")
	c.StopAndCheck()
	removed, _ := locateValue(t, c.Nodes[0], values[0])
	must(t, os.Remove(removed))
	must(t, os.Remove(strings.TrimSuffix(removed, "log")+"index"))
	must(t, os.Truncate(locateValue(t, c.Nodes[1], values[3])))
	must(t, os.Truncate(locateValue(t, c.Nodes[2], values[5])))
	c.Start()
	expectRangeRepair(t, c, "t", values)
}

// TestLogIsKeptWhileItHasTheOnlyIntactCopy gives a follower damage that needs a whole new copy,
// and corrupts a range of the leader that no read has reached yet.
func TestLogIsKeptWhileItHasTheOnlyIntactCopy(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	c.Start()
	c.CreateTopic("t", 1, "min.insync.replicas=1", "compression.type=uncompressed")
	placeOn(t, c, "t", 1, 2)
	leader, follower := c.Nodes[0], c.Nodes[1]
	values := produceBatches(t, c, "t", 3)
	large := "large" + strings.Repeat(".", 200<<10) // is not copied to the journal
	values = append(values, produceValues(t, c, "t", large, 1)...)
	follower.Kill()
	segment, pos := locateValue(t, follower, "large")
	must(t, os.Truncate(segment, pos-70)) // within its header
	corruptValue(t, leader, values[1])

	follower.Start()
	awaitLog(t, leader, "corrupt log is whole again")
	awaitLog(t, follower, "discarding corrupt log")
	c.AwaitInSync("t")
	expectValues(t, c, "t", values)
	c.StopAndCheck()
}

var repairLogMiB = flag.Int("repair.log.mib", 16, "size of the log in TestRepairCopiesOneRun")

func TestRepairCopiesOneRun(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	for _, n := range c.Nodes {
		n.HTTP = testcluster.FreeAddress(t)
	}
	c.Start()
	c.CreateTopic("t", 1, "min.insync.replicas=2")
	client := c.Client(kgo.ProducerBatchCompression(kgo.NoCompression()))
	defer client.Close()
	for mib := range *repairLogMiB {
		records := make([]*kgo.Record, 1024)
		for i := range records {
			records[i] = &kgo.Record{Topic: "t", Value: fmt.Appendf(nil, "%-1024s", fmt.Sprintf("value-%d-%d-", mib, i))}
		}
		must(t, client.ProduceSync(t.Context(), records...).FirstErr())
	}
	c.AwaitInSync("t")
	n := c.Nodes[0]
	n.Stop()
	corruptValue(t, n, fmt.Sprintf("value-%d-0-", *repairLogMiB/2))
	n.Settings = append(n.Settings, "pawl.scrub.bytes.per.second=1000000000", "pawl.scrub.interval.ms=100")
	n.Start()
	awaitLog(t, n, "corrupt log is whole again")

	copied, replicated := metricValue(t, n, "pawl_repair_copied_bytes_total"), metricValue(t, n, "pawl_replicated_bytes_total")
	t.Logf("a log of %d MiB was repaired with %d bytes", *repairLogMiB, copied)
	if copied == 0 || copied > 2<<20 || replicated > 0 {
		t.Errorf("repair copied %d bytes and replication %d, want one batch and nothing", copied, replicated)
	}
	c.StopAndCheck()
}

// metricValue returns a counter without labels from a node's /metrics.
func metricValue(t *testing.T, n *testcluster.Node, name string) (value int64) {
	t.Helper()
	resp, err := http.Get("http://" + n.HTTP + "/metrics")
	must(t, err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	must(t, err)
	_, rest, _ := strings.Cut(string(body), "\n"+name+" ")
	if _, err := fmt.Sscan(rest, &value); err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	return value
}

func TestCorruptionThatOnlyAConsumerSees(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	c.Start()
	c.CreateTopic("t", 1, "min.insync.replicas=2")
	values := produceBatches(t, c, "t", 3)
	leader := c.Leader("t", 0)
	corruptValue(t, leader, values[1])

	consumer := c.Client(kgo.ConsumeTopics("t"))
	defer consumer.Close()
	ctx, cancel := context.WithTimeout(t.Context(), testcluster.Timeout)
	defer cancel()
	for read := 0; read < len(values); read += consumer.PollFetches(ctx).NumRecords() {
		must(t, ctx.Err())
	}
	awaitLog(t, leader, "corrupt log is whole again")
	expectRangeRepair(t, c, "t", values)
}

func TestEveryReplicaCorruptInTheSamePlace(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, "pawl.scrub.interval.ms=200")
	c.Start()
	c.CreateTopic("orders", 1, "min.insync.replicas=2")
	values := produceBatches(t, c, "orders", 3)
	c.AwaitInSync("orders")
	c.StopAndCheck()
	for _, n := range c.Nodes {
		corruptValue(t, n, values[1])
	}
	c.Start()
	c.AwaitOutput("offsets [1, 3)", "cluster", "health")
	elect := advised(c, "run pawl recover logs --last-copy on each")[0]
	values = append(values, produceValues(t, c, "orders", "in service", 1)...)

	for _, n := range c.Nodes {
		n.Stop()
	}
	for _, n := range c.Nodes {
		if out, err := exec.Command(n.Binary, "recover", "logs", "--data-dir", n.Dir, "--last-copy", "--yes").CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
	}
	c.Start()
	c.MustRun(elect...)
	c.AwaitInSync("orders")
	expectValues(t, c, "orders", slices.Delete(values, 1, 2))
}
