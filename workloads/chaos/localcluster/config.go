package localcluster

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/pawlbroker/pawl/broker/server/config"
	"github.com/pawlbroker/pawl/broker/server/config/brokerconfig"
	"github.com/pawlbroker/pawl/broker/server/standalone"
)

const maxNodes = 9

// Config describes a cluster.
type Config struct {
	Nodes    int
	Settings []string // key=value, for every node
}

// reservedSettings are prefixes of the settings that would conflict with the cluster's
// layout or have no effect on it.
var reservedSettings = strings.Fields(`node.id= broker.id= log.dir= log.dirs= process.roles=
	listeners= advertised.listeners= listener. controller.listener. inter.broker.listener.
	controller.quorum.voters= controller.quorum.bootstrap. pawl.peer. pawl.http. pawl.proxy. pawl.registry.listen=
	security. ssl. sasl. authorizer.`)

// Validate checks the number of nodes and the settings.
func (c Config) Validate() error {
	if c.Nodes < 1 || c.Nodes > maxNodes {
		return fmt.Errorf("%d nodes, want 1 to %d", c.Nodes, maxNodes)
	}
	for _, setting := range c.Settings {
		if slices.ContainsFunc(reservedSettings, func(prefix string) bool { return strings.HasPrefix(setting, prefix) }) {
			key, _, _ := strings.Cut(setting, "=")
			return fmt.Errorf("%s cannot be set: a test cluster chooses its own ids, directories and PLAINTEXT listeners", key)
		}
	}
	_, err := loadConfig(c.allSettings(), slog.New(slog.DiscardHandler))
	return err
}

// allSettings returns the defaults for tests, followed by the caller's overrides.
func (c Config) allSettings() []string {
	return append([]string{
		"group.initial.rebalance.delay.ms=0",
		"group.consumer.assignment.interval.ms=0", "group.share.assignment.interval.ms=0", "group.streams.assignment.interval.ms=0",
		"pawl.recovery.wait.ms=0", // no fault here loses synced data
		"group.consumer.heartbeat.interval.ms=500",
		// An application reads what it would read from Kafka, since safer defaults would hide its bugs.
		"pawl.isolation.level=read_uncommitted", "pawl.dead.letters.enable=false", "offsets.retention.minutes=10080",
		"offsets.topic.num.partitions=3",
		"transaction.state.log.num.partitions=3",
	}, c.Settings...)
}

// loadConfig interprets settings as pawl serve does, but ignores the environment.
func loadConfig(settings []string, log *slog.Logger) (standalone.Config, error) {
	var loader config.Flags
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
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
