package monitor

import (
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/health"
	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
)

func TestUnregisteredVoterIsAProblem(t *testing.T) {
	c := newCluster(t, 1)
	n := c.nodes[3]
	in := c.input(n)
	s := in.Sample(telemetry.Summary)
	s.Quorum.Voters = ids{1, 2, 3, 4}
	in.Sample = func(telemetry.Detail) telemetry.Sample { return s }
	if got := n.Describe(in).Problems; len(got) != 1 || got[0].Name() != "node 4" {
		t.Errorf("the problems are %+v, want one of node 4", got)
	}
}

func TestPurgeIsAdvisedOnlyWithoutALeader(t *testing.T) {
	c := newCluster(t, 1)
	c.apply(&metadata.SetTrash{Topic: ordersID, Name: "orders", Trash: metadata.Trash{Deletion: 1, KeepMillis: 1e9}})
	c.setISR(2, 3)
	c.fence(1, true)
	if got := c.problem(health.UnderReplicated).NextStep; strings.Contains(got, "purge") {
		t.Errorf("with a leader, the next step is %q", got)
	}
	c.setISR()
	if got := c.problem(health.NoLeader).NextStep; !strings.Contains(got, "if that is impossible, erase") {
		t.Errorf("without a leader, the next step is %q", got)
	}
}

func TestLimitedListsCountEveryPartitionOfEachCause(t *testing.T) {
	c := newCluster(t, 12)
	c.nodes[1].sample.Disk.Full, c.nodes[2].sample.Disk.Full = true, true
	c.run(10 * time.Second)
	rapid.Check(t, func(rt *rapid.T) {
		want := map[string]int{}
		for old := range c.image.Partitions(ordersID) {
			p, missing := *old, rapid.SampledFrom(ids{1, 2}).Draw(rt, "missing")
			p.ISR, p.Epoch = ids{3 - missing, 3}, p.Epoch+1
			c.apply(&p)
			want[nodeFault{health.DiskFull, missing}.key()]++
		}
		d := diagnose(c.nodes[3].view(c.input(c.nodes[3]), telemetry.Summary), rapid.IntRange(1, 12).Draw(rt, "limit"))
		for _, p := range d.byKind[health.UnderReplicated].listed {
			want[p.CausedBy] -= 1 + p.Omitted
		}
		for cause, n := range want {
			if n != 0 {
				rt.Errorf("%d partitions of %q are not counted", n, cause)
			}
		}
		alerts := d.alerts()
		a := alerts[slices.IndexFunc(alerts, func(a health.Alert) bool { return a.Kind == health.UnderReplicated })]
		if a.Count != c.image.PartitionCount() {
			rt.Errorf("the alert counts %d of %d partitions", a.Count, c.image.PartitionCount())
		}
	})
}
