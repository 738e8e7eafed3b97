package upgrade

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

// newQuorumCluster configures three nodes for the data of feature levels 15 and 16. Each topic has four records:
//
//   - "skipped" is tiered, and node 3 has skipped its uploaded records.
//   - "unverified" has elected a leader after the recovery wait.
//   - "quorum" has quorum commit. Node 1 leads, and node 2 lacks the last two records.
func newQuorumCluster(t *testing.T, binary, root, name string) *cluster {
	store := filepath.Join(root, "store")
	must(t, os.MkdirAll(store, 0o755))
	c := newCluster(t, binary, 3, withoutLogins, fixtureAddresses(t, name+"-quorum"), append([]string{
		"remote.log.storage.system.enable=true", "pawl.remote.url=file://" + store, "log.retention.ms=-1",
		"remote.log.manager.task.interval.ms=100", "follower.fetch.last.tiered.offset.enable=true",
		"pawl.recovery.wait.ms=1000",
	}, fixtureSettings...)...)
	for _, n := range c.Nodes {
		n.Dir = filepath.Join(root, fmt.Sprint("node", n.ID))
	}
	return c
}

func TestReleasedQuorumCommit(t *testing.T) {
	archives, err := filepath.Glob("testdata/quorum/*.zip")
	if len(archives) == 0 {
		t.Fatalf("no fixtures: %v", err)
	}
	binary := testcluster.Build(t, ".")
	for _, archive := range archives {
		name := strings.TrimSuffix(filepath.Base(archive), ".zip")
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newQuorumCluster(t, binary, unzip(t, archive), name)
			c.checkQuorumFiles()
			c.prepareArchive(name)
			c.startWithoutNode1()
			c.awaitOffsets("quorum", 0, 1, 2, 3)
			c.Nodes[0].Start()
			c.AwaitInSync()
			c.upgrade()
			c.killAll()
			c.Start()
			c.AwaitInSync()
			for _, topic := range []string{"skipped", "unverified", "quorum"} {
				c.awaitOffsets(topic, 0, 1, 2, 3)
			}
			c.StopAndCheck()
		})
	}
}

func (c *cluster) startWithoutNode1() {
	c.Nodes[1].Launch()
	c.Nodes[2].Start()
}

// checkQuorumFiles checks that the stopped nodes have the state that newQuorumCluster describes.
func (c *cluster) checkQuorumFiles() {
	for i, want := range []int{4, 2, 4} {
		n := c.Nodes[i]
		c.MustRun("check", "--data-dir", n.Dir)
		if got := strings.Count(c.MustRun("dump", "--records", n.Dir, "--topic", "quorum"), `"offset"`); got != want {
			c.t.Fatalf("node %d has %d records of quorum, want %d", n.ID, got, want)
		}
	}
	journals, err := filepath.Glob(filepath.Join(c.Nodes[0].Dir, "quorum", "*.journal"))
	must(c.t, err)
	var log string
	for _, journal := range journals {
		log += c.MustRun("dump", journal)
	}
	for _, field := range []string{"skipped_by=[3]", "unverified_epoch=", "max_behind=1"} {
		if !strings.Contains(log, field) {
			c.t.Fatalf("the metadata log lacks %s:\n%s", field, log)
		}
	}
}
