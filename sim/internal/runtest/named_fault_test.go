package runtest

import (
	"strings"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/sim"
	"github.com/pawlbroker/pawl/sim/internal/fault"
	"github.com/pawlbroker/pawl/sim/internal/faultspec"
	"github.com/pawlbroker/pawl/sim/plan"
	"github.com/pawlbroker/pawl/sim/swarm"
)

func init() {
	spec := faultspec.Spec{Name: "disk-stall", Description: "Disks stall", OneIn: 6, IntervalsMillis: []int64{300, 1000}}
	fault.RegisterExternal(spec, 200*time.Millisecond, nil, func(p *fault.Primitives) { p.StallDisks(p.Target) })
}

func parseFaults(t *testing.T, text string) []swarm.Fault {
	t.Helper()
	faults, err := swarm.ParseFaults(text)
	if err != nil {
		t.Fatal(err)
	}
	return faults
}

func TestNamedFaultIsInjectedAndReplayed(t *testing.T) {
	cfg := swarm.Base()
	if err := cfg.Set("duration_ms=500 every_ms.disk-stall=100"); err != nil {
		t.Fatal(err)
	}
	r, err := sim.Run(plan.Of(1, cfg), sim.Options{})
	if err != nil || r.Verdict != sim.OK || r.Faults["disk-stall"] == 0 {
		t.Fatalf("%d stalls, error %v: %s", r.Faults["disk-stall"], err, r.Explain())
	}
	saved, err := plan.Read(strings.NewReader(r.Plan.String()))
	if err != nil {
		t.Fatal(err)
	}
	again, err := sim.Run(saved, sim.Options{})
	if err != nil || again.Hash != r.Hash {
		t.Fatalf("the replay differs, error %v:\n%s\n%s", err, r.Explain(), again.Explain())
	}
}

func TestNamedFaultLeavesOtherDrawsUnchanged(t *testing.T) {
	stall, all := parseFaults(t, "disk-stall")[0], parseFaults(t, "all")
	var others []string
	for _, f := range all {
		if f != stall {
			others = append(others, f.String())
		}
	}
	draw := func(seed uint64, faults []string) swarm.Config {
		cfg, _, err := swarm.Options{Size: swarm.Full, Faults: strings.Join(faults, ",")}.Config(seed)
		if err != nil {
			t.Fatal(err)
		}
		return cfg
	}
	enabled := 0
	for seed := range uint64(600) {
		with, without := draw(seed, append(others, stall.String())), draw(seed, others)
		if with.IntervalMillis(stall) > 0 {
			enabled++
		}
		if with.SetIntervalMillis(stall, 0); with != without {
			t.Fatalf("seed %d differs in %v", seed, with.DifferingSettings(without))
		}
	}
	if enabled < 70 || enabled > 130 {
		t.Errorf("%d of 600 seeds enable the fault, want about one in six", enabled)
	}
}
