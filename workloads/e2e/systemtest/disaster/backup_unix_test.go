//go:build unix

package disaster

import (
	"errors"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

func TestLaterBackupTakesOver(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	url := "file://" + dir
	c := startSingle(t)
	c.CreateTopic("large", 1)
	c.fill("large", 10)
	slow := c.start("backup create --rate 1000000 --to " + url)
	// Until the command has recorded its attempt in the cluster, a later backup makes it begin again instead of fail.
	admin := kadm.NewClient(c.Client())
	testcluster.Await(t, func() error {
		defaults, err := admin.DescribeBrokerConfigs(t.Context())
		if err == nil && !slices.ContainsFunc(defaults[0].Configs, func(c kadm.Config) bool { return c.Key == metadata.BackupHistoryConfig }) {
			return errors.New("the cluster has no backup history")
		}
		return err
	})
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
