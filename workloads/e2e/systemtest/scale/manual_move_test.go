package scale

import (
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/traffic"
)

// The commands are those of "Manual reassignments" in docs/operations/scaling.md, with a rate that stalls the move.
func TestThrottledManualMove(t *testing.T) {
	const rateKey, replicasKey = "follower.replication.throttled.rate", "follower.replication.throttled.replicas"
	c := testcluster.New(t, testcluster.Build(t, "."), 3)
	c.Start()
	topic := traffic.Topic{Name: "orders", Partitions: 1, ValueBytes: 64 << 10}
	topic.Create(c)
	c.MustRun("cluster", "move", "orders", "0", "--to", "1,2")
	producer := traffic.NewProducer(t, c, topic)
	producer.Start(32 << 20)
	producer.AwaitAcked(32 << 20) // several fetches
	producer.Stop()

	c.MustRun("cluster", "config", "--set", rateKey+"=1")
	c.MustRun("topic", "config", "orders", "--set", replicasKey+"=*")
	c.MustRun("cluster", "move", "orders", "0", "--to", "1,2,3", "--no-wait")
	for _, flag := range []string{"--status", "--cancel"} {
		if out := c.MustRun("cluster", "rebalance", flag); !strings.Contains(out, "see pawl cluster moves") {
			t.Errorf("rebalance %s does not mention manual reassignments: %s", flag, out)
		}
	}
	c.AwaitOutput("orders", "cluster", "moves")

	c.MustRun("topic", "config", "orders", "--delete", replicasKey)
	c.MustRun("cluster", "config", "--delete", rateKey)
	c.AwaitPartition("orders", 0, func(p kadm.PartitionDetail) bool { return slices.Contains(p.ISR, 3) })
	producer.Verify(traffic.Cleanup{})
}
