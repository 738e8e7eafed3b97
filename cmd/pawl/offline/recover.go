package offline

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/pawlbroker/pawl/cmd/pawl/cli"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/terminal"
)

// Recover is `pawl recover`.
func Recover(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "recover",
		Short: "Rebuild a stopped node's data directory after a disaster",
		Long: `Rebuild the data directory of a stopped node. Each subcommand prints its plan, asks for confirmation, and keeps the
files that it replaces. It can be run again after an interruption.`,
		Example: "  pawl recover logs --data-dir /var/lib/pawl --dry-run",
	}
	cli.RequireSubcommand(cmd)
	cmd.AddCommand(recoverQuorum(a), recoverLogs(a))
	return cmd
}

// A recoveryPlan is what a subcommand of `pawl recover` is going to do.
// With --json, the value itself is printed as the field "plan".
type recoveryPlan interface {
	// describe prints the plan for the operator to confirm.
	describe(w io.Writer)
	// apply changes the directory, and returns a sentence with the next step.
	apply() (next string, err error)
}

// planner inspects the locked data directories of a node and returns a plan, without changing anything.
// The directory with the metadata log, if any, is first. An error rejects the recovery, and must name the
// directory.
type planner func(dirs []directory) (recoveryPlan, error)

var errNotConfirmed = errors.New("not confirmed, and nothing was changed; enter yes, or add --yes")

// recoveryCommand gives cmd the flags and the steps that all recoveries share: lock the
// directories, print the plan, ask for confirmation, and apply the plan.
func recoveryCommand(a *cli.App, cmd *cobra.Command, newPlan planner) *cobra.Command {
	var flags dirFlags
	var dryRun, yes, asJSON bool
	flags.register(cmd)
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "print the plan without changing anything")
	cmd.Flags().BoolVar(&yes, "yes", false, "do not ask for confirmation")
	cmd.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	cmd.Args = cli.Positional()
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		paths, err := flags.paths()
		if err != nil {
			return err
		}
		open := lockDirectory
		if dryRun {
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

		needsConfirmation := !dryRun && !yes
		// With --json, standard output must be only JSON, so a plan that needs confirmation goes to standard
		// error.
		if !asJSON {
			plan.describe(a.Out)
		} else if needsConfirmation {
			plan.describe(a.Err)
		}
		if needsConfirmation && !terminal.Confirm(cmd.Context(), a.In, a.Err) {
			return errNotConfirmed
		}

		nextStep := "Nothing was changed. Run the command without --dry-run to apply this plan."
		if !dryRun {
			if nextStep, err = plan.apply(); err != nil {
				return fmt.Errorf("%s: %w; correct the cause and run the command again", strings.Join(paths, ","), err)
			}
		}
		if asJSON {
			return json.NewEncoder(a.Out).Encode(struct {
				Applied bool         `json:"applied"`
				Plan    recoveryPlan `json:"plan"`
				Next    string       `json:"next"`
			}{!dryRun, plan, nextStep})
		}
		_, err = fmt.Fprintln(a.Out, nextStep)
		return err
	}
	return cmd
}
