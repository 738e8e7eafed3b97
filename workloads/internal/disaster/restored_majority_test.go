package disaster

import (
	"slices"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/workloads/internal/testcluster"
)

// restoreMajority leaves a stopped cluster in which only node 1 has the later records and
// the topic "newer".
func restoreMajority(t *testing.T, settings ...string) (c *testcluster.Cluster, early, later []string) {
	c = newCluster(t, 3, append(settings, fastHealth)...)
	c.Start()
	c.CreateTopic("orders", 1)
	early = produceValues(t, c, "orders", "early", 30)
	c.StopAndCheck()
	backups := []string{copyDir(t, c.Nodes[1]), copyDir(t, c.Nodes[2])}
	c.Start()
	c.AwaitInSync("orders")
	later = produceValues(t, c, "orders", "later", 10)
	c.CreateTopic("newer", 1)
	for _, n := range c.Nodes {
		n.Kill()
	}
	restoreDir(t, c.Nodes[1], backups[0])
	restoreDir(t, c.Nodes[2], backups[1])
	return c, early, later
}

func TestRestoredMajorityWaitsForTheNewerNode(t *testing.T) {
	c, _, _ := restoreMajority(t, "pawl.recovery.wait.ms=-1")
	c.Nodes[1].Launch()
	c.Nodes[2].Launch()
	awaitLog(t, c.Nodes[1], "waiting_for=1@")
	c.Nodes[0].Start()
	for _, n := range c.Nodes {
		awaitLog(t, n, "\nready\n")
		if out := c.MustRun("topic", "list", "--brokers", n.Addr); !strings.Contains(out, "newer") {
			t.Fatalf("node %d lacks the newer topic:\n%s", n.ID, out)
		}
	}
}

// forkCluster lets the restored majority run ahead before node 1 returns.
func forkCluster(t *testing.T) (c *testcluster.Cluster, early, later []string) {
	c, early, later = restoreMajority(t)
	newer, restored := c.Nodes[0], c.Nodes[1:]
	for _, n := range restored {
		n.Settings = append(n.Settings, "pawl.recovery.wait.ms=300")
		n.Launch()
	}
	for _, n := range restored {
		awaitLog(t, n, "\nready\n")
	}
	for _, topic := range []string{"a", "b", "c", "d", "e", "f"} {
		c.MustRun("topic", "create", topic, "--replication", "2", "--brokers", restored[0].Addr)
	}
	newer.Launch()
	awaitLog(t, newer, "not serving: the controller's metadata history contradicts this node's")
	awaitHealthOf(t, c, "voters were restored from older copies", c.Nodes...)
	awaitHealthOf(t, c, "pawl recover quorum", restored[0])
	if strings.Contains(newer.Log(), "\nready\n") {
		t.Fatal("node 1 serves")
	}
	return c, early, later
}

func TestForkKeepsTheMajoritysHistory(t *testing.T) {
	c, early, later := forkCluster(t)
	newer := c.Nodes[0]
	newer.Stop()
	_ = slices.Concat(early, later) // DUMP
	wipeDir(t, newer)
	newer.Start()
	awaitHealthy(t, c)
	expectValues(t, c, "orders", early)
}
