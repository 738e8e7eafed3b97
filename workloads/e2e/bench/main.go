//go:build linux

// Command bench runs the same workloads against pawl, Apache Kafka, the null broker (a minimal server
// that shows the machine's limit) and another build of pawl, and prints Markdown tables.
//
// A row is one workload. A contender is a system with one durability setting, synced or unsynced. A
// mode selects the contenders to compare: all synced, all unsynced, or each system with its default. A
// cell is one round of one contender in one row, and a driver is the function that measures it.
//
// A burst is a measurement that lasts --duration. A sustained row runs longer, while retention deletes
// segments. A raw load sends pre-encoded requests instead of using a client library, so that the broker
// is the bottleneck. docs/reference/performance.md describes the method.
//
//	bench --pawl bin/pawl --kafka 'bin/kafka/*' --out results.jsonl
//	bench list
//	bench report results.jsonl more.jsonl
package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/pawlbroker/pawl/workloads/e2e/bench/results"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := newCommand().ExecuteContext(ctx)
	stop()
	if err != nil {
		os.Exit(1)
	}
}

func newCommand() *cobra.Command {
	var o options
	root := &cobra.Command{
		Use: "bench", Short: "Benchmark pawl beside Apache Kafka and the null broker", Args: cobra.NoArgs,
		SilenceUsage: true, CompletionOptions: cobra.CompletionOptions{DisableDefaultCmd: true},
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := o.resolve(cmd.Flags()); err != nil {
				return err
			}
			if err := run(cmd.Context(), &o, cmd.ErrOrStderr()); err != nil {
				return err
			}
			failed, err := report(cmd.OutOrStdout(), o.out)
			if err == nil && failed > 0 {
				return fmt.Errorf("failed cells: %d", failed)
			}
			return err
		},
	}
	o.register(root.Flags())
	root.AddCommand(&cobra.Command{
		Use: "report FILE...", Short: "Print the tables of result files; later files replace cells of earlier ones", Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, files []string) error {
			_, err := report(cmd.OutOrStdout(), files...)
			return err
		},
	}, &cobra.Command{
		Use: "publish DOCS FILE...", Short: "Write the manual's figures from result files", Args: cobra.MinimumNArgs(2),
		RunE: func(_ *cobra.Command, args []string) error { return publish(args[0], args[1:]) },
	}, &cobra.Command{
		Use: "check-cpu FILE...", Short: "Fail if pawl clearly takes more CPU time than the baseline", Args: cobra.MinimumNArgs(1),
		RunE: func(_ *cobra.Command, files []string) error {
			set, err := results.Load(files...)
			if err != nil {
				return err
			}
			return set.CheckCPU()
		},
	}, &cobra.Command{
		Use: "list", Short: "List the rows and their modes in the short preset", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			w := tabwriter.NewWriter(cmd.OutOrStdout(), 0, 0, 2, ' ', 0)
			for _, r := range allRows() {
				fmt.Fprintf(w, "%s\t%v\t%s\n", r.Name, r.Modes, r.Description)
			}
			return w.Flush()
		},
	})
	return root
}

func report(w io.Writer, files ...string) (failedCells int, err error) {
	set, err := results.Load(files...)
	if err != nil {
		return 0, err
	}
	_, err = io.WriteString(w, set.Markdown())
	return len(set.Failures()), err
}
