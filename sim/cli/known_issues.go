package cli

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/pawlbroker/pawl/sim"
	"github.com/pawlbroker/pawl/sim/cli/internal/incident"
	"github.com/pawlbroker/pawl/sim/cli/internal/knownissue"
	"github.com/pawlbroker/pawl/sim/plan"
	"github.com/pawlbroker/pawl/sim/scenariofile"
)

func knownIssuesCommand() *cobra.Command {
	runner := incidentFlags{seed: 1}
	cmd := &cobra.Command{
		Use:   "known-issues DIR",
		Short: "Run the scenario of each open fault, and require its expected verdict",
		Long: "Run each scenario and plan in DIR, and compare the result with its line \"# verdict:\".\n" +
			"The exit status is 1 if a fault no longer occurs, or if a run fails in another way or does not finish.",
		Example: "  pawlsim known-issues docs/simulation/scenarios/limits",
		RunE: func(cmd *cobra.Command, args []string) error {
			switch {
			case len(args) != 1:
				return fmt.Errorf("%w: want one directory", errUsage)
			case runner.cpuLimit <= 0:
				return fmt.Errorf("%w: --cpu-limit must be positive", errUsage)
			case cmd.Flags().Changed("baseline") && runner.baseline == "":
				return fmt.Errorf("%w: --baseline needs a binary", errUsage)
			}
			issues, err := loadKnownIssues(args[0])
			if err != nil {
				return err
			}
			if len(issues) == 0 {
				return fmt.Errorf("%w: %s has no scenario or plan", errUsage, args[0])
			}
			if err := runner.checkBaseline(); err != nil {
				return err
			}
			return runKnownIssues(issues, &runner, cmd.OutOrStdout())
		},
	}
	cmd.Flags().StringVar(&runner.baseline, "baseline", "", `the pawlsim binary for the issues whose verdict is "worse"`)
	cmd.Flags().DurationVar(&runner.cpuLimit, "cpu-limit", defaultCPULimit, "CPU time after which a run is aborted and counts as unknown")
	return cmd
}

// loadKnownIssues also validates the scenario or plan of each file.
func loadKnownIssues(dir string) (knownissue.Set, error) {
	issues, err := knownissue.Load(dir)
	if err != nil {
		return nil, fmt.Errorf("%w: known issues: %w", errUsage, err)
	}
	for _, issue := range issues {
		if issue.IsPlan() {
			_, err = plan.Read(strings.NewReader(issue.Text))
		} else {
			_, err = scenariofile.Parse([]byte(issue.Text))
		}
		if err != nil {
			return nil, fmt.Errorf("%w: known issues: %s: %w", errUsage, issue.File, err)
		}
	}
	return issues, nil
}

func runKnownIssues(issues knownissue.Set, runner *incidentFlags, stdout io.Writer) error {
	var occur, uncompared, differ int
	for _, issue := range issues {
		got, detail := runKnownIssue(issue, runner, stdout)
		hasPassed := got.Kind == knownissue.Passes || got.Kind == knownissue.Limit
		switch {
		case got == issue.Verdict:
			occur++
			fmt.Fprintf(stdout, "%s: %s\n", issue.File, got)
		case issue.Verdict.Kind == knownissue.Worse && runner.baseline == "" && hasPassed:
			uncompared++
			fmt.Fprintf(stdout, "%s: not compared, because its verdict needs --baseline\n", issue.File)
		case got.Kind == knownissue.Passes:
			differ++
			fmt.Fprintf(stdout, "%s: FAIL: want %q, but the fault no longer occurs; if it is fixed, remove the file and its entry in the manual\n", issue.File, issue.Verdict)
		default:
			differ++
			fmt.Fprintf(stdout, "%s: FAIL: want %q, got %q\n", issue.File, issue.Verdict, got)
			if detail != "" {
				fmt.Fprintln(stdout, " ", detail)
			}
		}
	}
	fmt.Fprintf(stdout, "Known issues: %d occur as expected, %d do not, %d were not compared.\n", occur, differ, uncompared)
	if differ > 0 {
		return errRunFailed
	}
	return nil
}

// runKnownIssue returns the verdict, and the details of a failure. A plan that does not end exits the process.
func runKnownIssue(issue knownissue.Issue, runner *incidentFlags, stdout io.Writer) (got knownissue.Verdict, detail string) {
	if issue.IsPlan() {
		p, _ := plan.Read(strings.NewReader(issue.Text)) // loadKnownIssues has validated it
		beforeExit := func() {
			fmt.Fprintf(stdout, "%s: FAIL: want %q, got %q\n", issue.File, issue.Verdict, knownissue.Unknown)
		}
		switch r, err := simulateWithin(runner.cpuLimit, beforeExit, p, sim.Options{}); {
		case err != nil:
			return knownissue.Verdict{Kind: knownissue.Unknown}, err.Error()
		case r.Violation != nil:
			return knownissue.Verdict{Kind: knownissue.Fails, Name: r.Violation.Check}, r.Violation.Text
		}
		return knownissue.Verdict{Kind: knownissue.Passes}, ""
	}
	with := func(binary string) func(seed uint64) incident.Result {
		return func(seed uint64) incident.Result {
			return runner.runIncident(binary, incident.FromScenario(issue.File, issue.Text), seed)
		}
	}
	if issue.Verdict.Kind != knownissue.Worse || runner.baseline == "" {
		r := with("")(issue.Seed)
		return r.IssueVerdict(), r.Problem
	}
	r := incident.Pair(issue.Seed, with(""), with(runner.baseline))
	if !r.Failed() && !r.Paired {
		return knownissue.Verdict{Kind: knownissue.Unknown}, "a build has given no figures"
	}
	return r.IssueVerdict(), r.Problem
}
