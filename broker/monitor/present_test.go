package monitor

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/broker/monitor/health"
	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
)

// pass runs for a time, in which node 3 commits once a second with a latency.
func (c *testCluster) pass(d, latency time.Duration) (sent []string) {
	for end := c.now.Add(d); c.now < end; c.now = c.now.Add(time.Second) {
		c.sent = nil
		c.nodes[3].sample.Disk.Commits.Observe(latency)
		for _, n := range c.nodes[1:] {
			if n.NextTick() <= c.now {
				c.tick(n)
			}
		}
		sent = append(sent, c.sent...)
	}
	return sent
}

func TestFullDiskAffectsClientsOnlyInTheISR(t *testing.T) {
	c := newCluster(t, 2)
	c.nodes[2].sample.Disk.Full = true
	if p := c.problem(health.DiskFull); !p.AffectsClients || !strings.Contains(p.Cause, "rejected where the node is in the ISR (partitions: 2)") {
		t.Errorf("in the ISR: %+v", p)
	}
	c.setISR(1, 3)
	for _, kind := range []health.Kind{health.DiskFull, health.UnderReplicated} {
		if p := c.problem(kind); p.AffectsClients || strings.Contains(p.Cause, "rejected") {
			t.Errorf("out of the ISR: %+v", p)
		}
	}
	if c.setISR(3); !c.problem(health.UnderMinISR).AffectsClients {
		t.Errorf("%+v", c.problem(health.UnderMinISR))
	}
}

func TestTenfoldSlowdownWarnsWithinFiveMinutes(t *testing.T) {
	for offset := time.Duration(0); offset < time.Minute; offset += 27 * time.Second {
		c := newCluster(t, 1)
		c.pass(20*time.Minute+offset, 2*time.Millisecond)
		if sent := c.pass(5*time.Minute, 20*time.Millisecond); !slices.Equal(sent, []string{"disk-slow/node 3 firing"}) {
			t.Fatalf("beginning %v into a window: sent %q", offset, sent)
		}
		if p := c.problem(health.DiskSlow); !slices.Contains(p.Evidence, "latency: 20.00 ms") || c.nodes[3].Predictor().Degraded() {
			t.Errorf("%+v", p)
		}
		if sent := c.pass(6*time.Minute, 2*time.Millisecond); !slices.Equal(sent, []string{"disk-slow/node 3 resolved"}) {
			t.Errorf("after the recovery: sent %q", sent)
		}
	}
}

func TestPassingSlowdownCanBeIgnored(t *testing.T) {
	c := newCluster(t, 1)
	c.set(health.RulesSetting, "disk-slow.for=30m")
	c.pass(12*time.Minute, 2*time.Millisecond)
	if sent := c.pass(10*time.Minute, 20*time.Millisecond); len(sent) > 0 || c.problem(health.DiskSlow).Cause == "" {
		t.Errorf("sent %q", sent)
	}
}

func TestRecoveredDiskIsNotToBeReplaced(t *testing.T) {
	c := newCluster(t, 1)
	c.pass(20*time.Minute, 2*time.Millisecond)
	c.pass(45*time.Minute, 8*time.Millisecond)
	if p := c.problem(health.DiskDegrading); !strings.Contains(p.NextStep, "replacing") {
		t.Errorf("while slow: %+v", p)
	}
	c.pass(3*time.Minute, 400*time.Microsecond)
	if p := c.problem(health.DiskDegrading); p.Text != "a disk was slow" || !strings.Contains(p.Cause, "has recovered") || strings.Contains(p.NextStep, "replacing") {
		t.Errorf("after the recovery: %+v", p)
	}
}

func TestSpaceForecastFollowsTheDiskWithinAWindow(t *testing.T) {
	c := newCluster(t, 1)
	disk := &c.nodes[3].sample.Disk
	disk.TotalBytes, disk.FreeBytes, disk.ReserveBytes = 1000<<20, 140<<20, 100<<20
	for range 39 {
		disk.FreeBytes -= 1 << 20
		c.pass(time.Minute, 0)
	}
	expect := func(d time.Duration, text, cause string) {
		t.Helper()
		if c.pass(d, 0); c.problem(health.DiskFilling).Text != text || !strings.Contains(c.problem(health.DiskFilling).Cause, cause) {
			t.Errorf("%+v, want %q and %q", c.problem(health.DiskFilling), text, cause)
		}
	}
	expect(0, "a disk is predicted to fill up", "will be full in about")
	disk.Full = true // it stays so a little above the reserve
	expect(10*time.Second, "a disk is full", "is full")
	expect(15*time.Minute, "a disk is full", "is full")
	disk.Full, disk.FreeBytes = false, 900<<20
	expect(10*time.Second, "a disk was full", "has space again")
	expect(time.Minute, "a disk was filling up", "will not fill")
}

func TestLossThatHasHappenedIsReportedAsSuch(t *testing.T) {
	for name, logStart := range map[string]int64{"some records remain": 1500, "all have expired": 2000} {
		c := newCluster(t, 1)
		c.nodes[3].sample.Partitions = []telemetry.Partition{{Topic: "orders", Leader: true, LogStart: logStart, HighWatermark: 2000, RetentionBytes: -1, RetentionMillis: 1e6}}
		offsets := []telemetry.GroupOffset{{Topic: "orders", Offset: logStart - 1400}}
		c.nodes[1].sample.Groups = []telemetry.Group{{ID: "billing", Offsets: offsets}}
		c.pass(3*time.Minute, 0)
		if p := c.problem(health.RetentionLoss); p.Text != "a group has lost unread records" || !strings.Contains(p.Cause, "has lost 1400 unread records of orders-0") {
			t.Errorf("%s: %+v", name, p)
		}
		offsets[0].Offset = 2000
		if c.pass(2*time.Minute, 0); !strings.Contains(c.problem(health.RetentionLoss).Cause, "is losing no more") {
			t.Errorf("%s, after catching up: %+v", name, c.problem(health.RetentionLoss))
		}
	}
}
