package offline

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/pawlbroker/pawl/cmd/pawl/internal/approval"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
)

// Recover is `pawl recover`.
func Recover(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "recover",
		Short: "Rebuild a data directory or tiered topics after a disaster",
		Long: `The subcommands quorum and logs rebuild the data directory of a stopped node, and keep the files that they replace. The
others recover the tiered topics of a running cluster. Each can be run again after an interruption.`,
		Example: "  pawl recover logs --data-dir /var/lib/pawl --dry-run",
	}
	cli.RequireSubcommand(cmd)
	cmd.AddCommand(recoverQuorum(a), recoverLogs(a), recoverRemote(a), recoverStore(a), recoverSkip(a))
	return cmd
}

// A recoveryPlan is what a subcommand of `pawl recover` is going to do.
// With --json, the value itself is printed as the field "plan".
type recoveryPlan interface {
	// describe prints the plan for the operator to confirm.
	describe(w io.Writer)
	// apply makes the changes, and returns a sentence with the next step.
	apply() (next string, err error)
}

// planner inspects the locked data directories of a node and returns a plan, without changing anything.
// The directory with the metadata log, if any, is first. An error rejects the recovery, and must name the
// directory.
type planner func(dirs []directory) (recoveryPlan, error)

// recoveryCommand gives cmd the flags and the steps that all recoveries share: lock the
// directories, print the plan, ask for confirmation, and apply the plan.
func recoveryCommand(a *cli.App, cmd *cobra.Command, newPlan planner) *cobra.Command {
	var flags dirFlags
	var steps planFlags
	flags.register(cmd)
	steps.register(cmd)
	cmd.Flags().Bool("json", false, "print JSON")
	cmd.Args = cli.Positional()
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		paths, err := flags.paths()
		if err != nil {
			return err
		}
		open := lockDirectory
		if steps.DryRun {
			open = openForReading
		}
		dirs, unlock, err := openAll(paths, open)
		if err != nil {
			return err
		}
		defer unlock()
		plan, err := newPlan(dirs)
		if err != nil {
			return err
		}
		return steps.run(a, cmd, plan, strings.Join(paths, ","))
	}
	return cmd
}

// planFlags decide whether a plan is applied.
type planFlags struct{ approval.Flags }

func (f *planFlags) register(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&f.DryRun, "dry-run", false, "print the plan without changing anything")
	cmd.Flags().BoolVar(&f.Yes, "yes", false, "do not ask for confirmation")
}

// run prints a plan, asks for confirmation, and applies it. subject names what it changes.
func (f *planFlags) run(a *cli.App, cmd *cobra.Command, plan recoveryPlan, subject string) (err error) {
	asJSON, _ := cmd.Flags().GetBool("json")
	nextStep := "Nothing was changed. Run the command without --dry-run to apply this plan."
	err = f.Run(cmd.Context(), a.In, a.Err, approval.Steps{
		Plan: func() error {
			if !asJSON {
				plan.describe(a.Out)
			} else if f.Asks() { // standard output must be only JSON
				plan.describe(a.Err)
			}
			return nil
		},
		Apply: func() (err error) {
			if nextStep, err = plan.apply(); err != nil {
				return fmt.Errorf("%s: %w; correct the cause and run the command again", subject, err)
			}
			return nil
		},
	})
	if err != nil {
		return err
	}
	if asJSON {
		return json.NewEncoder(a.Out).Encode(struct {
			Applied bool         `json:"applied"`
			Plan    recoveryPlan `json:"plan"`
			Next    string       `json:"next"`
		}{!f.DryRun, plan, nextStep})
	}
	_, err = fmt.Fprintln(a.Out, nextStep)
	return err
}
