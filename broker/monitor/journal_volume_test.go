package monitor

import (
	"strings"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/broker/monitor/health"
	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
)

func TestFullJournalVolumeIsNamed(t *testing.T) {
	c := newCluster(t, 2)
	c.nodes[2].sample.Disk.Full = true
	c.nodes[2].sample.Journal = telemetry.Dir{Path: "/journal", TotalBytes: 1 << 30, Full: true}
	c.expect(long, "disk-full/node 2 firing")
	p := c.problem(health.DiskFull)
	if p.Text != "disk full on node 2 (/journal)" {
		t.Errorf("the text is %q", p.Text)
	}
	if !strings.Contains(p.NextStep, "enlarge the volume of pawl.journal.dir") {
		t.Errorf("the next step is %q", p.NextStep)
	}
}

func TestLowJournalVolumeIsNamed(t *testing.T) {
	c := newCluster(t, 2)
	c.nodes[2].sample.Journal = telemetry.Dir{Path: "/journal", TotalBytes: 1 << 30, FreeBytes: 1 << 20}
	c.expect(long, "disk-low/node 2 firing")
	if p := c.problem(health.DiskLow); p.LogDir != "/journal" {
		t.Errorf("the problem is %+v", p)
	}
}

func TestStallNamesTheJournalVolume(t *testing.T) {
	c := newCluster(t, 2)
	c.nodes[2].sample.Dirs = []telemetry.Dir{{Path: "/data", Stalled: true, StalledFor: time.Minute}}
	c.nodes[2].sample.Journal = telemetry.Dir{Path: "/journal"}
	c.expect(long, "disk-stalled/node 2 firing")
	if p := c.problem(health.DiskStalled); !strings.Contains(p.Cause, "its journal volume /journal") {
		t.Errorf("the cause is %q", p.Cause)
	}
}

func TestUnusedJournalVolumeIsReportedOnceNoReplicaIsCorrupt(t *testing.T) {
	c := newCluster(t, 2)
	s := &c.nodes[2].sample
	s.Journal.Path = "/journal"
	for _, x := range []struct {
		corrupt      int
		awaits, want bool
	}{{1, true, false}, {0, true, true}, {0, false, false}} {
		s.Dirs, s.Replicas.Corrupt = []telemetry.Dir{{Path: "/data", AwaitsJournal: x.awaits}}, x.corrupt
		c.expect(10 * time.Second)
		if got := c.reports(health.SettingInactive); got != x.want {
			t.Errorf("%+v: got %t", x, got)
		}
	}
}
