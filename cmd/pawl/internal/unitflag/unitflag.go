// Package unitflag lets flags take the sizes and durations of package units.
package unitflag

import (
	"fmt"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/pawlbroker/pawl/broker/server/config/units"
)

// flagValue converts a text that the flag's own type rejects.
type flagValue struct {
	pflag.Value
	convert func(text string) (any, error)
}

func (v flagValue) Set(text string) error {
	if v.Value.Set(text) == nil {
		return nil
	}
	converted, err := v.convert(text)
	if err != nil {
		return err
	}
	return v.Value.Set(fmt.Sprint(converted))
}

// AcceptSize lets an integer flag take a size.
func AcceptSize(f *pflag.Flag) {
	f.Value = flagValue{f.Value, func(text string) (any, error) { return units.ParseSize(text) }}
}

// AcceptDays lets the duration flags of cmd and its subcommands take what units.ParseDuration does.
func AcceptDays(cmd *cobra.Command) {
	extend := func(f *pflag.Flag) {
		if f.Value.Type() != "duration" {
			return
		}
		f.Value = flagValue{f.Value, func(text string) (any, error) { return units.ParseDuration(text) }}
		if f.DefValue == "0s" {
			f.DefValue = "0" // which the help omits for any type
		}
	}
	cmd.Flags().VisitAll(extend)
	cmd.PersistentFlags().VisitAll(extend)
	for _, sub := range cmd.Commands() {
		AcceptDays(sub)
	}
}
