package disaster

import (
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

// restoreMajority leaves a stopped cluster in which only node 1 has the later records and
// the topic "newer". halt is applied to that node.
func restoreMajority(t *testing.T, halt func(*testcluster.Node), settings ...string) (c *testcluster.Cluster, early, later []string) {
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
	halt(c.Nodes[0])
	for i, n := range c.Nodes[1:] {
		n.Kill()
		restoreDir(t, n, backups[i])
	}
	return c, early, later
}

func TestRestoredMajorityWaitsForTheNewerNode(t *testing.T) {
	t.Parallel()
	c, _, _ := restoreMajority(t, (*testcluster.Node).Kill, "pawl.recovery.wait.ms=-1")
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

// runAhead starts the restored majority without node 1, and changes its metadata.
func runAhead(t *testing.T, c *testcluster.Cluster) {
	restored := c.Nodes[1:]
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
}

// forkCluster starts node 1 after the restored majority has run ahead.
func forkCluster(t *testing.T) (c *testcluster.Cluster, early, later []string) {
	c, early, later = restoreMajority(t, (*testcluster.Node).Kill)
	runAhead(t, c)
	newer := c.Nodes[0]
	newer.Launch()
	awaitLog(t, newer, "not serving: the controller's metadata history contradicts this node's")
	awaitHealthOf(t, c, "voters were restored from older copies", c.Nodes...)
	awaitHealthOf(t, c, "pawl recover quorum", c.Nodes[1])
	if strings.Contains(newer.Log(), "\nready\n") {
		t.Fatal("node 1 serves")
	}
	return c, early, later
}

func TestForkKeepsTheMajoritysHistory(t *testing.T) {
	t.Parallel()
	c, early, later := forkCluster(t)
	newer := c.Nodes[0]
	newer.Stop()
	saved := c.MustRun("dump", "--records", newer.Dir)
	expectOutput(t, saved, early[0], later[len(later)-1])
	wipeDir(t, newer)
	newer.Start()
	awaitHealthy(t, c)
	expectValues(t, c, "orders", early)
}

func TestServingNodeStopsAtAFork(t *testing.T) {
	t.Parallel()
	c, _, _ := restoreMajority(t, (*testcluster.Node).Pause)
	runAhead(t, c)
	c.Nodes[0].Resume()
	awaitLog(t, c.Nodes[0], "pawl serve: node 1 has committed metadata changes")
}
