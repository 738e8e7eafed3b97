//go:build upgrade

package upgrade

import (
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/workloads/internal/systemtest/testcluster"
)

// TestStopAllUpgrade follows the manual from a release that is too old for a rolling upgrade.
func TestStopAllUpgrade(t *testing.T) {
	release, level := buildRelease(t)
	current := testcluster.Build(t, ".")
	var settings []string
	if level >= 7 {
		settings = []string{"pawl.recovery.wait.ms=3000"}
	}
	c := newCluster(t, current, 3, level, func() string { return testcluster.FreeAddress(t) }, append(settings, eagerCleanup...)...)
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
		c.MustRun("group", "reset", "reader", "--topic", reserved, "--to", "latest", "--yes")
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
		n.Settings = append(n.Settings, "pawl.recovery.wait.ms=3000")
	}
	c.prepareMigration(level)
	c.Nodes[0].Launch()
	c.Nodes[1].Start()
	c.Nodes[2].Flags = nil
	r.expectRejected(c.Nodes[2], release, ".")
	c.Nodes[2].Binary, c.Nodes[2].Flags = current, c.Nodes[1].Flags
	c.Nodes[2].Start()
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
