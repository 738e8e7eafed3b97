package disks

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

// startWithJournalVolumes starts a cluster whose nodes have two data directories and a journal volume each, and ten
// records in each partition.
func startWithJournalVolumes(t *testing.T, size int) cluster {
	c := newCluster(t, size)
	for _, n := range c.Nodes {
		n.JournalDir = filepath.Join(t.TempDir(), "journals") // a first start creates it
	}
	c.start()
	c.produce(0, 0, 10)
	c.produce(1, 0, 10)
	return c
}

func journalFiles(t *testing.T, pattern ...string) []string {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(append(pattern, "*.journal")...))
	must(t, err)
	return names
}

func copyOf(t *testing.T, dir string) string {
	t.Helper()
	duplicate := filepath.Join(t.TempDir(), "copy")
	must(t, os.CopyFS(duplicate, os.DirFS(dir)))
	return duplicate
}

func mustNotStart(t *testing.T, n *testcluster.Node, status int, message ...string) {
	t.Helper()
	if got := n.RunUntilExit(); got != status {
		t.Errorf("exit status %d, want %d", got, status)
	}
	wantText(t, n.Log(), message...)
}

func TestJournalDirIsSetChangedAndRemoved(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	n := c.Nodes[0]
	c.start()
	a, b := t.TempDir(), t.TempDir()
	for i, volume := range []string{a, b, ""} {
		c.produce(0, i, i+1)
		c.produce(1, i, i+1)
		n.Kill()
		n.JournalDir = volume
		n.Start()
		wantText(t, n.Log(), "moved the journal")
		c.wantRecords(i+1, i+1)
		for _, dir := range []string{a, b} {
			if journals := journalFiles(t, dir); (len(journals) == 2) != (dir == volume) {
				t.Errorf("with pawl.journal.dir=%s, %s has %v", volume, dir, journals)
			}
		}
	}
	c.StopAndCheck()
}

func TestJournalDirReplacesASymbolicLink(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	n := c.Nodes[0]
	volume := t.TempDir()
	must(t, os.Symlink(volume, filepath.Join(n.Dir, "journal")))
	c.start()
	c.produce(0, 0, 10)
	n.Kill()
	n.JournalDir = volume
	n.Start()
	c.wantRecords(10, 0)
	if entries := journalFiles(t, volume); len(entries) != 2 {
		t.Errorf("the volume has %v, want only the journals of two directories", entries)
	}
	c.StopAndCheck()
}

func TestJournalDirIsRejected(t *testing.T) {
	t.Parallel()
	c := startWithJournalVolumes(t, 1)
	n := c.Nodes[0]
	other := startWithJournalVolumes(t, 1).Nodes[0]
	n.Stop()
	other.Stop()
	own, absent := n.JournalDir, filepath.Join(t.TempDir(), "absent")
	roots := []string{n.Dir, n.MoreDirs[0], own, other.Dir, other.JournalDir, filepath.Dir(absent)}
	before := snapshot(t, roots...)
	for _, x := range []struct {
		dir    string
		status int
		want   string
	}{
		{n.Dir, 2, "the data directory " + n.Dir},
		{filepath.Join(n.MoreDirs[0], "wal"), 2, "inside the data directory " + n.MoreDirs[0]},
		{filepath.Join(other.Dir, "logs"), 2, "the data directory " + other.Dir + " of another node"},
		{other.JournalDir, 1, "it belongs to node 1 of cluster"},
		{absent, 1, "does not exist: mount its volume, or create it"},
	} {
		n.JournalDir = x.dir
		mustNotStart(t, n, x.status, "pawl.journal.dir="+x.dir, x.want)
		if !slices.Equal(before, snapshot(t, roots...)) {
			t.Fatalf("%s: the rejected start has changed files", x.dir)
		}
	}
	must(t, os.Mkdir(absent, 0o700))
	n.Start()
	c.wantRecords(10, 10)
}

// wrongVolumes make the journal volume of a running node useless, and kill the node. Partition 0 then has 20 records.
var wrongVolumes = map[string]func(c cluster, n *testcluster.Node) (right string){
	"empty": func(c cluster, n *testcluster.Node) string { return replaceVolume(c, n, c.t.TempDir()) },
	"snapshot of this run": func(c cluster, n *testcluster.Node) string {
		return replaceVolume(c, n, copyOf(c.t, n.JournalDir))
	},
	"of another run": func(c cluster, n *testcluster.Node) string {
		n.Stop()
		earlier := copyOf(c.t, n.JournalDir)
		n.Start()
		c.AwaitInSync(topic)
		return replaceVolume(c, n, earlier)
	},
}

func replaceVolume(c cluster, n *testcluster.Node, with string) (previous string) {
	c.produce(0, 10, 20)
	n.Kill()
	return swapVolume(c.t, n, with)
}

func swapVolume(t *testing.T, n *testcluster.Node, with string) (previous string) {
	previous = filepath.Join(t.TempDir(), "previous")
	must(t, os.Rename(n.JournalDir, previous))
	must(t, os.Rename(with, n.JournalDir))
	return previous
}

