package measure

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/internal/fault"
	"github.com/pawlbroker/pawl/sim/internal/workload"
	"github.com/pawlbroker/pawl/sim/plan"
	"github.com/pawlbroker/pawl/sim/scenariofile"
)

// requestEditor stands in for a bug in the broker, by changing the requests that the nodes receive.
type requestEditor struct {
	cluster.NopObserver
	cluster *cluster.Cluster
	edit    func(*cluster.Cluster, kmsg.Request)
}

func (e requestEditor) Stepping(_ *cluster.Machine, ev broker.Event) {
	if req, ok := ev.(broker.Request); ok {
		e.edit(e.cluster, req.Body)
	}
}

// runScenario runs a topic with one partition on five nodes, of which the first three vote and coordinate. edit may be nil.
func runScenario(t *testing.T, text string, edit func(*cluster.Cluster, kmsg.Request)) (*Measurements, *cluster.Cluster) {
	t.Helper()
	s, err := scenariofile.Parse([]byte(`{zones: {a: [1, 2, 3, 4, 5]}, voters: [1, 2, 3],
internal-topics: {__consumer_offsets: {replicas: [[1, 2, 3]]}, __transaction_state: {replicas: [[1, 2, 3]]}}, ` + text + "}"))
	if err != nil {
		t.Fatal(err)
	}
	p := plan.Of(1, baseline(t, "num.partitions=1 pawl.session.min.timeout.ms=9000"))
	p.Decided, p.Config.Nodes, p.Config.Voters = true, 5, 3
	p.Config.DurationMillis, p.Config.Load.RecordsPerSecond = s.Load.Duration.Milliseconds(), 2
	c := cluster.New(p.Seed, p.Config)
	c.UseScenario(s)
	if edit != nil {
		c.Taps = append(c.Taps, requestEditor{cluster: c, edit: edit})
	}
	load := workload.New(c)
	m := Run(&p, load, fault.NewInjector(c, load), nil)
	if v := c.Check.First(); v != nil {
		t.Fatal(v)
	}
	return m, c
}

func stallsOf(t *testing.T, text string, edit func(*cluster.Cluster, kmsg.Request)) []Stall {
	t.Helper()
	m, c := runScenario(t, text, edit)
	if m == nil {
		t.Fatal(c.LivenessFailure)
	}
	if len(m.Scenario.Stalls) == 0 {
		t.Fatal("no client is stopped")
	}
	return m.Scenario.Stalls
}

func rejectHeartbeat(req kmsg.Request) {
	if heartbeat, ok := req.(*kmsg.ConsumerGroupHeartbeatRequest); ok {
		heartbeat.MemberEpoch = math.MaxInt32
	}
}

func TestStoppedApplicationMustResumeAfterTheRepair(t *testing.T) {
	const text = `topics: {t: {replicas: [[4, 5]], min.insync.replicas: 2}}, load: {duration: 5s, applications: true, backoff: 1s},
events: [{at: 1s, action: kill, nodes: [4, 5]}]`
	if stalls := stallsOf(t, text, nil); !slices.ContainsFunc(stalls, func(s Stall) bool { return s.Subject == "the consumer of t-0" }) {
		t.Fatalf("the consumer is not among the stopped clients: %+v", stalls)
	}
	_, c := runScenario(t, text, func(c *cluster.Cluster, req kmsg.Request) {
		if c.FaultsEnded {
			rejectHeartbeat(req)
		}
	})
	if want := "the consumer of t-0 is stopped"; !strings.HasPrefix(c.LivenessFailure, want) {
		t.Errorf("got the failure %q, want %q", c.LivenessFailure, want)
	}
}

