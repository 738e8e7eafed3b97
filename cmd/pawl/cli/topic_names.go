package cli

// This file checks the arguments of the commands that take several topics, where any slip could pass for a name.

import (
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/units"
)

// topicNames rejects the whole command if one of several names is invalid, or more likely a part of a flag.
func (a *App) topicNames(cmd *cobra.Command, args []string) error {
	if len(args) < 2 {
		return Positional("NAME")(cmd, args)
	}
	for i, name := range args {
		list, value := a.listFlagBefore(cmd, name)
		key, number, _ := strings.Cut(value, "=")
		switch {
		case list == "config" && units.IsSplit(key, number, name):
			return Usage("unexpected argument %q after --config %s: write a unit without a space, as in 7d or 10GiB; "+
				"if it is a topic, name it before the flag", name, value)
		case strings.Contains(name, "="):
			key, _, _ := strings.Cut(name, "=") // the value may be a password
			return Usage("unexpected argument \"%s=...\": each key=value needs a flag of its own", key)
		case list != "" && i > 0:
			return Usage("unexpected argument %q after the value of --%s: if it is a topic, name it beside the others", name, list)
		case i > 0 && isFlagWord(cmd, name):
			return Usage("unexpected argument %q: if it is a topic, name it first", name)
		}
		isDeletedTopic := cmd.Name() != "create" && len(name) == len(metadata.TrashName(metadata.OriginalName(name), metadata.TopicID{}))
		if err := metadata.ValidateTopicName(name); err != nil && !isDeletedTopic {
			return Usage("%v", err)
		}
	}
	return nil
}

// listFlagBefore returns the repeatable flag, and its value, that directly precedes an argument on the command line.
func (a *App) listFlagBefore(cmd *cobra.Command, arg string) (flag, value string) {
	i := slices.Index(a.args, arg)
	cmd.Flags().Visit(func(f *pflag.Flag) {
		if list, ok := f.Value.(pflag.SliceValue); ok && i > 0 {
			for _, v := range list.GetSlice() {
				if v != "" && strings.HasSuffix(a.args[i-1], v) {
					flag, value = f.Name, v
				}
			}
		}
	})
	return flag, value
}

// isFlagWord reports whether an argument reads as a flag without its dashes, or as the value of one. Names such as
// "profile" are plausible topics too, so a flag that takes a value counts only where the mistake would delete records.
func isFlagWord(cmd *cobra.Command, arg string) bool {
	if f := cmd.Flag(arg); f != nil {
		return f.Value.Type() == "bool" || cmd.Name() == "delete"
	}
	_, err := strconv.ParseInt(arg, 10, 32)
	return err == nil || arg == "true" || arg == "false"
}
