package pawltest

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/pawlbroker/pawl/broker/standalone"
	"github.com/pawlbroker/pawl/cmd/pawl/config"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/brokerconfig"
)

// Option configures Start.
type Option func(*options)

// Nodes sets the number of nodes, 1 to 9. Three tolerate one fault at a time.
func Nodes(n int) Option { return func(o *options) { o.nodes = n } }

// Set sets a server.properties key on every node. The cluster chooses its own ids, directories and PLAINTEXT
// listeners, so Start rejects these keys:
//   - node.id, broker.id, log.dir, log.dirs, process.roles, listeners, advertised.listeners and
//     controller.quorum.voters;
//   - those with the prefix listener., controller.listener., inter.broker.listener., controller.quorum.bootstrap.,
//     pawl.peer., pawl.http., pawl.proxy., pawl.registry.listen, security., ssl., sasl. or authorizer.
//
// The keys super.users and allow.everyone.if.no.acl.found are accepted, but have no effect without an authorizer.
func Set(key, value string) Option {
	return func(o *options) { o.settings = append(o.settings, key+"="+value) }
}

// InMemory runs the cluster without sockets or files, on simulated disks. Clients reach it only through a
// Dialer. It works in real time and inside a testing/synctest bubble; see Simulate.
func InMemory() Option { return func(o *options) { o.inMemory = true } }

// Seed sets the seed of the faults of a cluster in memory. The default is random. The environment variable
// PAWLTEST_SEED overrides both.
func Seed(seed uint64) Option { return func(o *options) { o.seed = &seed } }

type options struct {
	inMemory bool
	seed     *uint64 // or nil
	nodes    int
	settings []string // key=value
}

// reservedSettings are prefixes of the settings that would conflict with the cluster's
// layout or have no effect on it.
var reservedSettings = strings.Fields(`node.id= broker.id= log.dir= log.dirs= process.roles=
	listeners= advertised.listeners= listener. controller.listener. inter.broker.listener.
	controller.quorum.voters= controller.quorum.bootstrap. pawl.peer. pawl.http. pawl.proxy. pawl.registry.listen=
	security. ssl. sasl. authorizer.`)

func (o options) validate() error {
	if o.nodes < 1 || o.nodes > maxNodes {
		return fmt.Errorf("%d nodes, want 1 to %d", o.nodes, maxNodes)
	}
	if o.seed != nil && !o.inMemory {
		return errors.New("a seed needs a cluster in memory; use pawltest.Simulate or the option pawltest.InMemory")
	}
	for _, setting := range o.settings {
		if slices.ContainsFunc(reservedSettings, func(prefix string) bool { return strings.HasPrefix(setting, prefix) }) {
			key, _, _ := strings.Cut(setting, "=")
			return fmt.Errorf("%s cannot be set: a test cluster chooses its own ids, directories and PLAINTEXT listeners", key)
		}
	}
	return nil
}

// allSettings returns the defaults for tests, followed by the caller's overrides.
func (o options) allSettings() []string {
	replicas := min(o.nodes, 3)
	return append([]string{
		fmt.Sprint("default.replication.factor=", replicas),
		fmt.Sprint("min.insync.replicas=", (replicas+1)/2),
		"group.initial.rebalance.delay.ms=0",
		"pawl.recovery.wait.ms=0", // no fault here loses synced data
		"group.consumer.heartbeat.interval.ms=500",
		"offsets.topic.num.partitions=3",
		"transaction.state.log.num.partitions=3",
	}, o.settings...)
}

// loadConfig interprets settings as pawl serve does, but ignores the environment.
func loadConfig(settings []string, log *slog.Logger) (standalone.Config, error) {
	var loader config.Flags
	flags := pflag.NewFlagSet("pawltest", pflag.ContinueOnError)
	loader.Register(flags)
	for _, setting := range settings {
		if err := flags.Set("set", setting); err != nil {
			return standalone.Config{}, err
		}
	}
	loaded, err := loader.Load(nil)
	if err != nil {
		return standalone.Config{}, err
	}
	for _, warning := range loaded.Warnings {
		log.Warn(warning)
	}
	return brokerconfig.From(loaded)
}
