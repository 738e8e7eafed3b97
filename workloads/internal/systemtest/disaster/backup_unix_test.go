//go:build unix

package disaster

import (
	"path/filepath"
	"syscall"
	"testing"
)

func TestLaterBackupTakesOver(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	url := "file://" + dir
	c := startSingle(t)
	c.CreateTopic("large", 1)
	c.fill("large", 4)
	slow := c.start("backup create --rate 1000000 --to " + url)
	awaitFiles(t, dir+"/progress/*", 1)
	must(t, slow.Process.Signal(syscall.SIGSTOP))
	c.fill("large", 1)
	c.expect(0, "backup create --keep 1 --yes --to "+url)
	must(t, slow.Process.Signal(syscall.SIGCONT))
	if err := slow.Wait(); err == nil {
		t.Error("the earlier command has succeeded")
	}
	c.expect(0, "backup verify --from "+url, "backup 00000002-", "intact")
	if stale, _ := filepath.Glob(dir + "/backups/00000001-*"); len(stale) > 0 {
		t.Errorf("the earlier command has stored %v", stale)
	}
}
