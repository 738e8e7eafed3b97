package cli

import (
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
