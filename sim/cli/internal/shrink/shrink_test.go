package shrink_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/sim"
	"github.com/pawlbroker/pawl/sim/cli/internal/shrink"
	"github.com/pawlbroker/pawl/sim/plan"
	"github.com/pawlbroker/pawl/sim/swarm"
)

func TestWhatAFailureNeedsIsLeft(t *testing.T) {
	cfg, _, err := swarm.Options{Size: swarm.Full, Nodes: 5, Duration: 10 * time.Second, Faults: "none"}.Config(1)
	if err != nil {
		t.Fatal(err)
	}
	p := plan.Of(1, cfg)
	p.Decided = true
	for i := range 100 {
		at := time.Duration(i) * 100 * time.Millisecond
		p.Faults = append(p.Faults, plan.Fault{Kind: swarm.Pause, N: uint64(i), At: at, On: int64(i%5 + 1), For: time.Second})
		p.Operations = append(p.Operations, plan.Operation{Client: "reader-" + string(rune('0'+i%4)), N: uint64(i), At: at})
	}
	runs := 0
	got := shrink.Shrink(p, func(p plan.Plan) (plan.Plan, bool) {
		runs++
		return p, slices.ContainsFunc(p.Faults, func(f plan.Fault) bool { return f.N == 31 && f.For > 100*time.Millisecond }) &&
			slices.ContainsFunc(p.Operations, func(t plan.Operation) bool { return t.N == 70 })
	})
	const want = `pawlsim plan 1
seed 1
config duration_ms=3 nodes=2
decisions 2
fault pause 31 at 1ms on n2 for 160ms
turn reader-2 70 at 2ms
`
	if got.String() != want || runs > 300 {
		t.Errorf("after %d runs:\n%s", runs, &got)
	}
}

// The judge is too strict: it wants no connection to be lost.
func TestASmallRunFailsAsALargeOneDoes(t *testing.T) {
	cfg, err := swarm.Parse("duration_ms=300 producers=2 think_us=5000 disk_us=5000 scenario=none every_ms.kill=50 every_ms.reset=30")
	if err != nil {
		t.Fatal(err)
	}
	try := func(p plan.Plan) (plan.Plan, bool) {
		r, err := sim.Run(p, sim.Options{})
		if err != nil {
			t.Fatal(err)
		}
		return r.Plan, r.Unknown > 0
	}
	large, fails := try(plan.Of(5, cfg))
	if !fails {
		t.Fatal("every operation has an outcome")
	}
	small := shrink.Shrink(large, try)
	if len(small.Faults) > 1 || len(small.Operations) > 2 {
		t.Errorf("from %d faults and %d turns to\n%s", len(large.Faults), len(large.Operations), &small)
	}
	again, err := plan.Read(strings.NewReader(small.String()))
	if err != nil {
		t.Fatal(err)
	}
	if _, fails := try(again); !fails {
		t.Errorf("does not fail again:\n%s", &small)
	}
}

// The judge wants no checkpoint to fail, which only one of the run's points and faults can cause.
func TestAFailureThatNeedsOnePointShrinksToIt(t *testing.T) {
	cfg, err := swarm.Parse("nodes=2 voters=1 duration_ms=300 producers=1 think_us=50000 checkpoint_bytes=1 scenario=none " +
		"every_ms.failed-attempts=40 every_ms.late-requests=40 every_ms.late-timers=40 every_ms.stale-metadata=40 every_ms.reset=100")
	if err != nil {
		t.Fatal(err)
	}
	try := func(p plan.Plan) (plan.Plan, bool) {
		r, err := sim.Run(p, sim.Options{})
		if err != nil {
			t.Fatal(err)
		}
		return r.Plan, r.Reached["broker: no space for a checkpoint"] > 0
	}
	for seed := range uint64(30) {
		if large, fails := try(plan.Of(seed, cfg)); fails {
			small := shrink.Shrink(large, try)
			if len(large.Faults) < 5 || len(small.Faults) != 1 || small.Faults[0].Kind.String() != "failed-attempts" {
				t.Errorf("from %d faults to\n%s", len(large.Faults), &small)
			}
			return
		}
	}
	t.Error("no checkpoint fails")
}
