package disaster

// Backups and restores of clusters that have been rolled back, wiped, or are in use.

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestBackupHasRecordsThatAColdRestoreBroughtBack(t *testing.T) {
	t.Parallel()
	url := "file://" + t.TempDir()
	c := startSingle(t)
	n := c.Nodes[0]
	c.CreateTopic("orders", 1)
	values := produceValues(t, c.Cluster, "orders", "old", 10)
	n.Stop()
	cold := copyDir(t, n)
	n.Start()
	c.expect(0, "topic trim orders --partition 0 --before 10")
	c.expect(0, "backup create --to "+url)
	n.Stop()
	restoreDir(t, n, cold)
	n.Start()
	values = append(values, produceValues(t, c.Cluster, "orders", "new", 10)...)
	c.expect(0, "backup create --to "+url)
	c.expect(0, "backup restore --yes --prefix copy. --from "+url)
	expectValues(t, c.Cluster, "copy.orders", values)
}

func TestWipedClusterWithAnotherPrefixExpiresNothing(t *testing.T) {
	t.Parallel()
	full, emptied := " --to file://"+t.TempDir(), " --to file://"+t.TempDir()
	c := startSingle(t, "cluster.id=MkU3OEVBNTcwNTJENDM2Qg")
	c.CreateTopic("orders", 1)
	c.expect(0, "backup create"+full)
	c.expect(0, "backup create"+emptied)
	c.DeleteTopic("orders")
	c.expect(0, "backup create"+emptied, "0 topics")
	n := c.Nodes[0]
	n.Stop()
	must(t, os.RemoveAll(n.Dir))
	n.Start()
	c.expect(0, "backup create --to file://"+t.TempDir())
	for _, to := range []string{full, emptied} {
		c.expect(1, "backup create --keep 1 --yes"+to, "none of the topics of backup 00000001-")
	}
}

func TestRestoreIntoAClusterWithOtherDefaults(t *testing.T) {
	t.Parallel()
	url := "file://" + t.TempDir()
	c := startSingle(t, "message.max.bytes=5000000", "log.cleaner.min.compaction.lag.ms=7777777")
	c.CreateTopic("orders", 1)
	c.expect(0, "cluster config --set log.retention.ms=3600001 --set log.roll.ms=8888888")
	c.expect(0, "backup create --to "+url)

	target, restore := startSingle(t, "log.retention.ms=-1"), "backup restore --from "+url
	expectWithout := func(line, unwanted string, texts ...string) {
		t.Helper()
		if out := target.expect(0, line, texts...); strings.Contains(out, unwanted) {
			t.Errorf("pawl %s has %q:\n%s", line, unwanted, out)
		}
	}
	expectWithout(restore+" --dry-run", "warning", "2 broker settings")
	target.CreateTopic("archive", 1)
	target.expect(0, restore+" --dry-run", "0 broker settings", "such as archive: log.retention.ms=3600001", "add --set segment.ms=8888888")
	expectWithout(restore+" --yes --set segment.ms=8888888", "changes from")
	expectWithout("cluster config", "3600001")
	target.expect(0, "topic config orders", "3600001", "5000000", "7777777", "8888888")
}

// The cold copy knows the first backup, so only its address tells the clone from the original.
func TestCopiesOfAClusterKeepItsBackups(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	create := "backup create --keep 1 --yes --to file://" + dir
	backUp := func(c commands, flags, want string, texts ...string) {
		t.Helper()
		c.expect(0, create+flags, texts...)
		kept := ""
		for _, file := range awaitFiles(t, dir+"/backups/*", 1) {
			kept += filepath.Base(file)[7:8] // the last digit of the sequence number
		}
		if kept != want {
			t.Fatalf("the store has the backups %s, want %s", kept, want)
		}
		c.expect(0, "backup verify --from file://"+dir)
	}
	c, clone := startSingle(t), commands{newCluster(t, 1), t}
	n := c.Nodes[0]
	c.CreateTopic("orders", 1)
	produceValues(t, c.Cluster, "orders", "shared", 10)
	backUp(c, "", "1")
	n.Stop()
	cold := copyDir(t, n)
	restoreDir(t, clone.Nodes[0], cold)
	n.Start()
	clone.Start()
	produceValues(t, clone.Cluster, "orders", "clone", 10)
	backUp(clone, "", "12", "another copy of the cluster", "--adopt")
	backUp(clone, "", "13")
	c.expect(0, "backup restore --dry-run --prefix copy. --from file://"+dir, "the newest is 00000001-")

	elsewhere := "backup create --to file://" + t.TempDir()
	c.expect(0, elsewhere)
	backUp(c, "", "34")
	n.Stop()
	restoreDir(t, n, cold)
	n.Start()
	c.expect(0, elsewhere) // the cluster's last backup is now later than all in dir
	backUp(c, "", "345")
	backUp(c, " --adopt --dry-run", "345", "Adopt 2 backups", "delete 3 backups")
	c.expect(0, "backup create --adopt --to file://"+dir, "adopted backup 00000003-", "adopted backup 00000004-")
	backUp(c, "", "7")
	backUp(c, " --adopt", "8", "adopted nothing")
	if out := c.expect(0, "cluster config"); strings.Count(out, "backups/") > 4 || strings.Contains(out, "progress/") {
		t.Errorf("the history has obsolete keys:\n%s", out)
	}
}
