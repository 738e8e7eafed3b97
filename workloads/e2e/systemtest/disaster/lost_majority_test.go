package disaster

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

// recoverQuorum runs the command on a stopped node, and returns its output.
func recoverQuorum(c *testcluster.Cluster, n *testcluster.Node, flags ...string) string {
	return c.MustRun(append([]string{"recover", "quorum", "--data-dir", n.Dir, "--yes"}, flags...)...)
}

// destroy kills the nodes and empties their directories.
func destroy(t *testing.T, nodes ...*testcluster.Node) {
	for _, n := range nodes {
		n.Kill()
	}
	for _, n := range nodes {
		wipeDir(t, n)
	}
}

func expectOutput(t *testing.T, out string, wants ...string) {
	t.Helper()
	for _, want := range wants {
		if !strings.Contains(out, want) {
			t.Errorf("the output lacks %q:\n%s", want, out)
		}
	}
}

func awaitVoters(t *testing.T, c *testcluster.Cluster, want ...int32) {
	t.Helper()
	testcluster.Await(t, func() error {
		out, err := c.Run("cluster", "voters", "--json")
		var members []struct {
			Node int32
			Role string
		}
		if err != nil || json.Unmarshal([]byte(out), &members) != nil {
			return fmt.Errorf("%v: %s", err, out)
		}
		var voters []int32
		for _, m := range members {
			if m.Role != "observer" {
				voters = append(voters, m.Node)
			}
		}
		if slices.Sort(voters); !slices.Equal(voters, want) {
			return fmt.Errorf("the voters are %v, want %v", voters, want)
		}
		return nil
	})
}

// createOn creates a topic with one partition on the given nodes.
func createOn(c *testcluster.Cluster, topic, nodes string) {
	c.MustRun("topic", "create", topic, "--partitions", "1", "--replication", "1", "--config", "min.insync.replicas=1")
	c.MustRun("cluster", "move", topic, "0", "--to", nodes)
}

func TestTwoOfThreeVotersReturnEmpty(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	c.Start()
	c.CreateTopic("orders", 1)
	createOn(c, "elsewhere", "2")
	schemas := populateRegistry(t, c)
	c.AwaitInSync("__pawl_schemas")
	values := produceValues(t, c, "orders", "before", 300)
	survivor, lost := c.Nodes[0], c.Nodes[1:]
	destroy(t, lost...)
	for _, n := range lost {
		n.Launch()
	}

	for _, n := range c.Nodes {
		awaitLog(t, n, "the metadata quorum is lost")
		expectOutput(t, n.Log(), "stop node 1, run pawl recover quorum")
		c.AwaitOutput("has returned with empty data directories; node 1 still has", "cluster", "health", "--brokers", n.Addr)
	}
	for _, args := range [][]string{{"cluster", "voters", "remove", "2"}, {"cluster", "elect", "orders", "0", "--unclean"}, {"topic", "create", "more"}} {
		c.AwaitOutput("stop node 1, run pawl recover quorum", append(args, "--timeout", "500ms")...)
	}

	survivor.Stop()
	before := readTree(t, survivor.Dir)
	expectOutput(t, recoverQuorum(c, survivor, "--dry-run"), "last term", "elsewhere", "all records", "Nothing was changed")
	if !maps.Equal(readTree(t, survivor.Dir), before) {
		t.Error("--dry-run has changed the directory")
	}
	var result struct {
		Applied bool
		Plan    struct {
			Backup            string
			OfflinePartitions []struct{ Topic string }
		}
	}
	must(t, json.Unmarshal([]byte(recoverQuorum(c, survivor, "--json")), &result))
	if got := fmt.Sprint(result.Plan.OfflinePartitions); !result.Applied || got != "[{elsewhere}]" {
		t.Errorf("applied: %t; offline partitions: %s", result.Applied, got)
	}
	for name, contents := range readTree(t, result.Plan.Backup) {
		if before[filepath.Join("quorum", name)] != contents {
			t.Errorf("the backup of %s differs", name)
		}
	}
	expectRejected(t, c, survivor.Dir, "already recovered")
	c.MustRun("check", "--data-dir", survivor.Dir)

	survivor.Start()
	awaitVoters(t, c, 1, 2, 3)
	c.AwaitInSync("orders")
	c.AwaitOutput("elected a leader", "cluster", "elect", "elsewhere", "0", "--unclean")
	awaitHealthy(t, c)
	survivor.Kill() // the others have everything again
	expectSchemas(t, c, schemas)
	expectValues(t, c, "orders", append(values, produceValues(t, c, "orders", "after", 10)...))
}

