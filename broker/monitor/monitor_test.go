package monitor

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/health"
	"github.com/pawlbroker/pawl/broker/monitor/predict"
	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
	"github.com/pawlbroker/pawl/broker/wire"
)

const long = 7 * time.Minute // more than the For of the rules under test

func TestDeadNodeIsOneAlert(t *testing.T) {
	c := newCluster(t, 150)
	c.nodes[1].stopped = true // the notifier
	c.setISR(2, 3)
	c.fence(1, true)
	c.expect(long, "node-fenced/node 1 firing")
	if p := c.problem(health.UnderReplicated); p.Cause != "node 1 does not respond" {
		t.Errorf("%+v", p)
	}
	s := c.nodes[2].status
	if a := s.Alerts[1]; a.Count != 150 || a.InhibitedBy != "node-fenced/node 1" || s.Omitted != 150-maxProblemsPerTick {
		t.Errorf("%+v, %d omitted", a, s.Omitted)
	}
	for _, want := range []string{"node 1: node 1 was fenced", "orders/0: ISR changed from [1,2,3] to [2,3]", "cluster: 130 more isr events"} {
		if !slices.Contains(c.nodes[2].events, want) {
			t.Errorf("no event %q in %q", want, c.nodes[2].events)
		}
	}
	c.start(1)
	c.fence(1, false)
	c.expect(2*time.Minute, "node-fenced/node 1 resolved")
	c.expect(long, "under-replicated/cluster firing") // it has not caught up
}

func TestNodesThatCannotReachEachOther(t *testing.T) {
	c := newCluster(t, 1)
	c.nodes[1].rejects = 2
	c.expect(15 * time.Second)
	s := c.nodes[3].status
	if len(s.Problems) != 2 || s.Problems[0].Kind != health.NodeUnreachable || !slices.Equal(s.Nodes[0].CannotReach, []int32{2}) {
		t.Errorf("problems %+v and nodes %+v", s.Problems, s.Nodes)
	}
	c.nodes[1].rejects = 0
	if c.expect(15 * time.Second); len(c.nodes[3].status.Problems) > 0 {
		t.Errorf("%+v", c.nodes[3].status.Problems)
	}
}

func TestWarningDoesNotHideAnOutage(t *testing.T) {
	c := newCluster(t, 2)
	c.setISR(3)
	c.fence(1, true)
	c.fence(2, true)
	c.expect(long, "under-min-isr/cluster firing", "node-fenced/node 1 firing", "node-fenced/node 2 firing")
}

func TestFailoversRepeatNothing(t *testing.T) {
	c := newCluster(t, 2)
	c.nodes[2].sample.Disk = telemetry.Disk{Full: true, TotalBytes: 100, FreeBytes: 1}
	c.setISR(1, 3)
	c.expect(long, "disk-full/node 2 firing")
	for _, id := range (ids{1, 3, 2}) { // a rolling restart that loses each history
		c.nodes[id].stopped, c.nodes[id].state, c.controller = true, nil, metadata.NoNode
		c.expect(10 * time.Second)
		c.controller = id%3 + 1
		c.expect(15 * time.Second)
		c.start(id)
		c.expect(time.Minute)
	}
	for _, id := range (ids{1, 2, 3}) {
		c.start(id)
	}
	c.expect(long)
	c.nodes[2].sample.Disk = telemetry.Disk{}
	c.setISR(1, 2, 3)
	c.expect(long, "disk-full/node 2 resolved")
}

func TestUndeliveredAlertSurvivesItsNotifier(t *testing.T) {
	c := newCluster(t, 1)
	c.set(health.RulesSetting, "voter-silent.enabled=false")
	c.webhookDown, c.nodes[3].sample.Disk.Full = true, true
	c.expect(time.Minute)
	c.webhookDown, c.nodes[1].stopped = false, true
	c.expect(time.Minute, "disk-full/node 3 firing")
	c.nodes[1].stopped = false // it was only paused, and has not learned of the delivery
	c.expect(time.Minute)
}

