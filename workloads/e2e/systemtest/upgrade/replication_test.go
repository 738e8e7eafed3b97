//go:build upgrade

package upgrade

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

// A release without replication settings gives a topic one replica. The upgrade leaves it so, and health's advice replicates it.
func TestRollingUpgradeOfUnreplicatedTopics(t *testing.T) {
	release, level := buildRelease(t)
	if level >= metadata.LevelSafeDefaults {
		t.Skip("the release replicates its topics")
	}
	current := testcluster.Build(t, ".")
	c := newCluster(t, current, 3, level, func() string { return testcluster.FreeAddress(t) })
	for _, n := range c.Nodes {
		n.Binary = release
		n.Settings = slices.DeleteFunc(n.Settings, func(s string) bool {
			name, _, _ := strings.Cut(s, "=")
			return metadata.FollowsSize(name)
		})
	}
	c.Start()
	c.AwaitOutput("replication 1", "topic", "create", "orders", "--partitions", "3")
	c.AwaitInSync("orders")
	var records []*kgo.Record
	for i := range 300 {
		records = append(records, &kgo.Record{Topic: "orders", Partition: int32(i % 3), Value: fmt.Append(nil, i)})
	}
	must(t, c.Client().ProduceSync(t.Context(), records...).FirstErr())
	for _, n := range c.Nodes {
		n.Stop()
		n.Binary = current
		n.Start()
		c.AwaitInSync("orders")
	}
	c.upgrade()

	c.AwaitOutput("pawl topic replicas --auto", "cluster", "health")
	c.AwaitPartition("orders", 0, func(p kadm.PartitionDetail) bool { return len(p.Replicas) == 1 })
	out, _ := c.Run("cluster", "health")
	c.MustRun(strings.Fields(regexp.MustCompile(`pawl (topic replicas [-\w]+)`).FindStringSubmatch(out)[1])...)

	lost := c.Nodes[0]
	lost.Kill()
	must(t, os.RemoveAll(lost.Dir))
	lost.Start()
	c.AwaitInSync("orders")
	if got := len(testcluster.Values(c.Read("orders")...)); got != len(records) {
		t.Errorf("%d of %d records are left after the loss of a disk", got, len(records))
	}
}
