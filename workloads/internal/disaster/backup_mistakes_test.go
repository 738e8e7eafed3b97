package disaster

// Backups and restores of clusters that have been rolled back, wiped, or are in use.

import (
	"os"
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
