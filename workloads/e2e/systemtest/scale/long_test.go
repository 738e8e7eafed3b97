//go:build scale

package scale

import (
	"flag"
	"fmt"
	"testing"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

var (
	preloadMiB = flag.Int64("preload-mib", 512, "data written before the cluster grows")
	rateMiB    = flag.Int64("rate-mib", 0, "pawl.rebalance.rate in MiB per second; 0 for the default")
)

func TestGrowAndShrinkLong(t *testing.T) {
	s := scenario{partitions: 24, preloadBytes: *preloadMiB << 20, bytesPerSecond: 2 << 20, usualSamples: 2000}
	if *rateMiB > 0 {
		s.settings = []string{fmt.Sprint("pawl.rebalance.rate=", *rateMiB<<20)}
	}
	growAndShrink(t, s)
}

func TestDedicatedControllers(t *testing.T) {
	c := testcluster.New(t, testcluster.Build(t, "."), 3, "process.roles=controller")
	c.Start()
	join := func() *testcluster.Node {
		return c.Join(c.Nodes[:1], "process.roles=broker", "offsets.topic.num.partitions=3")
	}
	first := join()
	awaitNodes(t, c, []int{0})
	mustFail(t, c, "there are 1 brokers", "topic", "create", "data", "--replication", "2")
	c.MustRun("topic", "create", "data", "--partitions", "1", "--replication", "1")
	c.MustRun("topic", "create", "__consumer_offsets")
	awaitNodes(t, c, []int{4})
	mustFail(t, c, "dedicated controller", "cluster", "move", "data", "0", "--to", "1")
	mustFail(t, c, "cannot vote", "cluster", "voters", "add", "4")
	join()
	awaitNodes(t, c, []int{4, 3})
	t.Log(c.MustRun("topic", "replicas", "data", "2"))
	c.AwaitOutput("healthy", "cluster", "health")

	// A member restarts without its bootstrap server.
	c.Nodes[0].Stop()
	first.Stop()
	first.Start()
	awaitNodes(t, c, []int{4, 4})
}
