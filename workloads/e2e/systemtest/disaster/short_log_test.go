package disaster

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

// placeOn moves partition 0 to the nodes, and makes the first of them its leader.
func placeOn(t *testing.T, c *testcluster.Cluster, topic string, nodes ...int32) {
	t.Helper()
	c.MustRun("cluster", "move", topic, "0", "--to", strings.ReplaceAll(strings.Trim(fmt.Sprint(nodes), "[]"), " ", ","))
	c.AwaitPartition(topic, 0, func(p kadm.PartitionDetail) bool { return slices.Equal(p.Replicas, nodes) && len(p.ISR) == len(nodes) })
	testcluster.Await(t, func() error {
		_, err := c.Run("cluster", "elect", topic, "0")
		return err
	})
	c.AwaitPartition(topic, 0, func(p kadm.PartitionDetail) bool { return p.Leader == nodes[0] })
}

// TestShortJournalLosesNothing damages the journal of the preferred leader after a crash of all nodes.
func TestShortJournalLosesNothing(t *testing.T) {
	t.Parallel()
	for name, damage := range map[string]func([]byte) []byte{
		"cut": func(journal []byte) []byte { return journal[:min(len(journal), 4096)] },
		"last group changed": func(journal []byte) []byte {
			if i := bytes.LastIndex(journal, []byte("PWLG")); i >= 0 {
				journal[i+50] ^= 1
			}
			return journal
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, 3)
			c.Start()
			c.CreateTopic("orders", 1)
			placeOn(t, c, "orders", 1, 2, 3)
			var want []string
			for i := range 30 {
				want = append(want, produceValues(t, c, "orders", fmt.Sprint("batch", i), 1)...)
			}
			for _, n := range c.Nodes {
				n.Kill()
			}
			journals, _ := filepath.Glob(filepath.Join(c.Nodes[0].Dir, "journal", "*.journal"))
			if len(journals) == 0 {
				t.Fatal("node 1 has no journal")
			}
			for _, file := range journals {
				data, err := os.ReadFile(file)
				must(t, err)
				must(t, os.WriteFile(file, damage(data), 0o600))
			}
			c.Start()
			c.AwaitInSync()
			expectValues(t, c, "orders", want)
			placeOn(t, c, "orders", 1, 2, 3)
			expectValues(t, c, "orders", want)
		})
	}
}

// restoredReplica is a partition on nodes 3 and 2 of a cluster whose only voter is node 1.
// Both replicas are down, and node 3, the last leader, has an old copy of its directory.
type restoredReplica struct {
	*testcluster.Cluster
	intact, restored *testcluster.Node
	early, late      []string // the values in the copy, and those after it
}

func newRestoredReplica(t *testing.T, settings ...string) restoredReplica {
	c := newCluster(t, 1)
	c.Nodes[0].Settings = slices.Concat(c.Nodes[0].Settings, settings, []string{"pawl.peer.listen=" + c.Nodes[0].PeerAddr})
	c.Start()
	r := restoredReplica{Cluster: c, intact: c.Join(c.Nodes[:1], settings...), restored: c.Join(c.Nodes[:1], settings...)}
	c.CreateTopic("orders", 1, "min.insync.replicas=2")
	placeOn(t, c, "orders", 3, 2)
	r.early = produceValues(t, c, "orders", "early", 100)
	r.restored.Stop()
	backup := copyDir(t, r.restored)
	r.restored.Start()
	placeOn(t, c, "orders", 3, 2)
	r.late = produceValues(t, c, "orders", "late", 100)
	placeOn(t, c, "orders", 2, 3) // so that node 2 knows the high watermark
	expectValues(t, c, "orders", slices.Concat(r.early, r.late))
	r.intact.Stop()
	r.restored.Stop()
	restoreDir(t, r.restored, backup)
	return r
}

// advised waits until health reports a cause, and returns the pawl cluster commands that it advises.
func advised(c *testcluster.Cluster, cause string) (commands [][]string) {
	c.AwaitOutput(cause, "cluster", "health")
	out, _ := c.Run("cluster", "health") // it exits with 1
	for _, m := range regexp.MustCompile(`pawl (cluster elect \S+ \d+ --unclean(?: --replica \d+)?)`).FindAllStringSubmatch(out, -1) {
		commands = append(commands, strings.Fields(m[1]))
	}
	return commands
}

func TestRestoredReplicaWaitsForAnIntactOne(t *testing.T) {
	t.Parallel()
	r := newRestoredReplica(t, "pawl.recovery.wait.ms=-1")
	r.restored.Start()
	r.AwaitOutput("node 3 has restarted, and its log must be compared with that of another eligible replica (2)", "cluster", "health")
	r.intact.Start()
	expectValues(t, r.Cluster, "orders", slices.Concat(r.early, r.late))
	awaitLog(t, r.Nodes[0], "a restarted replica lacks committed records")
	awaitHealthy(t, r.Cluster)
}

func TestOperatorEndsTheWaitForAReplica(t *testing.T) {
	t.Parallel()
	r := newRestoredReplica(t, "pawl.recovery.wait.ms=-1")
	r.restored.Start()
	r.MustRun(advised(r.Cluster, "its log must be compared")[0]...)
	r.intact.Start()
	awaitLog(t, r.intact, "truncating committed records after unclean leader election")
	awaitHealthy(t, r.Cluster)
	expectValues(t, r.Cluster, "orders", r.early)
}

// TestFollowerKeepsCommittedRecords lets the wait expire, so that the restored replica leads.
func TestFollowerKeepsCommittedRecords(t *testing.T) {
	t.Parallel()
	for choice, name := range []string{"keep the follower's records", "drop them"} {
		t.Run(name, func(t *testing.T) {
			r := newRestoredReplica(t, "pawl.recovery.wait.ms=100", "pawl.monitor.interval.ms=500")
			r.restored.Start()
			awaitLog(t, r.Nodes[0], "electing a restarted replica without comparing its log")
			r.intact.Start()
			awaitLog(t, r.intact, "the leader lacks committed records that this replica has")
			r.intact.Kill()
			r.intact.Start()
			awaitLog(t, r.intact, "the leader lacks committed records that this replica has")
			commands := advised(r.Cluster, "keeps committed records (offsets 100 to 199) that its leader, node 3, lacks")
			r.AwaitOutput("replica-diverged", "cluster", "alerts")
			r.MustRun(commands[choice]...)
			awaitHealthy(t, r.Cluster)
			expectValues(t, r.Cluster, "orders", [...][]string{slices.Concat(r.early, r.late), r.early}[choice])
		})
	}
}

// TestTwoOfThreeReturnAfterACrash needs both survivors to stay eligible, whichever becomes the controller.
func TestTwoOfThreeReturnAfterACrash(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, "pawl.recovery.wait.ms=500")
	c.Start()
	c.CreateTopic("orders", 1, "min.insync.replicas=1")
	placeOn(t, c, "orders", 3, 1, 2)
	want := produceValues(t, c, "orders", "before", 100)
	for _, n := range c.Nodes {
		n.Kill()
	}
	c.Nodes = c.Nodes[:2]
	c.Start()
	expectValues(t, c, "orders", append(want, produceValues(t, c, "orders", "after", 10)...))
}
