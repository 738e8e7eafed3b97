package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/pawlbroker/pawl/workloads/load/contest"
)

// This file implements `pawl bench table`, which runs the benchmark suite against pawl and the null
// broker. Package contest has the suite. It calls a benchmark a goal, a broker under test a system, and the
// directory and addresses of one node a place.

// errTargetMissed is returned if a benchmark misses its target.
var errTargetMissed = errors.New("not every target was met: see the lines marked missed or unknown")

func benchTable(console *Console) *cobra.Command {
	cfg := contest.DefaultConfig("")
	var goals, options []string
	cmd := &cobra.Command{
		Use: "table", Short: "Run the benchmark suite and compare pawl with the null broker", Args: Positional(),
		Long: `Run the benchmark suite against pawl and the null broker, a minimal server that shows the machine's limit.
They run in alternating rounds and the medians are compared. The suite takes about ten minutes.
Exits with 1 if a target is missed.

Put --dir on the disk that you want to measure: on tmpfs, fsync costs nothing.

Benchmarks:
  ` + strings.Join(benchmarkNames(), "\n  "),
		Example: `  pawl bench table --dir /var/tmp
  pawl bench table --goal produce,fetch --rounds 7 --json`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if cfg.Rounds < 1 {
				return Usage("--rounds %d: want 1 or more", cfg.Rounds)
			}
			systems, err := benchmarkSystems(options)
			if err != nil {
				return err
			}
			wanted, err := selectGoals(contest.Goals(systems), goals)
			if err != nil {
				return err
			}
			return runTable(console, cmd, wanted, cfg)
		},
	}
	flags := cmd.Flags()
	flags.StringSliceVar(&goals, "goal", nil, "benchmarks to run, such as produce,fetch (default all)")
	flags.IntVar(&cfg.Rounds, "rounds", cfg.Rounds, "runs per benchmark; the median is reported")
	flags.DurationVar(&cfg.Duration, "duration", cfg.Duration, "measurement time of each run")
	flags.DurationVar(&cfg.Warmup, "warmup", cfg.Warmup, "warm-up time of each run")
	flags.IntVar(&cfg.IdlePartitions, "idle-partitions", cfg.IdlePartitions, "partition count of the idle benchmark")
	flags.StringVar(&cfg.Dir, "dir", os.TempDir(), "parent of the temporary data directories")
	flags.StringArrayVar(&options, "serve-arg", nil, "extra argument for pawl serve, such as --set=key=value")
	flags.BoolVar(&console.json, "json", false, "print JSON")
	return cmd
}

// benchmarkSystems returns the command lines that start this executable as pawl and as the null broker. Each
// Command starts node i of a cluster, and places has the directory and addresses of every node. options are
// extra arguments for pawl serve.
func benchmarkSystems(options []string) (contest.Systems, error) {
	self, err := os.Executable()
	if err != nil {
		return contest.Systems{}, fmt.Errorf("locate the pawl executable: %w", err)
	}
	return contest.Systems{
		Pawl: func(nodes int) contest.System {
			return contest.System{Name: "pawl", Nodes: nodes, Command: func(places []contest.Place, i int) []string {
				p := places[i]
				argv := []string{self, "serve", "--data-dir", p.Dir, "--listen", p.Listen, "--http", p.Web, "--node-id", strconv.Itoa(i + 1)}
				if len(places) > 1 {
					argv = append(argv, "--peer-listen", p.Peers, "--controllers", controllersFlag(places))
				}
				return append(argv, options...)
			}}
		},
		Null: func(mode string, nodes int) contest.System {
			return contest.System{Name: "null-" + mode, Nodes: nodes, Command: func(places []contest.Place, i int) []string {
				p := places[i]
				argv := []string{self, "null-broker", "--mode", mode, "--dir", p.Dir, "--listen", p.Listen, "--http", p.Web}
				if len(places) > 1 {
					argv = append(argv, "--cluster", clusterFlag(places), "--self", strconv.Itoa(i))
				}
				return argv
			}}
		},
	}, nil
}

// controllersFlag is the --controllers of a cluster in which every node votes.
func controllersFlag(places []contest.Place) string {
	var all []string
	for i, p := range places {
		all = append(all, fmt.Sprintf("%d@%s", i+1, p.Peers))
	}
	return strings.Join(all, ",")
}

// clusterFlag is the --cluster of null brokers.
func clusterFlag(places []contest.Place) string {
	var all []string
	for _, p := range places {
		all = append(all, p.Listen)
	}
	return strings.Join(all, ",")
}

// benchmarkNames lists the benchmarks. It runs none of them, so placeholder systems suffice.
func benchmarkNames() (names []string) {
	placeholders := contest.Systems{
		Pawl: func(int) contest.System { return contest.System{} },
		Null: func(string, int) contest.System { return contest.System{} },
	}
	for _, g := range contest.Goals(placeholders) {
		names = append(names, g.Name)
	}
	return names
}

// selectGoals selects benchmarks by name or by id.
func selectGoals(all []contest.Goal, ids []string) (goals []contest.Goal, err error) {
	if len(ids) == 0 {
		return all, nil
	}
	for _, id := range ids {
		i := slices.IndexFunc(all, func(g contest.Goal) bool { return strings.EqualFold(g.Name, id) || strings.EqualFold(g.ID, id) })
		if i < 0 {
			return nil, Usage("--goal %s: unknown benchmark; want one of %s", id, strings.Join(benchmarkNames(), ", "))
		}
		goals = append(goals, all[i])
	}
	return goals, nil
}

func runTable(console *Console, cmd *cobra.Command, goals []contest.Goal, cfg contest.Config) error {
	cfg.Progress = console.Progress
	dir, err := os.MkdirTemp(cfg.Dir, "pawl-bench-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	cfg.Dir = dir
	allMet := true
	outcomes := []contest.Outcome{}
	for _, goal := range goals {
		outcome, err := contest.Run(cmd.Context(), goal, cfg)
		console.Progress("")
		if err != nil {
			return err
		}
		outcomes = append(outcomes, outcome)
		for _, v := range outcome.Verdicts {
			allMet = allMet && v.Met // a verdict says whether one target of the benchmark was met
		}
		if !console.json {
			if err := outcome.Write(console.Out); err != nil {
				return err
			}
		}
	}
	if console.json {
		if err := json.NewEncoder(console.Out).Encode(outcomes); err != nil {
			return err
		}
	}
	if !allMet {
		return errTargetMissed
	}
	return nil
}
