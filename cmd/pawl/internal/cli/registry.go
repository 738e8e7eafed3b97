package cli

import (
	"errors"
	"strings"

	"github.com/pawlbroker/pawl/broker/server/security"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/registryclient"
)

// Registry returns a client of the cluster's schema registry, for a command with ClientFlags. addresses is the
// value of --registry. The caller closes the client.
func (c *Connection) Registry(addresses string) (*registryclient.Client, error) {
	if addresses == "" && c.console.hasVariable(registryVariable) {
		if addresses = c.console.Getenv(registryVariable); addresses == "" {
			return nil, Usage("%s is empty: want URL,...", registryVariable)
		}
	}
	return c.newRegistryClient(registryclient.Config{Addresses: addresses, Properties: c.config.resolved(), Brokers: c.brokers})
}

// SourceRegistry returns a client of another registry. It gets nothing of the command's client properties:
// file and overrides take the place of --command-config and -X.
func (c *Connection) SourceRegistry(addresses, file string, overrides []string) (*registryclient.Client, error) {
	config, err := loadClientConfig(file, overrides)
	if err != nil {
		return nil, Usage("the source's %s", strings.NewReplacer("-X ", "--from-property ", "-X:", "--from-property:").Replace(err.Error()))
	}
	return c.newRegistryClient(registryclient.Config{Addresses: addresses, Properties: config.resolved(), IsSource: true})
}

func (c *Connection) newRegistryClient(cfg registryclient.Config) (*registryclient.Client, error) {
	cfg.Timeout = c.timeout.Duration
	client, err := registryclient.New(cfg)
	// As for the brokers, an unusable key store or trust store is a failure and not a usage error.
	keyErr, isKeyErr := errors.AsType[*security.KeyError](err)
	if err == nil || isKeyErr && strings.HasPrefix(keyErr.Key, "ssl.") {
		return client, err
	}
	return nil, Usage("%v", err)
}
