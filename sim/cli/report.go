package cli

import (
	"errors"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/pawlbroker/pawl/sim"
	"github.com/pawlbroker/pawl/sim/film"
	pages "github.com/pawlbroker/pawl/sim/report"
)

func reportCommand() *cobra.Command {
	var o runOptions
	var from runSource
	var out string
	cmd := &cobra.Command{
		Use:   "report",
		Short: "Run a seed and show its timeline as text or HTML",
		Long: "Run a seed and print its timeline. With --out, write a self-contained HTML page that\n" +
			"shows nodes, messages, faults, leaders, logs, disks and clients over time, and the\n" +
			"events that caused a violation.",
		Example: "  pawlsim report --seed 42 --nodes 3 --out run.html",
		Args:    noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			p, _, err := from.loadPlan(&o)
			if err != nil {
				return err
			}
			var f film.Film // receives the timeline of the run
			if _, err := simulate(p, sim.Options{Film: &f}); err != nil {
				return err
			}
			f.Run.Command = fmt.Sprintf("%s run --seed %d%s", program(), p.Seed, o.args())
			if from.bundle != "" {
				f.Run.Command = program() + " replay --bundle " + from.bundle
			}
			if out == "" {
				return pages.Text(cmd.OutOrStdout(), &f)
			}
			page, err := os.Create(out)
			if err != nil {
				return fmt.Errorf("--out: %w", err)
			}
			return errors.Join(pages.HTML(page, &f), page.Close())
		},
	}
	from.addFlags(cmd, &o)
	cmd.Flags().StringVar(&out, "out", "", "write an HTML report to this file")
	return cmd
}
