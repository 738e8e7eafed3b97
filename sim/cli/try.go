package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/pawlbroker/pawl/sim"
	"github.com/pawlbroker/pawl/sim/plan"
	"github.com/pawlbroker/pawl/sim/swarm"
)

// trial is one of the runs, as its process prints it.
type trial struct {
	Fault     string     `json:"fault,omitempty"` // empty: there are no more
	Line      string     `json:"line,omitempty"`  // the decision
	Verdict   string     `json:"verdict,omitempty"`
	Violation *violation `json:"violation,omitempty"`
	Plan      string     `json:"plan,omitempty"`  // if it is red
	Known     bool       `json:"known,omitempty"` // it became the same as one before, and was ended
	Pairs     int        `json:"pairs,omitempty"` // messages that could have been lost after this one
	Turns     int        `json:"turns,omitempty"` // at the end
	CPUMS     int64      `json:"cpu_ms,omitempty"`
}

// pairs is what runs are called in which two messages are lost.
const pairs = "pairs of resets"

// tryCommand does one part of the runs of exhaust.
func tryCommand() *cobra.Command {
	var e exhaust
	var part, parts int
	cmd := &cobra.Command{
		Use: "try", Hidden: true, Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			base, points, err := e.points()
			if err != nil {
				return err
			}
			t := trier{e: &e, base: base, enc: json.NewEncoder(cmd.OutOrStdout()), seen: map[cut]bool{}}
			// What a power cut leaves is often the same for neighbours: they stay together.
			for chunk := part; chunk*together < len(points); chunk += parts {
				for _, f := range points[chunk*together : min((chunk+1)*together, len(points))] {
					if err := t.all(f); err != nil {
						return err
					}
				}
			}
			return t.enc.Encode(trial{Turns: len(base.Turns), CPUMS: cpu().Milliseconds()})
		},
	}
	e.flags(cmd)
	cmd.Flags().IntVar(&part, "part", 0, "")
	cmd.Flags().IntVar(&parts, "parts", 1, "")
	return cmd
}

// together is how many runs in a row one process does.
const together = 16

