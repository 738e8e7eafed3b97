package cli

import (
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/pawlbroker/pawl/sim"
	"github.com/pawlbroker/pawl/sim/cli/internal/incident"
	"github.com/pawlbroker/pawl/sim/cli/internal/knownissue"
	"github.com/pawlbroker/pawl/sim/plan"
)

// gateFlags holds the flags with which pawlsim sweep and pawlsim incidents --sequences judge a range of seeds.
type gateFlags struct {
	issuesDir, saveDir string
	minCheckedPercent  int

	issues knownissue.Set // set by prepare
}

var gateFlagNames = []string{"known-issues", "save", "min-checked"}

func (g *gateFlags) addFlags(cmd *cobra.Command) {
	directory := func(target *string) func(string) error {
		return func(value string) error {
			if *target = value; value == "" {
				return errors.New("want a directory")
			}
			return nil
		}
	}
	f := cmd.Flags()
	f.Func("known-issues", "accept the failed runs that the files in this `directory` list, and fail a listed run that passes", directory(&g.issuesDir))
	f.Func("save", "write each failed run to this `directory`, as the file of a known issue", directory(&g.saveDir))
	f.IntVar(&g.minCheckedPercent, "min-checked", 0, "fail if a smaller `percentage` of the runs is fully checked")
}

// prepare finds the mistakes in the flags before any run.
func (g *gateFlags) prepare() (err error) {
	if g.minCheckedPercent < 0 || g.minCheckedPercent > 100 {
		return fmt.Errorf("%w: --min-checked %d: want a percentage from 0 to 100", errUsage, g.minCheckedPercent)
	}
	if g.issuesDir != "" {
		if g.issues, err = loadKnownIssues(g.issuesDir); err != nil {
			return err
		}
	}
	if g.saveDir != "" {
		if err := os.MkdirAll(g.saveDir, 0o777); err != nil {
			return fmt.Errorf("%w: --save: %w", errUsage, err)
		}
	}
	return nil
}

// saveSequences implements --save for pawlsim incidents.
func (g *gateFlags) saveSequences(results []incident.Result, stderr io.Writer) error {
	if g.saveDir == "" {
		return nil
	}
	for _, r := range results {
		if file, err := r.Save(g.saveDir); err != nil {
			return err
		} else if file != "" {
			fmt.Fprintln(stderr, "saved", file)
		}
	}
	return nil
}

// absentIssueCheck names the failure of a seed that passes, although a known issue lists it.
const absentIssueCheck = "known issues still occur"

// judgeSeed implements --known-issues and --save for pawlsim sweep. It changes the report of a listed seed.
func (g *gateFlags) judgeSeed(rep *runReport, planOf func(seed uint64) (plan.Plan, error), stderr io.Writer) error {
	name, got := fmt.Sprint(knownissue.SeedPrefix, rep.Seed), rep.issueVerdict()
	switch issue, isListed := g.issues.Listing(name); {
	case isListed && got == issue.Verdict:
		rep.KnownIssue = issue.File
	case isListed && got.Kind == knownissue.Passes:
		rep.Verdict, rep.Violation = sim.Violation, newViolation(absentIssueCheck, issue.Absent(got), "?")
	case got.Kind != knownissue.Passes && g.saveDir != "":
		p, err := planOf(rep.Seed)
		if err != nil {
			return err
		}
		file, err := knownissue.Save(g.saveDir, name, knownissue.PlanExt, got, rep.Seed, p.String())
		if err != nil {
			return err
		}
		fmt.Fprintln(stderr, "saved", file)
	}
	return nil
}

func (r *runReport) issueVerdict() knownissue.Verdict {
	switch {
	case r.Violation == nil:
		return knownissue.Verdict{Kind: knownissue.Passes}
	case r.Violation.Check == endlessCheck:
		return knownissue.Verdict{Kind: knownissue.Unknown}
	}
	return knownissue.Verdict{Kind: knownissue.Fails, Name: r.Violation.Check}
}