func TestAllMetadataLogsAreLost(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	c.Start()
	c.CreateTopic("orders", 1)
	c.AwaitInSync("orders")
	values := produceValues(t, c, "orders", "order", 3)
	for _, n := range c.Nodes {
		n.Kill()
		must(t, os.RemoveAll(filepath.Join(n.Dir, "quorum")))
	}
	for _, n := range c.Nodes {
		n.Launch()
	}
	c.AwaitOutput("save the records with pawl dump --records", "cluster", "health")
	for _, n := range c.Nodes {
		n.Stop()
		expectOutput(t, c.MustRun("dump", "--records", n.Dir), values...)
		wipeDir(t, n)
	}
	c.Start()
}

// An observer survives all voters, which bootstrap a quorum of their own before it is recovered.
func TestObserverSurvivesAllVoters(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	c.Start()
	voters := c.Nodes
	observer := c.Join(voters)
	c.CreateTopic("orders", 1)
	values := produceValues(t, c, "orders", "before", 100)
	destroy(t, voters...)
	for _, n := range voters {
		n.Launch()
	}
	for _, n := range c.Nodes {
		awaitLog(t, n, "the metadata quorum is lost")
	}
	for _, n := range voters {
		awaitLog(t, n, "\nready\n")
	}
	c.AwaitOutput("stop node 4, run pawl recover quorum", "cluster", "health")
	c.AwaitOutput("writes are rejected", "topic", "create", "new", "--timeout", "2s", "--brokers", voters[0].Addr)

	observer.Kill()
	recoverQuorum(c, observer)
	observer.Start()
	for _, n := range voters {
		awaitLog(t, n, "leaving a metadata quorum without topics")
	}
	awaitVoters(t, c, 1, 2, 3)
	c.AwaitInSync("orders")
	awaitHealthy(t, c)
	expectValues(t, c, "orders", append(values, produceValues(t, c, "orders", "after", 10)...))
}

// The survivor has missed records and metadata, and a node that has them returns after the recovery.
func TestOldMemberReturnsAfterRecovery(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	c.Start()
	survivor, old, lost := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	c.CreateTopic("orders", 1)
	createOn(c, "elsewhere", "2")
	orders, elsewhere := produceValues(t, c, "orders", "before", 100), produceValues(t, c, "elsewhere", "kept", 100)
	survivor.Kill()
	c.AwaitOutput("missed", "topic", "create", "missed", "--replication", "2")
	missedEpoch := c.AwaitPartition("orders", 0, func(p kadm.PartitionDetail) bool { return len(p.ISR) == 2 }).LeaderEpoch
	old.Kill()
	destroy(t, lost)

	recoverQuorum(c, survivor)
	lost.Launch()
	survivor.Start()
	orders = append(orders, produceValues(t, c, "orders", "after", 10)...)
	if old.RunUntilExit() != 1 {
		t.Error("the old member did not fail")
	}
	expectOutput(t, old.Log(), "pawl recover quorum --rejoin --data-dir "+old.Dir)
	expectRejected(t, c, old.Dir, "add --rejoin")
	recoverQuorum(c, old, "--rejoin")
	old.Start()

	awaitVoters(t, c, 1, 2, 3)
	awaitHealthy(t, c)
	expectValues(t, c, "orders", orders)
	expectValues(t, c, "elsewhere", elsewhere)
	if p := c.AwaitPartition("orders", 0, func(kadm.PartitionDetail) bool { return true }); p.LeaderEpoch <= missedEpoch+1000 {
		t.Errorf("the leader epoch is %d, too close to %d of the lost quorum", p.LeaderEpoch, missedEpoch)
	}
}

// recoverFromOutOfSyncNode recovers a quorum from a node whose metadata log says that it has left the ISR. It returns
// the values that the node has, and the command's output. A node usually receives that record during its controlled
// shutdown, but the other voters can commit it alone. The set-up then starts over.
func recoverFromOutOfSyncNode(t *testing.T) (c *testcluster.Cluster, values []string, out string) {
	const maxAttempts = 8
	for range maxAttempts {
		c = newCluster(t, 3)
		c.Start()
		survivor := c.Nodes[2]
		c.CreateTopic("orders", 1)
		c.MustRun("cluster", "move", "orders", "0", "--to", "1,2,3")
		values = produceValues(t, c, "orders", "before", 100)
		survivor.Stop()
		produceValues(t, c, "orders", "lost", 10)
		destroy(t, c.Nodes[:2]...)
		if out = recoverQuorum(c, survivor); !strings.Contains(out, "1 of 1 are in sync") {
			break
		}
	}
	return c, values, out
}