// kinds are those of the faults that are tried.
func (e *exhaust) kinds() ([]swarm.Fault, error) {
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

// busy is a load of many clients that are served together, so that many operations take few
// calls; and files so small that there are several of each. What is acknowledged is on two
// disks.
func (e *exhaust) busy() string {
	const load = "producers=80 idempotent=80 readers=25 deleters=2 admins=2 committers=5 members=0 passers=0 sessions=2 partitions=2 acks=-1 " +
		"think_us=1000 net_us=5000 disk_us=20000 split_percent=0 restart_percent=0 journal_file_bytes=8192 checkpoint_bytes=8192 "
	if e.nodes == 0 {
		return load
	}
	return load + fmt.Sprintf("replication=%d min_isr=%d ", min(e.nodes, 3), min(e.nodes, 2))
}

// afterwards is how long faults can strike after the last operation has begun.
const afterwards = 30 * time.Millisecond

// scenario is the run of the seed without a fault, to the last operation that is wanted.
func (e *exhaust) scenario() (sim.Result, error) {
	o := e.options
	o.faults, o.set = "none", e.busy()+o.set
	cfg, err := o.config(e.seed)
	if err != nil {
		return sim.Result{}, err
	}
	r, err := sim.Run(plan.Of(e.seed, cfg), sim.Options{})
	if p := r.Plan; err == nil && e.operations > 0 && len(p.Turns) > e.operations {
		p.Turns = p.Turns[:e.operations]
		p.Config.DurationMillis = min(p.Config.DurationMillis, (p.Turns[e.operations-1].At + afterwards).Milliseconds())
		r, err = sim.Run(p, sim.Options{})
	}
	if err == nil && r.Verdict != sim.OK {
		err = fmt.Errorf("seed %d fails without a fault", e.seed)
	}
	return r, err
}

// points runs the seed without a fault, and returns each that could have struck.
func (e *exhaust) points() (plan.Plan, []plan.Fault, error) {
	kinds, err := e.kinds()
	if err != nil {
		return plan.Plan{}, nil, err
	}
	r, err := e.scenario()
	if err != nil {
		return plan.Plan{}, nil, err
	}
	var out []plan.Fault
	for node, calls := range r.Calls {
		for _, kind := range kinds {
			for call := int64(1); call <= calls[kind]; call += int64(max(e.every, 1)) {
				for state := range e.statesAfter(kind) {
					out = append(out, plan.Fault{Kind: kind, N: state, On: int64(node + 1), Call: call})
				}
			}
		}
	}
	return r.Plan, out, nil
}

// statesAfter is in how many ways a fault is tried at a call.
func (e *exhaust) statesAfter(kind swarm.Fault) uint64 {
	if kind == swarm.Power {
		return max(e.states, 1)
	}
	return 1
}

// trier does runs.
type trier struct {
	e    *exhaust
	base plan.Plan
	enc  *json.Encoder
	seen map[cut]bool
}

// cut is a power cut by what follows from it: the same run to the same event, and the same
// disk.
type cut struct {
	before plan.Fault // another, or nothing
	event  int64
	left   uint64
}

// all runs the plan with a fault, and then with others that come after it.
func (t *trier) all(f plan.Fault) error {
	r, err := t.run(f)
	for _, again := range t.again(f, &r) {
		if err == nil {
			_, err = t.run(f, again)
		}
	}
	return err
}

// run runs the plan with faults, and says what came of it.
func (t *trier) run(faults ...plan.Fault) (sim.Result, error) {
	p := t.base
	p.Faults = faults
	last := cut{}
	if len(faults) > 1 {
		last.before = faults[0]
	}
	cuts := 0
	r, err := sim.Run(p, sim.Options{Cut: func(event int64, left uint64) bool {
		if cuts++; cuts < len(faults) {
			return true
		}
		last.event, last.left = event, left
		known := t.seen[last]
		t.seen[last] = true
		return !known
	}})
	out := trial{Fault: faults[0].Kind.String(), Verdict: r.Verdict, Known: r.Known}
	switch {
	case faults[0].Kind != swarm.Reset:
	case len(faults) == 1:
		out.Pairs = len(r.Followed)
	default:
		out.Fault = pairs
	}
	for _, f := range faults {
		out.Line += f.String()
	}
	if r.Verdict != sim.OK {
		out.Plan = p.String()
	}
	if v := r.Violation; v != nil {
		out.Violation = &violation{v.Check, v.Text, time.Duration(r.At).String()}
	}
	return r, errors.Join(err, t.enc.Encode(out))
}

// again returns the faults that are tried after one that has struck: other messages that are
// lost, and power cuts until the node serves again.
func (t *trier) again(f plan.Fault, r *sim.Result) (again []plan.Fault) {
	if f.Kind == swarm.Reset {
		return t.pairs(f, r.Followed)
	}
	for _, cut := range r.Cuts {
		for call := int64(1); t.e.twice && call <= cut.Calls; call++ {
			if call%int64(max(t.e.every, 1)) == 0 {
				again = append(again, plan.Fault{Kind: swarm.Power, N: 1, At: cut.At + 1, On: cut.On, Call: call})
			}
		}
	}
	return again
}

// pairs chooses among the messages that can be lost after one: every other, as far as there
// are, between the ends that have lost the first, where it is made good.
func (t *trier) pairs(f plan.Fault, followed []bool) []plan.Fault {
	var near, far []plan.Fault
	for i, same := range followed {
		next := plan.Fault{Kind: swarm.Reset, N: 1, On: f.On, Call: f.Call + int64(i) + 1}
		if same {
			near = append(near, next)
		} else {
			far = append(far, next)
		}
	}
	rng := rand.New(rand.NewPCG(t.e.seed, uint64(f.Call)))
	for _, list := range [][]plan.Fault{near, far} {
		rng.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
	}
	most := min(max(t.e.pairs, 0), len(followed))
	some := min(len(near), max(most-most/2, most-len(far)))
	return slices.Concat(near[:some], far[:most-some])
}
