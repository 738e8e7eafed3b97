package cli

import (
	"errors"
	"fmt"
	"io"
	"runtime/debug"
	"runtime/metrics"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/sim/internal/checks"
	"github.com/pawlbroker/pawl/sim/internal/explore"
	"github.com/pawlbroker/pawl/sim/internal/statetable"
)

type exploreFlags struct {
	explore.Options
	checks    checkFlags
	memoryMiB int64
	cpuLimit  time.Duration
	asJSON    bool
}

// exploreReport is the output of pawlsim explore --json.
type exploreReport struct {
	Verdict        explore.Verdict    `json:"verdict"`
	States         int64              `json:"states"` // of all searches
	Violation      *explore.Violation `json:"violation,omitempty"`
	Counterexample []exploreStep      `json:"counterexample,omitempty"`
	Bounds         explore.Options    `json:"bounds"`
	Checks         checks.Selection   `json:"checks"`
	Abstractions   []string           `json:"abstractions"`
	Searches       []explore.Result   `json:"searches"`
	CPUMS          int64              `json:"cpu_ms"`
}

type exploreStep struct {
	Step  string            `json:"step"`
	Kind  statetable.Kind   `json:"kind,omitempty"`
	State map[string]string `json:"state"`
}

func exploreCommand() *cobra.Command {
	var e exploreFlags
	cmd := &cobra.Command{
		Use:   "explore",
		Short: "Check every interleaving of replication within small bounds",
		Long: "Search the states of one partition's replicas, the controller and the leases, breadth first,\n" +
			"on the production state machines. The exit status is 1 after a violation, which is printed\n" +
			"with a shortest counterexample, and also if a limit leaves the search incomplete.",
		Example: "  pawlsim explore\n  pawlsim explore --faults 2\n  pawlsim explore --records 1 --faults 3 --fault-kinds fence,restore --checks promises",
		Args:    noArgs,
		RunE:    func(cmd *cobra.Command, _ []string) error { return e.run(cmd.OutOrStdout(), cmd.ErrOrStderr()) },
	}
	f := cmd.Flags()
	f.IntVar(&e.Replicas, "replicas", 3, "number of replicas")
	f.IntVar(&e.Records, "records", 2, "maximum number of records")
	f.IntVar(&e.Elections, "elections", 2, "maximum number of elections")
	f.IntVar(&e.Faults, "faults", 1, "maximum number of faults")
	f.StringSliceVar(&e.FaultKinds, "fault-kinds", explore.FaultKinds(), "the faults that may occur")
	f.BoolVar(&e.AlwaysSlow, "always-slow", false, "delay or lose any write or report of a follower, without counting a fault")
	f.StringSliceVar(&e.Topic, "set", nil, "topic settings as name=value; min.insync.replicas is 2 unless given")
	f.Int64Var(&e.memoryMiB, "memory-mib", 6144, "stop as incomplete before the search needs more memory than this")
	f.DurationVar(&e.cpuLimit, "cpu-limit", 0, "stop as incomplete after this much CPU time")
	e.checks.addFlags(cmd)
	f.BoolVar(&e.asJSON, "json", false, "print one JSON object")
	return cmd
}

func (e *exploreFlags) run(stdout, stderr io.Writer) error {
	if e.memoryMiB < 1 || e.memoryMiB > 1<<30 || e.cpuLimit < 0 {
		return fmt.Errorf("%w: --memory-mib must be from 1 to %d, and --cpu-limit must not be negative", errUsage, 1<<30)
	}
	// Unlike a simulation, a search keeps most of what it allocates.
	defer debug.SetGCPercent(debug.SetGCPercent(100))
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(e.memoryMiB << 20))
	checks.Use(e.checks.Selection)
	defer checks.Use(checks.Selection{})
	assert.Ignore(func(what string) bool { return checks.IsOff(checks.Assertion) || checks.IsOff(what) })
	defer assert.Ignore(nil)
	e.IsOff = checks.IsOff

	start, status := cpu(), newProgress(stderr)
	e.Continue = func(p explore.Progress) error {
		live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
		metrics.Read(live)
		liveMiB := int64(live[0].Value.Uint64() >> 20)
		status.show("%d states, depth %d, %d MiB", p.States, p.Depth, liveMiB)
		switch {
		case liveMiB >= e.memoryMiB*4/5: // the rest is room for the garbage collector
			return fmt.Errorf("reached the memory limit of %d MiB; raise --memory-mib, or lower the bounds", e.memoryMiB)
		case e.cpuLimit > 0 && cpu()-start > e.cpuLimit:
			return fmt.Errorf("reached the CPU limit of %v; raise --cpu-limit, or lower the bounds", e.cpuLimit)
		}
		return nil
	}
	results, err := explore.Run(e.Options)
	status.clear()
	if errors.Is(err, explore.ErrOptions) {
		return fmt.Errorf("%w: %w", errUsage, err)
	} else if err != nil {
		return err
	}

	report := e.report(results, cpu()-start)
	return printResult(stdout, &report, e.asJSON, report.Verdict == explore.OK)
}

func (e *exploreFlags) report(results []explore.Result, cpuTime time.Duration) exploreReport {
	last := results[len(results)-1]
	r := exploreReport{
		Verdict: last.Verdict, Violation: last.Violation, Bounds: e.Options, Checks: e.checks.Selection,
		Abstractions: explore.Abstractions(), Searches: results, CPUMS: cpuTime.Milliseconds(),
	}
	for _, result := range results {
		r.States += result.States
	}
	if t := last.Counterexample; t != nil {
		for _, row := range t.Rows {
			state := map[string]string{}
			for i, column := range t.Columns {
				state[column] = row.State[i]
			}
			r.Counterexample = append(r.Counterexample, exploreStep{row.Step, row.Kind, state})
		}
	}
	return r
}

func (r *exploreReport) print(w io.Writer) {
	b := r.Bounds
	fmt.Fprintf(w, "bounds: replicas %d, records %d, elections %d, faults %d (%s)\n", b.Replicas, b.Records, b.Elections, b.Faults, strings.Join(b.FaultKinds, ", "))
	if b.AlwaysSlow {
		fmt.Fprintln(w, "followers are always slow")
	}
	if len(b.Topic) > 0 {
		fmt.Fprintln(w, "topic:", strings.Join(b.Topic, " "))
	}
	fmt.Fprintln(w, "bounds of leases:", explore.LeaseBounds())
	if !r.Checks.IsZero() {
		fmt.Fprintln(w, "not checked:", r.Checks)
	}
	fmt.Fprintf(w, "abstractions:\n  %s\n", strings.Join(r.Abstractions, "\n  "))
	for _, s := range r.Searches {
		fmt.Fprintf(w, "%s: %d states, %d steps, depth %d\n", s.Search, s.States, s.Steps, s.Depth)
	}
	switch last := r.Searches[len(r.Searches)-1]; r.Verdict {
	case explore.OK:
		fmt.Fprintf(w, "ok: no violation in %d states, after %.1f CPU seconds\n", r.States, float64(r.CPUMS)/1000)
	case explore.Incomplete:
		fmt.Fprintf(w, "INCOMPLETE: %s. Only executions of up to %d steps were checked\n", last.Reason, last.Depth)
	default:
		fmt.Fprintf(w, "\n%s\nVIOLATION of %q: %s\n", last.Counterexample.Text(), r.Violation.Check, r.Violation.Text)
		if checks.KindOf(r.Violation.Check) == checks.Design {
			fmt.Fprintln(w, designAdvice(r.Violation.Check, r.Violation.Text))
		}
	}
}
