package disks

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// exported returns the number of records that pawl dump finds in a list of directories.
func exported(c cluster, dirs string) int {
	c.t.Helper()
	return strings.Count(c.MustRun("dump", "--records", dirs, "--topic", topic), `"topic":"`+topic+`"`)
}

func TestCheckAndRecoverLogs(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	n := c.Nodes[0]
	second := n.MoreDirs[0]
	c.start()
	c.produce(0, 0, 10)
	c.produce(1, 0, 10)
	c.produce(1, 10, 20)
	n.Stop()
	config := filepath.Join(t.TempDir(), "server.properties")
	must(t, os.WriteFile(config, []byte("log.dirs="+second+"\nmetadata.log.dir="+n.Dir+"\n"), 0o600))
	wantText(t, c.MustRun("check", "--config", config), n.Dir+": ok", second+": ok")
	wantText(t, c.mustFail("recover", "logs", "--config", config, "--yes"), n.Dir+": the logs are intact", second+": the logs are intact")
	if out := c.MustRun("dump", "--records", second); strings.Count(out, "pawl_record") != 20 || !strings.Contains(out, "named by their ids") {
		t.Errorf("the second directory alone: %.500s", out)
	}
	wantText(t, c.mustFail("dump", "--records", n.Dir), "in another data directory")
	c.MustRun("dump", "--records", n.DataDirs())

	segment := segments(t, second)[0]
	data, err := os.ReadFile(segment)
	must(t, err)
	data[100] ^= 1
	must(t, os.WriteFile(segment, data, 0o600))
	empty(t, filepath.Join(second, "journal")) // it has copies of the batches
	wantText(t, c.mustFail("check", "--data-dir", n.DataDirs()), n.Dir+": ok", second+": the data directory is corrupt")
	wantText(t, c.MustRun("recover", "logs", "--data-dir", second, "--dry-run"), "not rebuilt")
	first := snapshot(t, filepath.Join(n.Dir, "logs"), filepath.Join(n.Dir, "quorum"))
	out := c.MustRun("recover", "logs", "--data-dir", second+","+n.Dir, "--yes")
	wantText(t, out, n.Dir+": the logs are intact", second+":\n", topic+"-1: ", "are lost", "Recovered. Start the node.\n")
	if strings.Contains(out, topic+"-0") || !slices.Equal(first, snapshot(t, filepath.Join(n.Dir, "logs"), filepath.Join(n.Dir, "quorum"))) {
		t.Errorf("the recovery involved the intact directory:\n%s", out)
	}
	n.Start()
	c.produce(1, 20, 21)
	if logs := c.Read(topic); len(logs[0].Records) != 10 || len(logs[1].Records) < 11 || logs[1].End != 21 {
		t.Errorf("%d and %d records, and partition 1 ends at %d", len(logs[0].Records), len(logs[1].Records), logs[1].End)
	}
	c.StopAndCheck()
}

func TestRecoverQuorum(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	c.start()
	c.produce(0, 0, 10)
	c.produce(1, 0, 10)
	for _, n := range c.Nodes {
		n.Kill()
	}
	for _, lost := range c.Nodes[1:] {
		empty(t, lost.Dir)
		empty(t, lost.MoreDirs[0])
	}
	n := c.Nodes[0]
	second := n.MoreDirs[0]
	before := snapshot(t, filepath.Join(second, "quorum"))
	wantText(t, c.mustFail("recover", "quorum", "--data-dir", second, "--yes"), "no metadata log", "list all of them")
	wantText(t, c.MustRun("recover", "quorum", "--data-dir", second+","+n.Dir, "--yes"), "2 of 2 are in sync", "Recovered")
	if !slices.Equal(before, snapshot(t, filepath.Join(second, "quorum"))) {
		t.Error("the second directory was given a metadata log")
	}
	c.Start()
	c.AwaitInSync(topic)
	if got := c.dirOf(n, 1); got != second {
		t.Errorf("partition 1 is in %s, want %s", got, second)
	}
	c.wantRecords(10, 10)
	c.StopAndCheck()
}

func TestMetadataOlderThanLogs(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	n := c.Nodes[0]
	c.Start()
	c.CreateTopic("early", 1)
	n.Stop()
	backup := filepath.Join(t.TempDir(), "backup")
	must(t, os.CopyFS(backup, os.DirFS(n.Dir)))
	c.start()
	c.produce(1, 0, 10)
	n.Stop()
	n.Dir = backup

	out := c.mustFail("recover", "logs", "--data-dir", n.DataDirs(), "--dry-run")
	wantText(t, out, "older than the logs", "leave the files in place")
	wantText(t, c.mustFail("dump", "--records", n.DataDirs(), "--topic", topic), "appears under its id")
	_, id, _ := strings.Cut(out, "pawl dump --records DIRS --topic ")
	id, _, _ = strings.Cut(id, ".")
	if got := strings.Count(c.MustRun("dump", "--records", n.DataDirs(), "--topic", id), `"topic":"`+id+`"`); got != 10 {
		t.Errorf("exported %d records of topic %q, want 10", got, id)
	}
}
