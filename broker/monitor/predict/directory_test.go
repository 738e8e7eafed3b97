package predict

import (
	"bytes"
	"slices"
	"testing"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
)

// newNodeWithDirs returns a node with the empty directories /a, /b and /c.
func newNodeWithDirs() (*testNode, []telemetry.Dir) {
	n := newTestNode(1)
	for i, path := range []string{"/a", "/b", "/c"} {
		n.sample.Dirs = append(n.sample.Dirs, telemetry.Dir{Path: path, ID: metadata.DirID{15: byte(i + 1)}, TotalBytes: 1000 * mib, FreeBytes: 1000 * mib})
	}
	return n, n.sample.Dirs
}

// addLogIn is like addLog without retention limits. The log's writes follow it to other directories.
func (n *testNode) addLogIn(dir int) (p *telemetry.Partition, write func()) {
	appendRecords := n.addLog(-1, -1)
	p = &n.sample.Partitions[0]
	p.Dir, n.sample.Dirs[dir].Replicas = dir, 1
	return p, func() {
		appendRecords()
		n.sample.Dirs[p.Dir].FreeBytes -= mib
	}
}

func (n *testNode) expectWarning(t *testing.T, logDir, cause string) {
	t.Helper()
	if w := n.warnings(); len(w) != 1 || w[0].LogDir != logDir || w[0].Cause != cause {
		t.Fatalf("want %q, got %+v", cause, w)
	}
}

func TestEachDirectoryHasItsOwnForecast(t *testing.T) {
	n, dirs := newNodeWithDirs()
	_, write := n.addLogIn(1)
	n.run(950, write)
	n.expectWarning(t, "/b", "the disk of /b on node 1 will be full in about 50 min")
	if n.Scores()[DiskFull] != 50 || len(n.Forecasts()) != 3 {
		t.Errorf("score %d, forecasts %+v", n.Scores()[DiskFull], n.Forecasts())
	}
	if dirs[1].Full = true; !n.SetFullDirs(&n.sample) || n.SetFullDirs(&n.sample) {
		t.Error("want one change")
	}
	n.expectWarning(t, "/b", "the disk of /b on node 1 is full")

	dirs[1], n.sample.Partitions = telemetry.Dir{Path: "/b", ID: dirs[1].ID, Failure: "input/output error"}, nil
	n.run(1, func() {})
	n.expect(t, DiskFull, false)
}

func TestSavedStateFollowsTheDirectoryID(t *testing.T) {
	n, dirs := newNodeWithDirs()
	n.run(950, func() { dirs[1].FreeBytes -= mib })
	restarted := n.restart(t)
	restarted.sample = n.sample
	dirs[1], dirs[2] = dirs[2], dirs[1]
	restarted.run(1, func() {})
	restarted.expectWarning(t, "/b", "the disk of /b on node 1 will be full in about 50 min")
}

func TestAddedDirectoriesOnlyExtendTheState(t *testing.T) {
	n := newTestNode(1)
	n.sample.Disk = telemetry.Disk{TotalBytes: 1000 * mib, FreeBytes: 1000 * mib}
	n.run(950, func() { n.sample.Disk.FreeBytes -= mib })
	single, _ := n.MarshalBinary()
	grown, dirs := newNodeWithDirs()
	grown.Predictor, dirs[0].FreeBytes = n.restart(t).Predictor, 50*mib
	grown.matchDirs(dirs)
	if state, _ := grown.MarshalBinary(); len(state) <= len(single) || !bytes.HasPrefix(state, single) {
		t.Errorf("%x does not extend %x", state, single)
	}
	grown.run(1, func() {})
	grown.expectWarning(t, "/a", "the disk of /a on node 1 will be full in about 50 min")
}

func TestMoveIsNotGrowth(t *testing.T) {
	n, dirs := newNodeWithDirs()
	p, write := n.addLogIn(0)
	n.run(600, write)
	quiet := func() { n.expect(t, DiskFull, false) }
	dirs[1].FutureReplicas = 1
	n.run(60, func() { // at this rate /b would be full in 40 windows
		dirs[1].FreeBytes -= 11 * mib
		write()
		quiet()
	})
	p.Dir, dirs[0].Replicas, dirs[1].Replicas, dirs[1].FutureReplicas = 1, 0, 1, 0
	if n.run(1, write); n.Scores()[DiskFull] != 339 {
		t.Errorf("full in %d windows, want 339 at the log's own rate", n.Scores()[DiskFull])
	}
	dirs[0].FreeBytes = dirs[0].TotalBytes
	n.run(100, func() { write(); quiet() })
}

func TestOneSlowDirectoryIsNamed(t *testing.T) {
	n, dirs := newNodeWithDirs()
	commit := func(windows int, micros ...int64) {
		n.run(windows, func() {
			for i := range dirs {
				count := 200_000 / micros[i] // a slow disk completes few commits
				dirs[i].Commits.Count += count
				dirs[i].Commits.SumMicros += count * micros[i]
			}
		})
	}
	commit(60, 1000, 10_000, 2000)
	n = n.restart(t)
	n.sample.Dirs = dirs
	commit(100, 1000, 10_000, 20_000)
	slow := n.SlowDisks()
	if w := n.warnings(); len(w) != 1 || w[0].LogDir != "/c" || len(slow) != 1 || slow[0].LogDir != "/c" || !slices.Contains(w[0].Evidence, Evidence{"latency", "20.00 ms"}) {
		t.Errorf("warnings %+v, slow disks %+v", w, slow)
	}
	if got := n.Summary().Disk; got != 100 || !n.Degraded() {
		t.Errorf("the peers are told of %d %% of the usual latency; degraded is %t", got, n.Degraded())
	}
}