func TestSoleNodeStopsOnAWrongJournalVolume(t *testing.T) {
	t.Parallel()
	for name, replace := range wrongVolumes {
		for _, isLost := range []bool{false, true} {
			t.Run(name+map[bool]string{true: " lost"}[isLost], func(t *testing.T) {
				t.Parallel()
				c := startWithJournalVolumes(t, 1)
				n := c.Nodes[0]
				right := replace(c, n)
				mustNotStart(t, n, 1, n.JournalDir, "mount the", "pawl recover logs --data-dir "+n.DataDirs())
				wantText(t, c.mustFail("check", "--data-dir", n.DataDirs()), n.JournalDir)
				if isLost {
					wantText(t, c.MustRun("recover", "logs", "--data-dir", n.DataDirs(), "--yes"), "the end is unknown")
				} else {
					swapVolume(t, n, right)
				}
				n.Start()
				c.produce(0, 20, 21)
				c.wantRecords(21, 10)
				c.StopAndCheck()
			})
		}
	}
}

func TestClusterNodeRecoversFromAWrongJournalVolume(t *testing.T) {
	t.Parallel()
	for name, replace := range wrongVolumes {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startWithJournalVolumes(t, 3)
			n := c.Leader(topic, 0)
			replace(c, n)
			n.Start()
			wantText(t, n.Log(), "rebuilt the logs", n.JournalDir)
			c.AwaitInSync(topic)
			c.wantRecords(20, 10)
			c.AwaitOutput("shut the node down cleanly and start it", "cluster", "health", "--json")
			c.StopAndCheck()
			if got := exported(c, n.DataDirs()); got != 30 {
				t.Errorf("the node has %d records, want 30", got)
			}
			c.Start()
			wantText(t, n.Log(), "moved the journal")
		})
	}
}

// A failure to mount may hit all nodes at once, so none gives its journal up for that.
func TestMissingJournalVolume(t *testing.T) {
	t.Parallel()
	c := startWithJournalVolumes(t, 3)
	created, recovered := c.Nodes[0], c.Nodes[1]
	for _, n := range []*testcluster.Node{created, recovered} {
		n.Kill()
		must(t, os.RemoveAll(n.JournalDir))
		mustNotStart(t, n, 1, n.JournalDir, "create it if the volume is new or replaced")
		if n == created {
			must(t, os.Mkdir(n.JournalDir, 0o700))
		} else {
			n.JournalDir = ""
			mustNotStart(t, n, 1, "mount that volume", "pawl recover logs --data-dir "+n.DataDirs())
			c.MustRun("recover", "logs", "--data-dir", n.DataDirs(), "--yes")
		}
		n.Start()
		c.AwaitInSync(topic)
	}
	c.wantRecords(10, 10)
	c.StopAndCheck()
}

func TestCommandsFindTheJournal(t *testing.T) {
	t.Parallel()
	c := startWithJournalVolumes(t, 1)
	n := c.Nodes[0]
	n.Kill()
	for _, segment := range segments(t, n.Dir) { // only the journal has the records now
		must(t, os.Truncate(segment, 0))
	}
	before := snapshot(t, n.JournalDir)
	c.MustRun("check", "--data-dir", n.DataDirs())
	wantText(t, c.mustFail("recover", "logs", "--data-dir", n.DataDirs(), "--dry-run"), "the logs are intact")
	if got := exported(c, n.DataDirs()); got != 20 {
		t.Errorf("%d records are exported, want 20", got)
	}
	wantText(t, c.MustRun("dump", filepath.Join(n.Dir, "journal")), n.JournalDir)
	wantText(t, c.MustRun("dump", filepath.Join(n.Dir, "journal.synced")), "synced through group")
	wantText(t, c.MustRun("dump", journalFiles(t, n.JournalDir, "*")[0]), "first group")
	if !slices.Equal(before, snapshot(t, n.JournalDir)) {
		t.Error("the commands have changed the journal volume")
	}
}

func TestCopyDoesNotShareTheJournal(t *testing.T) {
	t.Parallel()
	c := startWithJournalVolumes(t, 1)
	n := c.Nodes[0]
	n.Kill()
	original := strings.Split(n.DataDirs(), ",")
	n.Dir, n.MoreDirs = copyOf(t, original[0]), []string{copyOf(t, original[1])}
	n.Start()
	c.produce(0, 10, 20)
	n.Kill()
	n.Dir, n.MoreDirs = original[0], original[1:]
	n.Start()
	wantText(t, n.Log(), "no data directory of this node uses a journal")
	c.wantRecords(10, 10)
}

func TestRemovedJournalVolumeStopsTheNode(t *testing.T) {
	t.Parallel()
	n := startWithJournalVolumes(t, 1).Nodes[0]
	must(t, os.Rename(n.JournalDir, n.JournalDir+".moved"))
	testcluster.Await(t, func() error {
		if n.PID() != 0 {
			return os.ErrExist
		}
		return nil
	})
	wantText(t, n.Log(), "statfs "+n.JournalDir)
}
