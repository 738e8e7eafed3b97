package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/pawlbroker/pawl/sim"
	"github.com/pawlbroker/pawl/sim/plan"
	"github.com/pawlbroker/pawl/sim/swarm"
)

// This file is the worker process of pawlsim exhaust. A simulated run is described by a plan, which lists its
// client operations and faults. Runs are deterministic, so adding a fault to a plan changes nothing before
// that fault. The worker proceeds in three steps:
//
//   - It runs the seed without faults (runWithoutFaults). That yields the base plan, and the number of file system
//     calls and packets in the run.
//   - It lists the injection points (injectionPoints): each kind of fault at each of those calls or packets.
//   - For its share of the points, it runs the base plan with that one fault. It may then add a second fault
//     (followUps): another lost packet, or another power cut during recovery.
//
// A power cut has several possible results, depending on which unsynced writes survive, so each is tried
// several times. Many of them leave the same disk contents, and the worker ends such a duplicate run early.

// trial is the result of one run, which the worker prints as JSON for the parent process.
type trial struct {
	Fault      string     `json:"fault,omitempty"` // empty in the worker's final summary
	FaultLines string     `json:"line,omitempty"`  // the injected faults, as in a plan
	Verdict    string     `json:"verdict,omitempty"`
	Violation  *violation `json:"violation,omitempty"`
	Plan       string     `json:"plan,omitempty"`  // set if the run failed
	Duplicate  bool       `json:"known,omitempty"` // ended early, because it reached an earlier run's state
	Pairs      int        `json:"pairs,omitempty"` // number of later packets that could also be lost
	Operations int        `json:"turns,omitempty"` // number of client operations; only in the final summary
	CPUMS      int64      `json:"cpu_ms,omitempty"`
}

// resetPairsLabel is the label of the runs in which two packets are lost.
const resetPairsLabel = "pairs of resets"

// tryCommand is the worker of pawlsim exhaust. It executes one share of the runs.
func tryCommand() *cobra.Command {
	var e exhaustFlags
	var part, parts int
	cmd := &cobra.Command{
		Use: "try", Hidden: true, Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			base, points, err := e.injectionPoints()
			if err != nil {
				return err
			}
			t := trialRunner{flags: &e, base: base, enc: json.NewEncoder(cmd.OutOrStdout()), seen: map[powerCutState]bool{}}
			// This worker takes every parts-th chunk of injection points. Adjacent power cuts often
			// leave the same disk state, and keeping them in one worker lets it skip the
			// duplicates.
			for chunk := part; chunk*chunkSize < len(points); chunk += parts {
				for _, f := range points[chunk*chunkSize : min((chunk+1)*chunkSize, len(points))] {
					if err := t.runWithFollowUps(f); err != nil {
						return err
					}
				}
			}
			return t.enc.Encode(trial{Operations: len(base.Operations), CPUMS: cpu().Milliseconds()})
		},
	}
	e.addFlags(cmd)
	cmd.Flags().IntVar(&part, "part", 0, "")
	cmd.Flags().IntVar(&parts, "parts", 1, "")
	return cmd
}

// chunkSize is the number of consecutive injection points that go to one worker.
const chunkSize = 16

// faultKinds returns the fault kinds to inject. Only those qualify that can be injected at a chosen file
// system call or packet (Fault.AtCalls).
func (e *exhaustFlags) faultKinds() ([]swarm.Fault, error) {
	kinds, err := swarm.ParseFaults(e.faults)
	if e.faults == "all" {
		return slices.DeleteFunc(kinds, func(f swarm.Fault) bool { return !f.AtCalls() }), err
	}
	for _, f := range kinds {
		if !f.AtCalls() {
			return nil, fmt.Errorf("%w: --faults: %s cannot be injected at a call", errUsage, f)
		}
	}
	return kinds, err
}

