package cli

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/pawlbroker/pawl/sim"
	"github.com/pawlbroker/pawl/sim/cli/internal/shrink"
	"github.com/pawlbroker/pawl/sim/internal/extspec"
	"github.com/pawlbroker/pawl/sim/plan"
)

// runSize holds the measures of a run that shrinking reduces.
type runSize struct {
	Nodes       int64 `json:"nodes"`
	Operations  int   `json:"operations"` // scheduled client actions
	Faults      int   `json:"faults"`
	SimulatedMS int64 `json:"simulated_ms"`
	Events      int64 `json:"events"`
}

func sizeOf(r *sim.Result) runSize {
	return runSize{r.Plan.Config.Nodes, len(r.Plan.Operations), len(r.Plan.Faults), r.Simulated.Milliseconds(), r.Events}
}

// shrinkSummary describes how far a failing run was minimized.
type shrinkSummary struct {
	Class  string  `json:"class"` // Violation.Class, which shrinking preserves
	Before runSize `json:"before"`
	After  runSize `json:"after"`
	Runs   int     `json:"runs"` // candidate runs executed
	WallMS int64   `json:"wall_ms"`
}

func (s *shrinkSummary) String() string {
	before, after := &s.Before, &s.After
	return fmt.Sprintf("nodes %d -> %d, operations %d -> %d, faults %d -> %d, %d ms -> %d ms simulated, events %d -> %d; %d runs in %.1f s",
		before.Nodes, after.Nodes, before.Operations, after.Operations, before.Faults, after.Faults,
		before.SimulatedMS, after.SimulatedMS, before.Events, after.Events, s.Runs, float64(s.WallMS)/1000)
}

func shrinkCommand() *cobra.Command {
	var o runOptions
	var from runSource
	var out string
	var runs int
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "shrink",
		Short: "Minimize a failing run",
		Long: "Minimize a failing run and write it as a plan with one decision per line, which\n" +
			"replay --bundle can run. If the file name ends in _test.go, the output is a\n" +
			"regression test for package sim.",
		Example: "  pawlsim shrink --seed 42 --nodes 3 --out 42.plan; pawlsim replay --bundle 42.plan",
		Args:    noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if strings.HasSuffix(out, "_test.go") && len(extspec.All()) > 0 {
				return fmt.Errorf("%w: --out %s: a test of package sim cannot run extensions; write a plan instead", errUsage, out)
			}
			p, _, err := from.loadPlan(&o)
			if err != nil {
				return err
			}
			r, s, err := shrinkPlan(p, runs)
			if err != nil {
				return err
			}
			// With --out, the plan or test goes to the file and only the summary is printed.
			text := fmt.Sprintf("# %s\n# %s\n%s", s.Class, &s, &r.Plan)
			if strings.HasSuffix(out, "_test.go") {
				text = goTest(&r)
			}
			if out != "" {
				if err := os.WriteFile(out, []byte(text), 0o644); err != nil {
					return err
				}
				text = fmt.Sprintf("%s\n%s\n", s.Class, &s)
			}
			if asJSON {
				return json.NewEncoder(cmd.OutOrStdout()).Encode(s)
			}
			// After a plan the story is a comment, so that the output is still a plan.
			for line := range strings.Lines(failureStory(r.Plan, &r)) {
				if out == "" {
					line = strings.TrimSpace("# "+line) + "\n"
				}
				text += line
			}
			_, err = io.WriteString(cmd.OutOrStdout(), text)
			return err
		},
	}
	from.addFlags(cmd, &o)
	f := cmd.Flags()
	f.StringVar(&out, "out", "", "write the plan to this file instead of standard output")
	f.IntVar(&runs, "runs", 1000, "maximum number of candidate runs; 0 writes the plan without shrinking")
	f.BoolVar(&asJSON, "json", false, "print one JSON object")
	return cmd
}

// shrinkPlan returns the smallest run that it finds with the same class of violation as p. It
// executes at most runs candidates.
func shrinkPlan(p plan.Plan, runs int) (sim.Result, shrinkSummary, error) {
	start := time.Now()
	best, err := sim.Run(p, sim.Options{})
	if err != nil {
		return best, shrinkSummary{}, err
	}
	if best.Verdict == sim.OK {
		return best, shrinkSummary{}, fmt.Errorf("seed %d does not fail", p.Seed)
	}
	s := shrinkSummary{Class: best.Violation.Class(), Before: sizeOf(&best)}
	// Shrink proposes smaller plans. The callback runs one, and if it still fails in the same way,
	// returns true and the decisions that took effect. After an error, or when the runs are used
	// up, it rejects every plan, so that Shrink ends.
	shrink.Shrink(best.Plan, func(p plan.Plan) (plan.Plan, bool) {
		if err != nil || s.Runs == runs {
			return p, false
		}
		s.Runs++
		var r sim.Result
		r, err = sim.Run(p, sim.Options{})
		if err != nil || r.Verdict == sim.OK || r.Violation.Class() != s.Class {
			return p, false
		}
		best = r
		return r.Plan, true
	})
	s.After = sizeOf(&best)
	s.WallMS = time.Since(start).Milliseconds()
	return best, s, err
}

// goTest returns the source of a regression test that requires the run's plan to pass.
func goTest(r *sim.Result) string {
	return fmt.Sprintf(`package sim_test

import (
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/sim"
	"github.com/pawlbroker/pawl/sim/plan"
)

// It failed the check %q.
func TestSeed%dStaysGreen(t *testing.T) {
	p, err := plan.Read(strings.NewReader(%s))
	if err != nil {
		t.Fatal(err)
	}
	r, err := sim.Run(p, sim.Options{})
	if err != nil || r.Verdict != sim.OK {
		t.Fatal(r.Explain(), err)
	}
}
`, r.Violation.Check, r.Plan.Seed, "`"+r.Plan.String()+"`")
}
