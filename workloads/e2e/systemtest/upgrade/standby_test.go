package upgrade

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/broker/partition/tier/remotelog"
	"github.com/pawlbroker/pawl/broker/partition/tier/storeclaim"
	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

// standbyPair has the data of feature levels 13 and 14 in two clusters of one node. The standby has a trash, a claim in
// its object store, and a link to the source.
type standbyPair struct {
	source, standby *cluster
	store           string // the standby's
}

func newStandbyPair(t *testing.T, binary, root, name string) standbyPair {
	address := fixtureAddresses(t, name+"-standby")
	configure := func(dir string) *cluster {
		store := filepath.Join(root, dir+"-store")
		must(t, os.MkdirAll(store, 0o755))
		c := newCluster(t, binary, 1, withoutLogins, address, append([]string{
			"remote.log.storage.system.enable=true", "pawl.remote.url=file://" + store, "log.retention.ms=-1",
			"remote.log.manager.task.interval.ms=100", "pawl.remote.sweep.interval.ms=500",
		}, fixtureSettings...)...)
		c.Nodes[0].Dir = filepath.Join(root, dir)
		return c
	}
	return standbyPair{configure("source"), configure("standby"), filepath.Join(root, "standby-store")}
}

// files lists the objects of the standby's store whose keys have a prefix.
func (p standbyPair) files(prefix string) (paths []string) {
	filepath.WalkDir(filepath.Join(p.store, prefix), func(path string, entry os.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			paths = append(paths, path)
		}
		return nil
	})
	return paths
}

func (c *cluster) run(line string) string {
	c.t.Helper()
	return c.MustRun(strings.Fields(line)...)
}

func (c *cluster) await(line, text string) {
	c.t.Helper()
	c.AwaitOutput(text, strings.Fields(line)...)
}

// awaitOffsets waits until a topic has exactly the fixture's batches with these sequence numbers, each at that offset.
func (c *cluster) awaitOffsets(topic string, offsets ...int) {
	c.t.Helper()
	var want strings.Builder
	for _, offset := range offsets {
		fmt.Fprintf(&want, "%d %400[1]d\n", offset)
	}
	testcluster.Await(c.t, func() error {
		if got, err := c.Run("consume", topic, "--until-end", "--format", `%o %v\n`); got != want.String() {
			return fmt.Errorf("%s lacks the records %v: %v\n%s", topic, offsets, err, got)
		}
		return nil
	})
}

func TestReleasedStandby(t *testing.T) {
	archives, err := filepath.Glob("testdata/standby/*.zip")
	if len(archives) == 0 {
		t.Fatalf("no fixtures: %v", err)
	}
	binary := testcluster.Build(t, ".")
	for _, archive := range archives {
		name := strings.TrimSuffix(filepath.Base(archive), ".zip")
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newStandbyPair(t, binary, unzip(t, archive), name)
			claims := p.files(storeclaim.Prefix)
			p.source.Start()
			// The catalog in the release's claim serves another cluster.
			p.source.run("recover remote --yes --from file://" + p.store)
			p.source.awaitOffsets("tiered", 0, 1, 2, 3)

			p.standby.MustRun("check", "--data-dir", p.standby.Nodes[0].Dir)
			p.standby.prepareArchive(name)
			p.standby.Start()
			p.checkLink()
			p.checkTrash()
			p.checkClaim(claims)

			p.standby.upgrade()
			p.standby.killAll()
			p.standby.Start()
			p.standby.awaitOffsets("second", 0, 1)
			p.standby.run("link failover old --yes")
			p.standby.awaitOffsets("orders", 0, 1, 4, 5, 6, 7)
			p.standby.StopAndCheck()
		})
	}
}

// checkLink checks that the link copies the records that it lacks, and still knows its gap and its quota.
func (p standbyPair) checkLink() {
	p.standby.awaitOffsets("orders", 0, 1, 4, 5, 6, 7)
	p.standby.await("link status old", "lag 0")
	p.standby.await("link status old", "orders-0: lacks 2 offsets")
	p.source.run("quota set --user alice consumer_byte_rate=2000000")
	p.standby.await("quota list", "2000000")
}

// checkTrash undeletes two topics with one name, the later one first, and checks that a lowered retention is still held.
func (p standbyPair) checkTrash() {
	c := p.standby
	c.run("topic undelete deleted --as second")
	c.run("topic undelete deleted --as first")
	c.awaitOffsets("first", 0, 1, 2, 3)
	c.await("group describe billing", "lag 1")
	c.await("cluster health", "pawl topic config held --now")
	c.awaitOffsets("held", 0, 1, 2, 3)
}

// checkClaim checks that the cluster takes the release's claims for its own: it replaces them, and deletes objects.
func (p standbyPair) checkClaim(released []string) {
	c := p.standby
	c.awaitOffsets("tiered", 0, 1, 2, 3)
	for _, topic := range []string{"tiered", "first"} {
		c.run("topic delete " + topic)
		c.run("topic purge " + topic)
	}
	testcluster.Await(c.t, func() error {
		left := slices.DeleteFunc(p.files(storeclaim.Prefix), func(path string) bool { return !slices.Contains(released, path) })
		if left = append(left, p.files(remotelog.Prefix)...); len(left) > 0 {
			return fmt.Errorf("the store still has %v", left)
		}
		return nil
	})
	if health, _ := c.Run("cluster", "health"); len(released) == 0 || strings.Contains(health, "store-shared") {
		c.t.Errorf("with the claims %v, health is:\n%s", released, health)
	}
}