// loadSettings returns the settings of the base run, chosen to cover much with few injection points. Many
// concurrent clients make the batches of each sync large, so the operations need few file system calls. Files
// are small, so that the run creates several of each kind. In a cluster, min_isr puts each acknowledged
// record on two disks.
func (e *exhaustFlags) loadSettings() string {
	load := "sessions=2 partitions=2 acks=-1 " +
		"think_us=1000 net_us=5000 disk_us=20000 split_percent=0 restart_percent=0 journal_file_bytes=8192 checkpoint_bytes=8192 "
	if e.workload == "all" || slices.Contains(strings.Split(e.workload, ","), "appendlog") {
		load += "producers=80 idempotent=80 readers=25 deleters=2 "
	}
	if e.workload == "all" {
		load += "admins=2 committers=5 members=0 passers=0 "
	}
	if e.nodes == 0 {
		return load
	}
	return load + fmt.Sprintf("replication=%d min_isr=%d ", min(e.nodes, 3), min(e.nodes, 2))
}

// tailDuration is how long faults are still injected after the last operation starts.
const tailDuration = 30 * time.Millisecond

// runWithoutFaults runs the seed without faults, up to the requested number of operations.
func (e *exhaustFlags) runWithoutFaults() (sim.Result, error) {
	o := e.runOptions
	o.size, o.faults = "full", "none"
	// Unless the user has chosen settings or workloads, apply loadSettings verbatim: on top of what the seed has
	// drawn, without the adjustments that resolve conflicts between the two.
	o.verbatim = o.verbatim || o.set == "" && o.workload == "all"
	o.set = e.loadSettings() + o.set
	cfg, err := o.config(e.seed)
	if err != nil {
		return sim.Result{}, err
	}
	r, err := sim.Run(plan.Of(e.seed, cfg), sim.Options{})
	// The resulting plan lists every client operation (Operations). If there are too many, drop the
	// later ones, shorten the run to match, and run it again.
	if p := r.Plan; err == nil && e.operations > 0 && len(p.Operations) > e.operations {
		p.Operations = p.Operations[:e.operations]
		p.Config.DurationMillis = min(p.Config.DurationMillis, (p.Operations[e.operations-1].At + tailDuration).Milliseconds())
		r, err = sim.Run(p, sim.Options{})
	}
	if err == nil && r.Verdict != sim.OK {
		err = fmt.Errorf("seed %d fails without a fault", e.seed)
	}
	return r, err
}

// injectionPoints runs the seed without faults, and returns its plan and every fault that can be
// injected into it.
func (e *exhaustFlags) injectionPoints() (plan.Plan, []plan.Fault, error) {
	kinds, err := e.faultKinds()
	if err != nil {
		return plan.Plan{}, nil, err
	}
	r, err := e.runWithoutFaults()
	if err != nil {
		return plan.Plan{}, nil, err
	}
	var out []plan.Fault
	// r.Calls has the number of injection points by node index and kind of fault. In a plan.Fault, On is the
	// node id and Call the number of the call or packet, both from 1. N seeds the fault's random choices, so
	// each N gives another disk state after a power cut.
	for node, calls := range r.Calls {
		for _, kind := range kinds {
			for call := int64(1); call <= calls[kind]; call += int64(max(e.callStride, 1)) {
				for state := range e.variantsPerCall(kind) {
					out = append(out, plan.Fault{Kind: kind, N: state, On: int64(node + 1), Call: call})
				}
			}
		}
	}
	return r.Plan, out, nil
}

// variantsPerCall returns the number of variants of a fault to try at each call.
func (e *exhaustFlags) variantsPerCall(kind swarm.Fault) uint64 {
	if kind == swarm.Power {
		return max(e.states, 1)
	}
	return 1
}

// trialRunner executes the runs of one worker.
type trialRunner struct {
	flags *exhaustFlags
	base  plan.Plan // the fault-free run
	enc   *json.Encoder
	seen  map[powerCutState]bool // the states that this worker has tried
}

// powerCutState identifies the state after a power cut: the same run up to the same event, and the
// same disk contents. Runs in equal states continue identically.
type powerCutState struct {
	earlierFault plan.Fault // the earlier fault of the run, if any
	event        int64      // number of the event at which the power was cut
	diskDigest   uint64     // digest of the disk contents after the cut
}

