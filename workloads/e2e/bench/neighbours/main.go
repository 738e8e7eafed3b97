//go:build linux

// Command neighbours measures how long one client waits while another stores much state or causes a burst of work.
//
// The client that is measured is the bystander, and the other is the neighbour. A row is one neighbour at one size, on a
// new cluster. A chore is periodic or administrative work that visits the stored state. docs/reference/performance.md#careless-neighbours
// describes the method.
//
//	neighbours --pawl bin/pawl --rows 'groups,join-*' --percent 10
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path"
	"slices"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

type options struct {
	pawl, kafkaClassPath, dir string
	settings, rows            []string
	percents                  []int
	nodes                     int
	lifetime, timeout         time.Duration
	verbose                   bool
}

func (o *options) register(f *pflag.FlagSet) {
	f.StringVar(&o.pawl, "pawl", "bin/pawl", "pawl binary")
	f.StringVar(&o.kafkaClassPath, "kafka", "", "class path of Apache Kafka, to compare one node of each")
	f.StringVar(&o.dir, "dir", "/var/tmp", "parent of the data directories")
	f.StringArrayVar(&o.settings, "pawl-set", nil, "key=value for pawl")
	f.StringSliceVar(&o.rows, "rows", []string{"*"}, fmt.Sprint("neighbours by name or pattern: ", neighbourNames()))
	f.IntSliceVar(&o.percents, "percent", []int{10, 100}, "sizes, in percent of the full one")
	f.IntVar(&o.nodes, "nodes", 0, "nodes of each cluster (default 3, or 1 with --kafka)")
	f.DurationVar(&o.lifetime, "lifetime", 24*time.Second,
		"time after which groups and transactional ids expire at the full size, tripled for Kafka; it must outlast their creation and the chores")
	f.DurationVar(&o.timeout, "timeout", 2*time.Minute, "limit for one row")
	f.BoolVarP(&o.verbose, "verbose", "v", false, "print the phases of each row, and the longest step of each kind")
}

func main() {
	var o options
	cmd := &cobra.Command{
		Use: "neighbours", Short: "Measure a bystander's waits beside careless neighbours", Args: cobra.NoArgs, SilenceUsage: true,
		RunE: func(cmd *cobra.Command, _ []string) error { return run(cmd.Context(), &o, os.Stdout, os.Stderr) },
	}
	o.register(cmd.Flags())
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := cmd.ExecuteContext(ctx)
	stop()
	if err != nil {
		os.Exit(1)
	}
}

// selectNeighbours validates the options, and returns the neighbours that they name.
func (o *options) selectNeighbours() (selected []neighbour, err error) {
	if len(o.percents) == 0 || slices.Min(o.percents) < 1 || o.nodes < 0 || o.lifetime <= 0 || o.timeout <= 0 {
		return nil, errors.New("--percent, --nodes, --lifetime and --timeout must be positive")
	}
	for _, pattern := range o.rows {
		before := len(selected)
		for _, n := range neighbours {
			if matches, _ := path.Match(pattern, n.name); matches { // a malformed pattern matches nothing
				selected = append(selected, n)
			}
		}
		if len(selected) == before {
			return nil, fmt.Errorf("--rows %s matches none of %v", pattern, neighbourNames())
		}
	}
	return selected, nil
}

// run prints each row as it ends. A row that fails keeps what it has measured, and does not end the run.
func run(ctx context.Context, o *options, table, log io.Writer) error {
	selected, err := o.selectNeighbours()
	if err != nil {
		return err
	}
	systems := []string{systemPawl}
	if o.kafkaClassPath != "" {
		systems = append(systems, systemKafka)
	}
	fmt.Fprintln(table, "| neighbour | size | system | p99, ms | longest wait, ms | longest step, ms of CPU | longest step, ms | elections | failure |")
	fmt.Fprintln(table, "|---|---:|---|---:|---|---|---:|---:|---|")
	failed := 0
	for _, n := range selected {
		for _, percent := range o.percents {
			for _, system := range systems {
				r := &row{options: o, neighbour: n, system: system, percent: percent, size: max(n.fullSize*percent/100, 1), log: log}
				err := r.run(ctx)
				if ctx.Err() != nil {
					return ctx.Err()
				}
				fmt.Fprintln(table, r.format(err))
				if err != nil {
					failed++
				}
			}
		}
	}
	if failed > 0 {
		return fmt.Errorf("failed rows: %d", failed)
	}
	return nil
}
