package scale

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/traffic"
)

// scenario sizes a run. partitions must be a multiple of 6.
type scenario struct {
	partitions     int
	preloadBytes   int64
	bytesPerSecond int64
	usualSamples   int // latencies measured while nothing moves
	settings       []string
}

func TestGrowAndShrink(t *testing.T) {
	growAndShrink(t, scenario{partitions: 6, preloadBytes: 64 << 10, bytesPerSecond: 64 << 10, usualSamples: 20,
		settings: []string{"pawl.rebalance.percent.per.second=1000", "pawl.rebalance.concurrent.copies=12"}})
}

// growAndShrink takes three nodes in three racks to six and back.
func growAndShrink(t *testing.T, s scenario) {
	c := testcluster.New(t, testcluster.Build(t, "."), 3, s.settings...)
	for i, n := range c.Nodes {
		n.Settings = append(n.Settings, fmt.Sprint("broker.rack=", i))
	}
	c.Start()
	topic := traffic.Topic{Name: "data", Partitions: s.partitions, ValueBytes: 16 << 10}
	topic.Create(c)
	c.CreateTopic(traffic.ProbeTopic, s.partitions)
	producer := traffic.NewProducer(t, c, topic)
	producer.Start(16 * s.bytesPerSecond)
	producer.AwaitAcked(s.preloadBytes)
	producer.Stop()
	producer.Start(s.bytesPerSecond)
	for i := range 3 {
		c.Join(c.Nodes[i:i+1], append([]string{fmt.Sprint("broker.rack=", i), "process.roles=broker"}, s.settings...)...)
	}
	total := 2 * s.partitions
	awaitNodes(t, c, []int{total, total, total, 0, 0, 0})
	mustFail(t, c, "too few racks", "cluster", "drain", "1", "4")

	probe := traffic.StartProbe(t, c, s.partitions)
	probe.Next(s.partitions) // connections are being opened
	before := probe.Next(s.usualSamples)
	step := func(want []int, args ...string) {
		begun := time.Now()
		copies, minimum := copiesOf(t, c, args...), 3*total/2
		during, took := probe.Take(), time.Since(begun).Round(100*time.Millisecond)
		if 10*copies > 12*minimum {
			t.Errorf("%v: %d replicas moved, more than 1.2 times the minimum of %d", args, copies, minimum)
		}
		awaitNodes(t, c, want)
		after := probe.Next(s.usualSamples)
		t.Logf("%v: %d replicas moved (minimum %d) in %v; produce p99 %v over %d records, %.2f times the usual (%v before, %v after)",
			args, copies, minimum, took, traffic.P99(during), len(during), float64(traffic.P99(during))/float64(traffic.P99(slices.Concat(before, after))), traffic.P99(before), traffic.P99(after))
		before = after
	}
	step(slices.Repeat([]int{total / 2}, 6), "cluster", "rebalance", "--wait")
	step([]int{total, total, total, 0, 0, 0}, "cluster", "drain", "4", "5", "6")
	probe.Stop()

	if n := copiesOf(t, c, "cluster", "rebalance", "--dry-run"); n != 0 {
		t.Errorf("a rebalance would move %d replicas although the empty nodes are cordoned", n)
	}
	c.MustRun("cluster", "uncordon", "4")
	if n := copiesOf(t, c, "topic", "replicas", "data", "4", "--dry-run"); n != s.partitions {
		t.Errorf("a fourth replica takes %d copies, want %d", n, s.partitions)
	}
	for _, n := range c.Nodes[3:] {
		n.Stop()
	}
	c.Nodes = c.Nodes[:3]
	producer.Stop()
	producer.Verify(traffic.Cleanup{})
}

// copiesOf runs a planning command and counts the replicas that it copies.
func copiesOf(t *testing.T, c *testcluster.Cluster, args ...string) (copies int) {
	t.Helper()
	var plan struct{ Moves []struct{ From, To []int } }
	if err := json.Unmarshal([]byte(c.MustRun(append(args, "--json")...)), &plan); err != nil {
		t.Fatal(err)
	}
	for _, m := range plan.Moves {
		copies += len(slices.DeleteFunc(m.To, func(n int) bool { return slices.Contains(m.From, n) }))
	}
	return copies
}

// awaitNodes waits until the unfenced brokers hold so many replicas, all in sync.
func awaitNodes(t *testing.T, c *testcluster.Cluster, want []int) {
	t.Helper()
	testcluster.Await(t, func() error {
		type node struct {
			Replicas, InSync int
			Fenced           bool
		}
		var nodes []node
		out, err := c.Run("cluster", "nodes", "--json")
		if err != nil || json.Unmarshal([]byte(out), &nodes) != nil || !slices.EqualFunc(nodes, want, func(n node, count int) bool { return n == node{count, count, false} }) {
			return fmt.Errorf("want replica counts %v, got %s", want, out)
		}
		return nil
	})
}

func mustFail(t *testing.T, c *testcluster.Cluster, reason string, args ...string) {
	t.Helper()
	if out, err := c.Run(args...); err == nil || !strings.Contains(out, reason) {
		t.Errorf("%v: got %v, %q; want a failure with %q", args, err, out, reason)
	}
}