// The load ends before pawl has reacted to the fault, so a stop without an excuse has the reason endedEarly.
func TestTooFewReplicasExcuseOnlyWritesThatNeedThem(t *testing.T) {
	for _, test := range []struct {
		acks, event string
		want        Stall
	}{
		{"all", "kill, nodes: [4]", Stall{Reason: fewReplicas, Required: true}},
		{"all", "cut, nodes: [4], peers: [5]", Stall{Reason: fewReplicas, Required: true}},
		{"all", "slow-disk, nodes: [4], delay: 5s", Stall{Reason: fewReplicas}},
		{"1", "pause, nodes: [4]", Stall{Reason: endedEarly}},
		{"1", "kill, nodes: [4, 5]", Stall{Reason: fewReplicas}},
	} {
		test.want.Subject = "t-0"
		text := fmt.Sprintf(`topics: {t: {replicas: [[4, 5]], min.insync.replicas: 2, acks: %s}}, load: {duration: 4500ms},
events: [{at: 1s, action: %s}]`, test.acks, test.event)
		t.Run("acks="+test.acks+", "+test.event, func(t *testing.T) {
			if got := stallsOf(t, text, nil)[0]; got != test.want {
				t.Errorf("got %+v, want %+v", got, test.want)
			}
		})
	}
}

// Node 5 is not healthy, so the partition has too few replicas, although it goes on committing.
func TestPartitionThatCommitsExcusesNoApplication(t *testing.T) {
	stalls := stallsOf(t, `topics: {t: {replicas: [[4, 5]], min.insync.replicas: 2}}, load: {duration: 7s, applications: true},
events: [{at: 1s, action: slow-disk, nodes: [5], delay: 1ms}]`, func(c *cluster.Cluster, req kmsg.Request) {
		if c.FaultsActive {
			rejectHeartbeat(req)
		}
	})
	if want := (Stall{Subject: "the consumer of t-0", Reason: endedEarly}); stalls[0] != want {
		t.Errorf("got %+v, want %+v", stalls[0], want)
	}
}

func TestPartitionThatLostItsLastCopyMustRecoverByOneElection(t *testing.T) {
	ignoreElections := func(_ *cluster.Cluster, req kmsg.Request) {
		if election, ok := req.(*kmsg.ElectLeadersRequest); ok {
			election.ElectionType, election.UnknownTags = 0, kmsg.Tags{} // of the preferred leader
		}
	}
	for name, event := range map[string]string{ //pawl:unordered the cases are independent
		"no leader":          "{at: 5s, action: empty-disk, nodes: [4], for: 1s}",
		"an absent node":     "{at: 4s, action: kill, nodes: [4]}, {at: 5s, action: empty-disk, nodes: [4], for: 1s}",
		"a diverged replica": "{at: 5s, action: restore-disk, nodes: [4], from: 1s, for: 1s}",
	} {
		t.Run(name, func(t *testing.T) {
			text := `topics: {t: {replicas: [[4, 5]], min.insync.replicas: 1}}, load: {duration: 12s},
events: [{at: 3s, action: stop, nodes: [5]}, ` + event + "]"
			m, c := runScenario(t, text, nil)
			if m == nil {
				t.Fatal(c.LivenessFailure)
			}
			if unchecked := c.Exempt.Unchecked(); len(unchecked) > 0 {
				t.Errorf("the run is not fully checked: %v", unchecked)
			}
			if steps := m.Scenario.OperatorSteps; len(steps) != 1 || steps[0].Partition != "t-0" {
				t.Errorf("got the steps %+v, want one election", steps)
			}
			if j := m.Scenario.Judgements[0]; j.Violation() != "" {
				t.Errorf("the situation forbids the election: %+v", j)
			}
			if m.Offered != 24 {
				t.Errorf("%d records are measured, want only the 24 of the load", m.Offered)
			}
			_, c = runScenario(t, text, ignoreElections)
			if want := "the cluster has not recovered after the repair"; !strings.HasPrefix(c.LivenessFailure, want) {
				t.Errorf("if the election has no effect, got the failure %q, want %q", c.LivenessFailure, want)
			}
		})
	}
}
