package swarm

import (
	"errors"
	"slices"
	"strings"
	"testing"
)

func mustConfig(t *testing.T, o Options, seed uint64) Config {
	t.Helper()
	c, _, err := o.Config(seed)
	if err != nil {
		t.Fatalf("seed %d with %+v: %v", seed, o, err)
	}
	return c
}

func TestDrawMakesNoExcludedCombination(t *testing.T) {
	all, _ := ParseFaults("all")
	for seed := range uint64(300) {
		c := Draw(seed, 0, 0, all)
		if got := mustConfig(t, Options{Faults: "all", Size: Full}, seed); got != c {
			t.Fatalf("seed %d: the default options change %v", seed, got.DifferingSettings(c))
		}
		for _, size := range []Size{Small, Long, Full} {
			b := builder{Config: mustConfig(t, Options{Faults: "all", Size: size}, seed), chosen: map[string]string{}}
			if err := b.constrain(); err != nil || len(b.adjustments) > 0 {
				t.Fatalf("%s seed %d: %v, %v", size, seed, err, b.adjustments)
			}
		}
	}
}

func TestASelectedWorkloadRunsAndNoOther(t *testing.T) {
	for _, name := range WorkloadNames() {
		for seed := range uint64(60) {
			c := mustConfig(t, Options{Faults: "all", Workloads: name}, seed)
			for _, w := range c.workloads() {
				want := w.name == name || w.name == "tail" || name == "rebalance" && w.name == "operator"
				if w.runs(&c) != want || want && w.needsPeers && c.Nodes == 1 {
					t.Fatalf("--workload %s, seed %d: %s runs: %t\n%s", name, seed, w.name, !want, c)
				}
			}
		}
	}
}

func TestForcedFaultsAreEnabledAndTolerated(t *testing.T) {
	for seed := range uint64(100) {
		c := mustConfig(t, Options{Faults: "kill,wipe", ForceFaults: true}, seed)
		for _, f := range []Fault{Kill, Wipe} {
			if interval := c.IntervalMillis(f); interval == 0 || interval > c.DurationMillis/4 || !c.Tolerates(f, 2) {
				t.Fatalf("seed %d, %s: %s", seed, f, c)
			}
		}
	}
}

func TestEveryKafkaSettingTakesEffectUnderEverySeed(t *testing.T) {
	for _, k := range kafkaSettings {
		values := []string{"3000"}
		switch {
		case slices.Contains([]string{"replication", "min_isr", "partitions"}, k.setting):
			values = []string{"1", "3"}
		case k.setting == "lease_ms" || k.setting == "fetch_wait_ms" || k.setting == "heartbeat_ms":
			values = []string{"200"}
		case k.setting == "":
			values = nil
		}
		for _, v := range k.values {
			values = append(values, v.value)
		}
		for _, value := range values {
			o := Options{Faults: "all", Set: k.name + "=" + value}
			if strings.HasPrefix(k.name, "flush.") {
				o.Set += " pawl.flush=os"
			}
			words, _, _ := k.translate(&Config{}, value)
			o.Baseline = strings.HasPrefix(words, "load_")
			for seed := range uint64(25) {
				c := mustConfig(t, o, seed)
				want := c
				if err := want.Set(words); err != nil || want != c {
					t.Fatalf("%s, seed %d: %v were changed again", o.Set, seed, c.DifferingSettings(want))
				}
			}
		}
	}
}

func TestDrawnSettingsGiveWayToChosenOnes(t *testing.T) {
	changed := 0
	for seed := range uint64(100) {
		c, adjustments, err := Options{Faults: "all", Set: "pawl.flush=os"}.Config(seed)
		if err != nil || c.LossyTopic() != Unsynced || c.AltersFiles() {
			t.Fatalf("seed %d: %v: %s", seed, err, c)
		}
		changed += len(adjustments)
		if c = mustConfig(t, Options{Faults: "all", Set: "producer_expiry_ms=1000"}, seed); c.Idempotent > 0 {
			t.Fatalf("seed %d: %s", seed, c)
		}
	}
	if changed == 0 {
		t.Error("no adjustment was reported")
	}
}

