package disks

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/storage/vfs"
)

func TestRejectedDirectories(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	at := func(name string) string { return filepath.Join(root, name) }
	a, b, fresh := at("a"), at("b"), at("fresh")
	c := newCluster(t, 1)
	n := c.Nodes[0]
	n.Dir, n.MoreDirs = a, []string{b} // a first start creates both
	c.start()
	c.produce(0, 0, 10)
	c.produce(1, 0, 10)
	n.Stop()

	create := func(name, file, text string) {
		must(t, os.Mkdir(at(name), 0o700))
		must(t, os.WriteFile(filepath.Join(at(name), file), []byte(text), 0o600))
	}
	create("node2", "meta.properties", "version=1\nnode.id=2\ncluster.id=MkU3OEVBNTcwNTJENDM2Qg\ndirectory.id=AkU3OEVBNTcwNTJENDM2Qg\n")
	create("cluster2", "meta.properties", "version=1\nnode.id=1\ncluster.id=MkU3OEVBNTcwNTJENDM2Qg\ndirectory.id=AkU3OEVBNTcwNTJENDM2Qg\n")
	create("kafka", "recovery-point-offset-checkpoint", "0\n0\n")
	must(t, os.Mkdir(fresh, 0o700))
	must(t, os.Symlink(b, at("link")))
	must(t, os.CopyFS(at("copy"), os.DirFS(b)))
	many := []string{a, b}
	for i := range 63 {
		many = append(many, at(fmt.Sprint("disk", i)))
	}

	settings := slices.Clip(n.Settings)
	configure := func(metadataDir string, dirs ...string) {
		n.Dir, n.MoreDirs, n.Settings = dirs[0], dirs[1:], settings
		if metadataDir != "" {
			n.Settings = append(settings, "metadata.log.dir="+metadataDir)
		}
	}
	before := snapshot(t, root)
	for _, x := range []struct {
		dirs        []string
		metadataDir string
		status      int
		want        string
	}{
		{[]string{a, fresh, b, b + "/"}, "", 2, b + " and " + b + "/ are the same directory"},
		{[]string{a, fresh, b, at("link")}, "", 2, b + " and " + at("link") + " are the same directory"},
		{[]string{a, fresh, b, at("link/new")}, "", 2, at("link/new") + " is inside " + b},
		{[]string{a, fresh, b, at("copy")}, "", 2, b + " and " + at("copy") + " have the same directory id"},
		{many, "", 2, "it has 65, want 1 to 64"},
		{[]string{a, fresh, b, at("node2")}, "", 1, at("node2") + ": data directory does not belong to this node: it belongs to node 2"},
		{[]string{a, fresh, b, at("cluster2")}, "", 1, at("cluster2") + ": data directory does not belong to this node: it belongs to cluster"},
		{[]string{a, fresh, b, at("kafka")}, "", 1, at("kafka") + ": data directory does not belong to this node: it belongs to Apache Kafka"},
		{[]string{a, fresh, b, at("absent")}, "", 1, at("absent") + " does not exist: mount its disk"},
		{[]string{at("absent"), fresh, b}, "", 1, at("absent") + " does not exist: mount its disk"},
		{[]string{b, fresh, a}, "", 2, "set metadata.log.dir=" + a},
		{[]string{a, b}, fresh, 2, "set metadata.log.dir=" + a},
		{[]string{a, b}, at("absent"), 2, "set metadata.log.dir=" + a},
		{[]string{a, b}, fresh, 2, "move the whole directory " + a},
	} {
		configure(x.metadataDir, x.dirs...)
		if status := n.RunUntilExit(); status != x.status {
			t.Errorf("%v: exit status %d, want %d", x.dirs, status, x.status)
		}
		wantText(t, n.Log(), x.want)
		if !slices.Equal(before, snapshot(t, root)) {
			t.Fatalf("%v: the rejected start has changed files", x.dirs)
		}
	}

	lock, err := vfs.Lock(b)
	must(t, err)
	configure("", a, b)
	if status := n.RunUntilExit(); status != 1 {
		t.Errorf("a locked directory: exit status %d, want 1", status)
	}
	wantText(t, n.Log(), b, "stop that process")
	must(t, lock.Close())

	// Each advice is followed.
	must(t, os.Mkdir(at("absent"), 0o700))
	empty(t, at("copy"))
	for _, x := range []struct {
		metadataDir string
		dirs        []string
	}{{a, []string{b, fresh, a}}, {"", []string{a, b, at("absent"), at("copy")}}, {"", []string{a, at("link")}}} {
		configure(x.metadataDir, x.dirs...)
		n.Start()
		c.wantRecords(10, 10)
		c.StopAndCheck()
	}
}

// TestIgnoredMetadataLogDir covers a configuration that releases with one directory have accepted.
func TestIgnoredMetadataLogDir(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	n := c.Nodes[0]
	n.MoreDirs = nil
	c.Start()
	c.CreateTopic(topic, 1)
	c.produce(0, 0, 1)
	n.Stop()
	n.Settings = append(n.Settings, "metadata.log.dir="+t.TempDir())
	n.Start()
	wantText(t, n.Log(), "metadata.log.dir is not used", "move that whole directory")
	c.wantRecords(1)
}

func TestForgottenMetadataDirectory(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	n := c.Nodes[0]
	a, b := n.Dir, n.MoreDirs[0]
	c.start()
	c.produce(0, 0, 10)
	c.produce(1, 0, 10)
	n.Stop()
	n.Dir, n.MoreDirs = b, nil
	if status := n.RunUntilExit(); status != 1 {
		t.Errorf("exit status %d, want 1", status)
	}
	wantText(t, n.Log(), "first check that log.dirs")
	n.Dir, n.MoreDirs = a, []string{b}
	n.Start()
	c.wantRecords(10, 10)
	c.StopAndCheck()
}

func TestMoveToMetadataOnlyDirectory(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	n := c.Nodes[0]
	a, b := n.Dir, n.MoreDirs[0]
	c.start()
	c.produce(0, 0, 10)
	if out := c.MustRun("cluster", "dirs"); strings.Contains(out, "metadata only") {
		t.Errorf("both directories are in log.dirs:\n%s", out)
	}
	n.Stop()
	n.Dir, n.MoreDirs, n.Settings = b, nil, append(n.Settings, "metadata.log.dir="+a)
	n.Start()
	c.dirOf(n, 0)
	c.dirOf(n, 1)
	wantText(t, c.MustRun("cluster", "dirs"), a, "online (metadata only)")
	want := a + " is not one of the log.dirs of node 1, which are " + b
	wantText(t, c.mustFail(moveArgs(n, 1, "--to", a)...), want, "only for the metadata log")
	c.move(n, 0, b) // the node no longer lists a
	wantText(t, c.mustFail(moveArgs(n, 1, "--to", a)...), want)
}
