package sim_test

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/sim"
	"github.com/pawlbroker/pawl/sim/plan"
	"github.com/pawlbroker/pawl/sim/swarm"
)

func drawn(t *testing.T, seed uint64, faults string) swarm.Config {
	t.Helper()
	list, err := swarm.ParseFaults(faults)
	if err != nil {
		t.Fatal(err)
	}
	return swarm.Draw(seed, 1, time.Second, list)
}

func run(t *testing.T, seed uint64, cfg swarm.Config) sim.Result {
	t.Helper()
	r, err := sim.Run(plan.Of(seed, cfg), sim.Options{})
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestEverySeedIsGreenAndTheSameRunTwice(t *testing.T) {
	var done int
	for seed := range uint64(25) {
		cfg := drawn(t, seed, "all")
		r, again := run(t, seed, cfg), run(t, seed, cfg)
		if r.Verdict != sim.OK {
			t.Errorf("%s\n  again: pawlsim run --seed %d --duration 1s", r.Explain(), seed)
		}
		if r.Hash != again.Hash {
			t.Errorf("seed %d: hash %016x, then %016x", seed, r.Hash, again.Hash)
		}
		done += r.OK
	}
	if done < 1000 {
		t.Errorf("only %d operations succeeded", done)
	}
}

func TestEverySeedOfAClusterIsGreenAndTheSameRunTwice(t *testing.T) {
	all, err := swarm.ParseFaults("all")
	if err != nil {
		t.Fatal(err)
	}
	var done int
	for seed := range uint64(12) {
		cfg := swarm.Draw(seed, int(2+seed%6), time.Second, all)
		r, again := run(t, seed, cfg), run(t, seed, cfg)
		if r.Verdict != sim.OK {
			t.Errorf("%s\n  again: pawlsim run --seed %d --nodes %d --duration 1s", r.Explain(), seed, 2+seed%6)
		}
		if r.Hash != again.Hash {
			t.Errorf("seed %d: hash %016x, then %016x", seed, r.Hash, again.Hash)
		}
		done += r.OK
	}
	if done < 300 {
		t.Errorf("only %d operations succeeded", done)
	}
}

func TestWithoutFaultsNothingFails(t *testing.T) {
	for seed := range uint64(10) {
		cfg := drawn(t, seed, "none")
		cfg.Acks = -1
		cfg.PatienceMillis = 5000
		// They ask for what is not there, or in no time, and are refused.
		cfg.Deleters, cfg.ForgetPerMille, cfg.Fleeting = 0, 0, 0
		cfg.Clients.BoundaryPercent = 0 // some boundary values exceed a limit on purpose
		// With several directories, a new or moved offsets partition opens late enough for clients to
		// see COORDINATOR_LOAD_IN_PROGRESS.
		cfg.Disks = swarm.Disks{}
		r := run(t, seed, cfg)
		if r.Verdict != sim.OK || r.Failed > 0 || r.Unknown > 0 {
			t.Errorf("%s", r.Explain())
		}
	}
}

func TestARunRepeatsFromTextAlone(t *testing.T) {
	cfg := drawn(t, 3, "all")
	again, err := swarm.Parse(cfg.String())
	if err != nil {
		t.Fatal(err)
	}
	if a, b := run(t, 3, cfg), run(t, 3, again); a.Hash != b.Hash {
		t.Fatal("not the same run")
	}
}

func TestARunRepeatsFromItsDecisions(t *testing.T) {
	all, err := swarm.ParseFaults("all")
	if err != nil {
		t.Fatal(err)
	}
	for _, seed := range []uint64{0, 1, 2, 3, 4, 5, 19} {
		cfg := swarm.Draw(seed, 0, time.Second, all)
		if seed == 19 { // in which who has nothing to do is not the last when load ends
			cfg = swarm.Draw(seed, 3, 5*time.Second, all)
		}
		drawn := run(t, seed, cfg)
		text := drawn.Plan.String()
		p, err := plan.Read(strings.NewReader(text))
		if err != nil {
			t.Fatal(err)
		}
		again, err := sim.Run(p, sim.Options{})
		if err != nil {
			t.Fatal(err)
		}
		if again.Hash != drawn.Hash {
			t.Errorf("seed %d: hash %016x, then %016x, with\n%s", seed, drawn.Hash, again.Hash, text)
		}
	}
}

func TestWhoHasNoTurnsDoesNothing(t *testing.T) {
	p := plan.Of(3, swarm.Base())
	most, err := sim.Run(p, sim.Options{})
	if err != nil {
		t.Fatal(err)
	}
	p.Decided = true
	least, err := sim.Run(p, sim.Options{})
	if err != nil {
		t.Fatal(err)
	}
	if least.Verdict != sim.OK || least.OK*4 > most.OK || len(least.Plan.Turns) > 0 {
		t.Errorf("%s\n%s", most.Explain(), least.Explain())
	}
}

func TestTheTraceDoesNotChangeTheRun(t *testing.T) {
	cfg := drawn(t, 5, "all")
	var trace bytes.Buffer
	spoken, err := sim.Run(plan.Of(5, cfg), sim.Options{Trace: &trace})
	if err != nil {
		t.Fatal(err)
	}
	if silent := run(t, 5, cfg); spoken.Hash != silent.Hash {
		t.Fatal("not the same run")
	}
	for _, want := range []string{"boot", "append", "healed", "recovered"} {
		if !strings.Contains(trace.String(), want) {
			t.Errorf("the trace says nothing of %q", want)
		}
	}
}

func TestTwoSeedsAreTwoRuns(t *testing.T) {
	cfg := swarm.Base()
	cfg.DurationMillis = 300
	if run(t, 1, cfg).Hash == run(t, 2, cfg).Hash {
		t.Fatal("the same run")
	}
}

func TestEveryFaultStrikes(t *testing.T) {
	seen := map[string]int64{}
	for _, f := range swarm.FaultNames() {
		cfg := swarm.Base()
		cfg.DurationMillis = 1500
		list, _ := swarm.ParseFaults(f)
		cfg.SetIntervalMillis(list[0], 100)
		if f == "disk-missing" || f == "disk-swap" {
			cfg.Disks.More = 1
		}
		if strings.HasPrefix(f, "store-") {
			cfg.Tiering.Percent = 100
		}
		if cfg.Validate() != nil {
			cfg.Nodes, cfg.Voters, cfg.Replication, cfg.MinISR, cfg.Operators, cfg.OperateMillis = 4, 3, 3, 2, 1, 100
			cfg.DurationMillis = 3000
			cfg.SetIntervalMillis(list[0], 400)
			if list[0] == swarm.Absence {
				cfg.Operators = 0 // who changes at any moment what a node may be away for
			}
		}
		r := run(t, 1, cfg)
		if r.Verdict != sim.OK {
			t.Errorf("%s: %s", f, r.Explain())
		}
		for name, n := range r.Faults {
			seen[name] += n
		}
	}
	wanted := []string{
		"clean stop", "net: split send", "recovery", "recovery replayed the journal", "stopped over a disk error",
		"operator: partition moved", "operator: voter added",
	}
	for kind := range swarm.Faults() {
		wanted = append(wanted, sim.FaultCounter(kind))
	}
	for _, name := range wanted {
		if seen[name] == 0 {
			t.Errorf("%s never happened", name)
		}
	}
}
