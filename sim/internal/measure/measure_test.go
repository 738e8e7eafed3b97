package measure

import (
	"reflect"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/internal/fault"
	"github.com/pawlbroker/pawl/sim/internal/workload"
	"github.com/pawlbroker/pawl/sim/plan"
	"github.com/pawlbroker/pawl/sim/swarm"
)

func baseline(t *testing.T, set string) swarm.Config {
	t.Helper()
	cfg, _, err := swarm.Options{Baseline: true, Duration: 6 * time.Second, Faults: "power,isolate", Set: "every_ms.power=1400 " + set}.Config(0)
	if err != nil {
		t.Fatal(err)
	}
	return cfg
}

func execute(t *testing.T, p plan.Plan) (*Measurements, []plan.Fault, uint64) {
	t.Helper()
	c := cluster.New(p.Seed, p.Config)
	load := workload.New(c)
	faults := fault.NewInjector(c, load)
	m := Run(&p, load, faults, nil)
	if m == nil {
		t.Fatal(c.Check.First(), c.LivenessFailure)
	}
	return m, faults.Injected, uint64(c.Kernel.Trace.Sum())
}

func TestLoadAndFaultsDoNotDependOnTheSettings(t *testing.T) {
	a, aFaults, _ := execute(t, plan.Of(3, baseline(t, "")))
	b, bFaults, _ := execute(t, plan.Of(3, baseline(t, "acks=1 replication.factor=2 pawl.flush=os num.partitions=5")))
	if a.Offered != 300 || b.Offered != 300 || len(aFaults) < 2 || !reflect.DeepEqual(aFaults, bFaults) {
		t.Fatalf("%d and %d records\n%v\n%v", a.Offered, b.Offered, aFaults, bFaults)
	}
}

func TestThePlanOfARunRepeatsIt(t *testing.T) {
	p := plan.Of(3, baseline(t, "group.protocol=classic"))
	first, faults, hash := execute(t, p)
	p.Decided, p.Faults = true, faults
	if again, _, hashAgain := execute(t, p); hash != hashAgain || !reflect.DeepEqual(first, again) {
		t.Fatalf("%x %+v\n%x %+v", hash, first, hashAgain, again)
	}
}

func TestOnlyPermittedLossAndDuplicatesPass(t *testing.T) {
	nothing := func(*run) {}
	failover := func(r *run) { r.leaders.ledUntil[0][2] = clock.Never }
	earlierFailover := func(r *run) { r.leaders.ledUntil[0][2] = 5 }
	uncleanElection := func(r *run) { r.Check.Unclean++ }
	lostTail := func(r *run) { r.Check.Shortened++ }
	for i, test := range []struct {
		set       string
		event     func(*run)
		copies    int
		permitted bool
	}{
		{"", nothing, 1, true},
		{"", failover, 0, false},
		{"", lostTail, 0, false},
		{"", failover, 2, false},
		{"enable.idempotence=false", nothing, 2, true},
		{"acks=0", nothing, 0, true},
		{"acks=1", failover, 0, true},
		{"acks=1", earlierFailover, 0, false},
		{"unclean.leader.election.enable=true", failover, 0, false},
		{"unclean.leader.election.enable=true", uncleanElection, 0, true},
		{"pawl.flush=os", failover, 0, false},
		{"pawl.flush=os", lostTail, 0, true},
	} {
		c := cluster.New(1, baseline(t, test.set))
		r := &run{Cluster: c, partitions: partitionsOf(topicsOf(c)), leaders: watchLeaders(c), producer: &producer{records: []offeredRecord{{acked: true, ackedBy: 1, sentAt: 10}}}}
		test.event(r)
		r.checkRecords([]int{test.copies})
		if violation := c.Check.First(); (violation == nil) != test.permitted {
			t.Errorf("case %d, %q with %d copies: %v", i, test.set, test.copies, violation)
		}
	}
}

func TestNoEarlierLossExcusesARecordAfterTheRepair(t *testing.T) {
	c := cluster.New(1, baseline(t, "unclean.leader.election.enable=true"))
	c.Check.Unclean++
	r := &run{Cluster: c, partitions: partitionsOf(topicsOf(c)), producer: &producer{records: []offeredRecord{{acked: true, afterRepair: true}}}}
	r.checkRecords([]int{0})
	if c.Check.First() == nil {
		t.Error("the record may be lost")
	}
}

func TestRecoveryLastsUntilEveryPartitionHasAcknowledged(t *testing.T) {
	records := []offeredRecord{
		{offeredAt: 0, acked: true, ackedAt: 900},
		{offeredAt: 10, acked: true, ackedAt: 12},
		{offeredAt: 20}, // expired
		{offeredAt: 30, acked: true, ackedAt: 32},
		{offeredAt: 40, acked: true, ackedAt: 75},
	}
	if got := recoveryTime(records, 2, 5, 50); got != 70 {
		t.Errorf("got %d, want 70", got)
	}
}

func TestFindOutages(t *testing.T) {
	acked := func(offeredAt, ackedAt clock.Instant) offeredRecord {
		return offeredRecord{offeredAt: offeredAt, acked: true, ackedAt: ackedAt}
	}
	for _, test := range []struct {
		name    string
		records []offeredRecord
		want    []Outage
	}{
		{"idle", []offeredRecord{acked(0, 10), acked(50, 51), acked(95, 101)}, nil},
		{"backlog", []offeredRecord{acked(5, 40), acked(10, 42), acked(15, 42)}, []Outage{{Start: 5, End: 40}}},
		{"adjacent", []offeredRecord{acked(5, 20), acked(10, 40), acked(50, 70)}, []Outage{{Start: 5, End: 40}, {Start: 50, End: 70}}},
		{"expired", []offeredRecord{{offeredAt: 5}, acked(38, 40)}, []Outage{{Start: 5, End: 40}}},
		{"all expired", []offeredRecord{{offeredAt: 5}, {offeredAt: 95}}, []Outage{{Start: 5, End: 100, Ongoing: true}}},
		{"after the load", []offeredRecord{acked(5, 130), acked(50, 160)}, []Outage{{Start: 5, End: 100, Ongoing: true}}},
	} {
		if got := findOutages(test.records, 0, 100, 10); !reflect.DeepEqual(got, test.want) {
			t.Errorf("%s: got %v, want %v", test.name, got, test.want)
		}
	}
}
