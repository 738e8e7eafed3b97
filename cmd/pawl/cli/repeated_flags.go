package cli

import (
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// targetFlags are the flags that name a file, a location or what a command acts on. The last value of any other flag
// wins, so that a script can override its own defaults.
var targetFlags = []string{
	"file", "config", "command-config", "from-config", "history", "recheck", "junit", "out", "record",
	"data-dir", "dir", "from", "to", "as", "prefix", "input", "output",
	"topic", "partition", "before", "start-offset", "group", "node", "replica", "rule",
	"id", "guid", "version", "cluster-id", "user", "client-id", "ip", "principal", "mechanism",
}

// onceValue rejects a second value that differs from the first.
type onceValue struct {
	pflag.Value
	given bool
}

func (v *onceValue) Set(text string) error {
	first := v.String()
	if err := v.Value.Set(text); err != nil {
		return err
	}
	if v.given && v.String() != first {
		return fmt.Errorf("the flag takes one value, and already has %q", first)
	}
	v.given = true
	return nil
}

// rejectRepeatedTargets guards the single-valued targetFlags of cmd and its subcommands.
func rejectRepeatedTargets(cmd *cobra.Command) {
	guard := func(f *pflag.Flag) {
		if once, ok := f.Value.(*onceValue); ok {
			once.given = false
		} else if _, isList := f.Value.(pflag.SliceValue); !isList && f.Value.Type() != "bool" && slices.Contains(targetFlags, f.Name) {
			f.Value = &onceValue{Value: f.Value}
		}
	}
	cmd.Flags().VisitAll(guard)
	cmd.PersistentFlags().VisitAll(guard)
	for _, sub := range cmd.Commands() {
		rejectRepeatedTargets(sub)
	}
}
