package cli

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// locationFlags are the flags that name a file or an address. An empty value, as from an unset variable of a script,
// must not select the default.
var locationFlags = strings.Fields("file config command-config from-config history junit out data-dir dir from to registry")

// targetFlags are the flags that name a location or what a command acts on. As with any flag the last value
// wins, so that a script can override its own defaults, but the user may have meant a list.
var targetFlags = slices.Concat(locationFlags, []string{
	"recheck", "record", "profile", "as", "prefix", "input", "output",
	"topic", "partition", "before", "start-offset", "group", "node", "replica", "rule",
	"id", "guid", "version", "cluster-id", "user", "client-id", "ip", "principal", "mechanism",
})

// onceValue rejects an empty location, and warns of a second value that differs from the first.
type onceValue struct {
	pflag.Value
	name     string
	warnings io.Writer
	given    bool
}

func (v *onceValue) Set(text string) error {
	if text == "" && slices.Contains(locationFlags, v.name) {
		return errors.New("the value is empty")
	}
	first := v.String()
	if err := v.Value.Set(text); err != nil {
		return err
	}
	if v.given && v.String() != first {
		fmt.Fprintf(v.warnings, "warning: --%s takes one value, so the earlier one is ignored\n", v.name)
	}
	v.given = true
	return nil
}

// warnOfRepeatedTargets watches the single-valued targetFlags of cmd and its subcommands.
func (c *Console) warnOfRepeatedTargets(cmd *cobra.Command) {
	guard := func(f *pflag.Flag) {
		if once, ok := f.Value.(*onceValue); ok {
			once.given = false
		} else if _, isList := f.Value.(pflag.SliceValue); !isList && f.Value.Type() != "bool" && slices.Contains(targetFlags, f.Name) {
			f.Value = &onceValue{Value: f.Value, name: f.Name, warnings: c.Err}
		}
	}
	cmd.Flags().VisitAll(guard)
	cmd.PersistentFlags().VisitAll(guard)
	for _, sub := range cmd.Commands() {
		c.warnOfRepeatedTargets(sub)
	}
}