// An unclean election must choose the survivor's short replica, and not an empty one.
func TestSurvivorWasNotInSync(t *testing.T) {
	t.Parallel()
	c, values, out := recoverFromOutOfSyncNode(t)
	expectOutput(t, out, "replica is not in sync", "pawl cluster elect TOPIC PARTITION --unclean")
	c.Start()
	awaitVoters(t, c, 1, 2, 3)
	testcluster.Await(t, func() error {
		_, err := c.Run("cluster", "elect", "--all", "--unclean")
		return err
	})
	awaitHealthy(t, c)
	expectValues(t, c, "orders", values)
}

// readTree returns the contents of the files below dir, except for the lock, by name.
func readTree(t *testing.T, dir string) map[string]string {
	files := map[string]string{}
	must(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() || strings.Contains(name, "lock") {
			return err
		}
		contents, err := os.ReadFile(filepath.Join(dir, name))
		files[name] = string(contents)
		return err
	}))
	return files
}

// expectRejected checks that pawl recover quorum fails with the reason and changes nothing.
func expectRejected(t *testing.T, c *testcluster.Cluster, dir, reason string, flags ...string) {
	t.Helper()
	before := readTree(t, dir)
	out, err := c.Run(append([]string{"recover", "quorum", "--data-dir", dir, "--timeout", "10s"}, flags...)...)
	if err == nil || !strings.Contains(out, reason) {
		t.Errorf("%v: got %v, want a failure with %q:\n%s", flags, err, reason, out)
	}
	if !maps.Equal(readTree(t, dir), before) {
		t.Errorf("%v: the directory has changed", flags)
	}
}

func TestQuorumRecoveryIsRejected(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	c.Start()
	c.CreateTopic("orders", 1)
	n := c.Nodes[0]
	out, _ := c.Run("recover", "quorum", "--data-dir", n.Dir, "--yes")
	expectOutput(t, out, "stop the broker first")
	expectRejected(t, c, t.TempDir(), "not a data directory", "--yes")

	n.Stop()
	expectRejected(t, c, n.Dir, "needs no recovery", "--yes")
	c.AwaitOutput("needs no recovery", "recover", "quorum", "--data-dir", n.Dir, "--rejoin")
	expectRejected(t, c, n.Dir, "belongs to cluster", "--yes", "--cluster-id", "AAAAAAAAAAAAAAAAAAAAAA")
	c.Nodes[1].Kill() // the stopped node and node 3 are still a majority
	expectRejected(t, c, n.Dir, "needs no recovery", "--yes")
	c.Nodes[2].Kill()
	expectRejected(t, c, n.Dir, "not confirmed")
	expectRejected(t, c, n.Dir, "no recovered quorum", "--yes", "--rejoin")

	other := newCluster(t, 1)
	other.Start()
	expectRejected(t, other, n.Dir, "if it is the right directory", "--yes")
	other.Nodes[0].Stop()
	expectRejected(t, other, other.Nodes[0].Dir, "is the only voter", "--yes")
}

func TestForkIsEndedByRecoveringTheNewerNode(t *testing.T) {
	t.Parallel()
	c, early, later := forkCluster(t)
	newer := c.Nodes[0]
	newer.Stop()
	destroy(t, c.Nodes[1:]...)
	recoverQuorum(c, newer)
	c.Start()
	awaitVoters(t, c, 1, 2, 3)
	awaitHealthy(t, c)
	expectValues(t, c, "orders", slices.Concat(early, later))
	expectOutput(t, c.MustRun("topic", "list"), "newer")
}

// The survivor may have missed that a retention was raised.
func TestRecoveredQuorumHoldsRetention(t *testing.T) {
	t.Parallel()
	c := commands{newCluster(t, 3, "log.retention.check.interval.ms=50"), t}
	c.Start()
	survivor := c.Nodes[0]
	for _, topic := range []string{"orders", "expiring"} {
		c.CreateTopic(topic, 1, "retention.ms=3600000")
	}
	c.AwaitInSync()
	c.AwaitOutput("3600000", "topic", "config", "expiring", "--brokers", survivor.Addr)
	destroy(t, c.Nodes[1:]...)
	survivor.Kill()
	expectOutput(t, recoverQuorum(c.Cluster, survivor), "pawl cluster config --now")
	c.Start()
	c.AwaitInSync()

	old := &kgo.Record{Topic: "orders", Value: []byte("old"), Timestamp: time.Now().Add(-2 * time.Hour)}
	must(t, c.Client().ProduceSync(t.Context(), old, &kgo.Record{Topic: "expiring", Timestamp: old.Timestamp}).FirstErr())
	c.AwaitOutput("raise the retention if it would delete", "cluster", "health")
	c.expect(0, "topic config expiring --now")
	c.AwaitOutput(`"start":1`, "topic", "describe", "expiring", "--json")
	expectValues(t, c.Cluster, "orders", []string{"old"})
	c.expect(0, "cluster config --now")
	c.AwaitOutput(`"start":1`, "topic", "describe", "orders", "--json")
}