func TestLostQuorumIsOneAlertAndResolvesNothing(t *testing.T) {
	c := newCluster(t, 1)
	c.nodes[3].sample.Disk.Full = true
	c.expect(time.Minute, "disk-full/node 3 firing")
	c.nodes[1].stopped, c.nodes[3].stopped, c.controller = true, true, metadata.NoNode
	c.expect(long, "no-controller/cluster firing")
	if p := c.problem(health.NoController); p.Cause != "node 2 cannot reach voters 1,3" {
		t.Errorf("%+v", p)
	}
	c.start(1)
	c.start(3)
	c.controller = 1
	c.expect(long, "no-controller/cluster resolved")
}

func TestCrashedVotersAreNamedAtOnce(t *testing.T) {
	c := newCluster(t, 1)
	c.controller = metadata.NoNode
	for i, want := range []string{"an election is in progress", "node 2 cannot reach voters 1,3"} {
		if c.nodes[2].PeerDown(ids{1, 3}[i], c.now); c.problem(health.NoController).Cause != want {
			t.Errorf("%+v, want %s", c.problem(health.NoController), want)
		}
	}
}

func TestNonVoterNoticesASilentController(t *testing.T) {
	c := newCluster(t, 1)
	c.nodes[1].stopped, c.nodes[3].stopped = true, true
	c.expect(long, "no-controller/cluster firing")
}

func TestReportShrinksToTheRequestLimit(t *testing.T) {
	r := report{DiskFull: true, Commits: make([]groupCommits, 1000), Problems: make([]health.Problem, 100)}
	payload := r.encode(1000)
	if got := decodeReport(payload); len(payload) > 1000 || !got.DiskFull || len(got.Problems) != 25 || got.Omitted != 75 {
		t.Errorf("%s", payload)
	}
	if payload := r.encode(10); payload != nil {
		t.Errorf("%s", payload)
	}
}

func TestReadiness(t *testing.T) {
	loseQuorum := func(c *testCluster) {
		c.nodes[1].stopped, c.nodes[3].stopped, c.controller = true, true, metadata.NoNode
	}
	for name, test := range map[string]struct {
		fault func(*testCluster)
		ready bool
	}{
		"full disk":                     {func(c *testCluster) { c.nodes[2].sample.Disk.Full = true }, true},
		"no controller anywhere":        {func(c *testCluster) { c.controller = metadata.NoNode }, true},
		"no quorum, a partition serves": {func(c *testCluster) { c.setISR(2); loseQuorum(c) }, true},
		"no quorum, nothing serves":     {loseQuorum, false},
		"only this node is cut off":     {func(c *testCluster) { c.nodes[2].cutOff = true }, false},
		"fenced":                        {func(c *testCluster) { c.setISR(1, 3); c.fence(2, true) }, false},
	} {
		c := newCluster(t, 1)
		c.webhookDown = true
		test.fault(c)
		if c.expect(time.Minute); c.nodes[2].status.Ready != test.ready {
			t.Errorf("%s: ready is %t", name, !test.ready)
		}
	}
}

func TestSilenceExpires(t *testing.T) {
	c := newCluster(t, 1)
	c.set(health.SilencesSetting, health.Silence{ID: "a", Node: new(int32(3)), EndsAt: c.wall() + 90_000}.Encode())
	c.nodes[2].sample.Disk.Full, c.nodes[3].sample.Disk.Full = true, true
	c.expect(time.Minute, "disk-full/node 2 firing")
	c.expect(time.Minute, "disk-full/node 3 firing")
}

