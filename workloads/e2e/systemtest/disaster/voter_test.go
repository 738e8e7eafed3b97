package disaster

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

const fastHealth = "pawl.monitor.interval.ms=200"

// quorumRoles returns the active controller and the other nodes.
func quorumRoles(t *testing.T, c *testcluster.Cluster) (controller *testcluster.Node, others []*testcluster.Node) {
	t.Helper()
	testcluster.Await(t, func() error {
		out, _ := c.Run("cluster", "voters")
		row := regexp.MustCompile(`(?m)^(\d+) +leader `).FindStringSubmatch(out)
		if row == nil {
			return fmt.Errorf("no leader in:\n%s", out)
		}
		id, err := strconv.Atoi(row[1])
		controller = c.Nodes[id-1]
		return err
	})
	return controller, slices.DeleteFunc(slices.Clone(c.Nodes), func(n *testcluster.Node) bool { return n == controller })
}

// editQuorumJournal rewrites the newest file of a stopped node's metadata log.
func editQuorumJournal(t *testing.T, n *testcluster.Node, edit func([]byte) []byte) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(n.Dir, "quorum", "*.journal"))
	must(t, err)
	data, err := os.ReadFile(files[len(files)-1])
	must(t, err)
	must(t, os.WriteFile(files[len(files)-1], edit(data), 0o600))
}

func corruptFirstGroup(data []byte) []byte {
	data[bytes.Index(data, []byte("PWLG"))+50] ^= 0xff
	return data
}

// awaitHealthOf waits until the health report of some nodes contains text.
func awaitHealthOf(t *testing.T, c *testcluster.Cluster, text string, nodes ...*testcluster.Node) {
	t.Helper()
	for _, n := range nodes {
		testcluster.Await(t, func() error {
			if out, _ := c.Run("cluster", "health", "--brokers", n.Addr); !strings.Contains(out, text) {
				return fmt.Errorf("the health report of node %d lacks %q:\n%s", n.ID, text, out)
			}
			return nil
		})
	}
}

// expectCatchUp starts a node that has lost metadata, and checks that the controller says so. The node itself notices
// only if a heartbeat reaches it before an append, which the tests of package quorum arrange.
func expectCatchUp(t *testing.T, c *testcluster.Cluster, n *testcluster.Node) {
	t.Helper()
	n.Start()
	testcluster.Await(t, func() error {
		if !slices.ContainsFunc(c.Nodes, func(n *testcluster.Node) bool { return strings.Contains(n.Log(), "a quorum member has lost metadata") }) {
			return fmt.Errorf("the controller has not logged that node %d has lost metadata", n.ID)
		}
		return nil
	})
	awaitHealthy(t, c)
}

func TestVoterLosesItsLastMetadataWrite(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, fastHealth)
	c.Start()
	c.CreateTopic("orders", 1)
	_, followers := quorumRoles(t, c)
	followers[0].Kill()
	editQuorumJournal(t, followers[0], func(data []byte) []byte {
		data[bytes.LastIndex(data, []byte("PWLG"))+50] ^= 0xff
		return data
	})
	expectCatchUp(t, c, followers[0])
}

func TestMemberIsRestoredFromAnOldCopy(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, fastHealth)
	c.Start()
	c.CreateTopic("orders", 1)
	_, followers := quorumRoles(t, c)
	for _, n := range []*testcluster.Node{followers[0], c.Join(c.Nodes[:3], fastHealth)} {
		n.Stop()
		backup := copyDir(t, n)
		n.Start()
		c.CreateTopic(fmt.Sprint("later", n.ID), 1)
		n.Stop()
		restoreDir(t, n, backup)
		expectCatchUp(t, c, n)
	}
}

func TestLostMetadataLogHeals(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, fastHealth)
	c.Start()
	n := c.Nodes[0]
	c.MustRun("topic", "create", "single", "--partitions", "1", "--replication", "1", "--config", "min.insync.replicas=1")
	c.MustRun("cluster", "move", "single", "0", "--to", "1")
	testcluster.Await(t, func() error {
		if leader := c.Leader("single", 0); leader != n {
			return fmt.Errorf("node %d leads", leader.ID)
		}
		return nil
	})
	values := produceValues(t, c, "single", "only", 10)
	for _, step := range []struct {
		damage func()
		line   string
	}{
		{func() { editQuorumJournal(t, n, corruptFirstGroup) }, "the metadata log is corrupt; rejoining the quorum with a new directory id"},
		{func() { must(t, os.RemoveAll(filepath.Join(n.Dir, "quorum"))) }, "the metadata log is missing or empty; joining the quorum with a new directory id"},
	} {
		n.Kill()
		step.damage()
		n.Start()
		awaitLog(t, n, step.line)
		testcluster.Await(t, func() error {
			if out, _ := c.Run("cluster", "voters"); strings.Count(out, "voter") != 2 || strings.Contains(out, "observer") {
				return fmt.Errorf("node 1 does not vote again:\n%s", out)
			}
			return nil
		})
		awaitHealthy(t, c)
		expectValues(t, c, "single", values)
	}
	if kept, _ := filepath.Glob(filepath.Join(n.Dir, "quorum.corrupt-1", "*.journal")); len(kept) == 0 {
		t.Error("the corrupt files were not kept")
	}
	c.StopAndCheck()
}

