package predict

import (
	"testing"

	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
)

func TestDiskForecastFollowsLocalRetention(t *testing.T) {
	for localBytes, fills := range map[int64]bool{930 * mib: false, -1: true} {
		n := newTestNode(1)
		n.sample.Disk = telemetry.Disk{TotalBytes: 1000 * mib, FreeBytes: 1000 * mib, ReserveBytes: 50 * mib}
		write := n.addLog(-1, -1)
		n.sample.Partitions[0].Remote = &telemetry.RemoteLog{LocalRetentionMillis: -1, LocalRetentionBytes: localBytes}
		n.run(900, write)
		n.expect(t, DiskFull, fills)
	}
}

func TestRetentionLossCoversBothTiers(t *testing.T) {
	for _, limit := range []struct{ millis, bytes int64 }{{330 * minuteMillis, -1}, {-1, 330 * mib}} {
		n := newTestNode(1)
		write := n.addLog(limit.millis, limit.bytes)
		p := &n.sample.Partitions[0]
		p.Remote = &telemetry.RemoteLog{OldestMillis: p.OldestMillis}
		n.in.Commits = []Commit{{Group: "billing", Topic: "orders"}}
		n.run(300, func() {
			write()
			p.Remote.TotalBytes += mib
			p.SizeBytes, p.OldestMillis = mib, p.NewestMillis // only the last write is on disk
		})
		if got := n.Scores()[RetentionLoss]; got != 31 {
			t.Errorf("limit %+v: loss in %d windows, want 31", limit, got)
		}
	}
}