func TestLagAndRebalancesCrossNodes(t *testing.T) {
	c := newCluster(t, 1)
	c.nodes[3].sample.Partitions = []telemetry.Partition{{Topic: "orders", Leader: true, HighWatermark: 500, RetentionBytes: -1, RetentionMillis: -1}}
	c.nodes[1].sample.Groups = []telemetry.Group{{
		ID: "<b>\n\xff", Offsets: []telemetry.GroupOffset{{Topic: "deleted"}, {Topic: "orders", Offset: 100}}, Rebalances: []wire.Rebalance{{Reason: "a member left"}},
	}}
	c.nodes[2].events = nil
	c.expect(long)
	if got := c.nodes[2].events; !slices.Equal(got, []string{`group "<b>\n?": rebalance after generation 0: a member left`}) {
		t.Errorf("%q", got)
	}
	if got := c.nodes[2].status.Nodes[2].Series["consumer_lag"]; got != 400 {
		t.Errorf("lag %d", got)
	}
	c.set(health.RulesSetting, "consumer-lag.threshold=399")
	c.expect(long, `consumer-lag/group "<b>\n?" firing`)
}

func TestMemberHasTimeForItsFirstFetch(t *testing.T) {
	c := newCluster(t, 1)
	n := c.nodes[3]
	n.sample.Partitions = []telemetry.Partition{{Topic: "orders", Leader: true, HighWatermark: 150_000, RetentionBytes: -1, RetentionMillis: -1}}
	n.sample.Groups = []telemetry.Group{{ID: "g", Members: 1, Offsets: []telemetry.GroupOffset{{Topic: "orders", Offset: -1, Consumer: 1}}}}
	for _, want := range []bool{false, true} {
		c.run(25 * time.Second)
		if got := slices.ContainsFunc(n.status.Notices, func(p health.Problem) bool { return p.Kind == health.ConsumerLag }); got != want {
			t.Errorf("the lag is a notice: %t, want %t", got, want)
		}
	}
}

func TestNewRecordsAreLagWhereAGroupHasNoPosition(t *testing.T) {
	c := newCluster(t, 2)
	leader := c.nodes[3]
	position := int64(-1)
	leader.cfg.Progress = func(_ string, index int32, _ uint64) (int64, int64) {
		return position, leader.sample.Partitions[index].HighWatermark
	}
	for i := range int32(2) {
		p := telemetry.Partition{Topic: "orders", Index: i, Leader: true, HighWatermark: 150_000, RetentionBytes: -1, RetentionMillis: -1}
		leader.sample.Partitions = append(leader.sample.Partitions, p)
	}
	committed, uncommitted := telemetry.GroupOffset{Topic: "orders", Offset: 150_000}, telemetry.GroupOffset{Topic: "orders", Partition: 1, Offset: -1}
	c.nodes[1].sample.Groups = []telemetry.Group{
		{ID: "hung", Members: 2, Offsets: []telemetry.GroupOffset{committed, uncommitted}},
		{ID: "never-commits", Members: 1, Offsets: []telemetry.GroupOffset{uncommitted}},
		{ID: "stopped", Offsets: []telemetry.GroupOffset{committed, uncommitted}},
	}
	c.expect(long)
	leader.sample.Partitions[1].HighWatermark += 100_001
	c.expect(long, `consumer-lag/group "hung" firing`, `consumer-lag/group "stopped" firing`)
	if p := c.problem(health.ConsumerLag); !strings.Contains(p.Text, "at least 100001 records") {
		t.Errorf("%+v", p)
	}
	if p := c.problem(health.ConsumerLag); !strings.Contains(p.NextStep, "pawl group describe hung,") {
		t.Errorf("the advice lacks the group's name: %s", p.NextStep)
	}

	// A member that fetches and then leaves keeps its backlog.
	c.nodes[1].sample.Groups = c.nodes[1].sample.Groups[:1]
	position = 100
	c.expect(long, `consumer-lag/group "stopped" resolved`)
	position = -1
	c.expect(long)
	position = leader.sample.Partitions[1].HighWatermark
	c.expect(long, `consumer-lag/group "hung" resolved`)
	position = -1
	c.expect(long)
}

