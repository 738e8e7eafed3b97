package cli

import (
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/broker/server/config/properties"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/profile"
	"github.com/pawlbroker/pawl/internal/advice"
)

func profileCommand(console *Console) *cobra.Command {
	cmd := &cobra.Command{
		Use: "profile", Short: "Save the addresses and credentials of clusters under names",
		Long: `A profile is a client properties file that only you can read. Profiles are in pawl/profiles below XDG_CONFIG_HOME,
which defaults to ~/.config, or to %APPDATA% on Windows.

A command uses --profile, PAWL_PROFILE or the current profile, in that order; the name none selects no profile.
-X overrides single properties, and --command-config replaces all but the addresses. PAWL_COMMAND_CONFIG is ignored
beside --profile or PAWL_PROFILE. The current profile does not apply to a command that has either client file.
If --brokers, PAWL_BROKERS or bootstrap.servers names the brokers, no profile applies; PAWL_REGISTRY does the same for
pawl schema. A command that changes the cluster then rejects --profile. To send a profile's credentials to other
addresses, give both --profile and --brokers, or --profile and --registry.`,
		Example: "  pawl profile create prod --brokers kafka-1:9092\n  pawl profile use prod",
	}
	RequireSubcommand(cmd)
	cmd.PersistentFlags().BoolVar(&console.json, "json", false, "print JSON")
	cmd.AddCommand(profileCreate(console), &cobra.Command{
		Use: "use NAME", Short: "Select the current profile, or none", Args: Positional("NAME"),
		Example: "  pawl profile use prod\n  pawl profile use none",
		RunE: func(_ *cobra.Command, args []string) error {
			if err := console.profiles().Use(args[0]); err != nil {
				return err
			}
			noteOverrides(console)
			return printProfileOutcome(console, "selected", args[0])
		},
	}, &cobra.Command{
		Use: "list", Short: "List the profiles", Args: Positional(), Example: "  pawl profile list",
		RunE: func(*cobra.Command, []string) error { return listProfiles(console) },
	}, &cobra.Command{
		Use: "delete NAME", Short: "Delete a profile", Args: Positional("NAME"), Example: "  pawl profile delete prod",
		RunE: func(_ *cobra.Command, args []string) error {
			if err := console.profiles().Delete(args[0]); err != nil {
				return err
			}
			return printProfileOutcome(console, "deleted", args[0])
		},
	})
	return cmd
}

func profileCreate(console *Console) *cobra.Command {
	var registry, configFile string
	var brokers, overrides []string
	cmd := &cobra.Command{
		Use: "create NAME", Short: "Save a new profile, without selecting it", Args: Positional("NAME"),
		Example: "  pawl profile create prod --brokers kafka-1:9092 --command-config client.properties",
		RunE: func(_ *cobra.Command, args []string) error {
			config, err := loadClientConfig(configFile, overrides)
			if err != nil {
				return err
			}
			if err := config.checkSupport(rejected); err != nil {
				return err
			}
			console.warnOfIgnoredKeys(config)
			maps.DeleteFunc(config, func(key, _ string) bool { return !isClientProperty(key) })
			if config[userKey] != "" && config[passwordKey] != "" {
				config.removeJAASLogin(config[userKey]) // it may have another user's password
			}
			if len(brokers) > 0 {
				config[serversKey] = strings.Join(brokers, ",")
			}
			if registry != "" {
				config[registryKey] = registry
			}
			if err := prepareProfile(config); err != nil {
				return err
			}
			path, err := console.profiles().Create(args[0], properties.Format(config))
			if err != nil {
				return err
			}
			console.printNote(advice.Sprintf("saved in %s; select it with: `pawl profile use %s`", path, args[0]))
			return printProfileOutcome(console, "created", args[0])
		},
	}
	flags := cmd.Flags()
	flags.StringSliceVar(&brokers, "brokers", nil, "bootstrap brokers, host:port,... (default bootstrap.servers)")
	flags.StringVar(&registry, "registry", "", "schema registry, URL,...")
	flags.StringVar(&configFile, "command-config", "", "client properties file whose TLS and SASL settings are copied")
	flags.StringArrayVarP(&overrides, "property", "X", nil, "security property as key=value")
	return cmd
}

// prepareProfile checks the properties of a new profile, and makes their paths independent of the working directory.
func prepareProfile(config clientConfig) (err error) {
	if len(config.bootstrapServers()) == 0 {
		return Usage("the profile has no address: give --brokers, or %s in the client properties", serversKey)
	}
	if err := kgo.ValidateOpts(kgo.SeedBrokers(config.bootstrapServers()...)); err != nil {
		return Usage("%q in --brokers or %s: want host:port,...", config[serversKey], serversKey)
	}
	for key, value := range config {
		path, isFileURL := strings.CutPrefix(value, "file:")
		switch {
		case strings.TrimRight(value, " \t") != value || !utf8.ValidString(value):
			err = Usage("%s: a profile cannot keep a value that ends in a space or is not UTF-8", key)
		case strings.HasSuffix(key, ".location") && value != "" && value != systemCertificates:
			config[key], err = filepath.Abs(value)
		case strings.HasSuffix(key, ".url") && isFileURL && !strings.HasPrefix(path, "/") && !filepath.IsAbs(path):
			err = Usage("%s: a profile needs an absolute path", key)
		}
		if err != nil {
			return err
		}
	}
	_, _, err = config.credentials()
	return err
}

func listProfiles(console *Console) error {
	names, err := console.profiles().Names()
	if err != nil {
		return err
	}
	type row struct {
		Profile string   `json:"profile"`
		Current bool     `json:"current"`
		Brokers []string `json:"brokers"` // nil if the profile is unusable
	}
	rows := []row{}
	for _, name := range names {
		config, err := loadProfile(console.profiles(), name)
		if err != nil {
			console.printNote(err.Error())
		}
		rows = append(rows, row{name, name == console.profiles().Current(), config.bootstrapServers()})
	}
	noteOverrides(console)
	return console.Print(rows, func(w io.Writer) {
		Row(w, "PROFILE", "CURRENT", "BROKERS")
		for _, r := range rows {
			Row(w, r.Profile, r.Current, strings.Join(r.Brokers, ","))
		}
	})
}

func noteOverrides(console *Console) {
	for _, name := range []string{profile.Variable, brokersVariable, registryVariable, configVariable} {
		if console.Getenv(name) != "" {
			console.printNote(name + " is set, and overrides the current profile")
		}
	}
}

func printProfileOutcome(console *Console, done, name string) error {
	outcome := map[string]string{"profile": name, "done": done}
	return console.Print(outcome, func(w io.Writer) { fmt.Fprintln(w, done, "profile", name) })
}
