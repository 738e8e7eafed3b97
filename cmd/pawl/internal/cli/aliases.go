package cli

import (
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// acceptKafkaFlags makes all commands accept the flag names of Kafka's tools, and adds --version.
func acceptKafkaFlags(root *cobra.Command) {
	root.Version = BuildVersion().String()
	root.SetVersionTemplate("{{.Version}}\n")
	root.SetGlobalNormalizationFunc(func(_ *pflag.FlagSet, name string) pflag.NormalizedName {
		switch name {
		case "bootstrap-server", "bootstrap-servers", "broker-list":
			return "brokers"
		case "replication-factor":
			return "replication"
		}
		return pflag.NormalizedName(name)
	})
}

// addAlias adds a hidden spelling of a flag that takes a value.
func addAlias(flags *pflag.FlagSet, target, name, shorthand string) {
	flags.FuncP(name, shorthand, "", func(value string) error { return flags.Set(target, value) })
	flags.Lookup(name).Hidden = true
}

// counterparts maps a flag of rpk or kcat to what may replace it: flags, or an argument in a usage line. The first
// that a command has applies.
var counterparts = map[string]string{
	"t": "topic TOPIC NAME", "topic": "TOPIC NAME", "topics": "topic",
	"p": "partition partitions", "partitions": "partition",
	"o": "before", "offset": "from before",
	"n": "N", "num": "N",
	"r": "replication", "replicas": "replication",
	"g": "group", "G": "group",
	"c": "set", "topic-config": "config", "s": "set decode", "d": "unset dry-run", "i": "internal",
	"f": "key-separator", "format": "key-separator json", "K": "key-separator format",
	"l": "file", "J": "json", "F": "command-config",
	"read-committed": "isolation", "use-schema-registry": "decode",
}

// explainFlagError makes a usage error of err, and adds pawl's spelling of an unknown flag.
func explainFlagError(cmd *cobra.Command, err error) error {
	var unknown *pflag.NotExistError
	if !errors.As(err, &unknown) {
		return Usage("%v", err)
	}
	for name := range strings.FieldsSeq(counterparts[unknown.GetSpecifiedName()]) {
		if cmd.Flag(name) != nil {
			return Usage("%v: did you mean --%s?", err, name)
		}
		if slices.Contains(strings.Fields(strings.TrimSuffix(cmd.Use, "..."))[1:], name) {
			return Usage("%v: give %s as an argument", err, name)
		}
	}
	return Usage("%v", err)
}

// rejectMissingDash rejects a slip such as -key=a, which has been parsed as -k with the value "ey=a".
func rejectMissingDash(cmd *cobra.Command, args []string) error {
	for _, arg := range args {
		text, isFlag := strings.CutPrefix(arg, "-")
		name, _, _ := strings.Cut(text, "=")
		if !isFlag || cmd.Flag(name) == nil {
			continue
		}
		// The argument may instead be the value of another flag.
		if short := cmd.Flags().ShorthandLookup(name[:1]); short != nil && strings.Contains(asList(short), ","+text[1:]+",") {
			return Usage("-%s: write --%[1]s with two dashes", name)
		}
	}
	return nil
}

// asList returns the values of a flag, each between commas.
func asList(f *pflag.Flag) string {
	if list, ok := f.Value.(pflag.SliceValue); ok {
		return "," + strings.Join(list.GetSlice(), ",") + ","
	}
	return "," + f.Value.String() + ","
}