func TestAbandonedGroupsDoNotDisplaceTheLagAlertOfALiveOne(t *testing.T) {
	offsets := []telemetry.GroupOffset{{Topic: "orders", Offset: 100}}
	// The sizes exceed the alerts of a rule, the problems of a report, and the offsets for one leader.
	for _, abandoned := range []int{maxReportedPerKind / 2, maxReportedPerKind, maxCommitsPerLeader} {
		c := newCluster(t, 1)
		s := &c.nodes[3].sample
		s.Partitions = []telemetry.Partition{{Topic: "orders", Leader: true, HighWatermark: 500, RetentionBytes: -1, RetentionMillis: -1}}
		c.set(health.RulesSetting, "consumer-lag.threshold=399,consumer-lag.for=10s")
		for i := range abandoned {
			s.Groups = append(s.Groups, telemetry.Group{ID: fmt.Sprint("abandoned-", i), Offsets: offsets})
			s.ShareGroups = append(s.ShareGroups, telemetry.Group{ID: fmt.Sprint("queue-", i), Share: true, Offsets: offsets})
		}
		s.ShareGroups = s.ShareGroups[:min(abandoned, maxReportedPerKind)]
		c.run(30 * time.Second)
		s.Groups = append(s.Groups, telemetry.Group{ID: "live", Members: 1, Offsets: offsets})
		s.ShareGroups = append(s.ShareGroups, telemetry.Group{ID: "workers", Share: true, Offsets: offsets})
		s.Shares.ConsumingGroups = []string{"workers"}
		c.run(30 * time.Second)
		for _, group := range []string{"live", "workers"} {
			fires := func(a health.Alert) bool { return a.Group == group && a.State == health.Firing }
			if !slices.ContainsFunc(c.nodes[2].status.Alerts, fires) {
				t.Errorf("beside %d abandoned groups, no alert fires for %s", abandoned, group)
			}
		}
	}
}

func TestStoppedShareGroupLagsAndLosesRecords(t *testing.T) {
	c := newCluster(t, 1)
	c.nodes[3].sample.Partitions = []telemetry.Partition{{Topic: "orders", Leader: true, HighWatermark: 500, RetentionBytes: -1, RetentionMillis: 1e9}}
	c.nodes[1].sample.ShareGroups = []telemetry.Group{{ID: "workers", Share: true, Offsets: []telemetry.GroupOffset{{Topic: "orders", Offset: 100}}}}
	c.set(health.RulesSetting, "consumer-lag.threshold=399")
	c.expect(long, `consumer-lag/group "workers" firing`)
	if p := c.problem(health.ConsumerLag); !strings.Contains(p.Text, "400 records") || !strings.Contains(p.Cause, "share consumers") {
		t.Errorf("%+v", p)
	}
	c.nodes[3].sample.Partitions[0].LogStart = 110
	c.expect(long, `retention-loss/group "workers" firing`, `consumer-lag/group "workers" resolved`)
}

func TestLocalProblemsReachOtherNodes(t *testing.T) {
	c := newCluster(t, 1)
	c.webhookDown = true
	s := &c.nodes[3].sample
	s.Disk = telemetry.Disk{TotalBytes: 100 << 20, FreeBytes: 14 << 20, CorruptionErrors: 1}
	s.Replicas.UncleanElections, s.Cleaner.Failures, s.Transactions.OldestOpen = 1, 1, time.Hour
	s.Trash.Evictions = 2
	c.tell(c.nodes[3], health.HostReport{Certificates: []health.Certificate{{Name: "new", NotAfter: 2e12}, {Name: "old", NotAfter: c.wall() + 1e9}}})
	c.expect(time.Minute)
	for kind, text := range map[health.Kind]string{
		health.DiskLow: "14% of the disk", health.CorruptionRepaired: "replaced", health.UncleanElection: "lost",
		health.CompactionFailing: "not being cleaned", health.LongTransaction: "1h0m0s", health.CertificateExpiry: "old expires in 11 days",
		health.TrashEvicted: "before their time",
	} {
		if p := c.problem(kind); *p.Node != 3 || !strings.Contains(p.Text, text) {
			t.Errorf("%+v", p)
		}
	}
	s.Disk.TotalBytes, s.Cleaner.Compactions, s.Transactions.OldestOpen = 0, 1, 0
	c.tell(c.nodes[3], health.HostReport{})
	if c.expect(time.Hour); len(c.nodes[2].status.Notices) > 0 {
		t.Errorf("%+v", c.nodes[2].status.Notices)
	}
}

