package upgrade

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

// newDefaultsCluster configures three nodes for the data of feature levels 17 and 18:
//
//   - "retained" has four old records, which only the retention of an unregistered broker keeps.
//   - "aside" has two records. Node 3 has set a third aside, which the leader after it lacked.
//   - The cluster has a topic policy and a quota by IP address, and node 2 has cordoned a directory.
func newDefaultsCluster(t *testing.T, binary, root, name string) *cluster {
	settings := append([]string{"pawl.recovery.wait.ms=1000"}, fixtureSettings...)
	c := newCluster(t, binary, 3, withoutLogins, fixtureAddresses(t, name+"-defaults"), settings...)
	for _, n := range c.Nodes {
		n.Dir = filepath.Join(root, fmt.Sprint("node", n.ID))
	}
	return c
}

func TestReleasedClusterDefaults(t *testing.T) {
	archives, err := filepath.Glob("testdata/defaults/*.zip")
	if len(archives) == 0 {
		t.Fatalf("no fixtures: %v", err)
	}
	binary := testcluster.Build(t, ".")
	for _, archive := range archives {
		name := strings.TrimSuffix(filepath.Base(archive), ".zip")
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newDefaultsCluster(t, binary, unzip(t, archive), name)
			c.prepareArchive(name)
			c.Start()
			c.checkDefaults()
			c.upgrade()
			c.killAll()
			c.Start()
			c.checkDefaults()
			c.run("cluster config --delete log.retention.ms")
			c.awaitRecords("retained", 0)
			c.StopAndCheck()
		})
	}
}

// checkDefaults checks that the running nodes have the state that newDefaultsCluster describes.
func (c *cluster) checkDefaults() {
	c.AwaitInSync()
	c.await("cluster health", "every node still applies log.retention.ms=-1")
	c.awaitOffsets("retained", 0, 1, 2, 3)
	c.await("cluster health", "set aside records that the leader lacked, of aside-0")
	c.awaitOffsets("aside", 0, 1)
	c.AwaitOutput("doubtful", "dump", "--records", "--undecided", filepath.Join(c.Nodes[2].Dir, "set-aside"))
	c.await("topic create wide --partitions 11 --replication 1", "POLICY_VIOLATION")
	c.await("quota list --ip 192.0.2.1", "connection_creation_rate")
	settings := c.run("cluster config --node 2")
	if !regexp.MustCompile(`cordoned.log.dirs +\S+/node2 `).MatchString(settings) {
		c.t.Errorf("node 2 has no cordon:\n%s", settings)
	}
}
