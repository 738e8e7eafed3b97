package disks

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// A disk that does not mount after a crash must not cost the records that were already on it.
func TestUnsyncedSoleReplicaWaitsForItsDirectory(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	n := c.Nodes[0]
	second := n.MoreDirs
	c.start("pawl.flush=os")
	c.produce(1, 0, 10)
	n.Kill()
	n.MoreDirs = []string{t.TempDir()}
	n.Start()
	c.awaitNoLeader(1)
	c.produce(0, 0, 5)  // the controller has had its chance to elect
	c.move(n, 0, n.Dir) // a replica that had no log yet is placed again, by free space
	c.awaitNoLeader(1)
	n.Stop()
	n.MoreDirs = second
	n.Start()
	c.wantRecords(5, 10)
}

func TestRestoredFirstDirectoryKeepsAMovedReplica(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	n := c.Nodes[0]
	c.start()
	c.produce(0, 0, 10)
	n.Stop()
	backup := filepath.Join(t.TempDir(), "backup")
	must(t, os.CopyFS(backup, os.DirFS(n.Dir)))
	n.Start()
	c.move(n, 0, n.MoreDirs[0])
	c.produce(0, 10, 20)
	n.Stop()

	n.Dir = backup
	n.Start()
	c.wantRecords(20, 0)
	c.produce(0, 20, 30)
	c.wantRecords(30, 0)
	c.StopAndCheck()
}

func TestLongerLogOutlastsAnUncleanElection(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	n := c.Nodes[0]
	second := n.MoreDirs
	c.start()
	c.produce(1, 0, 50)
	n.Stop()
	n.MoreDirs = nil
	n.Start()
	c.awaitNoLeader(1)
	c.MustRun("cluster", "elect", topic, "1", "--unclean")
	c.produce(1, 0, 3)
	n.Stop()

	n.MoreDirs = second
	n.Start()
	c.wantRecords(0, 3)
	wantText(t, n.Log(), "keeping a longer log")
	n.Stop()
	if got := strings.Count(c.MustRun("dump", "--records", second[0]), `"offset":`); got != 50 {
		t.Errorf("the directory has %d records after a shutdown, want 50", got)
	}
}

func TestRemovedDirectoryGoesOffline(t *testing.T) {
	t.Parallel()
	for _, limit := range []string{"-1", "1000000000"} {
		c := newCluster(t, 1, "pawl.disk.max.bytes="+limit)
		n := c.Nodes[0]
		c.start()
		c.produce(1, 0, 10)
		must(t, os.RemoveAll(n.MoreDirs[0]))
		c.awaitStates(n, "online", "offline")
		c.awaitNoLeader(1)
		c.produce(0, 0, 10)
	}
}

func TestSecondMetadataLogIsSetAside(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	c.start()
	c.produce(0, 0, 10)
	c.produce(1, 0, 10)
	n := c.Nodes[0]
	first, second := n.Dir, n.MoreDirs[0]
	n.Stop()
	n.Dir, n.MoreDirs = second, nil
	n.Start()
	c.AwaitInSync(topic)
	n.Stop()

	n.Dir, n.MoreDirs = first, []string{second}
	if status := n.RunUntilExit(); status != 2 {
		t.Fatalf("exit status %d, want 2", status)
	}
	wantText(t, n.Log(), "without "+first+", rename the folder quorum in "+second)
	must(t, os.Rename(filepath.Join(second, "quorum"), filepath.Join(second, "quorum.surplus")))
	n.Start()
	c.produce(0, 10, 20)
	c.AwaitInSync(topic)
	c.wantRecords(20, 10)
}
