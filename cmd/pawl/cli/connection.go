package cli

// This file decides which cluster a command connects to, and with which credentials.

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/pawlbroker/pawl/cmd/pawl/internal/profile"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/registryclient"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/terminal"
)

const (
	serversKey  = "bootstrap.servers"
	registryKey = "schema.registry.url"

	brokersVariable, registryVariable, configVariable = "PAWL_BROKERS", "PAWL_REGISTRY", "PAWL_COMMAND_CONFIG"
)

// readOnlyVerbs are the names of the commands that need not announce their profile. Every other command does.
var readOnlyVerbs = strings.Fields(`alerts check clients consume describe diff dirs export find-hanging get health info
	list moves nodes scenario status voters`)

func isReadOnly(cmd *cobra.Command) bool {
	commits := cmd.Flags().Changed("group")
	createsTopic := cmd.HasParent() && cmd.Parent().Name() == "bench"
	return slices.Contains(readOnlyVerbs, cmd.Name()) && !commits && !createsTopic
}

// Fork returns an App for another command line, which uses the brokers, credentials and timeout of the running command.
func (a *App) Fork(out, err io.Writer) *App {
	return &App{In: strings.NewReader(""), Out: out, Err: err, Getenv: a.Getenv, parent: a}
}

// resolveConnection sets a.brokers and a.config from the flags, the environment and the profile, in that order.
func (a *App) resolveConnection(cmd *cobra.Command) (err error) {
	if p := a.parent; p != nil {
		a.brokers, a.config, a.timeout = p.brokers, p.config, p.timeout
		return nil
	}
	if a.config, err = loadClientConfig(cmp.Or(a.configFile, a.Getenv(configVariable)), a.properties); err != nil {
		return err
	}
	named, err := a.namedBrokers(cmd)
	if err != nil {
		return err
	}
	name, err := a.selectProfile(cmd, named)
	if err == nil && name != profile.None {
		err = a.applyProfile(cmd, name)
	}
	a.warnOfIgnoredKeys(a.config)
	a.brokers = strings.Split(cmp.Or(named, strings.Join(a.config.bootstrapServers(), ","), defaultBroker), ",")
	mayBeAddress := func(s string) bool { return !strings.ContainsAny(s, "@;=") }
	if !slices.ContainsFunc(a.brokers, mayBeAddress) { // a later error would quote the secret
		return Usage("the brokers must be given as host:port; put a user, a password or a connection string in sasl.username and sasl.password")
	}
	if flag := a.targetFlag(cmd); flag != "" {
		a.rewriteAdvice = addTarget(cmd.Root(), flag, a.args...)
		a.Err = terminal.Rewritten(a.Err, a.rewriteAdvice)
	}
	if a.profileInUse != "" && !isReadOnly(cmd) {
		a.printNote(fmt.Sprintf("using profile %s (%s)", name, strings.Join(a.brokers, ",")))
	}
	return err
}

// hasVariable reports whether an environment variable is set, even to the empty string.
func (a *App) hasVariable(name string) bool {
	value, isSet := os.LookupEnv(name)
	return a.Getenv(name) != "" || isSet && value == ""
}

// namedBrokers returns the list in --brokers, PAWL_BROKERS or bootstrap.servers, or "" if none of them is present.
func (a *App) namedBrokers(cmd *cobra.Command) (string, error) {
	list, problem := strings.Join(a.config.bootstrapServers(), ","), serversKey+" is empty, or differs from metadata.broker.list"
	switch _, isInConfig := a.config[serversKey]; {
	case cmd.Flags().Changed("brokers"):
		list, problem = strings.Join(a.brokers, ","), "--brokers has an empty address"
	case a.hasVariable(brokersVariable):
		list, problem = a.Getenv(brokersVariable), brokersVariable+" has an empty address"
	case !isInConfig:
		return "", nil
	}
	if slices.Contains(strings.Split(strings.ReplaceAll(list, " ", ""), ","), "") {
		return "", Usage("%s: want host:port,...", problem)
	}
	return list, nil
}

func isSchemaCommand(cmd *cobra.Command) bool {
	return cmd.HasParent() && cmd.Parent().Name() == "schema"
}

