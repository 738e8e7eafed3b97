package cli

// This file checks the arguments of the commands that take several topics, where any slip could pass for a name.

import (
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/server/config/units"
)

// topicNames rejects the whole command if one of several names is invalid, or is more likely a part of a flag whose
// absence would cost records. Any valid name may follow "--".
func (tc topicCommands) topicNames(cmd *cobra.Command, args []string) error {
	if len(args) < 2 {
		return Positional("NAME")(cmd, args)
	}
	for i, name := range args {
		setting := tc.configBefore(cmd, name)
		key, value, _ := strings.Cut(setting, "=")
		switch dash := cmd.ArgsLenAtDash(); {
		case strings.Contains(name, "="):
			key, _, _ := strings.Cut(name, "=") // the value may be a password
			return Usage("unexpected argument \"%s=...\": each key=value needs a flag of its own", key)
		case dash >= 0 && i >= dash:
		case units.IsSplit(key, value, name), i > 0 && isTinyRetention(key, value):
			return Usage("unexpected argument %q after --config %s: write a unit without a space, as in 7d or 10GiB; "+
				"if it is a topic, name it before the flag", name, setting)
		case i > 0 && isFlagWord(cmd, name):
			return Usage("unexpected argument %q: if it is a topic, name it first, or after --", name)
		}
		isDeletedTopic := cmd.Name() != "create" && len(name) == len(metadata.TrashName(metadata.OriginalName(name), metadata.TopicID{}))
		if err := metadata.ValidateTopicName(name); err != nil && !isDeletedTopic {
			return Usage("%v", err)
		}
	}
	return nil
}

// configBefore returns the value of --config that directly precedes an argument on the command line, or "".
func (tc topicCommands) configBefore(cmd *cobra.Command, arg string) string {
	i := slices.Index(tc.console.args, arg)
	if f := cmd.Flag("config"); f != nil && i > 0 {
		for _, setting := range f.Value.(pflag.SliceValue).GetSlice() {
			if setting != "" && strings.HasSuffix(tc.console.args[i-1], setting) {
				return setting
			}
		}
	}
	return ""
}

// isTinyRetention reports whether a setting keeps so little that any word after it is probably its unit.
func isTinyRetention(key, value string) bool {
	n, err := strconv.Atoi(value)
	return strings.Contains(key, "retention.") && err == nil && n > 0 && n < 1000
}

// isFlagWord reports whether an argument reads as a flag without its dashes, or as the value of one. Words such as
// "profile" are plausible topics too, so they count only where the mistake would delete records.
func isFlagWord(cmd *cobra.Command, arg string) bool {
	if _, err := strconv.ParseInt(arg, 10, 32); err == nil {
		return true
	}
	f := cmd.Flag(arg)
	takesValue := f != nil && f.Value.Type() != "bool"
	return cmd.Name() == "delete" && (takesValue || slices.Contains([]string{"dry-run", "help", "false"}, arg))
}