func TestSoleVoterStopsWithoutItsMetadataLog(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	c.Start()
	n := c.Nodes[0]
	c.CreateTopic("orders", 1)
	values := produceValues(t, c, "orders", "saved", 10)
	n.Kill()
	backup := copyDir(t, n)
	for cause, damage := range map[string]func(){
		"corrupt metadata log":        func() { editQuorumJournal(t, n, corruptFirstGroup) },
		"directory quorum is missing": func() { must(t, os.RemoveAll(filepath.Join(n.Dir, "quorum"))) },
		"journal file is truncated":   func() { editQuorumJournal(t, n, func(data []byte) []byte { return data[:1024] }) },
		"but the node has 1 partition logs": func() {
			must(t, os.RemoveAll(filepath.Join(n.Dir, "quorum")))
			must(t, os.Mkdir(filepath.Join(n.Dir, "quorum"), 0o700))
		},
	} {
		restoreDir(t, n, backup)
		damage()
		for range 2 { // a failed start keeps the evidence
			if code := n.RunUntilExit(); code != 1 || !strings.Contains(n.Log(), cause) || !strings.Contains(n.Log(), "restore the data directory from a backup") {
				t.Fatalf("exit code %d, want 1 with %q:\n%s", code, cause, n.Log())
			}
		}
	}
	restoreDir(t, n, backup)
	n.Start()
	expectValues(t, c, "orders", values)
}

func TestRestartedVoterWaitsForAnAbsentOne(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, fastHealth, "pawl.recovery.wait.ms=-1")
	c.Start()
	c.CreateTopic("orders", 1)
	c.Nodes[2].Kill()
	c.Nodes[0].Kill()
	c.Nodes[0].Launch()
	awaitLog(t, c.Nodes[0], "waiting_for=3@")
	awaitHealthOf(t, c, "for voter 3 to confirm", c.Nodes[:2]...)
	awaitHealthOf(t, c, "restart node 1 with pawl.recovery.wait.ms=0", c.Nodes[0])

	for _, wait := range []string{"0", "500"} {
		c.Nodes[0].Kill()
		c.Nodes[0].Settings = append(c.Nodes[0].Settings, "pawl.recovery.wait.ms="+wait)
		c.Nodes[0].Start()
	}
	awaitLog(t, c.Nodes[0], "pawl.recovery.wait.ms has passed")
}

func TestSoleVoterGetsItsMetadataLogFromAnObserver(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1, fastHealth)
	voter := c.Nodes[0]
	settings := append(slices.Clone(voter.Settings), "pawl.peer.listen="+voter.PeerAddr)
	voter.Settings = append(slices.Clone(settings), "controller.quorum.voters=1@"+voter.PeerAddr)
	c.Start()
	c.CreateTopic("orders", 1)
	values := produceValues(t, c, "orders", "saved", 10)
	observer := c.Join(c.Nodes, fastHealth)
	observer.Kill()
	voter.Kill()
	editQuorumJournal(t, voter, corruptFirstGroup)
	voter.RunUntilExit()
	expectOutput(t, voter.Log(), "start this one with --controllers naming them, after pawl recover quorum")

	recoverQuorum(c, observer)
	voter.Settings = append(settings, "controller.quorum.voters=2@"+observer.PeerAddr)
	c.Start()
	awaitHealthy(t, c)
	expectValues(t, c, "orders", values)
}

// A node that has partitions and no metadata belongs to an existing cluster.
func TestNodeWithPartitionsDoesNotBootstrapACluster(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	c.Start()
	c.CreateTopic("orders", 1)
	produceValues(t, c, "orders", "before", 10)
	for _, n := range c.Nodes {
		n.Kill()
	}
	must(t, os.RemoveAll(filepath.Join(c.Nodes[1].Dir, "quorum")))
	wipeDir(t, c.Nodes[0])
	wipeDir(t, c.Nodes[2])
	for _, n := range c.Nodes {
		n.Launch()
	}
	for _, n := range c.Nodes {
		awaitLog(t, n, "no quorum yet")
	}
	for _, n := range c.Nodes {
		if strings.Contains(n.Log(), "\nready\n") {
			t.Errorf("node %d serves an empty cluster", n.ID)
		}
	}
}