// selectProfile returns the name of the profile that applies, or profile.None. Brokers that are named in another way
// may be another cluster, so they get a profile's credentials only if the command line names both.
//
// A client file may be meant for a cluster that it names with a misspelled or foreign key. Beside one, neither the
// current profile nor the default address applies.
func (a *App) selectProfile(cmd *cobra.Command, namedBrokers string) (string, error) {
	byFlag := cmd.Flags().Changed("profile")
	name := a.profileFlag
	switch {
	case byFlag && len(a.brokers) > 0:
		return name, nil
	case byFlag:
	case len(a.brokers) > 0 || cmd.Annotations[profile.OnlyByFlag] != "":
		return profile.None, nil
	default:
		name = profile.Default(a.Getenv)
	}
	hasFile := a.configFile != "" || a.hasVariable(configVariable)
	isChosen := name != profile.None && (byFlag || a.Getenv(profile.Variable) != "")
	if hasFile && !isChosen && namedBrokers == "" {
		namesRegistry := cmd.Flags().Changed("registry") || a.Getenv(registryVariable)+a.config[registryKey] != ""
		if isSchemaCommand(cmd) && namesRegistry {
			return profile.None, nil
		}
		if a.configFile == "" && a.Getenv(configVariable) == "" {
			return "", Usage("%s is empty: want a file, or unset it", configVariable)
		}
		return "", Usage("the client file of --command-config or %s names no cluster: add %s to it, or give --brokers or --profile", configVariable, serversKey)
	}
	override := namedBrokers
	if isSchemaCommand(cmd) && !cmd.Flags().Changed("registry") {
		override = cmp.Or(a.Getenv(registryVariable), override)
	}
	isEmpty := a.hasVariable(profile.Variable) && a.Getenv(profile.Variable) == ""
	if isEmpty && !byFlag && override == "" {
		return "", Usage("%s is empty: want the name of a profile, or %s", profile.Variable, profile.None)
	}
	if override == "" || name == profile.None {
		return name, nil
	}
	if byFlag {
		if _, err := a.profiles().File(name); err != nil {
			return "", err
		}
		if !isReadOnly(cmd) { // either choice might change the wrong cluster
			return "", Usage("--profile %s conflicts with %s from the environment or the client properties: "+
				"remove one of them", name, override)
		}
	}
	if isChosen || !isReadOnly(cmd) {
		a.printNote(fmt.Sprintf("using %s, which overrides profile %s", override, name))
	}
	return profile.None, nil
}

func (a *App) profiles() profile.Store { return profile.Locate(a.Getenv) }

// applyProfile fills in what a.config lacks. Beside --command-config it adds only the addresses, because a login has
// several spellings, of which the profile's might win.
func (a *App) applyProfile(cmd *cobra.Command, name string) error {
	config, err := a.loadProfile(name)
	if isCurrent := !cmd.Flags().Changed("profile") && a.Getenv(profile.Variable) == ""; err != nil && isCurrent {
		return fmt.Errorf("%w; %s selects it, until you run pawl profile use none", err, a.profiles().CurrentFile())
	}
	if err != nil {
		return err
	}
	if a.configFile != "" {
		maps.DeleteFunc(config, func(key, _ string) bool { return key != serversKey && key != registryKey })
	} else if a.Getenv(configVariable) != "" { // its login may be for another cluster
		a.printNote("ignoring PAWL_COMMAND_CONFIG beside profile " + name + "; to use both, give the file with --command-config")
		if a.config, err = loadClientConfig("", a.properties); err != nil {
			return err
		}
	}
	a.withholdRegistryLogin(cmd, name, config)
	if err := config.override(a.config); err != nil {
		return err
	}
	a.config, a.profileInUse = config, name
	return nil
}

// withholdRegistryLogin removes the registry's credentials from a profile if they would go to an address that it lacks.
// As for the brokers, the command line must name both the profile and such an address.
func (a *App) withholdRegistryLogin(cmd *cobra.Command, name string, saved clientConfig) {
	flag := cmd.Flag("registry")
	if flag == nil {
		return
	}
	property := a.config[registryKey]
	address := cmp.Or(flag.Value.String(), a.Getenv(registryVariable), property)
	// The registry's client sends credentials only to the servers in the property.
	isConfined := saved[registryKey] != "" && cmp.Or(property, saved[registryKey]) == saved[registryKey]
	isExplicit := cmd.Flags().Changed("profile") && (flag.Changed || property != "")
	if address == "" || isConfined || isExplicit {
		return
	}
	count := len(saved)
	maps.DeleteFunc(saved, func(key, _ string) bool {
		return key != registryKey && slices.Contains(registryclient.PropertyKeys, key)
	})
	if len(saved) < count {
		a.printNote(fmt.Sprintf("profile %s does not list this registry; to send its login there, give both --profile and --registry", name))
	}
}

func (a *App) loadProfile(name string) (clientConfig, error) {
	file, err := a.profiles().File(name)
	if err != nil {
		return nil, err
	}
	config, err := loadClientConfig(file, nil)
	if err == nil && len(config.bootstrapServers()) == 0 {
		err = fmt.Errorf("profile %q: %s has no %s", name, file, serversKey)
	}
	return config, err
}
