// Package cli implements the pawlsim commands.
package cli

import (
	"errors"
	"fmt"
	"io"
	"runtime/debug"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/pawlbroker/pawl/sim/swarm"
)

var (
	// errUsage means an invalid command line: exit status 2.
	errUsage = errors.New("invalid usage")
	// errRunFailed means that a run failed and was already reported: exit status 1.
	errRunFailed = errors.New("red")
)

// softMemoryLimit is the soft memory limit of the garbage collector, in bytes.
const softMemoryLimit = 1 << 30

// Main runs a command line and returns the exit status.
func Main(args []string, stdout, stderr io.Writer) int {
	debug.SetGCPercent(2000) // runs are short and leave mostly garbage, so collect rarely
	debug.SetMemoryLimit(softMemoryLimit)
	root := &cobra.Command{
		Use:           "pawlsim",
		Short:         "Simulate a pawl cluster with faults, from a seed",
		SilenceErrors: true,
		SilenceUsage:  true,
	}
	root.SetArgs(args)
	root.SetOut(stdout)
	root.SetErr(stderr)
	root.SetFlagErrorFunc(func(_ *cobra.Command, err error) error { return fmt.Errorf("%w: %w", errUsage, err) })
	root.CompletionOptions.DisableDefaultCmd = true
	root.AddCommand(
		runCommand(), sweepCommand(), searchCommand(), workCommand(), replayCommand(), reportCommand(), shrinkCommand(), exhaustCommand(),
		tryCommand(), zooCommand(), mutateCommand(), probeCommand(), predictCommand(), scaleCommand(),
	)

	nameProgram(root)

	err := root.Execute()
	switch {
	case err == nil:
		return 0
	case errors.Is(err, errRunFailed):
		return 1
	}
	fmt.Fprintln(stderr, program()+":", err)
	if errors.Is(err, errUsage) || isCobraUsage(err) {
		return 2
	}
	return 1
}

// isCobraUsage recognises cobra's error for an unknown command, which has no type.
func isCobraUsage(err error) bool {
	const unknown = "unknown command"
	rest, ok := strings.CutPrefix(err.Error(), unknown)
	return ok && rest != ""
}

// noArgs is like cobra.NoArgs, but returns errUsage.
func noArgs(cmd *cobra.Command, args []string) error {
	if len(args) > 0 {
		return fmt.Errorf("%w: %s takes no arguments, got %q", errUsage, cmd.Name(), args[0])
	}
	return nil
}

// runOptions holds the flags that configure a run.
type runOptions struct {
	nodes    int
	workload string
	duration time.Duration
	faults   string
	set      string
}

func (o *runOptions) addFlags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.IntVar(&o.nodes, "nodes", 1, "number of nodes, up to 7; 0 lets the seed choose")
	f.StringVar(&o.workload, "workload", "all", "client workload: all or appendlog")
	f.DurationVar(&o.duration, "duration", 0, "simulated time with load and faults; 0 is 2s, or 10s with more than one node")
	f.StringVar(&o.faults, "faults", "all", "faults to allow: all, none, or comma-separated names")
	f.Var((*settingsFlag)(&o.set), "set", "space-separated name=value pairs that override the seed's settings; may be repeated")
}

// config validates the options and returns the configuration of a seed under them. swarm.Draw
// derives the run's settings and a subset of the allowed faults from the seed, and --set then
// overrides them.
func (o *runOptions) config(seed uint64) (swarm.Config, error) {
	switch {
	case o.nodes < 0 || o.nodes > swarm.MaxNodes:
		return swarm.Config{}, fmt.Errorf("%w: --nodes %d: want 0 to %d", errUsage, o.nodes, swarm.MaxNodes)
	case o.workload != "all" && o.workload != "appendlog":
		return swarm.Config{}, fmt.Errorf("%w: --workload %q: want all or appendlog", errUsage, o.workload)
	case o.duration != 0 && o.duration < time.Millisecond:
		return swarm.Config{}, fmt.Errorf("%w: --duration %v: want at least 1ms", errUsage, o.duration)
	}
	faults, err := swarm.ParseFaults(o.faults)
	if err != nil {
		return swarm.Config{}, fmt.Errorf("%w: --faults: %w", errUsage, err)
	}
	c := swarm.Draw(seed, o.nodes, o.duration, faults)
	if err := c.Set(o.set); err != nil {
		return swarm.Config{}, fmt.Errorf("%w: --set: %w", errUsage, err)
	}
	return c, nil
}

// args formats the options as flags, for a command line that repeats the run.
func (o *runOptions) args() string {
	s := ""
	if o.nodes != 1 {
		s += fmt.Sprintf(" --nodes %d", o.nodes)
	}
	if o.duration != 0 {
		s += " --duration " + o.duration.String()
	}
	if o.faults != "all" {
		s += " --faults " + o.faults
	}
	if o.set != "" {
		s += fmt.Sprintf(" --set %q", o.set)
	}
	return s
}

// settingsFlag collects the values of a flag that may be repeated.
type settingsFlag string

func (s *settingsFlag) String() string { return string(*s) }
func (s *settingsFlag) Type() string   { return "string" }

func (s *settingsFlag) Set(value string) error {
	*s = settingsFlag(strings.TrimSpace(string(*s) + " " + value))
	return nil
}