func TestRatesAndIdleLatencies(t *testing.T) {
	var m seriesMeter
	s := telemetry.Sample{Uptime: time.Second, Traffic: telemetry.Traffic{BytesIn: 100}}
	s.Disk.Commits.Observe(time.Millisecond)
	if got := m.measure(&s, 0, 0)[health.SyncP99]; got < 512 || got > 1024 {
		t.Errorf("p99 of %d µs", got)
	}
	s.Uptime, s.Traffic.BytesIn = 6*time.Second, 600
	if got := m.measure(&s, 0, 0); got[health.BytesIn] != 100 || got[health.SyncP99] != health.Missing {
		t.Errorf("%v", got)
	}
}

func TestRulesAreCompleteAndDocumented(t *testing.T) {
	page, err := os.ReadFile("../../docs/monitoring/alerts.md")
	if err != nil {
		t.Fatal(err)
	}
	v := view{rules: health.DefaultRules()}
	for _, r := range v.rules {
		if !strings.Contains(string(page), "`"+string(r.Kind)+"`") {
			t.Errorf("docs/monitoring/alerts.md lacks %s", r.Kind)
		}
	}
	for kind := range predict.Kinds {
		if !v.rule(health.Kind(kind.String())).Enabled {
			t.Errorf("no rule for %s", kind)
		}
	}
}

// FuzzPayload uses the same bytes as a peer's report, the host's report and the saved state.
func FuzzPayload(f *testing.F) {
	f.Add([]byte(`{"values":[1,-5],"problems":[{"kind":"corruption","node":3},{"kind":"future"}],"events":[{"kind":"x"}],"silentVoters":[{}]}`))
	f.Add([]byte(`{"dirs":[{"offline":true,"replicas":-1},{"id":"x","full":true},{"id":"x"}]}`))
	f.Add([]byte(`{"commits":[{"topic":"orders","partitions":[0,1],"offsets":[1]}]}`))
	f.Add([]byte(`{"at":1000000060000,"log":[{"kind":"future","state":"firing","version":9}],"ballot":{"claims":true,"follows":{"node":7}}}`))
	f.Add([]byte(`{"symptoms":[{"topic":"orders","awaited":[9,3]},{"topic":"orders","partition":-1}],"peerFailures":[{}]}`))
	f.Fuzz(func(t *testing.T, payload []byte) {
		c := newCluster(t, 1)
		n := c.nodes[2]
		n.state, c.webhookDown = payload, true
		c.start(2)
		for _, from := range (ids{9, 2, 3}) {
			n.Receive(&wire.HealthReport{Node: from, Payload: payload}, c.now, c.wall())
			c.tick(n)
		}
		c.tell(n, health.HostReport{})
		if c.expect(20 * time.Second); len(n.status.Problems) > 0 {
			t.Fatalf("the payload has a lasting effect: %+v", n.status.Problems)
		}
	})
}

// BenchmarkTick excludes the node's own sample.
func BenchmarkTick(b *testing.B) {
	for _, name := range []string{"healthy", "node down"} {
		c := newCluster(b, 10_000)
		if name != "healthy" {
			c.setISR(1, 3)
			c.fence(2, true)
		}
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				c.tick(c.nodes[1])
			}
		})
	}
}
