package monitor

import (
	"testing"
	"time"

	"github.com/pawlbroker/pawl/broker/monitor/health"
)

func TestOldBackup(t *testing.T) {
	const now = int64(1) << 40
	for lastBackup, want := range map[int64]string{
		0:                                     "",
		now + time.Hour.Milliseconds():        "",
		now - 26*time.Hour.Milliseconds() + 1: "",
		now - 26*time.Hour.Milliseconds():     "the last backup is 26h0m0s old",
	} {
		v := &view{rules: health.DefaultRules(), lastBackupMillis: lastBackup}
		v.WallMillis = now
		got := ""
		for _, p := range oldBackup(v) {
			got += p.Text
		}
		if got != want {
			t.Errorf("backup at %d: %q, want %q", lastBackup-now, got, want)
		}
	}
}