func TestConflictingChoicesAreRejectedUnderEverySeed(t *testing.T) {
	for _, o := range []Options{
		{Faults: "rollback", Set: "lax=3"},
		{Faults: "all", Set: "pawl.flush=os every_ms.bit-rot=2000"},
		{Faults: "all", Set: "idempotent=1 producer_expiry_ms=1000"},
		{Faults: "all", Set: "enable.idempotence=true producer.id.expiration.ms=1000"},
		{Faults: "bit-rot,kill", Set: "min.insync.replicas=1"},
		{Faults: "wipe", Workloads: "voter-churn"},
		{Faults: "all", Set: "ruin=1 every_ms.rollback=500"},
		{Faults: "all", Set: "condition=1 broker.session.timeout.ms=600"},
		{Faults: "rollback", Set: "pawl.recovery.wait.ms=100"},
	} {
		o.Nodes = 3
		for seed := range uint64(30) {
			if _, _, err := o.Config(seed); !errors.Is(err, ErrConfig) || !strings.Contains(err.Error(), "--verbatim") {
				t.Fatalf("seed %d with %+v: %v", seed, o, err)
			}
		}
		o.Verbatim = true
		mustConfig(t, o, 1)
	}
}

func TestErrorsNameWhatIsValid(t *testing.T) {
	for _, test := range []struct {
		o    Options
		want string
	}{
		{Options{Set: "min.isr=2"}, "min.insync.replicas"},
		{Options{Set: "acks=2"}, "all | -1 | 1 | 0"},
		{Options{Set: "min.insync.replicas=two"}, "min.insync.replicas=two, want a number from 1 to 7"},
		{Options{Set: "min.insync.replicas=2", Nodes: 1}, "--nodes"},
		{Options{Set: "pawl.flush=os unclean.leader.election.enable=true"}, "pawlsim compare"},
		{Options{Set: "acks=1 enable.idempotence=true"}, "needs acks=all"},
		{Options{Set: "acks=1 enable.idempotence=true", Baseline: true}, "needs acks=all"},
		{Options{Set: "flush.ms=5", Baseline: true}, "pawl.flush=os"},
		{Options{Set: "think_us=5", Baseline: true}, "load_rate"},
		{Options{Set: "member_kind=1", Baseline: true}, "--workload groups"},
		{Options{Set: "delivery.timeout.ms=5"}, "--baseline"},
		{Options{Set: "group.protocol=consumer", Workloads: "appendlog"}, "--workload"},
		{Options{Set: "members=0", Workloads: "groups"}, "disables the workload groups"},
		{Options{Set: "authorizer.class.name=x"}, "--workload access,principals"},
		{Options{Set: "every_ms.kill=0", Faults: "kill", ForceFaults: true}, "every_ms.kill=0 disables the fault kill"},
		{Options{Set: "txn_protocol=1", Workloads: "appendlog"}, "needs the workload transactions"},
		{Options{Set: "scenario=x"}, "lost-majority"},
		{Options{Set: "scenario=lost-majority", Nodes: 1}, "--nodes 2"},
		{Options{Set: "scenario=lost-majority", Workloads: "operator"}, "the workload operator"},
		{Options{Set: "min.insync.replicas=3", Nodes: 3, Baseline: true}, "dedicated controllers take 1 of the 3 nodes"},
		{Options{Set: "replication.factor=3", Nodes: 3, Baseline: true}, "dedicated controllers take 1 of the 3 nodes"},
		{Options{Size: "huge"}, "small, long or full"},
		{Options{Size: Small, Baseline: true}, "baseline"},
		{Options{Workloads: "group"}, "groups"},
		{Options{Workloads: "operator", Nodes: 1}, "--nodes 3"},
		{Options{Faults: "plague"}, "kill, power"},
		{Options{Faults: "isolate", ForceFaults: true, Nodes: 1}, "--nodes 3"},
	} {
		if _, _, err := test.o.Config(1); !errors.Is(err, ErrConfig) || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%+v: %v, want %q", test.o, err, test.want)
		}
	}
}
