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

func drawn(t *testing.T, seed uint64, o swarm.Options) swarm.Config {
	t.Helper()
	cfg, _, err := o.Config(seed)
	if err != nil {
		t.Fatal(err)
	}
	return cfg
}

var small = swarm.Options{Size: swarm.Small, Faults: "all"}

func run(t *testing.T, seed uint64, cfg swarm.Config) sim.Result {
	t.Helper()
	r, err := sim.Run(plan.Of(seed, cfg), sim.Options{})
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestRunsOfEverySizePassAndRepeat(t *testing.T) {
	done := 0
	for seed := range uint64(16) {
		o := small
		switch seed {
		case 0:
			o.Size = swarm.Long
		case 1:
			o.Size, o.Nodes, o.Duration = swarm.Full, 3, time.Second
		case 2:
			o.Nodes = swarm.MaxNodes
		}
		cfg := drawn(t, seed, o)
		r := run(t, seed, cfg)
		if r.Verdict != sim.OK {
			t.Errorf("%+v: %s", o, r.Explain())
		}
		if again := run(t, seed, cfg); again.Hash != r.Hash {
			t.Errorf("seed %d: hash %016x, then %016x", seed, r.Hash, again.Hash)
		}
		saved, err := plan.Read(strings.NewReader(r.Plan.String()))
		if err != nil {
			t.Fatal(err)
		}
		if again, err := sim.Run(saved, sim.Options{}); err != nil || again.Hash != r.Hash {
			t.Errorf("seed %d: hash %016x, and %016x from its saved plan (%v)", seed, r.Hash, again.Hash, err)
		}
		done += r.OK
	}
	if done < 500 {
		t.Errorf("only %d operations succeeded", done)
	}
}

func TestWithoutFaultsNothingFails(t *testing.T) {
	for seed := range uint64(10) {
		cfg := drawn(t, seed, swarm.Options{Size: swarm.Small, Nodes: 1, Workloads: "appendlog,pipelines,cleanup,offsets"})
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
	cfg := drawn(t, 5, swarm.Options{Size: swarm.Small, Nodes: 1, Faults: "kill", ForceFaults: true})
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

// These seeds reach rare states in which a run has failed.
func TestRareSeedsPass(t *testing.T) {
	for seed, state := range map[uint64]string{
		9900876:  "a failed disk has no room for the move that is to reveal it",
		9903051:  "an old fetch waits at the final gap of a reopened log",
		9907102:  "the search for expired records meets corruption",
		10012018: "a salvage meets a batch whose length and records are corrupt",
		10012931: "a producer's cached leader is unknown before and after a failover",
		10012960: "a joining follower backs off while others commit",
		10009927: "requests that wait for a quorum fill the request memory",
		10003447: "a replica is removed while its move imports the copy",
		10064403: "a move releases an append after its target was found full",
		10063184: "a stopping controller rejects heartbeats while it waits for a majority",
		10054507: "a final read of small chunks waits behind the tail consumer's fetches",
		10065187: "a deposed coordinator answers heartbeats after its successor has loaded",
		10114139: "an empty response interrupts the final scan while the cache holds one chunk",
		10118810: "a share group writes after a commit while its node closes the store",
		10121629: "a classic member of a consumer group is the first to reach a new coordinator",
		10123779: "one topic is promoted before another's deleted mirror is created again",
		10127348: "a diverged log that is offline wins an unclean election",
		10205110: "reads fail on a leader whose declaration of quorum commit is inherited",
		10205674: "a classic group is upgraded before a member has revoked a partition",
		10206241: "a lower minimum ISR releases a transaction marker",
		10300665: "a producer expires while a move holds its batch back",
		10305286: "a repair rewrites a segment that begins below the local log start",
		10314878: "a segment is deleted while it is sent to a trailing follower",
		10319509: "one entry fences and elects the restarted target of a reassignment",
		20254:    "a follower of an idle partition waits for the commit of its skip",
		20448:    "a controller pauses for most of a short session",
		10000049: "one step commits records and expires them",
	} {
		if r := run(t, seed, drawn(t, seed, swarm.Options{Faults: "all"})); r.Verdict != sim.OK {
			t.Errorf("%s: %s", state, r.Explain())
		} else {
			t.Logf("seed %d: hash %016x", seed, r.Hash)
		}
	}
}

func TestFinalScanOfASlowStoreMayOutlastTheLimit(t *testing.T) {
	const seed = 10312483
	slowStore := swarm.Options{Faults: "all", Duration: 32 * time.Second, Set: "store_us=100000"}
	if r := run(t, seed, drawn(t, seed, slowStore)); r.Verdict != sim.OK {
		t.Error(r.Explain())
	}
}
