//go:build upgrade

package upgrade

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

// aboveLevel is the error of a release whose registration is rejected.
const aboveLevel = `pawl.version is above`

// TestStopAllUpgrade follows the manual from a release that is too old for a rolling upgrade.
func TestStopAllUpgrade(t *testing.T) {
	release, level := buildRelease(t)
	current := testcluster.Build(t, ".")
	c := newCluster(t, current, 3, level, func() string { return testcluster.FreeAddress(t) }, eagerCleanup...)
	for _, n := range c.Nodes {
		n.Binary = release
	}
	c.Start()
	r := startLoad(t, c)
	const reserved = metadata.Schemas
	hasReservedTopic := level < 12
	if hasReservedTopic {
		c.CreateTopic(reserved, 1, "retention.ms=-1")
		c.produceAt(reserved, -1, 0)
		offsets := kadm.Offsets{reserved: {0: {Topic: reserved, At: 1, LeaderEpoch: -1}}}
		must(t, kadm.NewClient(c.Client()).CommitAllOffsets(t.Context(), "reader", offsets))
	}

	t.Log("a node that is upgraded out of habit exits, and can go back")
	r.restart(c.Nodes[0], func(n *testcluster.Node) {
		n.Stop()
		n.Binary = current
		expectMigrationAdvice(t, n)
	}, release)

	t.Log("stop all nodes, and migrate while one stays down")
	c.killAll()
	for _, n := range c.Nodes {
		n.Binary = current
	}
	c.prepareMigration(level)
	for _, n := range c.Nodes[:2] {
		n.Settings = append(n.Settings, "pawl.recovery.wait.ms=3000")
	}
	c.Nodes[0].Launch()
	c.Nodes[1].Start()
	late := c.Nodes[2]
	late.Flags = nil
	r.expectRejected(late, release, newerMetadata+"|"+newerLevel+"|"+aboveLevel)
	late.Binary, late.Flags = current, c.Nodes[1].Flags
	late.Start()
	c.AwaitInSync()
	r.awaitProgress()
	r.verify(c.hasCleanup())
	if hasReservedTopic {
		c.awaitRecords(reserved+"-user", 1)
		c.AwaitOutput(reserved+"-user", "group", "describe", "reader")
	}

	c.upgrade()
	r.awaitCleanup()
	r.restart(c.Nodes[0], (*testcluster.Node).Kill, current)
	r.verify(true)
	if r.transactions != nil {
		r.transactions.finish()
	}
	c.StopAndCheck()
}

// A node with an empty directory cannot know the cluster's level before it has joined.
func TestStopAllUpgradeIsAdvisedToANewNode(t *testing.T) {
	release, level := buildRelease(t)
	c := newCluster(t, release, 3, level, func() string { return testcluster.FreeAddress(t) })
	c.Start()
	c.CreateTopic("orders", 1)
	n := c.Nodes[2]
	n.Stop()
	n.Binary, n.Dir = testcluster.Build(t, "."), t.TempDir()
	if code := n.RunUntilExit(); code != 2 || !strings.Contains(n.Log(), "pawl serve --upgrade") {
		t.Errorf("the node exits with %d:\n%s", code, n.Log())
	}
	n.Binary, n.Dir = release, t.TempDir()
	n.Start()
	c.AwaitInSync()
}