// runWithFollowUps runs the plan with fault f, and then with f and each of its follow-up faults.
func (t *trialRunner) runWithFollowUps(f plan.Fault) error {
	r, err := t.run(f)
	for _, second := range t.followUps(f, &r) {
		if err == nil {
			_, err = t.run(f, second)
		}
	}
	return err
}

// run runs the plan with the given faults and prints the result.
func (t *trialRunner) run(faults ...plan.Fault) (sim.Result, error) {
	p := t.base
	p.Faults = faults
	state := powerCutState{}
	if len(faults) > 1 {
		state.earlierFault = faults[0]
	}
	cuts := 0
	// The simulator calls Cut at each power cut, and ends the run if it returns false. Only the cut of the
	// last fault is compared with those of earlier runs: if one of them reached the same state, the rest of
	// this run would repeat it.
	r, err := sim.Run(p, sim.Options{Cut: func(event int64, diskDigest uint64) bool {
		cuts++
		if cuts < len(faults) {
			return true
		}
		state.event, state.diskDigest = event, diskDigest
		duplicate := t.seen[state]
		t.seen[state] = true
		return !duplicate
	}})
	// r.Known says that Cut has ended the run. r.Followed has an entry for each packet after the lost one.
	out := trial{Fault: faults[0].Kind.String(), Verdict: r.Verdict, Duplicate: r.Known}
	// A run that loses one packet reports how many later packets could be lost with it. Runs that
	// lose two are counted under their own label.
	if faults[0].Kind == swarm.Reset {
		if len(faults) == 1 {
			out.Pairs = len(r.Followed)
		} else {
			out.Fault = resetPairsLabel
		}
	}
	for _, f := range faults {
		out.FaultLines += f.String()
	}
	if r.Verdict != sim.OK {
		out.Plan = p.String()
	}
	if v := r.Violation; v != nil {
		out.Violation = newViolation(v.Check, v.Text, time.Duration(r.At).String())
	}
	return r, errors.Join(err, t.enc.Encode(out))
}

// followUps returns the second faults to try after f: further lost packets, or power cuts
// during recovery.
func (t *trialRunner) followUps(f plan.Fault, r *sim.Result) (second []plan.Fault) {
	if f.Kind == swarm.Reset {
		return t.secondResets(f, r.Followed)
	}
	if !t.flags.secondPowerCut {
		return nil
	}
	// With --twice, cut the power again at each file system call of the node's recovery, or at
	// every Nth with --every. Calls are counted from At, which is just after the first cut.
	for _, cut := range r.Cuts {
		for call := int64(1); call <= cut.Calls; call++ {
			if call%int64(max(t.flags.callStride, 1)) == 0 {
				second = append(second, plan.Fault{Kind: swarm.Power, N: 1, At: cut.At + 1, On: cut.On, Call: call})
			}
		}
	}
	return second
}

// secondResets samples up to --pairs packets to lose after f. sameHosts has an entry for each later packet,
// which is true if the packet is between the same two hosts as the lost one. If possible, half of
// the sample is of those, because the retry happens there.
func (t *trialRunner) secondResets(f plan.Fault, sameHosts []bool) []plan.Fault {
	var retries, others []plan.Fault
	for i, same := range sameHosts {
		next := plan.Fault{Kind: swarm.Reset, N: 1, On: f.On, Call: f.Call + int64(i) + 1}
		if same {
			retries = append(retries, next)
		} else {
			others = append(others, next)
		}
	}
	rng := rand.New(rand.NewPCG(t.flags.seed, uint64(f.Call)))
	for _, list := range [][]plan.Fault{retries, others} {
		rng.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
	}
	total := min(max(t.flags.pairs, 0), len(sameHosts))
	// Take half from retries, rounded up, and more if there are too few others.
	retryCount := min(len(retries), max(total-total/2, total-len(others)))
	return slices.Concat(retries[:retryCount], others[:total-retryCount])
}
